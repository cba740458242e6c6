//! The ends of certificates. TLS checks them only in a handshake, so an expired one goes unnoticed until the next connection.

use std::collections::BTreeMap;

use x509_parser::parse_x509_certificate;

use crate::clock::format_rough;
use crate::files::pem;

/// A node's certificate for other nodes.
pub const PEER_CERTIFICATE: &str = "peer_certificate";
/// A CA of nodes.
pub const PEER_CA: &str = "peer_ca";
/// A node's certificate for clients.
pub const TLS_CERTIFICATE: &str = "tls_certificate";
/// A CA of clients.
pub const TLS_CLIENT_CA: &str = "tls_client_ca";
/// A CA of the servers to which jobs connect.
pub const SYNC_CA: &str = "sync_ca";
/// A CA that is an issuer.
pub const ISSUER_CA: &str = "issuer_ca";
/// A client's certificate.
pub const CLIENT_CERTIFICATE: &str = "client_certificate";
/// A token of the cluster.
pub const TOKEN: &str = "token";
/// All kinds. Those of files are named as their settings.
pub const KINDS: [&str; 8] = [
    PEER_CERTIFICATE,
    PEER_CA,
    TLS_CERTIFICATE,
    TLS_CLIENT_CA,
    SYNC_CA,
    ISSUER_CA,
    CLIENT_CERTIFICATE,
    TOKEN,
];

const DAY_US: u64 = 86_400_000_000;

/// The period in which a certificate or token is valid.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Validity {
    /// Its end, microseconds since the epoch.
    pub until_us: u64,
    /// Its beginning.
    pub from_us: u64,
    /// One of [`KINDS`].
    pub what: &'static str,
    /// Tells it from others of that kind.
    pub name: String,
}

impl Validity {
    /// Of the certificates in `file`. Of several with one subject, the one that lasts longest counts.
    #[must_use]
    pub fn of_file(what: &'static str, file: &[u8]) -> Vec<Self> {
        let certificates = pem::certificates(file).unwrap_or_default();
        let mut all: Vec<_> = certificates
            .iter()
            .filter_map(|der| Self::of_certificate(what, der))
            .collect();
        all.sort();
        let by_name: BTreeMap<_, _> = all.into_iter().map(|each| (each.name.clone(), each)).collect();
        by_name.into_values().collect()
    }

    fn of_certificate(what: &'static str, der: &[u8]) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let period = certificate.validity();
        let [from_us, until_us] =
            [period.not_before, period.not_after].map(|time| time.timestamp().max(0) as u64 * 1_000_000);
        Some(Self {
            until_us,
            from_us,
            what,
            name: certificate.subject().to_string(),
        })
    }

    /// Whether it is valid for so long that people, and not programs, are likely to renew it.
    #[must_use]
    pub const fn is_long(&self) -> bool {
        self.until_us.saturating_sub(self.from_us) >= 60 * DAY_US
    }

    /// Whether it should have been renewed by `now_us`: 30 days before its end, or a twentieth of its life if that is more. Automatic
    /// renewal usually happens with a third left, so the notice is at most a quarter.
    #[must_use]
    pub fn is_due(&self, now_us: u64) -> bool {
        let life_us = self.until_us.saturating_sub(self.from_us);
        self.until_us.saturating_sub(now_us) <= (life_us / 20).max(30 * DAY_US).min(life_us / 4)
    }

    /// Names it and its end, for operators.
    #[must_use]
    pub fn describe(&self, now_us: u64) -> String {
        let (Self { what, name, .. }, distance) = (self, format_rough(self.until_us.abs_diff(now_us)));
        match now_us < self.until_us {
            true => format!("{what} {name:?} expires in {distance}"),
            false => format!("{what} {name:?} expired {distance} ago"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notice_fits_the_life() {
        for (life_days, notice_days) in [(8, 2), (90, 22), (365, 30), (3_650, 182)] {
            let validity = Validity {
                until_us: life_days * DAY_US,
                from_us: 0,
                what: "token",
                name: String::new(),
            };
            let first = (0..).find(|day| validity.is_due(day * DAY_US));
            assert_eq!(first, Some(life_days - notice_days));
        }
    }
}
