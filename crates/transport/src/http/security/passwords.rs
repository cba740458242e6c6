//! New passwords. A new password ends the connections and sign-in tokens of the former one, unless the request keeps them.

use std::sync::Arc;

use axum::http::HeaderMap;
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{Condition, SecurityChange};
use banyan_core::security::User;
use banyan_security::{NewPassword, Succession};
use banyan_service::Consistency;

use super::{Changed, answer, apply_if};
use crate::http::access::Caller;
use crate::http::extract::conditions;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::query::Query;

/// Attempts of a request with `unless_replaced` while others change the same user.
const ATTEMPTS_MAX: usize = 8;

/// A request that may replace or remove the password of a user.
pub(super) struct PasswordChange<'a> {
    caller: &'a Caller,
    name: Arc<str>,
    former: Option<Arc<User>>,
    keeps_connections: bool,
    unless_replaced: bool,
    /// The new password, if it must not be a replaced one.
    guarded: Option<NewPassword>,
}

impl<'a> PasswordChange<'a> {
    pub(super) async fn begin(caller: &'a Caller, query: &Query, name: &Arc<str>) -> Result<Self, Failure> {
        let keeps_connections = query.flag("keep_connections", false)?;
        let unless_replaced = query.flag("unless_replaced", false)?;
        // The new hash depends on the present one.
        caller.service.reader().read(Consistency::Linearizable).await?;
        Ok(Self {
            caller,
            name: Arc::clone(name),
            former: caller.service.authenticator().rules().directory().user(name).cloned(),
            keeps_connections,
            unless_replaced,
            guarded: None,
        })
    }

    /// The user before the request.
    pub(super) fn former(&self) -> Option<&User> {
        self.former.as_deref()
    }

    /// The hash to store for `password`.
    pub(super) async fn hash(&mut self, password: NewPassword) -> Result<Arc<str>, Failure> {
        if self.unless_replaced {
            self.refuse_if_replaced(&password).await?;
        }
        let service = &self.caller.service;
        let succession = self.succession(&password);
        let hash = succession.hash(self.keeps_connections, service.randomness()).await;
        self.guarded = self.unless_replaced.then_some(password);
        Ok(hash)
    }

    fn succession<'s>(&'s self, password: &'s NewPassword) -> Succession<'s> {
        Succession {
            passwords: self.caller.service.authenticator().passwords(),
            name: &self.name,
            user: self.former(),
            password,
        }
    }

    async fn refuse_if_replaced(&self, password: &NewPassword) -> Result<(), Failure> {
        let detail = "The user has had this password before, and it was replaced or removed. Send its current password or a new one. \
                      To bring this one back, leave out unless_replaced.";
        match self.succession(password).is_replaced().await {
            true => Err(Failure::new(ProblemKind::PasswordReplaced, detail)),
            false => Ok(()),
        }
    }

    /// Applies `change` to the user as the guard has seen it. After a concurrent change, it checks the password again.
    async fn apply_guarded(&mut self, condition: Condition, change: SecurityChange) -> Result<Changed, Failure> {
        if let (Some(password), Condition::None | Condition::Present) = (self.guarded.take(), condition) {
            for attempt in 1..=ATTEMPTS_MAX {
                let Some(revision) = self.former().map(|former| former.revision) else {
                    break;
                };
                match apply_if(self.caller, Condition::Revision(revision), change.clone()).await {
                    Err(Failure(problem))
                        if problem.kind() == Some(ProblemKind::ConditionFailed) && attempt < ATTEMPTS_MAX => {}
                    result => return result,
                }
                let directory = self.caller.service.authenticator().rules().directory();
                self.former = directory.user(&self.name).cloned();
                self.refuse_if_replaced(&password).await?;
            }
        }
        apply_if(self.caller, condition, change).await
    }

    /// Carries out `change` of the user.
    pub(super) async fn finish(mut self, headers: &HeaderMap, change: SecurityChange) -> Answer {
        let condition = match (conditions::of_change(headers)?, &self.former) {
            // Otherwise it could revive the connections that a concurrent change has ended.
            (Condition::None, Some(former)) if self.keeps_connections => Condition::Revision(former.revision),
            (condition, _) => condition,
        };
        let changed = self.apply_guarded(condition, change).await?;
        answer(self.caller, &changed, self.caller.warnings(Kind::Users, &self.name)).await
    }
}
