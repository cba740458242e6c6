//! Finds the definitions and values of a tenant: those that have its name, and those that lie wholly within the subtrees that the
//! operator has named.
//!
//! The functions that read values block.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use banyan_api::definition::Kind;
use banyan_api::security::{COUNTED_VALUES_MAX, TenantRemoval};
use banyan_core::command::{AlertPlace, GroupPolicy, Operation, PolicyScope};
use banyan_core::dead_letter::{DEFAULT_ROOT, LetterOwner};
use banyan_core::keyspace::history::Stamp;
use banyan_core::keyspace::{Selection, TopicRecord};
use banyan_core::security::{Directory, is_covered, meet};
use banyan_core::state::{HistoryError, StateSnapshot};
use banyan_core::store::{Direction, StoreError};
use banyan_core::tenant::Qualified;
use banyan_core::topic::{TopicFilter, TopicName};

use super::ownership;
use crate::definitions::kinds::{self, Extent, Stage, WithTenant};
use crate::jobs::sinks::dead_letters;

/// Values of one read, and their approximate size.
const CHUNK_ROWS: usize = 1_024;
const CHUNK_BYTES: usize = 1024 * 1024;

/// A tenant and its topics.
#[derive(Clone)]
pub(super) struct Scope {
    pub(super) tenant: String,
    /// The filters of the named subtrees.
    subtrees: Vec<TopicFilter>,
    /// The named subtrees, and the filters of its own dead letters and presence, and of the alerts about these. None covers another.
    pub(super) filters: Vec<TopicFilter>,
    /// The places where its dead letters may lie among other values.
    letter_places: Vec<TopicFilter>,
    /// The filter of presence, if its topics do not name the tenant.
    presence: Option<TopicFilter>,
}

/// A definition that is deleted with the tenant.
pub(super) struct Definition {
    /// Its kind and name, for people.
    pub(super) label: String,
    pub(super) deletion: Operation,
}

/// A definition of a kind that takes part in the removal of tenants.
struct Candidate {
    kind: Kind,
    part: &'static WithTenant,
    name: String,
    extent: Extent,
}

/// The definitions that may belong to a tenant, in the order of their deletion.
fn candidates(snapshot: &StateSnapshot) -> Vec<Candidate> {
    let mut found = Vec::new();
    for &kind in Kind::ALL {
        let Some(part) = &kinds::of(kind).with_tenant else {
            continue;
        };
        for name in kinds::names(snapshot, kind) {
            if let Some(extent) = (part.extent)(snapshot, &name) {
                found.push(Candidate {
                    kind,
                    part,
                    name,
                    extent,
                });
            }
        }
    }
    found.sort_by_key(|candidate| candidate.part.stage);
    found
}

/// The filter of `root` and all topics beneath it.
fn beneath(root: &str) -> Option<TopicFilter> {
    TopicFilter::parse(&format!("{root}/#")).ok()
}

/// The `filters` that neither another one of them nor one of `known` covers.
fn widest(filters: impl IntoIterator<Item = TopicFilter>, known: &[TopicFilter]) -> Vec<TopicFilter> {
    let mut widest = Vec::new();
    for filter in filters {
        if !is_covered(&filter, &widest) && !is_covered(&filter, known) {
            widest.retain(|narrow| !is_covered(narrow, std::slice::from_ref(&filter)));
            widest.push(filter);
        }
    }
    widest
}

impl Scope {
    pub(super) fn new(tenant: String, subtrees: Vec<TopicFilter>, snapshot: &StateSnapshot) -> Self {
        let presence = snapshot
            .presence()
            .and_then(|presence| presence.filter_of_tenant(&tenant));
        let (own_presence, shared_presence) = match presence {
            Some((filter, true)) => (Some(filter), None),
            shared => (None, shared.map(|(filter, _)| filter)),
        };
        let own_letters = LetterOwner::subtrees_of_tenant(&tenant).map(|root| beneath(&root));
        let own = own_letters.into_iter().flatten().chain(own_presence);
        let mut filters = widest(subtrees.iter().cloned().chain(own), &[]);
        // The topic of an alert lies beneath its object, and so outside of a filter of presence.
        let mut of_alerts = Vec::new();
        for alert in snapshot.definitions().alerts.values() {
            let AlertPlace { roots, below } = &alert.input.place;
            let own_roots = filters.iter().filter_map(|filter| meet(filter, roots));
            of_alerts.extend(own_roots.filter_map(|roots| TopicFilter::parse(&format!("{roots}/{below}")).ok()));
        }
        filters.extend(widest(of_alerts, &filters));

        let policies = snapshot.group_policies();
        let of_policies = policies
            .filter(|(scope, _)| Qualified::of(scope.name).tenant.is_none_or(|own| own == tenant))
            .map(|(scope, policy)| policy.dead_letters_of(scope.name));
        let sinks = snapshot.sinks().keys();
        let of_sinks = sinks.map(|name| dead_letters::subtree_of_sink(snapshot, name));
        let roots = std::iter::once(DEFAULT_ROOT.to_owned())
            .chain(of_policies)
            .chain(of_sinks);
        Self {
            letter_places: widest(roots.filter_map(|root| beneath(&root)), &filters),
            presence: shared_presence.filter(|filter| !is_covered(filter, &filters)),
            tenant,
            subtrees,
            filters,
        }
    }

    /// Whether `topic` lies in a named subtree.
    pub(super) fn contains(&self, topic: &TopicName) -> bool {
        self.subtrees.iter().any(|subtree| subtree.matches(topic))
    }

    /// Whether a definition with `extent` belongs to the tenant alone.
    fn covers(&self, extent: &Extent) -> bool {
        let is_within =
            |text: &String| TopicFilter::parse(text).is_ok_and(|filter| is_covered(&filter, &self.subtrees));
        match extent {
            Extent::Tenant(tenant) => *tenant == self.tenant,
            Extent::Subtree(root) => self.contains(root),
            Extent::Filters(filters) => !filters.is_empty() && filters.iter().all(is_within),
        }
    }

    /// Whether a definition with `extent` has any topic of the named subtrees.
    fn meets(&self, extent: &Extent) -> bool {
        let is_met = |filter: TopicFilter| self.subtrees.iter().any(|subtree| meet(subtree, &filter).is_some());
        match extent {
            Extent::Tenant(_) => false,
            Extent::Subtree(root) => beneath(root.as_str()).is_some_and(is_met),
            Extent::Filters(filters) => filters.iter().any(|text| TopicFilter::parse(text).is_ok_and(is_met)),
        }
    }

    fn owns(&self, qualified: &str) -> bool {
        Qualified::of(qualified).tenant == Some(&self.tenant)
    }

    /// The numbers of its users and of their tokens.
    pub(super) fn account_counts(&self, directory: &Directory) -> (u64, u64) {
        let mut user_count = 0;
        let mut token_count = 0;
        for (name, user) in directory.users() {
            if user.tenant.as_deref() == Some(&self.tenant) {
                user_count += 1;
                token_count += directory.tokens_of(name).count() as u64;
            }
        }
        (user_count, token_count)
    }

    pub(super) fn group_count(&self, snapshot: &StateSnapshot) -> u64 {
        let groups = snapshot.groups_after(None);
        groups.filter(|group| self.owns(group.filter().group())).count() as u64
    }

    pub(super) fn policies<'a>(
        &'a self,
        snapshot: &'a StateSnapshot,
    ) -> impl Iterator<Item = (PolicyScope<'a>, &'a GroupPolicy)> {
        snapshot.group_policies().filter(|(scope, _)| self.owns(scope.name))
    }

    /// Its definitions whose stage `is_wanted`, in the order of their deletion.
    pub(super) fn definitions(&self, snapshot: &StateSnapshot, is_wanted: fn(Stage) -> bool) -> Vec<Definition> {
        let mut found = Vec::new();
        for Candidate {
            kind,
            part,
            name,
            extent,
        } in candidates(snapshot)
        {
            if is_wanted(part.stage)
                && self.covers(&extent)
                && let Some(deletion) = kinds::deletion(snapshot, kind, &name)
            {
                let label = (part.label)(&name);
                found.push(Definition { label, deletion });
            }
        }
        found
    }

    /// Its dead letters and presence values outside of [`filters`](Self::filters). A dead letter is its own if one of its groups has
    /// written it, or if a consumer without a tenant has given up a message of its subtrees.
    pub(super) fn scattered_values(&self, snapshot: &StateSnapshot) -> Result<BTreeSet<TopicName>, StoreError> {
        let is_letter = |record: &TopicRecord| match LetterOwner::of_letter(record) {
            Some((LetterOwner::Group(name), _)) if Qualified::of(&name).tenant.is_some() => self.owns(&name),
            letter => letter.is_some_and(|(_, topic)| self.contains(&topic)),
        };
        // The cluster writes presence in the name of the client.
        let is_presence =
            |record: &TopicRecord| Qualified::of_bytes(&record.publisher_bytes()).tenant == Some(&self.tenant);
        let mut found = BTreeSet::new();
        let places = self.letter_places.iter().map(|filter| (filter, true));
        for (filter, has_letters) in places.chain(self.presence.iter().map(|filter| (filter, false))) {
            visit(snapshot, filter, |topic, record| {
                let is_own = if has_letters {
                    is_letter(record)
                } else {
                    is_presence(record)
                };
                if is_own && !self.filters.iter().any(|filter| filter.matches(topic)) {
                    found.insert(topic.detach());
                }
                match found.len() as u64 >= COUNTED_VALUES_MAX {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            })?;
        }
        Ok(found)
    }

    /// The answer to a dry run: everything that a removal would delete.
    pub(super) fn preview(&self, snapshot: &StateSnapshot) -> Result<TenantRemoval, HistoryError> {
        let mut values = self.scattered_values(snapshot)?.len() as u64;
        for filter in &self.filters {
            visit(snapshot, filter, |_, _| {
                values += 1;
                match values >= COUNTED_VALUES_MAX {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            })?;
        }
        let (users, tokens) = self.account_counts(snapshot.directory());
        let definitions = self.definitions(snapshot, |_| true).into_iter();
        Ok(TenantRemoval {
            users,
            tokens,
            sessions: snapshot.clients_of_tenant(Some(&self.tenant)).len() as u64,
            groups: self.group_count(snapshot),
            values: values.min(COUNTED_VALUES_MAX),
            definitions: definitions.map(|definition| definition.label).collect(),
            ..self.outline(snapshot)?
        })
    }

    /// The answer to a request that has deleted nothing yet.
    pub(super) fn outline(&self, snapshot: &StateSnapshot) -> Result<TenantRemoval, HistoryError> {
        let mut warnings = self.values_left(snapshot)?;
        warnings.extend(ownership::outsiders(snapshot.directory(), &self.tenant));
        warnings.extend(self.warnings(snapshot));
        Ok(TenantRemoval {
            revision: snapshot.revision,
            filters: self.filters.iter().map(ToString::to_string).collect(),
            warnings,
            ..TenantRemoval::default()
        })
    }

    /// A warning for each subtree in which the rules give the tenant a value or an earlier value that the removal would leave.
    fn values_left(&self, snapshot: &StateSnapshot) -> Result<Vec<String>, HistoryError> {
        let mut own = ownership::filters_of(snapshot.directory(), &self.tenant);
        own.retain(|filter, _| !filter.is_reserved() && !is_covered(filter, &self.filters));
        if own.is_empty() {
            return Ok(Vec::new());
        }
        let scattered = self.scattered_values(snapshot)?;
        let mut by_root = BTreeMap::new();
        let is_outside = |topic: &TopicName| !self.filters.iter().any(|filter| filter.matches(topic));
        for (filter, index) in own {
            let mut left = None;
            visit(snapshot, &filter, |topic, _| {
                if scattered.contains(topic) || !is_outside(topic) {
                    return ControlFlow::Continue(());
                }
                left = Some(("values", topic.detach()));
                ControlFlow::Break(())
            })?;
            if left.is_none() {
                left = first_in_history(snapshot, &filter, is_outside)?.map(|topic| ("earlier values", topic));
            }
            let Some((kind, topic)) = left else { continue };
            let root = Vec::from_iter(topic.levels().take(index + 1)).join("/");
            let warning = format!(
                "The {kind} of {filter} outside of the subtrees stay, such as those of {topic}, and the rules give them to the next \
                 tenant of this name. To delete them, run the command with `--subtree {root}`."
            );
            by_root.entry(root).or_insert(warning);
        }
        Ok(by_root.into_values().collect())
    }

    fn warnings(&self, snapshot: &StateSnapshot) -> Vec<String> {
        let mut warnings = Vec::from_iter(super::unenforced(snapshot.directory()));
        let mut letters_of_sinks = Vec::new();
        for Candidate {
            kind,
            part,
            name,
            extent,
        } in candidates(snapshot)
        {
            if !self.meets(&extent) {
                continue;
            }
            if kind == Kind::Sinks {
                letters_of_sinks.extend(beneath(&dead_letters::subtree_of_sink(snapshot, &name)));
            }
            if !self.covers(&extent)
                && let Some(advice) = part.advice_if_shared
            {
                let label = (part.label)(&name);
                warnings.push(format!("The {label} stays, because it also has other topics. {advice}"));
            }
        }
        let letters = self
            .policies(snapshot)
            .filter_map(|(scope, policy)| beneath(&policy.dead_letters_of(scope.name)));
        for filter in widest(
            letters.chain(letters_of_sinks).chain(self.presence.clone()),
            &self.filters,
        ) {
            if snapshot.histories().meet(&filter) {
                warnings.push(format!(
                    "The earlier values of {filter} stay, because others may be among them. `banyanctl history erase` erases them."
                ));
            }
        }
        warnings
    }
}

/// The first wanted topic of `filter` of which a history shows anything. It may have been deleted.
fn first_in_history(
    snapshot: &StateSnapshot,
    filter: &TopicFilter,
    is_wanted: impl Fn(&TopicName) -> bool,
) -> Result<Option<TopicName>, HistoryError> {
    let Ok(past) = snapshot.past(Some(std::slice::from_ref(filter))) else {
        return Ok(None);
    };
    let now = past.with_deleted()?;
    let mut scan = now.scan(Selection::Filter(filter.clone()), Direction::Ascending);
    loop {
        let mut rows = Vec::new();
        let has_more = scan.next_chunk_with_absent(CHUNK_ROWS, CHUNK_BYTES, &mut rows)?;
        for (topic, current) in rows.into_iter().filter(|(topic, _)| is_wanted(topic)) {
            let mut versions = past.versions(&topic, current, Stamp::default()..Stamp::END, Direction::Ascending);
            if versions.next().transpose()?.is_some() {
                return Ok(Some(topic.detach()));
            }
        }
        if !has_more {
            return Ok(None);
        }
    }
}

/// Passes each value of `filter` to `each`.
fn visit(
    snapshot: &StateSnapshot,
    filter: &TopicFilter,
    mut each: impl FnMut(&TopicName, &TopicRecord) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    let mut scan = snapshot.scan(Selection::Filter(filter.clone()), Direction::Ascending);
    loop {
        let mut rows = Vec::new();
        let has_more = scan.next_chunk(CHUNK_ROWS, CHUNK_BYTES, &mut rows)?;
        for (topic, record) in &rows {
            if each(topic, record).is_break() {
                return Ok(());
            }
        }
        if !has_more {
            return Ok(());
        }
    }
}
