//! Keep rules come and go. They make values, stored events, merged copies and copies by user of the messages of clients and
//! sources, unless a quota is full (I-90). The values of a former rule are cleaned up, but never one that a client has retained.

use std::cell::RefCell;
use std::collections::BTreeSet;

use banyan_core::command::Operation;
use banyan_core::feature::WITHHOLDS_KEPT_VALUES;
use banyan_core::state::Outcome;
use futures_util::future::LocalBoxFuture;
use rand::RngExt;
use serde_json::{Value, json};

use super::losses::COMMAND;
use super::{Feature, Kind};
use crate::combined::Breach;
use crate::combined::journal::{Entry, Form, Journal, Logged, Published, is_event_only};
use crate::combined::world::World;
use crate::model::matches;

const KEPT: &str = "messages kept as values";
const COPIED: &str = "copies by keep rules";
const IMPORTED: &str = "kept messages of a source";
const UNKEPT: &str = "not kept for a quota";
const CLEANED: &str = "values of former rules deleted";
/// The most by which a merged value is larger than its patch: two members with a number.
const MERGED_BYTES: u64 = 32;

pub(super) const KIND: Kind = Kind {
    name: "keep rules",
    share: 0.6,
    events: &[KEPT, COPIED, IMPORTED, UNKEPT, CLEANED],
    adapt: |_| {},
    create: |_| Box::<KeepRules>::default(),
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Value,
    /// A value that is not replayed.
    Withheld,
    Event,
    /// A merged copy in `ROOT/DEVICE/twin`.
    Twin,
    /// A copy in `ROOT/USER/last`.
    ByUser,
}

/// The name, the filter and the effect of each rule.
const RULES: [(&str, &str, Effect); 6] = [
    ("states", "+/+/state", Effect::Value),
    ("limits", "+/+/limits", Effect::Value),
    ("events", "+/+/event", Effect::Event),
    ("twins", "+/+/raw", Effect::Twin),
    ("authors", "+/+/limits", Effect::ByUser),
    ("commands", COMMAND, Effect::Withheld),
];

#[derive(Default)]
struct KeepRules {
    /// The names of the rules after the last checked command.
    active: RefCell<BTreeSet<String>>,
    /// The revisions of the messages that had the retain flag.
    retained: RefCell<BTreeSet<u64>>,
}

/// A message that has taken effect.
struct Message<'a> {
    published: Published,
    /// The user of its connection, if its node has added the placeholders. A node that has not applied the rule yet adds none.
    user: Option<&'a str>,
    /// Whether its node has marked it for a `deny`. The feature `rights` checks these marks.
    is_event_only: bool,
    /// Its own change, and the later ones of its entry.
    changes: &'a [Logged],
}

impl Feature for KeepRules {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let (mut operator, mut rules) = (world.operator("keep rules"), RULES.to_vec());
            while world.has_traffic() {
                for (name, filter, effect) in rules {
                    let mut rule = rule_of(filter, effect);
                    match effect {
                        Effect::Event => rule["events"] = true.into(),
                        Effect::Twin => {
                            rule["merge"] = true.into();
                            rule["follow_deletes"] = true.into();
                        }
                        Effect::Value => rule["replay"] = true.into(),
                        Effect::Withheld if world.journal.borrow().state().feature_level() < WITHHOLDS_KEPT_VALUES => {
                            continue;
                        }
                        Effect::Withheld | Effect::ByUser => {}
                    }
                    operator
                        .insist("PUT", &format!("/v1/keeps/{name}?confirm=true"), &rule)
                        .await;
                }
                operator.pause(1..=3_000).await;
                rules = vec![operator.pick(&RULES)];
                if operator.random.random_bool(0.7) {
                    let (name, filter, effect) = rules[0];
                    operator
                        .request("DELETE", &format!("/v1/keeps/{name}"), &Value::Null)
                        .await;
                    operator
                        .request("POST", "/v1/leftovers", &rule_of(filter, effect))
                        .await;
                    operator.pause(1..=1_500).await;
                }
            }
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let (journal, active) = (world.journal.borrow(), &mut *self.active.borrow_mut());
        let mut changes = journal.changes_of(entry);
        for (command, outcome) in &entry.effects.commands {
            let operations = match (&command.operation, outcome) {
                (Operation::SetKeep(set), Outcome::Applied { .. }) => {
                    active.remove(&set.name);
                    active.extend(set.rule.as_ref().map(|_| set.name.clone()));
                    continue;
                }
                (Operation::Import(import), Outcome::Counted { count }) => {
                    Vec::from_iter(import.messages[..*count].iter().map(|(message, _)| message))
                }
                (operation, Outcome::Applied { .. } | Outcome::Published { .. }) => vec![operation],
                _ => continue,
            };
            for published in operations.into_iter().filter_map(Published::of) {
                let is_own = |change: &Logged| change.topic == published.topic && change.body == published.body;
                let Some(place) = changes.iter().position(is_own) else {
                    return Err((
                        "I-12",
                        format!("{} on {} succeeds without a change", published.body, published.topic),
                    ));
                };
                if published.is_retained {
                    self.retained.borrow_mut().insert(changes[place].revision);
                }
                let sender = command.sender.filter(|_| is_attributed(&command.operation));
                let connection = sender.and_then(|sender| journal.connection(sender.fence));
                let message = Message {
                    user: connection.and_then(|connection| Some(connection.who.as_ref()?.user.as_str())),
                    is_event_only: is_event_only(&command.operation),
                    changes: &changes[place..],
                    published,
                };
                let is_imported = matches!(command.operation, Operation::Import(_));
                message.check(world, &journal, active, is_imported).map_err(|fault| {
                    let Logged { topic, revision, .. } = &changes[place];
                    (
                        "I-90",
                        format!("with the rules {active:?}, the message of revision {revision} on {topic} {fault}"),
                    )
                })?;
                changes = &changes[place + 1..];
            }
        }
        for Logged { topic, revision, .. } in journal.changes_of(entry).iter().filter(|change| change.is_withdrawal) {
            let value = journal.value_at(topic, revision - 1);
            if value.is_none_or(|value| self.retained.borrow().contains(&value.revision)) {
                return Err(("I-90", format!("`keep clean` has deleted {value:?} on {topic}")));
            }
            world.count(CLEANED, 1);
        }
        Ok(())
    }
}

/// The fields that a rule has in common with the request that deletes its values.
fn rule_of(filter: &str, effect: Effect) -> Value {
    match effect {
        Effect::Value | Effect::Withheld | Effect::Event => json!({ "filter": filter }),
        Effect::Twin => json!({ "filter": filter, "to": "%1/%2/twin" }),
        Effect::ByUser => json!({ "filter": filter, "to": "%1/%u/last" }),
    }
}

fn is_attributed(operation: &Operation) -> bool {
    match operation {
        Operation::WriteOnly(within) => is_attributed(within),
        other => matches!(other, Operation::Attributed(attributed) if attributed.subject.user.is_some()),
    }
}

impl Message<'_> {
    fn check(
        &self,
        world: &World,
        journal: &Journal,
        active: &BTreeSet<String>,
        is_imported: bool,
    ) -> Result<(), String> {
        let (
            Published {
                topic,
                body,
                bytes,
                is_retained,
            },
            own,
        ) = (&self.published, &self.changes[0]);
        let rules = RULES
            .iter()
            .filter(|(name, filter, _)| active.contains(*name) && matches(filter, topic));
        let has = |effect| rules.clone().any(|(_, _, other)| *other == effect);
        let is_kept = (has(Effect::Value) || has(Effect::Withheld)) && !is_retained && !self.is_event_only;
        let is_full = is_kept && journal.lacks_room(topic, *bytes, own.revision - 1);
        let form = if *is_retained || is_kept && !is_full {
            Form::Value
        } else {
            Form::Event
        };
        let is_withheld = form == Form::Value && is_kept && has(Effect::Withheld);
        if (own.form, own.is_withheld) != (form, is_withheld)
            || own.qos == 0 && (has(Effect::Value) || has(Effect::Event))
        {
            return Err(format!("has become {own:?}"));
        }
        world.count(if is_full { UNKEPT } else { KEPT }, is_kept.into());
        world.count(IMPORTED, (is_kept && is_imported).into());

        let levels = Vec::from_iter(topic.split('/'));
        let (to, mut expected, slack) = match self.user {
            _ if has(Effect::Twin) => {
                let to = format!("{}/{}/twin", levels[0], levels[1]);
                let former = journal.value_at(&to, own.revision).map(|value| value.body.clone());
                (to, former.unwrap_or_default(), MERGED_BYTES)
            }
            Some(user) if has(Effect::ByUser) => (format!("{}/{user}/last", levels[0]), Value::Null, 0),
            _ => return Ok(()),
        };
        for (name, member) in body.as_object().into_iter().flatten() {
            expected[name] = member.clone();
        }
        let copy_bytes = bytes - topic.len() as u64 + to.len() as u64 + slack;
        match self
            .changes
            .get(1)
            .filter(|copy| copy.topic == to && copy.number() == own.number())
        {
            Some(copy) if copy.form == Form::Value && copy.body == expected => world.count(COPIED, 1),
            None if journal.lacks_room(&to, copy_bytes, own.revision) => world.count(UNKEPT, 1),
            copy => return Err(format!("has the copy {copy:?} instead of {expected} on {to}")),
        }
        Ok(())
    }
}
