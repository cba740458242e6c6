//! The checks of `PUT /v1/security/users/{name}` that need no hash of a password.

use std::sync::Arc;

use banyan_api::problem::ProblemKind;
use banyan_api::security as api;
use banyan_core::command::SecurityChange;
use banyan_core::security::{Directory, User, is_name, is_user_name};
use banyan_security::{NewPassword, TokenText, is_jwt, is_reserved_name, is_usable_hash};

use super::users::bounds;
use super::{invalid, refuse_lost_join, tenant_named};
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::{NameRule, RequestTarget};
use crate::http::respond::problem::Failure;

pub(in crate::http) const USER_NAME: NameRule = NameRule {
    is_encoded: true,
    is_valid: is_user_name,
    refusal: || {
        let detail = "The name of a user has 1 to 256 bytes, and no control characters.";
        Failure::new(ProblemKind::InvalidParameter, detail)
    },
};

/// A valid request to set a user.
pub(super) struct UserRequest {
    pub(super) name: Arc<str>,
    /// Without its password.
    user: User,
    keeps_tenant: bool,
    keeps_password: bool,
}

/// The change that a `PUT` requests in `directory`, with a mark in place of the hash of a new password.
pub(in crate::http) async fn plan(
    caller: &Caller,
    target: &RequestTarget,
    body: JsonBody<api::UserSettings>,
    directory: &Directory,
) -> Result<SecurityChange, Failure> {
    let (request, password) = UserRequest::read(target, body).await?;
    let hash = password.map(|password| match password {
        NewPassword::Text(_) => "not hashed".into(),
        NewPassword::Imported(hash) => hash,
    });
    let former = directory.user(&request.name);
    let change = request.into_change(former.map(AsRef::as_ref), hash);
    refuse_lost_join(caller, directory, &change).await.map(|()| change)
}

impl UserRequest {
    /// Also returns the new password.
    pub(super) async fn read(
        target: &RequestTarget,
        body: JsonBody<api::UserSettings>,
    ) -> Result<(Self, Option<NewPassword>), Failure> {
        let name = Arc::<str>::from(target.name(&USER_NAME)?);
        if is_reserved_name(&name) {
            return Err(invalid(
                "A user name must not begin like a token (bnyn_, eyJ) or a sync job (sync:).",
            ));
        }
        let settings = body.read().await?;
        let mut names = settings.attributes.keys().chain(&settings.roles);
        if let Some(wrong) = names.find(|name| !is_name(name)) {
            return Err(invalid(&format!("`{wrong}` is not a valid name.")));
        }
        let keeps_tenant = settings.tenant.is_none();
        let user = User {
            roles: settings.roles.iter().map(|role| Arc::from(role.as_str())).collect(),
            bounds: bounds(settings.client_ids, settings.networks)?,
            tenant: settings.tenant.flatten().as_deref().map(tenant_named).transpose()?,
            attributes: settings.attributes,
            certificate: settings.certificate,
            disabled: settings.disabled,
            ..User::default()
        };
        let keeps_password = settings.password.is_none() && settings.password_hash.is_none();
        let password = match (settings.password, settings.password_hash) {
            (None | Some(None), None) => None,
            (Some(Some(password)), None) => Some(usable_password(password)?),
            (None, Some(hash)) if is_usable_hash(&hash) => Some(NewPassword::Imported(hash.into())),
            (None, Some(_)) => {
                return Err(invalid(
                    "password_hash: write a whole hash of Mosquitto, with at most a million iterations.",
                ));
            }
            (Some(_), Some(_)) => return Err(invalid("Give either password or password_hash.")),
        };
        let request = Self {
            name,
            user,
            keeps_tenant,
            keeps_password,
        };
        Ok((request, password))
    }

    /// The change of the `former` user. `hash` is that of the given password.
    pub(super) fn into_change(self, former: Option<&User>, hash: Option<Arc<str>>) -> SecurityChange {
        let kept = former.filter(|_| self.keeps_tenant).and_then(|it| it.tenant.clone());
        SecurityChange::PutUser {
            name: self.name,
            keeps_password: self.keeps_password,
            user: User {
                password: hash,
                tenant: kept.or(self.user.tenant),
                ..self.user
            },
        }
    }
}

/// Refuses a password with which no client could log in.
pub(super) fn usable_password(password: String) -> Result<NewPassword, Failure> {
    if password.is_empty() {
        return Err(invalid("The password is empty. To remove it, write null."));
    }
    if TokenText::is_meant(&password) || is_jwt(&password) {
        return Err(invalid("A password must not begin like a token (bnyn_, eyJ)."));
    }
    Ok(NewPassword::Text(password))
}
