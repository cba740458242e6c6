//! The client certificates that expire first, among those that were presented to this node. The cluster stores none of them.

use std::collections::{BTreeMap, BTreeSet};

use banyan_runtime::net::tls::certificate::ClientCertificate;
use banyan_runtime::net::tls::validity::{CLIENT_CERTIFICATE, Validity};

/// Number of certificates that are remembered.
const COUNT_MAX: usize = 1_000;

/// One certificate for each name: a renewed one takes the place of the former.
#[derive(Debug, Default)]
pub(crate) struct ClientValidities {
    by_name: BTreeMap<String, Validity>,
    by_end: BTreeSet<Validity>,
}

impl ClientValidities {
    pub(crate) fn record(&mut self, certificate: &ClientCertificate) {
        let (name, period) = (&certificate.name, &certificate.validity_s);
        let [from_us, until_us] = [period.start(), period.end()].map(|seconds| seconds.saturating_mul(1_000_000));
        if self.by_name.get(name).is_some_and(|known| known.until_us == until_us) {
            return;
        }
        if let Some(former) = self.by_name.remove(name) {
            self.by_end.remove(&former);
        }
        let validity = Validity {
            until_us,
            from_us,
            what: CLIENT_CERTIFICATE,
            name: name.clone(),
        };
        if validity.is_long() {
            self.by_name.insert(name.clone(), validity.clone());
            self.by_end.insert(validity);
        }
        if self.by_end.len() > COUNT_MAX
            && let Some(last) = self.by_end.pop_last()
        {
            self.by_name.remove(&last.name);
        }
    }

    /// Those that are still valid at `now_us`. The others are discarded, since their devices may be gone.
    pub(crate) fn current(&mut self, now_us: u64) -> Vec<Validity> {
        self.by_name.retain(|_, validity| validity.until_us > now_us);
        self.by_end.retain(|validity| validity.until_us > now_us);
        self.by_end.iter().cloned().collect()
    }
}
