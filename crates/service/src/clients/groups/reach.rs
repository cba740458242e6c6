//! The warnings about the policy of a group that also concerns other users.

use std::collections::BTreeSet;

use banyan_core::command::{GroupPolicy, PolicyScope};
use banyan_core::position::MessagePosition;
use banyan_core::security::{Action, Credential, Mode, is_covered};
use banyan_core::state::{Group, StateSnapshot};
use banyan_core::tenant::Qualified;
use banyan_core::topic::TopicFilter;

/// The most groups, and members of each, that are compared.
const COMPARED_MAX: usize = 200;

/// The warnings about `policy` for `scope`. Blocks.
#[must_use]
pub fn warnings(snapshot: &StateSnapshot, scope: PolicyScope<'_>, policy: &GroupPolicy) -> Vec<String> {
    if policy.is_shared || snapshot.directory().mode() != Mode::Enforce {
        return Vec::new();
    }
    let filter = scope.filter.and_then(|text| TopicFilter::parse(text).ok());
    let has_tenant = Qualified::of(scope.name).tenant.is_some();
    let strangers = strangers(snapshot, scope, filter.as_ref()).map(|[one, other]| {
        let or_else = if has_tenant { "" } else { " or a tenant" };
        format!("The policy applies to the groups of different users: {one} and {other}. Give it a filter{or_else}.")
    });
    let reader = outside_reader(snapshot, scope, filter, policy).map(|user| {
        let subtree = policy.dead_letters_of(scope.name);
        let or_else = if has_tenant { "another topic for its dead letters" } else { "a tenant" };
        format!(
            "The user {user} may read the dead letters at {subtree}, but not every message that can become one. Give the policy a \
             filter that this user may read, or {or_else}."
        )
    });
    let is_unscoped = scope.filter.is_none() && !has_tenant;
    let unknown = match &policy.dead_letters {
        Some(topic) if is_unscoped && !snapshot.directory().issuers().is_empty() => Some(format!(
            "Users of an issuer who may read {topic} get the dead letters of all groups of this name. Give the policy a filter or a tenant."
        )),
        _ => None,
    };
    strangers.into_iter().chain(reader.or(unknown)).collect()
}

/// The filters of two groups in `scope` that have no party in common.
fn strangers<'a>(
    snapshot: &'a StateSnapshot,
    scope: PolicyScope<'a>,
    filter: Option<&TopicFilter>,
) -> Option<[&'a TopicFilter; 2]> {
    let covers = |wide: &TopicFilter, narrow: &TopicFilter| is_covered(narrow, std::slice::from_ref(wide));
    let is_reached = |group: &&Group| {
        let own = snapshot
            .policy_of_group(group.filter())
            .and_then(|(own, _)| TopicFilter::parse(own.filter?).ok());
        match filter {
            Some(filter) => covers(filter, group.filter().filter()) && own.is_none_or(|own| covers(&own, filter)),
            None => own.is_none(),
        }
    };
    let parties = |group: &Group| {
        let sessions = group
            .client_ids()
            .take(COMPARED_MAX)
            .filter_map(|id| snapshot.session(id));
        let of_members = sessions.filter_map(|session| session.credential.as_ref().map(Credential::party));
        BTreeSet::from_iter(of_members.chain(group.party()))
    };
    let groups = snapshot.groups_named(scope.name).filter(is_reached).take(COMPARED_MAX);
    let groups = Vec::from_iter(groups.map(|group| (group.filter().filter(), parties(group))));
    groups.iter().enumerate().find_map(|(index, (one, own))| {
        let (other, _) = groups[index + 1..]
            .iter()
            .find(|(_, others)| own != others && own.is_disjoint(others))?;
        Some([*one, *other])
    })
}

/// A user who may read the dead letters of `policy`, but not all topics of its scope. The users of a tenant count as one.
fn outside_reader<'a>(
    snapshot: &'a StateSnapshot,
    scope: PolicyScope<'_>,
    filter: Option<TopicFilter>,
    policy: &GroupPolicy,
) -> Option<&'a str> {
    let writes_letters = policy.dead_letters.is_some() || policy.max_deliveries.is_some();
    if !writes_letters {
        return None;
    }
    let letter = policy.dead_letter_topic(scope.name, MessagePosition::END)?;
    let filter = filter.or_else(|| TopicFilter::parse("#").ok())?;
    let directory = snapshot.directory();
    let tenant = Qualified::of(scope.name).tenant;
    let users = directory.users().iter();
    let outsiders = users.filter(|(_, user)| tenant.is_none() || user.tenant.as_deref() != tenant);
    outsiders.map(|(name, _)| &**name).find(|name| {
        let credential = directory.credential(name, None);
        let rights = || directory.rights(credential.as_ref(), "");
        directory.permits(credential.as_ref(), "", Action::Read, &letter)
            && rights().is_some_and(|rights| !rights.permit_all(Action::Read, &filter))
    })
}
