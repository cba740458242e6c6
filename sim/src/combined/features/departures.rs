//! Further tenants arrive, are suspended and resumed, and are removed. A suspended one writes no value, not even by a will, and a
//! removed one leaves none, nor an earlier one (I-93).

use std::cell::RefCell;
use std::collections::BTreeSet;

use banyan_core::command::{Operation, SecurityChange, TenantChange};
use banyan_core::metadata::Metadata;
use banyan_core::state::Outcome;
use banyan_mqtt::QoS;
use banyan_mqtt::packet::Will;
use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};

use super::{Feature, Kind};
use crate::client::Login;
use crate::client::http::encoded;
use crate::client::mqtt::SessionOptions;
use crate::combined::Breach;
use crate::combined::customer::log_in;
use crate::combined::journal::{Entry, Form};
use crate::combined::world::{CLEAN, Client, World};

const ID: &str = "I-93";
const REMOVED: &str = "removed tenants";
const EMPTY: &str = "empty histories of removed tenants";
/// Each tenant has the subtree of its name beneath this topic.
const ROOT: &str = "guests";

pub(super) const KIND: Kind = Kind {
    name: "departures",
    share: 0.3,
    events: &[REMOVED, EMPTY],
    adapt: |_| {},
    create: |_| Box::<Departures>::default(),
};

#[derive(Default)]
struct Departures {
    /// The tenants that were suspended after the last checked entry.
    suspended: RefCell<BTreeSet<String>>,
}

impl Feature for Departures {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let mut operator = world.operator("departures");
            let role = json!({ "rules": [format!("allow read,write,join {ROOT}/%{{tenant}}/#")] });
            operator.insist("PUT", "/v1/security/roles/guest", &role).await;
            let history = json!({ "filter": format!("{ROOT}/#"), "keep_changes": 1_000 });
            operator.insist("PUT", "/v1/histories/guests", &history).await;
            // A request may take effect long after its timeout, so no name is used twice.
            for number in 0.. {
                if !operator.goes_on(1..=1_000).await {
                    break;
                }
                stay(&mut operator, &format!("guest{number}")).await;
            }
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let (journal, mut suspended) = (world.journal.borrow(), self.suspended.borrow_mut());
        let directory = journal.state().directory();
        let mut changed = BTreeSet::new();
        for (command, outcome) in &entry.effects.commands {
            if let (Operation::Security(request), Outcome::SecurityChanged { revision, .. }) =
                (&command.operation, outcome)
                && let SecurityChange::Tenant(name, change) = &request.change
            {
                changed.insert(name.to_string());
                if *change == TenantChange::Remove {
                    if let Some(left) = journal.values_at(&format!("{ROOT}/{name}/#"), *revision).next() {
                        return Err((
                            ID,
                            format!("{} has a value after the removal of its tenant", left.topic),
                        ));
                    }
                    world.count(REMOVED, 1);
                }
            }
        }
        for value in journal
            .changes_of(entry)
            .iter()
            .filter(|change| change.form == Form::Value)
        {
            let tenant = value.topic.strip_prefix(ROOT).and_then(|rest| rest.split('/').nth(1));
            if tenant.is_some_and(|tenant| suspended.contains(tenant) && !changed.contains(tenant)) {
                return Err((ID, format!("{} is written while its tenant is suspended", value.topic)));
            }
        }
        let tenants = directory.tenants().iter().filter(|(_, tenant)| tenant.is_suspended);
        *suspended = tenants.map(|(name, _)| name.to_string()).collect();
        Ok(())
    }
}

/// The life of the tenant `name`.
async fn stay(operator: &mut Client<'_>, name: &str) {
    let (world, login, subtree) = (operator.world, Login::default(), format!("{ROOT}/{name}"));
    let user = json!({ "roles": ["guest"], "tenant": name });
    operator
        .insist("PUT", &format!("/v1/security/users/{name}"), &user)
        .await;
    log_in(operator, name, &login).await;
    let (mut guest, tenant) = (world.client(name, &login), format!("/v1/security/tenants/{name}"));
    let will = Will {
        topic: format!("{subtree}/will").into(),
        payload: "gone".into(),
        qos: QoS::AtLeastOnce,
        retain: true,
        delay_s: 0,
        message_expiry_s: None,
        metadata: Metadata::empty(),
    };
    let options = SessionOptions {
        will: Some(will),
        expiry_s: 60,
        ..CLEAN
    };
    let mut connections = Vec::new();
    for action in ["resume", "suspend", "resume"] {
        operator
            .request("POST", &format!("{tenant}/{action}"), &Value::Null)
            .await;
        connections.push(guest.connect(action, options.clone()).await);
        guest
            .request("PUT", &format!("/v1/topics/{subtree}/state"), &json!(action))
            .await;
    }
    let removal = format!("{tenant}?subtree={}", encoded(&subtree));
    while operator.insist("DELETE", &removal, &Value::Null).await["more"] == true {}
    if let Some(page) = operator
        .get(&format!("/v1/history?filter={}", encoded(&format!("{subtree}/#"))))
        .await
    {
        world.compare(
            (ID, EMPTY),
            &format!("the history of {subtree}"),
            &page["items"],
            &json!([]),
        );
    }
}
