//! The definitions and values that collide with an alert, and the roles that would see too much through one.
//!
//! An alert deletes each value that another writer leaves at its topics. A job would write it again, or pass the deletion on.

use banyan_api::alert::AlertSettings;
use banyan_core::command::AlertPlace;
use banyan_core::keyspace::Selection;
use banyan_core::security::{Action, EVERYONE, Rights, Role, RuleSet, Subject, is_covered, meet};
use banyan_core::state::{Definitions, StateSnapshot, rival_alert};
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_document::Condition;
use banyan_document::alert::Rule;

use super::AlertKind;
use crate::jobs::JobKind;
use crate::jobs::sources::{SourceKind, written_filters};

/// Topics that are read at a time, and their approximate size in bytes.
const CHUNK_ROWS: usize = 1_024;
const CHUNK_BYTES: usize = 256 * 1024;
/// The most roles that a warning names.
const ROLES_NAMED_MAX: usize = 5;

/// Whether sync can write one of `topics` in the database at `root`, which skips `skip`.
fn is_synced(topics: &TopicFilter, root: &TopicName, skip: &[TopicFilter]) -> bool {
    let documents = TopicFilter::parse(&format!("{root}/+/#")).ok();
    (documents.and_then(|documents| meet(&documents, topics))).is_some_and(|common| !is_covered(&common, skip))
}

fn meets_any(topics: &TopicFilter, filters: &[String]) -> bool {
    let mut filters = filters.iter().filter_map(|text| TopicFilter::parse(text).ok());
    filters.any(|filter| meet(&filter, topics).is_some())
}

/// Why the alert `name` cannot have `topics`, with the remedy.
#[must_use]
pub fn other_writer(all: &Definitions, name: &str, topics: &TopicFilter) -> Option<String> {
    let of_alert = rival_alert(&all.alerts, name, topics).map(|(other, alert)| match alert.input.is_deleted {
        true => format!(
            "The topics of the deleted alert {other} are not all deleted yet, and some match {topics}. Try again soon."
        ),
        false => format!("The alert {other} writes topics that match {topics}. Choose another topic."),
    });
    let of_database = || {
        let mut databases = all.databases.iter();
        let database = databases.find(|database| is_synced(topics, &database.name, &database.settings.skip))?;
        let root = &database.name;
        Some(format!(
            "Sync can write {topics} in the database {root}. Add that filter to the `skip` of the database, or choose another topic."
        ))
    };
    let of_source = || {
        let mut sources = all.sources.iter();
        let (source, _) =
            sources.find(|(_, source)| meets_any(topics, &written_filters(&SourceKind::shown(source).0.settings)))?;
        Some(format!(
            "The source {source} can write {topics}. Give the source narrower filters, or choose a topic that they do not match."
        ))
    };
    let of_presence = || {
        meet(&all.presence.setting.as_ref()?.filter()?, topics)?;
        Some(format!("Presence can write {topics}. Choose another topic."))
    };
    of_alert.or_else(of_database).or_else(of_source).or_else(of_presence)
}

/// The first alert whose topics satisfy `is_written`, with their filter.
fn first_alert(all: &Definitions, is_written: impl Fn(&TopicFilter) -> bool) -> Option<(&String, TopicFilter)> {
    AlertKind::select(all, None).find_map(|(name, alert)| Some((name, alert.input.place.topics().filter(&is_written)?)))
}

/// Why the database at `root` cannot have this `skip`, with the remedy.
#[must_use]
pub fn of_database(all: &Definitions, root: &TopicName, skip: &[TopicFilter]) -> Option<String> {
    let (name, topics) = first_alert(all, |topics| is_synced(topics, root, skip))?;
    Some(format!(
        "Sync could write the topics of the alert {name}. Add {topics} to the `skip` of the database."
    ))
}

/// Why a source cannot write `filters`, with the remedy.
#[must_use]
pub fn of_source(all: &Definitions, filters: &[String]) -> Option<String> {
    let (name, topics) = first_alert(all, |topics| meets_any(topics, filters))?;
    Some(format!(
        "The source could write {topics}, the topics of the alert {name}. Give it narrower filters, or a prefix."
    ))
}

/// Why presence cannot write `filter`, with the remedy.
#[must_use]
pub fn of_presence(all: &Definitions, filter: &TopicFilter) -> Option<String> {
    let (name, topics) = first_alert(all, |topics| meet(topics, filter).is_some())?;
    Some(format!(
        "Presence could write {topics}, the topics of the alert {name}. Choose another topic."
    ))
}

/// The first value among `topics` that the alert `name` would delete if it got them. Blocks.
///
/// # Errors
/// The store cannot be read.
pub fn other_value(snapshot: &StateSnapshot, name: &str, topics: TopicFilter) -> Result<Option<TopicName>, StoreError> {
    let present = AlertKind::select(snapshot.definitions(), Some(name)).next();
    let owned = present.and_then(|(_, alert)| alert.input.place.topics());
    let mut has_more = owned.as_ref() != Some(&topics);
    let mut scan = snapshot.scan(Selection::Filter(topics), Direction::Ascending);
    let mut rows = Vec::new();
    while has_more {
        has_more = scan.next_chunk(CHUNK_ROWS, CHUNK_BYTES, &mut rows)?;
        let is_owned = |topic: &TopicName| owned.as_ref().is_some_and(|owned| owned.matches(topic));
        if let Some((topic, _)) = (rows.drain(..)).find(|(topic, record)| record.alert().is_none() && !is_owned(topic))
        {
            return Ok(Some(topic));
        }
    }
    Ok(None)
}

/// The warning about roles that may read the alert of an object, but not all topics from which `select` copies.
#[must_use]
pub(crate) fn disclosure(all: &Definitions, settings: &AlertSettings, place: &AlertPlace) -> Option<String> {
    let rule = Rule::new(Condition::parse_of_query("$").ok()?, None, &settings.select).ok()?;
    let (topics, level_count) = (place.topics()?, place.roots.levels().count());
    let copied = rule.copied_paths();
    let everyone = all.directory.role(EVERYONE);
    let sees_more = |role: &Role| {
        let rules = || role.rules.iter().chain(everyone.iter().flat_map(|role| &role.rules));
        let rights = Rights::new(RuleSet::new(rules(), &Subject::example_for(rules())).into(), Vec::new());
        rights.readable(&topics).iter().any(|readable| {
            let root = Vec::from_iter(readable.as_str().split('/').take(level_count)).join("/");
            let may_read =
                |text: String| TopicFilter::parse(&text).is_ok_and(|filter| rights.permit_all(Action::Read, &filter));
            // The value of a path is in one of the topics that lead to it, or beneath the last.
            !copied.iter().all(|levels| {
                let topic = |count| std::iter::once(root.as_str()).chain(levels.iter().take(count).map(String::as_str));
                let topic = |count| Vec::from_iter(topic(count)).join("/");
                (1..=levels.len()).any(|count| may_read(topic(count))) || may_read(topic(levels.len()) + "/#")
            })
        })
    };
    let roles = all.directory.roles().iter().filter(|(_, role)| sees_more(role));
    let names = Vec::from_iter(roles.take(ROLES_NAMED_MAX).map(|(name, _)| format!("`{name}`")));
    (!names.is_empty()).then(|| {
        format!(
            "users with the role {} may read the alert, but not all values that it copies. Select less, or choose another topic.",
            names.join(" or ")
        )
    })
}
