//! The credentials of a client, which an administrator creates during the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::record::encode_base64;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::model::Principal;

/// A valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The token with its secret.
    pub token: String,
    /// Its user and identifier.
    pub who: Principal,
}

/// The password of the user `admin`. It has the form of a generated one, because a slow hash would cost more than the run.
const PASSWORD: &str = "AdministratorOfSimulatorssQvlYZS";

/// The current credentials of a client; none at first. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Login(Arc<Mutex<Current>>);

#[derive(Debug, Default)]
struct Current {
    credentials: Option<Credentials>,
    /// Whether the client sends [`PASSWORD`] until it has a token.
    has_password: bool,
}

impl Login {
    /// Lets the client log in as `admin` until it has a token. Returns the settings with which to create that user.
    #[must_use]
    pub fn become_administrator(&self) -> Value {
        self.0.lock().has_password = true;
        json!({ "roles": ["admin"], "password": PASSWORD })
    }

    /// Replaces the credentials.
    pub fn set(&self, credentials: Credentials) {
        self.0.lock().credentials = Some(credentials);
    }

    /// The current credentials.
    #[must_use]
    pub fn get(&self) -> Option<Credentials> {
        self.0.lock().credentials.clone()
    }

    /// The value of the HTTP header `Authorization`.
    #[must_use]
    pub fn authorization(&self) -> Option<String> {
        let current = self.0.lock();
        match &current.credentials {
            Some(credentials) => Some(format!("Bearer {}", credentials.token)),
            None if current.has_password => Some(format!(
                "Basic {}",
                encode_base64(format!("admin:{PASSWORD}").as_bytes())
            )),
            None => None,
        }
    }

    /// The current token.
    #[must_use]
    pub fn token(&self) -> Option<String> {
        self.get().map(|credentials| credentials.token)
    }
}

/// The credentials of all clients with limited rights, by client. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Keys(Arc<Mutex<BTreeMap<u32, Login>>>);

impl Keys {
    /// The credentials of `client`.
    #[must_use]
    pub fn of(&self, client: u32) -> Login {
        self.0.lock().entry(client).or_default().clone()
    }
}
