//! I-35: the counts of each reader add up to its messages in the committed log.
//!
//! A message whose acknowledgement was lost may count as dropped although it has arrived. The reverse is a fault.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::counts::Counts;
use rand::RngExt;
use serde_json::Value;
use tokio::time::sleep;

use super::ledger::{Ledger, Reader, Side};
use super::publisher::{Form, readers_of};
use super::{DEVICES, Fleet, Kind, Phase, TIMEOUT};
use crate::client::http::{HttpClient, elements};
use crate::cluster::node::http_address;
use crate::model::{Outcome, Replay, Request, What, Write};

/// The numbers that the cluster shows for a reader.
#[derive(Debug, Default)]
pub(crate) struct Shown {
    counts: Counts,
    /// The messages that wait, or are on their way.
    open_count: u64,
}

/// The messages of a reader in the log.
#[derive(Debug, Default)]
struct Logged {
    count: u64,
    late: u64,
    expiring: u64,
    /// The deletions by expiry, which have no serial.
    expiries: u64,
    qos_0: u64,
}

/// Reads the numbers of all readers, once the traffic has ended.
pub(super) async fn audit(fleet: &Fleet) {
    let mut random = fleet.random("auditor");
    let paths_of = |side: Side| {
        let tenant = fleet
            .tenants
            .get(side)
            .map_or(String::new(), |tenant| format!("?tenant={tenant}"));
        let group = (Reader::Group(side), format!("groups/workers{tenant}"));
        match fleet.kind {
            Kind::Sinks => vec![(Reader::Archive(side), "sinks/messages".to_owned())],
            Kind::Workers => vec![group],
            Kind::Devices => {
                let device = |number| {
                    (
                        Reader::Device(side, number),
                        format!("sessions/device-{number}{tenant}"),
                    )
                };
                let archive = (Reader::Archive(side), format!("sessions/archive{tenant}"));
                (0..DEVICES).map(device).chain([group, archive]).collect()
            }
        }
    };
    let paths = Vec::from_iter(fleet.sides().flat_map(paths_of));
    loop {
        sleep(Duration::from_millis(500)).await;
        let address = http_address(random.random_range(1..=fleet.node_count));
        let mut http = HttpClient::new(Arc::new(fleet.net.clone()), &address, &fleet.admin);
        for (reader, path) in paths.iter().filter(|_| fleet.phase.get() == Phase::Ending) {
            let Some((200, answer)) = http
                .request("GET", &format!("/v1/{path}"), &[], &Value::Null, TIMEOUT)
                .await
            else {
                break;
            };
            let answer = elements(&answer["items"]).first().unwrap_or(&answer);
            let open = ["waiting", "waiting_messages", "paused_messages", "lag_messages"].map(|name| &answer[name]);
            let held = elements(&answer["members"])
                .iter()
                .map(|member| &member["unacknowledged"]);
            let shown = Shown {
                counts: serde_json::from_value(answer["counts"].clone()).unwrap_or_default(),
                open_count: open.into_iter().chain(held).filter_map(Value::as_u64).sum(),
            };
            fleet.shown.borrow_mut().insert(*reader, shown);
        }
    }
}

impl Fleet {
    /// Describes a reader whose numbers do not fit its messages in `replay`.
    pub(crate) fn imbalance(&self, replay: &Replay) -> Option<String> {
        let (shown, ledger) = (self.shown.borrow(), self.ledger.borrow());
        self.logged(replay).into_iter().find_map(|(reader, logged)| {
            let Some(shown) = shown.get(&reader) else {
                return Some(format!("{reader:?} shows no numbers"));
            };
            let fault = self.fault_of(reader, shown, &logged, &ledger)?;
            let received_count = ledger.received_count(reader);
            Some(format!(
                "{reader:?} {fault}: it has received {received_count}; {shown:?}; {logged:?}"
            ))
        })
    }

    fn logged(&self, replay: &Replay) -> BTreeMap<Reader, Logged> {
        let mut all = BTreeMap::<_, Logged>::new();
        let mut add = |topic: &str, note: &dyn Fn(&mut Logged)| {
            for reader in readers_of(self, topic) {
                let logged = all.entry(reader).or_default();
                logged.count += 1;
                note(logged);
            }
        };
        for decision in replay.decisions() {
            let (Request::Put(Write { topic, .. }) | Request::Event { topic, .. }) = &decision.request else {
                continue;
            };
            let form = decision.request.serial().map(|serial| Form::of(serial, self.kind));
            match decision.outcome {
                Outcome::Superseded { .. } => add(topic, &|logged| logged.late += 1),
                Outcome::Done { .. } => add(topic, &|logged| {
                    logged.expiring += u64::from(form == Some(Form::Expiring));
                    logged.qos_0 += u64::from(form == Some(Form::Qos0));
                }),
                _ => {}
            }
        }
        for change in replay
            .changes()
            .iter()
            .filter(|change| matches!(change.what, What::Expired { .. }))
        {
            add(&change.topic, &|logged| logged.expiries += 1);
        }
        all
    }

    fn fault_of(
        &self,
        reader: Reader,
        Shown { counts, open_count }: &Shown,
        logged: &Logged,
        ledger: &Ledger,
    ) -> Option<&'static str> {
        let dropped = |cause| counts.dropped.get(cause).copied().unwrap_or(0);
        let (total, unlogged) = (
            counts.delivered + counts.dead_letters + counts.dropped_sum(),
            self.unlogged.get(),
        );
        // Without a leader, events of QoS 0 bypass the log, and a sink counts those too. A group counts one as delivered when it is sent.
        let (surplus_max, unconfirmed, qos_0_max) = match self.kind {
            Kind::Sinks => (unlogged + dropped("qos0"), unlogged, u64::MAX),
            Kind::Workers | Kind::Devices => (0, logged.qos_0, logged.qos_0),
        };
        let explained = dropped("late").min(logged.late)
            + dropped("expired").min(logged.expiring)
            + dropped("qos0").min(qos_0_max)
            + dropped("retention")
            + dropped("not-stored")
            // Retention has removed a refused message before its dead letter was written.
            + if self.kind == Kind::Sinks { dropped("refused") } else { 0 };
        // A session is notified of a gap also if it had read all the dropped messages before.
        let has_gap = ledger.has_gaps(reader) && !matches!((self.kind, reader), (Kind::Devices, Reader::Archive(_)));
        let faults = [
            (*open_count > 0, "has messages that wait"),
            (total < logged.count, "has messages without a count"),
            (
                total > logged.count + surplus_max + dropped("not-stored"),
                "counts more messages than it has had",
            ),
            (
                counts.delivered > ledger.received_count(reader) + logged.expiries + unconfirmed,
                "counts messages as delivered that have not arrived",
            ),
            (
                counts.dropped_sum() > explained,
                "has dropped messages without a cause for that",
            ),
            (
                dropped("retention") > 0 && !ledger.has_gaps(reader),
                "has lost messages without a gap",
            ),
            (
                has_gap && dropped("retention") + dropped("refused") + counts.dead_letters == 0,
                "has a gap without a loss",
            ),
        ];
        faults
            .into_iter()
            .find_map(|(is_broken, fault)| is_broken.then_some(fault))
    }
}
