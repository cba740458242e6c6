//! Translates the ACLs of one client into rules.
//!
//! At Mosquitto the first entry that matches decides. Here a `deny` always wins, and exists only for writing. So a right to write can
//! become narrower, and a right to read is left out if a part of it is denied.

use std::collections::BTreeSet;

use banyan_core::security::{is_covered, meet};
use banyan_core::topic::TopicFilter;

use super::differences::{Difference, Differences};

/// An entry of an ACL, as it is written.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) source: String,
    pub(super) allows: bool,
    pub(super) topics: TopicFilter,
    /// Whether `%u` and `%c` are placeholders.
    pub(super) is_pattern: bool,
}

/// The entries that apply to a client, in the order in which Mosquitto tries them.
#[derive(Debug, Default)]
pub(super) struct Acls<'a> {
    pub(super) send: Vec<&'a Entry>,
    pub(super) receive: Vec<&'a Entry>,
    /// `None`: it may subscribe to everything.
    pub(super) subscribe: Option<Vec<&'a Entry>>,
}

/// A rule in two parts, such as `allow write` and `plant/#`. Its only placeholder is `%c`.
pub(super) type Rule = (&'static str, TopicFilter);

/// The translation for one client.
pub(super) struct Translation<'a> {
    /// `None`: the anonymous clients.
    pub(super) user: Option<&'a str>,
    /// Its client identifier, if it cannot choose one.
    pub(super) client_id: Option<&'a str>,
    pub(super) differences: &'a mut Differences,
}

/// An entry, with the filter that it has for this client.
#[derive(Clone)]
struct Filled<'a> {
    entry: &'a Entry,
    filter: TopicFilter,
}

impl Entry {
    /// The entries that stand for the absence of any limit.
    pub(super) fn everything(source: &str) -> [Self; 2] {
        ["#", "$SYS/#"].map(|topics| Self {
            source: source.to_owned(),
            allows: true,
            topics: topics.parse().expect("a filter"),
            is_pattern: false,
        })
    }
}

impl Translation<'_> {
    pub(super) fn rules(&mut self, acls: &Acls<'_>) -> Vec<Rule> {
        let reads = self.reads(acls);
        let send = self.fill(&acls.send, "write");
        let (writes, denials) = match self.user {
            Some(_) => self.with_denials(&send),
            // The role `everyone` has no `deny`.
            None => (
                self.undenied(&send, "write")
                    .into_iter()
                    .map(|allowed| allowed.filter)
                    .collect(),
                Vec::new(),
            ),
        };
        // At Mosquitto, every reader can join a shared subscription.
        let allow = |filter: &TopicFilter| match (reads.contains(filter), writes.contains(filter)) {
            (true, true) => ("allow read,join,write", filter.clone()),
            (true, false) => ("allow read,join", filter.clone()),
            (false, _) => ("allow write", filter.clone()),
        };
        let rules = reads
            .iter()
            .chain(&writes)
            .map(allow)
            .chain(denials.into_iter().map(|filter| ("deny write", filter)));
        let mut seen = BTreeSet::new();
        rules.filter(|rule| seen.insert(rule.clone())).collect()
    }

    fn reads(&mut self, acls: &Acls<'_>) -> Vec<TopicFilter> {
        let mut receive = self.fill(&acls.receive, "read");
        if let Some(subscribe) = &acls.subscribe {
            let subscribe = self.fill(subscribe, "read");
            let subscribable = self.undenied(&subscribe, "read");
            receive = receive
                .into_iter()
                .flat_map(|filled| self.within(filled, &subscribable))
                .collect();
        }
        self.undenied(&receive, "read")
            .into_iter()
            .map(|allowed| allowed.filter)
            .collect()
    }

    /// Limits a right to receive to the topics to which the client may subscribe.
    fn within<'e>(&mut self, received: Filled<'e>, subscribable: &[Filled<'e>]) -> Vec<Filled<'e>> {
        if !received.entry.allows {
            return vec![received];
        }
        let common = |subscribed: &Filled<'e>| {
            let filter = meet(&received.filter, &subscribed.filter);
            if filter.is_none() && overlap(&received, subscribed).is_some() {
                self.lose(
                    subscribed.entry,
                    "read",
                    "left out where it depends on one particular client identifier",
                );
            }
            Some(Filled {
                entry: subscribed.entry,
                filter: filter?,
            })
        };
        subscribable.iter().filter_map(common).collect()
    }

    /// The allowing entries of which no part is denied.
    fn undenied<'e>(&mut self, list: &[Filled<'e>], action: &'static str) -> Vec<Filled<'e>> {
        let mut kept = Vec::new();
        for (at, allowed) in effective(list) {
            match denials_before(list, at).next() {
                None => kept.push(allowed.clone()),
                Some(denial) => {
                    let reason = format!(
                        "left out, because the exception {} cannot be expressed; allow the other topics by name",
                        list[denial].entry.topics
                    );
                    self.lose(allowed.entry, action, &reason);
                }
            }
        }
        kept
    }

    /// The filters to allow, and those to deny.
    fn with_denials(&mut self, list: &[Filled<'_>]) -> (Vec<TopicFilter>, Vec<TopicFilter>) {
        let denials: BTreeSet<_> = effective(list).flat_map(|(at, _)| denials_before(list, at)).collect();
        for (at, allowed) in effective(list) {
            if let Some(denial) = denials
                .range(at..)
                .map(|later| &list[*later])
                .find(|denial| overlap(allowed, denial).is_some())
            {
                self.lose(
                    allowed.entry,
                    "write",
                    &format!(
                        "does not apply within {}, because a deny always wins",
                        denial.entry.topics
                    ),
                );
            }
        }
        (
            effective(list).map(|(_, allowed)| allowed.filter.clone()).collect(),
            denials.iter().map(|at| list[*at].filter.clone()).collect(),
        )
    }

    fn fill<'e>(&mut self, entries: &[&'e Entry], action: &'static str) -> Vec<Filled<'e>> {
        let mut list = Vec::new();
        for &entry in entries {
            if entry.is_pattern && self.user.is_none() && entry.topics.as_str().contains("%u") {
                continue;
            }
            let levels: Vec<_> = entry
                .topics
                .as_str()
                .split('/')
                .map(|level| self.level(level, entry.is_pattern))
                .collect();
            let text = Vec::from_iter(levels.iter().map(|level| level.as_deref().unwrap_or("+"))).join("/");
            let filter = TopicFilter::parse(&text).ok().filter(|_| text.trim() == text);
            let is_exact = filter.is_some() && !levels.contains(&None);
            let is_status = action == "read" && text.split('/').next() == Some("$SYS");
            let reason = "no rule can name these topics: %c fills a whole level and needs a user, and `%u`, `%c` and `%{` are never literal";
            match (entry.allows, filter) {
                (true, _) if is_of_broker(&text) && !is_status => {
                    self.lose(entry, action, "left out: these topics belong to the broker");
                }
                (_, Some(filter)) if is_exact => list.push(Filled { entry, filter }),
                (true, _) => self.lose(entry, action, &format!("left out, because {reason}")),
                (false, filter) => {
                    let filter =
                        filter.unwrap_or_else(|| (if is_status { "$SYS/#" } else { "#" }).parse().expect("a filter"));
                    let widened = Entry {
                        topics: filter.clone(),
                        ..entry.clone()
                    };
                    self.lose(
                        &widened,
                        action,
                        &format!("denied in place of {}, because {reason}", entry.topics),
                    );
                    list.push(Filled { entry, filter });
                }
            }
        }
        list
    }

    /// The text of a level in a rule; `None` if no text means the same.
    fn level(&self, level: &str, is_pattern: bool) -> Option<String> {
        let is_literal = |text: &String| !["%u", "%c", "%{"].iter().any(|begin| text.contains(begin));
        if !is_pattern || !level.contains('%') {
            return Some(level.to_owned()).filter(is_literal);
        }
        if level == "%c" && self.client_id.is_none() {
            return self.user.map(|_| level.to_owned());
        }
        let parts = level
            .split("%u")
            .map(|part| part.replace("%c", self.client_id.unwrap_or("%c")));
        Some(Vec::from_iter(parts).join(self.user.unwrap_or("%u")))
            .filter(|text| is_literal(text) && !text.contains(['+', '#']))
    }

    fn lose(&mut self, entry: &Entry, action: &'static str, reason: &str) {
        let difference = Difference {
            source: entry.source.clone(),
            reason: if self.user.is_some() {
                reason.to_owned()
            } else {
                format!("for anonymous clients {reason}")
            },
            action: Some(action),
            topics: Some(entry.topics.to_string()),
        };
        self.differences.insert(difference, self.user);
    }
}

/// The allowing entries that no single earlier entry covers, with their positions.
fn effective<'l, 'e>(list: &'l [Filled<'e>]) -> impl Iterator<Item = (usize, &'l Filled<'e>)> {
    list.iter().enumerate().filter(|(at, filled)| {
        filled.entry.allows && !list[..*at].iter().any(|earlier| covers(earlier, &filled.filter))
    })
}

/// The positions of the denying entries that can take something from the one at `at`.
fn denials_before(list: &[Filled<'_>], at: usize) -> impl Iterator<Item = usize> {
    (0..at).filter(move |denial| {
        let is_decided = |common: &TopicFilter| list[..*denial].iter().any(|earlier| covers(earlier, common));
        !list[*denial].entry.allows && overlap(&list[*denial], &list[at]).is_some_and(|common| !is_decided(&common))
    })
}

/// Whether `wide` matches all topics of `filter`, whatever the client identifier.
fn covers(wide: &Filled<'_>, filter: &TopicFilter) -> bool {
    is_covered(filter, std::slice::from_ref(&wide.filter))
}

/// The topics that both can match, with any client identifier.
fn overlap(one: &Filled<'_>, other: &Filled<'_>) -> Option<TopicFilter> {
    let widened = |filled: &Filled<'_>| {
        filled
            .filter
            .as_str()
            .replace("%c", "+")
            .parse()
            .expect("%c is a whole level")
    };
    meet(&widened(one), &widened(other))
}

/// Whether the filter `text` names topics of Banyan itself, or the commands of Mosquitto's plugins.
pub(super) fn is_of_broker(text: &str) -> bool {
    banyan_core::topic::is_system(text) || text.split('/').next() == Some("$CONTROL")
}
