//! The settings of a sink that are in no answer, log or backup.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::SinkDefinition;

/// Shorter values of headers are not hidden in errors, where they would match other text.
const HIDDEN_BYTES_MIN: usize = 8;

/// The secret of a sink's row: JSON if its definition names headers or a client certificate, and otherwise the credential alone.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Secrets {
    /// The credential, of the kind [`SinkDefinition::credential`].
    pub credential: Option<String>,
    /// The values of a webhook's headers, by their names.
    pub headers: BTreeMap<String, String>,
    /// The private key of the client certificate for a broker, as PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl Secrets {
    /// Reads the secret that is `stored` with `definition`.
    #[must_use]
    pub fn decode(stored: Option<&[u8]>, definition: &SinkDefinition) -> Self {
        match definition.settings.headers.is_empty() && !definition.has_certificate() {
            true => Self {
                credential: stored.map(|text| String::from_utf8_lossy(text).into_owned()),
                ..Self::default()
            },
            false => serde_json::from_slice(stored.unwrap_or_default()).unwrap_or_default(),
        }
    }

    /// The stored form; empty if there are none.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self.headers.is_empty() && self.key.is_none() {
            true => self.credential.clone().unwrap_or_default().into(),
            false => serde_json::to_vec(self).expect("JSON supports the type").into(),
        }
    }

    /// Whether these secrets are all that `definition` names. After a restore they are not.
    #[must_use]
    pub fn are_complete(&self, definition: &SinkDefinition) -> bool {
        (definition.credential.is_none() || self.credential.is_some())
            && definition.has_certificate() == self.key.is_some()
            && definition.settings.headers.keys().eq(self.headers.keys())
    }

    /// Removes the secrets from `text`, which may quote a request.
    #[must_use]
    pub fn hide_in(&self, text: String) -> String {
        // A server may quote the token of `Bearer TOKEN` alone.
        let words = self.headers.values().flat_map(|value| value.split(' '));
        let secrets = words
            .filter(|word| word.len() >= HIDDEN_BYTES_MIN)
            .chain(self.credential.as_deref());
        secrets.fold(text, |text, secret| text.replace(secret, "(hidden)"))
    }
}
