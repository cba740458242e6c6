//! Everything that has no counterpart, or a narrower one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde::{Serialize, Serializer};

/// Users that are named in one line of text.
const USERS_SHOWN: usize = 3;

/// The differences, each with the users whom it concerns.
#[derive(Debug, Default)]
pub(super) struct Differences(pub(super) BTreeMap<Difference, BTreeSet<String>>);

#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Difference {
    /// The place in Mosquitto's files.
    pub(super) source: String,
    pub(super) reason: String,
    /// Of a right that is lost in whole or in part: `read` or `write`, and the topics as Mosquitto's file has them.
    pub(super) action: Option<&'static str>,
    pub(super) topics: Option<String>,
}

impl Differences {
    pub(super) fn add(&mut self, source: impl Display, reason: impl Display, user: Option<&str>) {
        self.insert(
            Difference {
                source: source.to_string(),
                reason: reason.to_string(),
                ..Difference::default()
            },
            user,
        );
    }

    pub(super) fn insert(&mut self, difference: Difference, user: Option<&str>) {
        self.0.entry(difference).or_default().extend(user.map(str::to_owned));
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let mut differences = Vec::from_iter(&self.0);
        // Line 37 comes before line 360.
        differences
            .sort_by_key(|(Difference { source, .. }, _)| (source.trim_end_matches(char::is_numeric), source.len()));
        differences.into_iter().map(|(difference, users)| {
            let right = difference
                .action
                .zip(difference.topics.as_ref())
                .map(|(action, topics)| format!("{action} {topics}: "));
            let names = Vec::from_iter(users.iter().take(USERS_SHOWN).map(String::as_str)).join(", ");
            let names = match users.len() {
                0 => String::new(),
                1..=USERS_SHOWN => format!(" ({names})"),
                count => format!(" ({names}, and {} more)", count - USERS_SHOWN),
            };
            format!(
                "{}: {}{}{names}",
                difference.source,
                right.unwrap_or_default(),
                difference.reason
            )
        })
    }
}

impl Serialize for Differences {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Item<'a> {
            #[serde(flatten)]
            difference: &'a Difference,
            users: &'a BTreeSet<String>,
        }
        serializer.collect_seq(self.0.iter().map(|(difference, users)| Item { difference, users }))
    }
}
