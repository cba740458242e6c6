//! Groups as text.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::group::{Group, Groups, NamedGroups, OldestMessage};

use super::policy::options;
use crate::commands::counts::dropped;
use crate::error::CliError;
use crate::output::{Output, TENANT, count_text, counted, duration, or_dash, printable};

pub(super) fn list(groups: &Groups, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(groups);
    }
    let plain = groups
        .policies
        .iter()
        .map(|(name, policy)| ((name, &None, &None), policy));
    let scoped = groups
        .scoped_policies
        .iter()
        .map(|one| ((&one.group, &one.tenant, &one.filter), &one.policy));
    let policies = BTreeMap::from_iter(plain.chain(scoped));
    let used = BTreeSet::from_iter(
        groups
            .items
            .iter()
            .map(|group| (&group.group, &group.tenant, &group.policy_filter)),
    );
    let empty = policies
        .keys()
        .filter(|scope| !used.contains(scope))
        .map(|&(name, tenant, filter)| Group {
            group: name.clone(),
            tenant: tenant.clone(),
            filter: or_dash(filter.as_ref()),
            policy_filter: filter.clone(),
            ..Group::default()
        });
    let rows = groups.items.iter().cloned().chain(empty).map(|group| {
        let policy = policies
            .get(&(&group.group, &group.tenant, &group.policy_filter))
            .copied();
        let oldest = group.oldest.as_ref();
        [
            group.group.clone(),
            or_dash(group.tenant.as_ref()),
            group.filter.clone(),
            group.member_count.to_string(),
            waiting(&group),
            or_dash(oldest.map(|oldest| duration(oldest.age_s))),
            or_dash(oldest.map(|oldest| oldest.deliveries)),
            or_dash(oldest.and_then(|oldest| oldest.holder.as_ref())),
            or_dash(oldest.and_then(|oldest| oldest.topic.as_ref())),
            or_dash(policy.and_then(options)),
        ]
    });
    let header = [
        "GROUP",
        TENANT,
        "FILTER",
        "MEMBERS",
        "WAITING",
        "OLDEST",
        "DELIVERIES",
        "HOLDER",
        "TOPIC",
        "POLICY",
    ];
    output.table(header, rows.collect())
}

pub(super) fn named(named: &NamedGroups, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(named);
    }
    let policy = named.policy.as_ref().and_then(options);
    output.line(&format!("policy: {}", printable(policy.as_deref().unwrap_or("none"))))?;
    crate::warnings::print(&named.warnings);
    for scoped in &named.scoped_policies {
        let (filter, policy) = (or_dash(scoped.filter.as_ref()), options(&scoped.policy));
        output.line(&printable(&format!(
            "policy for {filter}: {}",
            policy.as_deref().unwrap_or("defaults")
        )))?;
    }
    output.line(&format!("dead letters: {}/#", printable(&named.dead_letters)))?;
    if named.stored_letters > 0 {
        output.line(&format!(
            "{} there; `group retry` sends them again",
            counted(named.stored_letters, "dead letter")
        ))?;
    }
    if named.items.is_empty() {
        return output.line("no members");
    }
    named.items.iter().try_for_each(|group| one(group, output))
}

fn one(group: &Group, output: &mut Output<'_>) -> Result<(), CliError> {
    let subscription = printable(&format!("$share/{}/{}", group.group, group.filter));
    let members = counted(group.member_count as u64, "member");
    output.line("")?;
    output.line(&format!(
        "{subscription}  {members}  waiting {}  paused {}",
        waiting(group),
        group.paused_messages
    ))?;
    output.line(&format!(
        "delivered {}  given up {}  dropped {}",
        count_text(group.counts.delivered),
        count_text(group.counts.dead_letters),
        dropped(&group.counts)
    ))?;
    if let Some(seconds) = group.ends_in_s {
        output.line(&format!(
            "without a member, the group and its messages end in {}",
            duration(seconds)
        ))?;
    }
    if let Some(oldest) = &group.oldest {
        output.line(&format!("oldest: {}", message(oldest)))?;
    }
    if group.handing_over {
        output.line("keys are moving, so the group waits until its members have acknowledged all that they have")?;
    } else if let Some(member) = &group.waits_for {
        output.line(&format!("the group waits for {}, which has no room", printable(member)))?;
    }
    let rows = group.members.iter().map(|member| {
        [
            member.client_id.clone(),
            or_dash(member.node),
            member.qos.to_string(),
            member.unacknowledged.to_string(),
        ]
    });
    output.table(["MEMBER", "NODE", "QOS", "UNACKNOWLEDGED"], rows.collect())
}

pub(super) fn message(oldest: &OldestMessage) -> String {
    let topic = oldest.topic.as_deref().unwrap_or("a topic that you may not read");
    let place = match (&oldest.holder, oldest.retry_in_s) {
        (Some(holder), _) => format!("with {holder}"),
        (None, Some(seconds)) => format!("next in {}", duration(seconds)),
        (None, None) => "waits for a member".to_owned(),
    };
    let (cursor, age, deliveries) = (&oldest.cursor, duration(oldest.age_s), oldest.deliveries);
    printable(&format!(
        "{topic}  cursor {cursor}  age {age}  deliveries {deliveries}  {place}"
    ))
}

fn waiting(group: &Group) -> String {
    let at_least = if group.waiting_is_partial { "≥ " } else { "" };
    format!("{at_least}{}", group.waiting_messages)
}
