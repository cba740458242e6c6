//! Announces the certificates and tokens that will expire, by the alarm `expiring` and a gauge.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_core::security::Directory;
use banyan_runtime::clock::format_rough;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::gauge;
use banyan_runtime::net::tls::validity::{
    CLIENT_CERTIFICATE, ISSUER_CA, KINDS, PEER_CA, PEER_CERTIFICATE, TOKEN, Validity,
};
use banyan_security::Authenticator;
use parking_lot::Mutex;

use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(2);

/// The certificates and tokens that expire at this node.
pub struct Expiry {
    layers: Layers,
    authenticator: Arc<Authenticator>,
    /// The most urgent of each kind.
    next: Mutex<BTreeMap<&'static str, Validity>>,
    of_peers: Mutex<Option<String>>,
}

impl Expiry {
    pub(crate) fn new(layers: &Layers, authenticator: &Arc<Authenticator>) -> Self {
        Self {
            layers: layers.clone(),
            authenticator: Arc::clone(authenticator),
            next: Mutex::default(),
            of_peers: Mutex::default(),
        }
    }

    /// Checks all kinds as long as the node runs. `of_files` returns the certificates that its listeners use.
    pub async fn watch(self: Arc<Self>, of_files: impl Fn() -> Vec<Validity>) {
        loop {
            let now_us = self.layers.now_us();
            let directory = self.authenticator.rules().directory();
            let authorities = directory.issuers().values().filter_map(|issuer| issuer.ca.as_ref());
            let mut all = of_files();
            all.extend(authorities.flat_map(|ca| Validity::of_file(ISSUER_CA, ca.as_bytes())));
            all.extend(self.authenticator.client_validities(now_us));
            all.extend(next_token(&directory, now_us));
            let detail = self.update(all, now_us);
            self.layers
                .alarms
                .set(AlarmKind::Expiring, self.layers.replica.node_id(), detail);
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Describes an expired certificate that may keep this node from connecting to others.
    pub(crate) fn of_peers(&self) -> Option<String> {
        self.of_peers.lock().clone()
    }

    pub(crate) fn gather(&self, families: &mut Families) {
        let help = "Unix time at which the most urgent certificate or token of this kind expires; 0 if there is none.";
        for kind in KINDS {
            let until_s = self
                .next
                .lock()
                .get(kind)
                .map_or(0, |validity| validity.until_us / 1_000_000);
            families.add([gauge("banyan_expiry_timestamp", until_s, help)
                .seconds()
                .label("kind", kind)]);
        }
    }

    /// Returns the detail of the alarm.
    fn update(&self, mut all: Vec<Validity>, now_us: u64) -> Option<String> {
        all.sort_by_key(|validity| urgency(validity, now_us));
        // A retired CA may stay in the file beside its successor.
        let last_ca = all.iter().rfind(|each| each.what == PEER_CA);
        let mut needed = all.iter().filter(|each| each.what == PEER_CERTIFICATE).chain(last_ca);
        *self.of_peers.lock() = needed
            .find(|each| each.until_us <= now_us)
            .map(|each| each.describe(now_us));
        let mut next = self.next.lock();
        let former = std::mem::replace(
            &mut *next,
            all.into_iter().rev().map(|each| (each.what, each)).collect(),
        );
        let describe = |due: &Validity| match due.what {
            // The right to read alarms does not include the names of clients.
            CLIENT_CERTIFICATE => format!(
                "a client certificate, named in the log, expires in {}",
                format_rough(due.until_us - now_us)
            ),
            _ => due.describe(now_us),
        };
        let details: Vec<_> = next
            .values()
            .filter(|validity| validity.is_due(now_us))
            .map(describe)
            .collect();
        if let Some(client) = next
            .get(CLIENT_CERTIFICATE)
            .filter(|client| former.get(client.what) != Some(client))
        {
            tracing::info!("next client certificate to expire: {}", client.describe(now_us));
        }
        (!details.is_empty()).then(|| details.join("; "))
    }
}

/// Minted and short tokens are meant to run out.
fn next_token(directory: &Directory, now_us: u64) -> Option<Validity> {
    let lasting = directory.tokens().iter().filter_map(|(id, token)| {
        let until_us = token
            .expires_at_us
            .filter(|until_us| *until_us > now_us && !token.is_minted)?;
        let validity = Validity {
            until_us,
            from_us: token.created_at_us,
            what: TOKEN,
            name: String::new(),
        };
        validity.is_long().then_some((id, validity))
    });
    let (id, validity) = lasting.min_by_key(|(_, validity)| urgency(validity, now_us))?;
    Some(Validity {
        name: id.to_string(),
        ..validity
    })
}

/// The lowest is the most urgent.
fn urgency(validity: &Validity, now_us: u64) -> (bool, u64) {
    (!validity.is_due(now_us), validity.until_us)
}
