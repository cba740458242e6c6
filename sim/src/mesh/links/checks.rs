//! The checks of quiet links. Each hop is judged by the contents of its two places.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::ledger::{Ledger, Messages, Sent, parse_payload};
use super::plan::{FAR, Hop, LinksPlan, Sends};
use crate::mesh::client::text;

/// The contents of a cluster, or of the other broker.
#[derive(Debug, Clone, Default)]
pub(super) struct Place {
    /// All messages that it has accepted, without deletions.
    pub(super) messages: Messages,
    /// The payload of each value.
    pub(super) values: BTreeMap<String, String>,
    /// The links of a site, as the API shows them.
    pub(super) sink: Value,
    pub(super) source: Value,
}

impl Place {
    pub(super) fn dead_letters(&self) -> impl Iterator<Item = &String> {
        let letters = self
            .values
            .iter()
            .filter(|(topic, _)| topic.starts_with("dead-letters/"));
        letters.map(|(_, payload)| payload)
    }

    fn of(&self, topic: &str) -> &[String] {
        self.messages.get(topic).map_or(&[], Vec::as_slice)
    }
}

/// The end of a run.
pub(super) struct Ending<'a> {
    pub(super) plan: &'a LinksPlan,
    pub(super) ledger: &'a Ledger,
    pub(super) places: &'a [Place],
}

type Checked = Result<(), String>;

impl Ending<'_> {
    /// Returns the first broken promise, with its facts.
    pub(super) fn check(&self) -> Result<(), (&'static str, String)> {
        type HopCheck<'a> = fn(&Ending<'a>, Hop) -> Checked;
        let checks: [(_, HopCheck<'_>); 6] = [
            ("I-95", Self::link_works),
            ("I-95", Self::letters_were_refused),
            ("I-91", Self::messages_arrive),
            ("I-91", Self::gap_has_a_cause),
            ("I-94", Self::values_are_equal),
            ("I-91", Self::delivered_have_arrived),
        ];
        for (invariant, check) in checks {
            for hop in self.plan.hops() {
                check(self, hop).map_err(|what| (invariant, format!("{hop}: {what}; {}", self.link(hop))))?;
            }
        }
        for cluster in 0..FAR {
            let of = |invariant| move |what| (invariant, format!("cluster {cluster}: {what}"));
            self.nothing_returns(cluster).map_err(of("I-91"))?;
            self.rules_have_kept(cluster).map_err(of("I-90"))?;
        }
        Ok(())
    }

    fn link(&self, hop: Hop) -> &Value {
        let site = &self.places[hop.site];
        if hop.is_up { &site.sink } else { &site.source }
    }

    fn sends(&self, hop: Hop) -> Option<Sends> {
        hop.is_up.then_some(self.plan.options[hop.site].sends)
    }

    fn is_letter(&self, hop: Hop, payload: &str) -> bool {
        hop.is_up && self.places[hop.site].dead_letters().any(|letter| letter == payload)
    }

    /// The topics that devices have used, as they are before and after `hop`.
    fn topics(&self, hop: Hop) -> BTreeMap<&str, String> {
        let topics = BTreeSet::from_iter(self.ledger.sent.iter().map(|sent| sent.topic.as_str()));
        let renamed = topics.into_iter().map(|topic| Some((topic, hop.rename(topic)?)));
        renamed.flatten().collect()
    }

    /// Whether a link may miss this message. QoS 0 is stored only by a keep rule, and only while disks have room.
    fn is_volatile(&self, payload: &str) -> bool {
        let is_unstored = |sent: &Sent| sent.is_retained || sent.place == FAR || self.ledger.had_full_disk;
        self.ledger
            .find(payload)
            .is_some_and(|sent| sent.is_qos_0 && is_unstored(sent))
    }

    /// I-95: the link has no error, and has carried the values that were published after the faults.
    fn link_works(&self, hop: Hop) -> Checked {
        let link = self.link(hop);
        if !link["error"].is_null() || link["waiting"].as_u64() > Some(0) {
            return Err("it stays stopped".to_owned());
        }
        let mut topics = self
            .topics(hop)
            .into_iter()
            .filter(|(topic, _)| topic.ends_with("/last"));
        let [from, to] = [hop.from, hop.to].map(|place| &self.places[place].values);
        match topics.find(|(topic, renamed)| from.contains_key(*topic) && !to.contains_key(renamed)) {
            Some((topic, _)) => Err(format!(
                "it has not carried {topic}, which was published after the faults"
            )),
            None => Ok(()),
        }
    }

    /// I-95: only a message that the hub has refused for its content is a dead letter.
    fn letters_were_refused(&self, hop: Hop) -> Checked {
        let letters = self.places[hop.site].dead_letters();
        let wrong = Vec::from_iter(letters.filter(|letter| !self.ledger.refused.contains(*letter)));
        match wrong.first() {
            Some(first) => Err(format!(
                "{} messages that the hub would accept are dead letters, such as {first}",
                wrong.len()
            )),
            None => Ok(()),
        }
    }

    /// I-91: each message arrives after the one before it. Between Banyans that lose no data, it arrives once.
    fn messages_arrive(&self, hop: Hop) -> Checked {
        if self.sends(hop) == Some(Sends::State) {
            return Ok(());
        }
        for (topic, renamed) in self.topics(hop) {
            let (sent, arrived) = (self.places[hop.from].of(topic), self.places[hop.to].of(&renamed));
            // A value that is sent again may also overtake the messages before it.
            let is_resent = self.sends(hop) == Some(Sends::MessagesAndValues) && !topic.ends_with("/event");
            let [sent, arrived] = [(sent, arrived), (arrived, sent)].map(|(own, other)| {
                let is_compared = |payload: &&String| {
                    let is_queued = self.ledger.find(payload).is_none_or(|sent| !sent.is_retained);
                    !self.is_volatile(payload) || is_queued && other.contains(payload) && self.plan.hub != FAR
                };
                let compared = own.iter().filter(is_compared);
                Vec::from_iter(compared.filter(|payload| !self.is_letter(hop, payload)))
            });
            let (mut rest, mut seen) = (arrived.iter(), BTreeSet::new());
            let mut due = sent
                .iter()
                .filter(|payload| seen.insert(**payload) && !self.may_lose(hop, payload));
            if let Some(missing) = due.find(|payload| !rest.any(|each| each == *payload)) {
                let how = if arrived.contains(missing) {
                    "out of order"
                } else {
                    "missing"
                };
                return Err(format!("{missing} on {topic} is {how}"));
            }
            let mut made_up = arrived.iter().filter(|payload| !sent.contains(payload));
            if let Some(payload) = made_up.find(|payload| !self.ledger.is_discarded(hop.from, payload)) {
                return Err(format!("{payload} has arrived on {renamed}, but its origin lacks it"));
            }
            if self.is_exact(hop) && !is_resent && sent != arrived {
                let at = sent.iter().zip(&arrived).take_while(|(a, b)| a == b).count();
                let [sent, arrived] =
                    [sent, arrived].map(|list| String::from_iter(list.into_iter().skip(at).take(5).cloned()));
                return Err(format!(
                    "from message {at} on, {topic} has [{sent}] before the link and [{arrived}] after it"
                ));
            }
        }
        Ok(())
    }

    /// Whether `hop` must repeat nothing. A sink repeats a batch of which a full centre has refused a message.
    fn is_exact(&self, hop: Hop) -> bool {
        let is_intact = |place| place != FAR && self.ledger.rollback_of(place).is_none();
        let may_repeat = self.plan.options[hop.site].is_v3 || hop.is_up && self.ledger.had_full_disk;
        is_intact(hop.from) && is_intact(hop.to) && !may_repeat
    }

    /// Whether a message has arrived and was then discarded, or lies in an announced gap.
    fn may_lose(&self, hop: Hop, payload: &str) -> bool {
        // A rollback also discards the announcement.
        let is_announced = !self.link(hop)["gap"].is_null() || self.ledger.rollback_of(hop.site).is_some();
        let forgotten = self.link(hop)["client_id"]
            .as_str()
            .and_then(|id| self.ledger.forgotten.get(id));
        self.ledger.is_discarded(hop.to, payload)
            || is_announced && forgotten.is_some_and(|forgotten| forgotten.contains(payload))
    }

    /// I-91: a link announces a gap only if a place has lost data, a message was refused, or it may have missed a deletion.
    fn gap_has_a_cause(&self, hop: Hop) -> Checked {
        let has_cause = [hop.from, hop.to]
            .iter()
            .any(|place| self.ledger.loss_at(*place).is_some())
            || hop.is_up && !self.ledger.refused.is_empty();
        let gap = &self.link(hop)["gap"];
        let lacks_tombstones = self.plan.drops_tombstones && self.sends(hop) == Some(Sends::State);
        let has_cause = has_cause || lacks_tombstones && gap["reason"] == "retention";
        let names_values = text(&gap["reason"]).starts_with("the broker has not sent the values");
        let is_volatile_deletion =
            |sent: &Sent| sent.is_qos_0 && sent.payload.is_empty() && hop.rename(&sent.topic).is_some();
        match gap.is_null() || has_cause || names_values && self.ledger.sent.iter().any(is_volatile_deletion) {
            true => Ok(()),
            false => Err("nothing was lost, but it reports a gap".to_owned()),
        }
    }

    /// I-91: a sink counts no more messages as delivered than can have arrived.
    fn delivered_have_arrived(&self, hop: Hop) -> Checked {
        if self.sends(hop).is_none_or(|sends| sends == Sends::State) {
            return Ok(());
        }
        let own = self.ledger.sent.iter().filter(|sent| sent.place == hop.site);
        let arrived = own.filter(|Sent { topic, payload, .. }| {
            // The auditor sees neither deletions nor all of QoS 0.
            let is_unseen = payload.is_empty() || self.is_volatile(payload) && hop.to != FAR;
            let renamed = hop.rename(topic).unwrap_or_default();
            is_unseen || self.ledger.is_discarded(hop.to, payload) || self.places[hop.to].of(&renamed).contains(payload)
        });
        let (arrived, delivered) = (arrived.count() as u64, &self.link(hop)["counts"]["delivered"]);
        match delivered.as_u64().is_some_and(|delivered| delivered <= arrived) {
            true => Ok(()),
            false => Err(format!(
                "it has delivered {delivered} messages, but {arrived} have arrived"
            )),
        }
    }

    /// I-94: both places have equal values, or an alarm says why not.
    fn values_are_equal(&self, hop: Hop) -> Checked {
        for (topic, renamed) in self.topics(hop) {
            let before = self.places[hop.from].values.get(topic);
            let after = self.places[hop.to].values.get(&renamed);
            if before != after && !self.may_differ(hop, topic, before, after) {
                let [before, after] = [before, after].map(|value| value.map_or("no value", String::as_str));
                let writes = self.ledger.sent.iter().filter(|sent| sent.topic == topic);
                let writes = Vec::from_iter(writes.map(|sent| (sent.at, sent.is_qos_0, &sent.payload)));
                return Err(format!(
                    "{topic} has {before} before the link, and {after} after it; its writes (time, QoS 0, payload) are {writes:?}"
                ));
            }
        }
        Ok(())
    }

    fn may_differ(&self, hop: Hop, topic: &str, before: Option<&String>, after: Option<&String>) -> bool {
        let writes = Vec::from_iter(self.ledger.sent.iter().filter(|sent| sent.topic == topic));
        // The last write that can have left `value`.
        let write_of = |value: Option<&String>| {
            let payload = value.map_or("", String::as_str);
            writes.iter().rposition(|sent| sent.payload == payload)
        };
        let precedes_loss = |write: Option<usize>, place| {
            let loss_at = self.ledger.loss_at(place);
            loss_at.is_some_and(|at| write.is_none_or(|write| writes[write].at <= at))
        };
        // Any gap explains a missed deletion. Only a refusal explains the lack of an existing value.
        let has_alarm = match before {
            Some(value) => self.is_letter(hop, value) || self.link(hop)["gap"]["reason"] == "refused",
            None => !self.link(hop)["gap"].is_null(),
        };
        // A rollback has undone a write that the other place had already.
        let is_ahead = hop.from != FAR
            && (before.is_none() || write_of(after) > write_of(before))
            && precedes_loss(write_of(after), hop.from);
        // A sink without `--state` or `--resend-values` sends each message once.
        let is_not_resent = self.sends(hop) == Some(Sends::Messages) && precedes_loss(write_of(before), hop.to);
        // A deletion is repeated only as long as it has a tombstone.
        let is_forgotten = self.plan.drops_tombstones
            && before.is_none()
            && self.ledger.rollback_of(hop.to).is_some()
            && precedes_loss(write_of(before), hop.to);
        has_alarm || is_ahead || is_not_resent || is_forgotten
    }

    /// I-91: no message returns to the cluster at which it was published.
    fn nothing_returns(&self, cluster: usize) -> Checked {
        let mut seen = BTreeSet::new();
        let messages = self.places[cluster].messages.iter();
        let mut own = messages
            .filter(|(topic, _)| !topic.starts_with("raw/") && !topic.starts_with("dead-letters/"))
            .flat_map(|(_, payloads)| payloads)
            .filter(|payload| parse_payload(payload).is_some_and(|(place, _)| place == cluster));
        match own.find(|payload| !seen.insert(*payload)) {
            Some(payload) => Err(format!("its own message {payload} has returned")),
            None => Ok(()),
        }
    }

    /// I-90: the session has each acknowledged message of its cluster, and a kept topic's value is its last message.
    fn rules_have_kept(&self, cluster: usize) -> Checked {
        let (place, mut rests) = (&self.places[cluster], BTreeMap::new());
        let own = self.ledger.sent.iter().filter(|sent| sent.place == cluster);
        for Sent { topic, payload, .. } in own.filter(|sent| sent.is_acknowledged && !sent.payload.is_empty()) {
            let rest = rests.entry(topic).or_insert_with(|| place.of(topic).iter());
            if !self.ledger.is_discarded(cluster, payload) && !rest.any(|each| each == payload) {
                return Err(format!(
                    "{payload} on {topic} was acknowledged, and is missing or out of order"
                ));
            }
        }
        for (topic, payloads) in &place.messages {
            let value = place.values.get(topic);
            // The auditor connects before the last node has noticed the room on the disks, and so gets unstored messages too.
            let mut stored = payloads
                .iter()
                .filter(|payload| Some(*payload) == value || !self.is_volatile(payload));
            let last = match topic.rsplit('/').next() {
                Some("value" | "twin") => stored.next_back(),
                Some("event") => None,
                _ => continue,
            };
            if value != last && !value.is_some_and(|value| self.is_volatile(value) && !payloads.contains(value)) {
                return Err(format!(
                    "the last message of {topic} is {last:?}, but its value is {value:?}"
                ));
            }
        }
        Ok(())
    }
}
