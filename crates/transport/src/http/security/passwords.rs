//! New passwords. A new password ends the connections and sign-in tokens of the former one, unless the request keeps them.

use std::sync::Arc;

use axum::http::HeaderMap;
use banyan_core::command::{Condition, Operation, SecurityChange};
use banyan_core::security::User;
use banyan_security::{Access, TokenText, hash_successor, is_jwt};
use banyan_service::Consistency;

use super::{Changed, answer, apply_if, invalid};
use crate::http::access::Caller;
use crate::http::extract::conditions;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::query::Query;

/// A request that may replace or remove the password of a user.
pub(super) struct PasswordChange<'a> {
    caller: &'a Caller,
    name: Arc<str>,
    former: Option<Arc<User>>,
    keeps_connections: bool,
}

impl<'a> PasswordChange<'a> {
    pub(super) async fn begin(caller: &'a Caller, query: &Query, name: &Arc<str>) -> Result<Self, Failure> {
        let keeps_connections = query.flag("keep_connections", false)?;
        // The new hash depends on the present one.
        caller.service.reader().read(Consistency::Linearizable).await?;
        Ok(Self {
            caller,
            name: Arc::clone(name),
            former: caller.service.authenticator().rules().directory().user(name).cloned(),
            keeps_connections,
        })
    }

    /// The user before the request.
    pub(super) fn former(&self) -> Option<&User> {
        self.former.as_deref()
    }

    /// The hash to store for `password`.
    pub(super) async fn hash(&self, password: String) -> Result<Arc<str>, Failure> {
        if password.is_empty() {
            return Err(invalid("The password is empty. To remove it, write null."));
        }
        if TokenText::is_meant(&password) || is_jwt(&password) {
            return Err(invalid("A password must not begin like a token (bnyn_, eyJ)."));
        }
        let former = self.former.as_ref().and_then(|former| former.password.clone());
        let random = self.caller.service.randomness();
        Ok(hash_successor(password, former, self.keeps_connections, random).await)
    }

    /// Carries out `change` of the user.
    pub(super) async fn finish(self, headers: &HeaderMap, change: SecurityChange) -> Answer {
        let condition = match (conditions::of_change(headers)?, &self.former) {
            // Otherwise it could revive the connections that a concurrent change has ended.
            (Condition::None, Some(former)) if self.keeps_connections => Condition::Revision(former.revision),
            (condition, _) => condition,
        };
        let mut changed = apply_if(self.caller, condition, change).await?;
        let directory = self.caller.service.authenticator().rules().directory();
        let users = self.former.as_ref().zip(directory.user(&self.name));
        if users.is_some_and(|(former, user)| user.ends_logins_of(former)) {
            changed.revokes = true;
            self.delete_sign_ins(&changed).await?;
        }
        answer(self.caller, &changed, Vec::new()).await
    }

    /// Deletes the sign-in tokens from before `changed`. From [`ENDS_LOGINS`](banyan_core::feature::ENDS_LOGINS) on, apply has
    /// left none.
    async fn delete_sign_ins(&self, changed: &Changed) -> Result<(), Failure> {
        let (service, access) = (&self.caller.service, Access::free());
        let directory = service.authenticator().rules().directory();
        let tokens = directory.sign_ins_of(&self.name);
        for (id, _) in tokens.filter(|(_, token)| token.revision < changed.number) {
            let operation = Operation::from(SecurityChange::DeleteToken(Arc::clone(id)));
            let written = service.writer().write(&access, operation).await;
            written.map_err(|error| Failure::not_written(&access, error))?;
        }
        Ok(())
    }
}
