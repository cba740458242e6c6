//! `banyanctl status`: the cluster on one screen.

use std::cmp::Reverse;

use banyan_api::cluster::{ClusterStatus, Health, Member};

use super::concern::{self, digests_differ, is_voter};
use super::plural::plural;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, bytes_text, duration, or_dash, printable, shorten};

/// Characters of a digest that are shown; the JSON output has all of them.
const DIGEST_CHARACTERS: usize = 9;
/// Parts of a member's memory that are named; the JSON output has all of them.
const MEMORY_PARTS: usize = 4;

/// Requests the cluster status from any node and prints it. Fails as unavailable without a quorum.
pub(super) fn run(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let answer = client.fetch::<ClusterStatus>(&Call {
        path: "/v1/cluster",
        ..Call::default()
    });
    match answer {
        Ok(status) if concern::has_quorum(&status) => print(&status, output),
        Ok(status) => {
            // A closed output must not turn the exit code into 0.
            let _ = print(&status, output);
            Err(CliError::Unavailable(format!(
                "node {} has no leader with a quorum: {} voters must run and reach each other",
                status.node_id, status.quorum
            )))
        }
        Err(CliError::CredentialsRequired(_)) => print_ready(client, output),
        Err(error) => Err(error),
    }
}

/// All that a node tells without credentials, which is enough for a health check.
fn print_ready(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let health: Health = client.fetch(&Call {
        path: "/health/ready",
        ..Call::default()
    })?;
    if output.is_json() {
        return output.json(&health);
    }
    output.line("ready; log in to see the cluster: --login USER, --token or --token-file")
}

fn print(status: &ClusterStatus, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(status);
    }
    output.line(&head_line(status))?;
    if let Some(line) = held_back(&status.members) {
        output.line(&line)?;
    }
    output.line(&data_line(&status.members))?;
    output.line("")?;
    let header = [
        "NODE", "ROLE", "STATE", "LAG", "APPLIED", "REVISION", "CLIENTS", "DIGEST", "FREE", "RTT", "UP", "VERSION",
        "MQTT", "HTTP", "PEERS",
    ];
    let committed = status.members.iter().filter_map(|member| member.committed_index).max();
    let rows = status.members.iter().map(|member| row(member, committed)).collect();
    output.table(header, rows)?;
    // Not further columns or rows, because scripts read the table by position.
    let memory: Vec<_> = status.members.iter().filter_map(memory_line).collect();
    let concerns = concern::all(status)
        .into_iter()
        .map(|concern| format!("! {}", concern.text));
    for lines in [memory, concerns.collect()] {
        if !lines.is_empty() {
            output.line("")?;
        }
        lines.iter().try_for_each(|line| output.line(line))?;
    }
    Ok(())
}

/// A member's memory with its largest parts.
fn memory_line(member: &Member) -> Option<String> {
    let memory = member.memory.as_ref()?;
    let mut parts: Vec<_> = memory.parts.iter().filter(|(_, bytes)| **bytes > 0).collect();
    parts.sort_by_key(|(_, bytes)| Reverse(**bytes));
    let (largest, rest) = parts.split_at(parts.len().min(MEMORY_PARTS));
    let mut texts = vec![format!(
        "memory of node {}: {} of {}",
        member.id,
        bytes_text(memory.used_bytes),
        bytes_text(memory.limit_bytes)
    )];
    texts.extend(
        largest
            .iter()
            .map(|(name, bytes)| format!("{} {}", printable(name), bytes_text(**bytes))),
    );
    if !rest.is_empty() {
        let bytes = rest.iter().map(|(_, bytes)| **bytes).fold(0, u64::saturating_add);
        texts.push(format!("{} more {}", rest.len(), bytes_text(bytes)));
    }
    Some(texts.join("  "))
}

/// Summary of the cluster in one line.
pub(super) fn head_line(status: &ClusterStatus) -> String {
    let voters = status.members.iter().filter(|member| is_voter(member)).count();
    format!(
        "cluster {}  term {}  leader {}  quorum {} of {voters}  reported by node {}{}",
        status.cluster_id,
        status.term,
        or_dash(status.leader),
        status.quorum,
        status.node_id,
        level(&status.members),
    )
}

/// The feature level of the cluster: the highest that a member has applied.
fn level(members: &[Member]) -> String {
    let level = members.iter().filter_map(|member| member.feature_level).max();
    level.map(|level| format!("  level {level}")).unwrap_or_default()
}

/// The members that prevent the cluster from reaching a feature level that others support.
fn held_back(members: &[Member]) -> Option<String> {
    let known: Vec<_> = members
        .iter()
        .filter_map(|member| Some((member, member.feature_level_max?)))
        .collect();
    let highest = known.iter().map(|(_, level)| *level).max()?;
    let holding: Vec<_> = known
        .iter()
        .filter(|(_, level)| *level < highest)
        .map(|(member, level)| {
            format!(
                "node {} (version {}, level {level})",
                member.id,
                or_dash(member.version.as_deref())
            )
        })
        .collect();
    (!holding.is_empty()).then(|| format!("feature level {highest} is held back by {}", holding.join(", ")))
}

/// Size of the replicated data, and whether the members' digests are equal.
fn data_line(members: &[Member]) -> String {
    let most = |count: fn(&Member) -> Option<u64>| or_dash(members.iter().filter_map(count).max());
    format!(
        "{}  {}  {} kept for sessions  {}",
        plural(most(|member| member.topic_count), "topic"),
        plural(most(|member| member.session_count), "session"),
        plural(most(|member| member.message_count), "message"),
        digests(members),
    )
}

fn row(member: &Member, committed: Option<u64>) -> [String; 15] {
    let lag = committed
        .zip(member.applied_index)
        .map(|(all, own)| all.saturating_sub(own));
    let digest = member.digest.as_deref();
    [
        member.id.to_string(),
        member.role.clone(),
        state(member).to_owned(),
        or_dash(lag),
        or_dash(member.applied_index),
        or_dash(member.revision),
        or_dash(member.client_count),
        or_dash(digest.map(|digest| shorten(digest, DIGEST_CHARACTERS))),
        or_dash(member.disk_free_bytes.map(bytes_text)),
        or_dash(member.round_trip_us.map(milliseconds)),
        or_dash(member.uptime_s.map(duration)),
        or_dash(member.version.as_deref()),
        or_dash(member.mqtt_address.as_deref()),
        or_dash(member.http_address.as_deref()),
        member.peer_address.clone(),
    ]
}

fn milliseconds(us: u64) -> String {
    format!("{:.1} ms", us as f64 / 1_000.0)
}

fn state(member: &Member) -> &'static str {
    match (&member.not_ready, member.reachable) {
        (_, false) => "unreachable",
        (Some(reason), true) if reason.starts_with("drained") => "drained",
        (Some(reason), true) if reason.starts_with("draining") => "draining",
        (Some(_), true) => "not ready",
        (None, true) => "ready",
    }
}

/// Result of comparing the digests, which is possible only between members at the same applied index.
fn digests(members: &[Member]) -> &'static str {
    let known: Vec<_> = members
        .iter()
        .filter_map(|member| Some((member.applied_index?, member.digest.as_ref()?)))
        .collect();
    let same_index = known
        .iter()
        .all(|(index, _)| known.first().is_some_and(|(first, _)| first == index));
    match (digests_differ(members), known.len() > 1 && same_index) {
        (true, _) => "digests DIFFER",
        (false, true) => "digests are equal",
        (false, false) => "digests cannot be compared at this moment",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Format, printed};

    fn member(id: u64, applied: u64, digest: &str) -> Member {
        Member {
            id,
            role: if id == 1 { "leader" } else { "voter" }.into(),
            reachable: true,
            peer_address: format!("127.0.0.1:740{id}"),
            mqtt_address: Some(format!("127.0.0.1:188{id}")),
            http_address: Some(format!("127.0.0.1:808{id}")),
            version: Some("0.1.0".into()),
            applied_index: Some(applied),
            committed_index: Some(9),
            revision: Some(5),
            topic_count: Some(2),
            client_count: Some(0),
            session_count: Some(7),
            message_count: Some(0),
            digest: Some(digest.into()),
            disk_free_bytes: Some(50 << 30),
            uptime_s: Some(90),
            round_trip_us: Some(90_250),
            ..Member::default()
        }
    }

    #[test]
    fn one_line_per_member() {
        let down = Member {
            id: 3,
            role: "voter".into(),
            peer_address: "127.0.0.1:7403".into(),
            ..Member::default()
        };
        let status = ClusterStatus {
            last_backup_at: None,
            cluster_id: "00000000000000ab".into(),
            node_id: 2,
            term: 4,
            leader: Some(1),
            quorum: 2,
            alarms: Vec::new(),
            notices: Vec::new(),
            members: vec![member(1, 9, "00112233445566"), member(2, 9, "00112233445566"), down],
        };
        let text = printed(Format::Table, |output| print(&status, output));
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[0],
            "cluster 00000000000000ab  term 4  leader 1  quorum 2 of 3  reported by node 2"
        );
        assert_eq!(
            lines[1],
            "2 topics  7 sessions  0 messages kept for sessions  digests are equal"
        );
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            words(lines[4]),
            "1 leader ready 0 9 5 0 00112233… 50.0 GiB 90.2 ms 1m 30s 0.1.0 127.0.0.1:1881 127.0.0.1:8081 127.0.0.1:7401",
            "{text}"
        );
        assert!(lines[6].starts_with("3     voter   unreachable  -"), "{text}");
        assert_eq!(
            lines[8..],
            [
                "! losing one more voter stops the cluster",
                "! node 3 is unreachable at 127.0.0.1:7403"
            ],
            "{text}"
        );
        let json = printed(Format::Json, |output| print(&status, output));
        assert_eq!(serde_json::from_str::<ClusterStatus>(&json).unwrap(), status);
    }

    #[test]
    fn memory_is_shown_with_its_largest_parts() {
        let with = |parts: &[(&str, u64)]| {
            let parts = parts.iter().map(|(name, mib)| ((*name).to_owned(), mib << 20));
            let memory = banyan_api::cluster::MemberMemory {
                limit_bytes: 512 << 20,
                used_bytes: 130 << 20,
                parts: parts.collect(),
            };
            Member {
                memory: Some(memory),
                ..member(2, 9, "a")
            }
        };
        let many = with(&[("a", 1), ("b", 60), ("c", 2), ("d", 30), ("e", 20), ("f", 10), ("g", 0)]);
        assert_eq!(
            memory_line(&many).unwrap(),
            "memory of node 2: 130.0 MiB of 512.0 MiB  b 60.0 MiB  d 30.0 MiB  e 20.0 MiB  f 10.0 MiB  2 more 3.0 MiB"
        );
        assert_eq!(
            memory_line(&with(&[("a", 1), ("b", 0)])).unwrap(),
            "memory of node 2: 130.0 MiB of 512.0 MiB  a 1.0 MiB"
        );
        assert_eq!(memory_line(&member(1, 9, "a")), None);
    }

    #[test]
    fn who_holds_a_level_back_is_named() {
        let with = |id: u64, level: u16| Member {
            version: Some("0.1.0".into()),
            feature_level: Some(1),
            feature_level_max: Some(level),
            ..member(id, 9, "a")
        };
        assert_eq!(held_back(&[with(1, 2), with(2, 2)]), None);
        assert_eq!(
            held_back(&[with(1, 2), with(2, 1)]).as_deref(),
            Some("feature level 2 is held back by node 2 (version 0.1.0, level 1)")
        );
        assert_eq!(level(&[with(1, 2)]), "  level 1");
    }

    #[test]
    fn digests_are_compared_at_equal_index_only() {
        assert_eq!(digests(&[member(1, 9, "a"), member(2, 9, "b")]), "digests DIFFER");
        assert!(digests(&[member(1, 9, "a"), member(2, 8, "b")]).contains("cannot be compared"));
        assert!(digests(&[member(1, 9, "a")]).contains("cannot be compared"));
    }
}
