//! Limits on connections: per node, per client address, and on the rate of new connections per address. Excess
//! connections are refused in CONNACK.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use banyan_core::rate::Rate;
use banyan_runtime::swept_map::SweptMap;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Why a connection is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refused {
    /// The node has reached its limit.
    Node,
    /// The node has nearly used up its memory.
    Memory,
    /// The address has reached its limit.
    Address,
    /// The address connects too often.
    Rate,
    /// Too many connections are already being refused: close this one without a CONNACK.
    Unanswered,
}

/// Counts the connections of all MQTT listeners of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Admission(Arc<Inner>);

/// Limits on connections; 0: unlimited.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct AdmissionLimits {
    /// Connections per node.
    pub(super) connections_max: usize,
    /// Connections per address.
    pub(super) connections_per_address_max: usize,
    /// New connections per address and second.
    pub(super) connection_rate_per_address_max: u32,
}

#[derive(Debug)]
struct Inner {
    limits: AdmissionLimits,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    admitted: usize,
    /// Admitted connections by address, for addresses that have any; unused without a limit per address.
    by_address: BTreeMap<IpAddr, usize>,
    /// Connections that are open only to be refused.
    refused: usize,
    arrivals: Arrivals,
}

/// The rates at which addresses open connections.
#[derive(Debug, Default)]
struct Arrivals {
    by_address: SweptMap<IpAddr, Rate<Instant, BURST_MS>>,
}

/// An address may open as many connections at once as its rate allows in this time.
const BURST_MS: u64 = 5_000;

impl Arrivals {
    /// Whether another connection from `address` is within the limit of `rate_max` per second; if so, it is counted.
    fn take(&mut self, address: IpAddr, rate_max: u32, now: Instant) -> bool {
        let Some(interval) = Duration::from_secs(1).checked_div(rate_max) else {
            return true;
        };
        let rate = self.by_address.entry(address, |rate| rate.is_idle(now)).or_default();
        rate.try_spend(interval, now)
    }
}

/// Largest number of connections that are open only to be refused.
const REFUSED_MAX: usize = 1_000;

/// One counted connection; released when dropped.
#[derive(Debug)]
pub(super) struct AdmissionPermit {
    admission: Admission,
    /// Client address of an admitted connection; `None` for one that is being refused.
    address: Option<IpAddr>,
}

impl Admission {
    /// No connections yet.
    pub(super) fn new(limits: AdmissionLimits) -> Self {
        Self(Arc::new(Inner {
            limits,
            open: Mutex::default(),
        }))
    }

    /// Counts a connection from `peer` that was opened at `now`. An error contains the reason, and a permit for sending
    /// the refusal unless too many connections are being refused.
    pub(super) fn enter(
        &self,
        peer: SocketAddr,
        now: Instant,
    ) -> Result<AdmissionPermit, (Refused, Option<AdmissionPermit>)> {
        let address = peer.ip().to_canonical();
        let limits = self.0.limits;
        let mut open = self.0.open.lock();
        let is_full = |count: usize, max: usize| max > 0 && count >= max;
        let of_address = open.by_address.get(&address).copied().unwrap_or_default();
        let refused = if is_full(open.admitted, limits.connections_max) {
            Refused::Node
        } else if is_full(of_address, limits.connections_per_address_max) {
            Refused::Address
        } else if !open.arrivals.take(address, limits.connection_rate_per_address_max, now) {
            Refused::Rate
        } else {
            open.admitted += 1;
            if limits.connections_per_address_max > 0 {
                *open.by_address.entry(address).or_default() += 1;
            }
            drop(open);
            return Ok(self.permit(Some(address)));
        };
        drop(open);
        Err(self.refuse(refused))
    }

    /// Counts a connection that is open only to be refused. Returns the same as an error of [`enter`](Self::enter).
    pub(super) fn refuse(&self, refused: Refused) -> (Refused, Option<AdmissionPermit>) {
        let mut open = self.0.open.lock();
        if open.refused >= REFUSED_MAX {
            return (Refused::Unanswered, None);
        }
        open.refused += 1;
        drop(open);
        (refused, Some(self.permit(None)))
    }

    fn permit(&self, address: Option<IpAddr>) -> AdmissionPermit {
        AdmissionPermit {
            admission: self.clone(),
            address,
        }
    }
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        let mut open = self.admission.0.open.lock();
        let Some(address) = self.address else {
            open.refused -= 1;
            return;
        };
        open.admitted -= 1;
        if let Some(count) = open.by_address.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                open.by_address.remove(&address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(address: &str) -> SocketAddr {
        SocketAddr::new(address.parse().expect("an address"), 1)
    }

    fn admission(connections_max: usize, connections_per_address_max: usize) -> Admission {
        Admission::new(AdmissionLimits {
            connections_max,
            connections_per_address_max,
            connection_rate_per_address_max: 0,
        })
    }

    fn refused(admission: &Admission, address: &str) -> Option<Refused> {
        admission
            .enter(peer(address), Instant::now())
            .err()
            .map(|(refused, _)| refused)
    }

    #[test]
    fn without_limits_all_are_let_in() {
        let admission = admission(0, 0);
        let permits: Vec<_> = (0..5_000)
            .map(|_| admission.enter(peer("10.0.0.1"), Instant::now()))
            .collect();
        assert!(permits.iter().all(Result::is_ok));
        assert!(
            admission.0.open.lock().by_address.is_empty(),
            "addresses are not counted without a limit"
        );
    }

    #[test]
    fn a_place_that_is_given_back_is_free() {
        let admission = admission(2, 1);
        let first = admission.enter(peer("10.0.0.1"), Instant::now()).expect("a permit");
        assert_eq!(refused(&admission, "10.0.0.1"), Some(Refused::Address));
        assert_eq!(
            refused(&admission, "::ffff:10.0.0.1"),
            Some(Refused::Address),
            "the same address"
        );
        let second = admission.enter(peer("10.0.0.2"), Instant::now()).expect("a permit");
        assert_eq!(refused(&admission, "10.0.0.3"), Some(Refused::Node));
        drop(first);
        assert_eq!(refused(&admission, "10.0.0.3"), None);
        drop(second);
        let open = admission.0.open.lock();
        assert_eq!((open.admitted, open.refused, open.by_address.len()), (0, 0, 0));
    }

    #[test]
    fn those_who_are_refused_are_bounded_too() {
        let admission = admission(1, 0);
        let _first = admission.enter(peer("10.0.0.1"), Instant::now()).expect("a permit");
        let told: Vec<_> = (0..REFUSED_MAX)
            .map(|_| admission.enter(peer("10.0.0.1"), Instant::now()))
            .collect();
        assert!(
            told.iter()
                .all(|entered| matches!(entered, Err((Refused::Node, Some(_)))))
        );
        assert_eq!(refused(&admission, "10.0.0.1"), Some(Refused::Unanswered));
        drop(told);
        assert_eq!(refused(&admission, "10.0.0.1"), Some(Refused::Node));
    }

    #[test]
    fn an_address_may_connect_so_often() {
        let admission = Admission::new(AdmissionLimits {
            connection_rate_per_address_max: 2,
            ..AdmissionLimits::default()
        });
        let start = Instant::now();
        let enter = |address: &str, ms: u64| {
            let entered = admission.enter(peer(address), start + Duration::from_millis(ms));
            entered.err().map(|(refused, _)| refused)
        };
        assert!(
            (0..10).all(|_| enter("10.0.0.1", 0).is_none()),
            "the burst of 5 seconds"
        );
        assert_eq!(enter("10.0.0.1", 0), Some(Refused::Rate));
        assert_eq!(enter("10.0.0.2", 0), None, "another address");
        assert_eq!(
            enter("10.0.0.1", 499),
            Some(Refused::Rate),
            "refused connections do not count against the rate"
        );
        assert_eq!(enter("10.0.0.1", 500), None);
        assert_eq!(enter("10.0.0.1", 501), Some(Refused::Rate));
        assert!((0..10).all(|_| enter("10.0.0.1", 60_000).is_none()));
        assert_eq!(
            enter("10.0.0.1", 60_000),
            Some(Refused::Rate),
            "the burst does not accumulate"
        );
    }

    #[test]
    fn addresses_are_forgotten() {
        let mut arrivals = Arrivals::default();
        let start = Instant::now();
        for address in 0..100_000_u32 {
            let now = start + Duration::from_millis(u64::from(address));
            assert!(arrivals.take(IpAddr::from(address.to_be_bytes()), 1, now));
        }
        let count = arrivals.by_address.entry_count();
        assert!(count <= 2 * 1_024, "{count}");
        assert!(
            (0..10).all(|_| arrivals.take(IpAddr::from([0; 4]), 0, start)),
            "no limit"
        );
    }
}
