//! A customer: two users, a subtree, and the names of its sessions and groups.

use std::cell::Cell;

use banyan_core::tenant::qualify;
use serde_json::json;

use super::features::{self, tenants};
use super::journal::is_within;
use super::world::{COMMON, Client, World};
use crate::client::{Credentials, Login};
use crate::faults::plan::Plan;
use crate::model::Principal;

/// The role of all customers' users that gets the deny rules.
pub(super) const RESTRICTED: &str = "/v1/security/roles/restricted";

pub(super) struct Customer {
    /// The root of its subtree, and the name of its tenant.
    pub(super) name: &'static str,
    /// Whether it has a tenant. Both customers then use the same client identifiers and names of groups.
    is_tenant: bool,
    /// The user that reads and writes the subtree and [`COMMON`].
    pub(super) backend: Login,
    /// The user that writes both too, but may not read [`COMMON`].
    pub(super) device: Login,
    exists: Cell<bool>,
}

/// Creates the administrator, and enforces the rules.
pub(super) async fn enforce_rules(world: &World) {
    let mut operator = world.operator("security");
    let admin = world.admin.become_administrator();
    operator.insist("PUT", "/v1/security/users/admin", &admin).await;
    log_in(&mut operator, "admin", &world.admin).await;
    operator.insist("PUT", RESTRICTED, &json!({ "rules": [] })).await;
    // Below the highest feature level, the first administrator does not do that.
    operator
        .insist("PUT", "/v1/security", &json!({ "mode": "enforce" }))
        .await;
}

/// Creates a token of `user` for `login`.
pub(super) async fn log_in(operator: &mut Client<'_>, user: &str, login: &Login) {
    let request = json!({ "user": user, "rules": ["allow admin"] });
    let token = operator.insist("POST", "/v1/security/tokens", &request).await;
    let text = |name: &str| token[name].as_str().unwrap_or_default().to_owned();
    login.set(Credentials {
        token: text("token"),
        who: Principal {
            user: user.to_owned(),
            created: None,
            token: Some(text("id")),
        },
    });
}

impl Customer {
    pub(super) fn both(plan: &Plan) -> [Self; 2] {
        let is_tenant = features::is_chosen(&tenants::KIND, plan);
        ["a", "b"].map(|name| Self {
            name,
            is_tenant,
            backend: Login::default(),
            device: Login::default(),
            exists: Cell::new(false),
        })
    }

    /// Creates the roles, users and tokens.
    pub(super) async fn create(&self, world: &World) {
        let mut operator = world.operator(self.name);
        let root = if self.is_tenant { "%{tenant}" } else { self.name };
        for (kind, in_common, login) in [
            ("backend", "read,write,join", &self.backend),
            ("device", "write", &self.device),
        ] {
            let name = format!("{kind}-{}", self.name);
            let role = json!({ "rules": [format!("allow read,write,join {root}/#"), format!("allow {in_common} {COMMON}/#")] });
            operator
                .insist("PUT", &format!("/v1/security/roles/{name}"), &role)
                .await;
            let user = json!({ "roles": [name, "restricted"], "tenant": self.tenant() });
            operator
                .insist("PUT", &format!("/v1/security/users/{name}"), &user)
                .await;
            log_in(&mut operator, &name, login).await;
        }
        self.exists.set(true);
    }

    /// A client of the user `backend`, once that exists.
    pub(super) async fn client<'a>(&self, world: &'a World, name: &str) -> Client<'a> {
        world.until(|| self.exists()).await;
        world.client(&format!("{name} of {}", self.name), &self.backend)
    }

    pub(super) fn exists(&self) -> bool {
        self.exists.get()
    }

    fn tenant(&self) -> Option<&'static str> {
        self.is_tenant.then_some(self.name)
    }

    /// The client identifier, or the name of a group, that this customer uses for `purpose`.
    pub(super) fn id(&self, purpose: &str) -> String {
        match self.is_tenant {
            true => purpose.to_owned(),
            false => format!("{purpose}-{}", self.name),
        }
    }

    /// The [`id`](Self::id) as the state has it, with the tenant.
    pub(super) fn stored_id(&self, purpose: &str) -> String {
        qualify(self.tenant(), &self.id(purpose))
    }

    /// The target of a request about the session or group for `purpose`, such as `/v1/groups/workers/retry?tenant=a`.
    pub(super) fn target(&self, collection: &str, purpose: &str, action: &str) -> String {
        let query = self
            .tenant()
            .map_or(String::new(), |tenant| format!("?tenant={tenant}"));
        format!("/v1/{collection}/{}{action}{query}", self.id(purpose))
    }

    /// `rest` beneath the subtree, and beneath [`COMMON`].
    pub(super) fn filters(&self, rest: &str) -> Vec<String> {
        [self.name, COMMON].map(|root| format!("{root}/{rest}")).into()
    }

    pub(super) fn may_read(&self, topic: &str) -> bool {
        is_within(self.name, topic) || is_within(COMMON, topic)
    }

    /// Whether `who` is one of its users.
    pub(super) fn has_user(&self, who: &Principal) -> bool {
        who.user.rsplit_once('-').is_some_and(|(_, name)| name == self.name)
    }

    /// The subtree of a write: mostly its own, and sometimes that of the other customer, which must be refused.
    pub(super) fn root_to_write(&self, client: &mut Client<'_>) -> &'static str {
        let any = client.pick(&["a", "b", COMMON, COMMON]);
        client.pick(&[self.name, any])
    }
}
