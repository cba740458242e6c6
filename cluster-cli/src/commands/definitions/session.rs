//! Sends the requests of one run.
//!
//! A run without credentials can create the first administrator, and from then on the cluster demands credentials. So that the run can
//! end, and can be repeated, it then logs in as an administrator whose password the file names. It does the same after it has set the
//! caller's own password.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use banyan_api::problem::{Problem, ProblemKind};
use serde_json::Value;

use super::file::Wanted;
use super::kind::{Id, Kind};
use super::risks::is_administrator;
use super::secret::Reference;
use crate::client::{Call, Client, Retrying};
use crate::complain;
use crate::error::CliError;

pub(super) struct Session<'a> {
    given: &'a Client,
    /// Names and passwords.
    administrators: Vec<(&'a str, &'a Reference)>,
    logged_in: OnceLock<Client>,
    was_admitted: AtomicBool,
}

impl<'a> Session<'a> {
    pub(super) const fn new(given: &'a Client) -> Self {
        Self {
            given,
            administrators: Vec::new(),
            logged_in: OnceLock::new(),
            was_admitted: AtomicBool::new(false),
        }
    }

    pub(super) fn with_administrators_of(mut self, wanted: &'a Wanted) -> Self {
        let role = |name: &str| Some(&wanted.definitions.get(&Id::new(Kind::Roles, name))?.settings);
        for (id, user) in &wanted.definitions {
            if id.kind == Kind::Users && is_administrator(&user.settings, role) {
                let password = user.secrets.get(&["password".to_owned()][..]);
                self.administrators
                    .extend(password.map(|password| (&*id.name, password)));
            }
        }
        self
    }

    /// Whether the command line has given it a login, a token or a certificate.
    pub(super) fn has_credentials(&self) -> bool {
        self.given.has_credentials()
    }

    /// Sends `call`, which is safe to repeat. The inner error is the refusal of a node.
    pub(super) fn send(&self, call: &Call<'_>) -> Result<Result<Value, Problem>, CliError> {
        let logged_in = self.logged_in.get();
        let client = logged_in.unwrap_or(self.given);
        let needs_login = |problem: &Problem| match problem.kind() {
            Some(ProblemKind::InvalidCredentials) => self.was_admitted.load(Ordering::Relaxed),
            kind => kind == Some(ProblemKind::CredentialsRequired),
        };
        match Retrying::new(client).send(call)? {
            Ok(body) => {
                self.was_admitted.store(true, Ordering::Relaxed);
                Ok(Ok(serde_json::from_slice(&body)?))
            }
            Err(problem) if logged_in.is_none() && needs_login(&problem) && self.log_in()? => self.send(call),
            Err(problem) => Ok(Err(problem)),
        }
    }

    /// Returns whether the session has a login now. Another thread may have made it since this one was refused.
    fn log_in(&self) -> Result<bool, CliError> {
        for (name, password) in self.administrators.iter().filter(|_| self.logged_in.get().is_none()) {
            let Ok(password) = password.read("password") else {
                continue;
            };
            let client = self.given.logged_in(name, &password);
            if Retrying::new(&client)
                .send(&Call::get(Kind::Security.list_path()))?
                .is_ok()
            {
                if self.logged_in.set(client).is_ok() {
                    complain(&format_args!(
                        "logged in as {name}, with the password that the file names"
                    ));
                }
                return Ok(true);
            }
        }
        Ok(self.logged_in.get().is_some())
    }
}
