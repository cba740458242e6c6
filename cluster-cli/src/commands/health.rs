//! `banyanctl health`: current problems, their meaning, and their remedies.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use banyan_api::cluster::{Alarm, ClusterStatus};
use banyan_api::timestamp::format_utc;
use banyan_api::verdict::{Cause, Condition, Verdict};
use banyan_runtime::clock::format_rough;
use serde::Serialize;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, printable};

/// Exit code while there are alarms.
const ALARMS: u8 = 1;
const UNAVAILABLE: u8 = 4;
/// Maximum characters per line, except for the first.
const LINE_CHARACTERS: usize = 100;

/// The JSON output.
#[derive(Debug, Serialize)]
struct Health<'a> {
    /// `healthy`, `alarms` or `unavailable`.
    status: &'static str,
    /// The node that answered.
    node_id: u64,
    /// The leader known to that node.
    leader: Option<u64>,
    /// The problem to solve first, unless the cluster is healthy.
    #[serde(flatten)]
    cause: Option<&'a Cause>,
    /// The current alarms, with the three notices that the node also lists among them.
    alarms: &'a [Alarm],
    /// The current notices, which do not affect the status.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    notices: &'a [Alarm],
    /// Time of the last backup, microseconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_backup_at: Option<u64>,
}

/// Queries any node and prints the alarms. Fails with 1 while there are alarms or a member does not work, with 4 while the answering node can
/// serve neither writes nor linearizable reads.
#[expect(clippy::disallowed_methods, reason = "people want to know how long ago it began")]
pub(super) fn run(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let status: ClusterStatus = client.fetch(&Call {
        path: "/v1/cluster",
        ..Call::default()
    })?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    print(&status, now, output)
}

fn print(status: &ClusterStatus, now: Duration, output: &mut Output<'_>) -> Result<(), CliError> {
    let verdict = Verdict::of(status);
    let faults = Vec::from_iter(status.faults().cloned());
    let notices = &status.notices;
    if output.is_json() {
        output.json(&Health {
            status: verdict.condition.name(),
            node_id: status.node_id,
            leader: status.leader,
            cause: verdict.cause.as_ref(),
            alarms: &status.alarms,
            notices,
            last_backup_at: status.last_backup_at,
        })?;
    } else {
        let mut kinds = Vec::from_iter(notices.iter().map(|notice| notice.kind.as_str()));
        kinds.dedup();
        let noticed = match verdict.condition {
            Condition::Healthy if !kinds.is_empty() => format!("; notices: {}", kinds.join(", ")),
            _ => String::new(),
        };
        output.line(&printable(&(verdict.line(status) + &noticed)))?;
        if let Some(at) = status.last_backup_at {
            output.line(&format!(
                "last backup: {} ago",
                format_rough((now.as_micros() as u64).saturating_sub(at))
            ))?;
        }
        for (all, suffix) in [(&faults, ""), (notices, " (notice)")] {
            for alarms in all.chunk_by(|one, next| one.kind == next.kind) {
                print_kind(alarms, suffix, now, output)?;
            }
        }
    }
    match verdict.condition {
        Condition::Healthy => Ok(()),
        Condition::Alarms => Err(CliError::Reported(ALARMS)),
        Condition::Unavailable => Err(CliError::Reported(UNAVAILABLE)),
    }
}

/// Prints the alarms of one kind: the detail of each, then the common meaning and remedy. `suffix` follows the name of the kind.
fn print_kind(alarms: &[Alarm], suffix: &str, now: Duration, output: &mut Output<'_>) -> Result<(), CliError> {
    let Some(first) = alarms.first() else {
        return Ok(());
    };
    output.line("")?;
    output.line(&format!("{}{suffix}", first.kind))?;
    let mut by_detail: Vec<(&str, Vec<&Alarm>)> = Vec::new();
    for alarm in alarms {
        match by_detail.iter_mut().find(|(detail, _)| *detail == alarm.detail) {
            Some((_, same)) => same.push(alarm),
            None => by_detail.push((&alarm.detail, vec![alarm])),
        }
    }
    for (detail, same) in by_detail {
        let nodes: Vec<_> = same.iter().map(|alarm| alarm.node_id.to_string()).collect();
        let plural = if nodes.len() > 1 { "s" } else { "" };
        paragraph(
            "    ",
            &format!("  node{plural} {}: ", nodes.join(", ")),
            detail,
            output,
        )?;
        let since = same.iter().map(|alarm| alarm.since).min().unwrap_or_default();
        let lasted = now.saturating_sub(Duration::from_micros(since));
        output.line(&format!(
            "  since  {} ({} ago)",
            // Without fractions of seconds.
            format_utc(since / 1_000_000 * 1_000_000).replace(".000000", ""),
            format_rough(lasted.as_secs() * 1_000_000)
        ))?;
    }
    paragraph("         ", "  means  ", &first.meaning, output)?;
    paragraph("         ", "  do     ", &first.action, output)
}

/// Prints `text` after `label`, wrapped; further lines begin with `indent`.
fn paragraph(indent: &str, label: &str, text: &str, output: &mut Output<'_>) -> Result<(), CliError> {
    let mut line = label.to_owned();
    let mut is_fresh = true;
    for word in text.split_whitespace() {
        if !is_fresh && line.chars().count() + 1 + word.chars().count() > LINE_CHARACTERS {
            output.line(&line)?;
            line = indent.to_owned();
            is_fresh = true;
        }
        if !is_fresh {
            line.push(' ');
        }
        line.push_str(word);
        is_fresh = false;
    }
    output.line(&line)
}

#[cfg(test)]
mod tests {
    use banyan_api::cluster::Member;

    use super::*;
    use crate::output::Format;

    const NOW: Duration = Duration::from_secs(1_000);

    fn status(leader: Option<u64>, alarms: Vec<Alarm>) -> ClusterStatus {
        let member = |id| Member {
            id,
            reachable: id != 3,
            ..Member::default()
        };
        ClusterStatus {
            node_id: 1,
            leader,
            members: vec![member(1), member(2), member(3)],
            alarms,
            ..ClusterStatus::default()
        }
    }

    fn alarm(kind: &str, node_id: u64, raised_by: &[u64]) -> Alarm {
        Alarm {
            kind: kind.into(),
            node_id,
            since: 940_500_000,
            detail: "1.0 MiB free".into(),
            meaning: "long ".repeat(30),
            action: "Make room.".into(),
            raised_by: raised_by.to_vec(),
        }
    }

    fn shown(format: Format, status: &ClusterStatus) -> (String, u8) {
        let mut bytes = Vec::new();
        let result = print(status, NOW, &mut Output::new(format, &mut bytes));
        let code = result.err().map_or(0, |error| error.exit_code());
        (String::from_utf8(bytes).unwrap(), code)
    }

    #[test]
    fn healthy_is_one_line() {
        let mut status = status(Some(2), vec![]);
        status.members[2].reachable = true;
        let (text, code) = shown(Format::Table, &status);
        assert_eq!(text, "healthy: 3 of 3 members answer, leader 2, according to node 1\n");
        assert_eq!(code, 0);
    }

    #[test]
    fn the_first_line_has_the_cause_and_the_mildest_remedy() {
        let cause = |status: &ClusterStatus| {
            let (text, code) = shown(Format::Table, status);
            assert_eq!(code, 1);
            text.lines().next().unwrap().split_once("; ").unwrap().1.to_owned()
        };
        let mut status = status(Some(2), vec![]);
        assert_eq!(
            cause(&status),
            "node 3 does not answer. Start the node, or repair the network."
        );
        status.members[1].not_ready = Some("it lags".into());
        assert!(cause(&status).starts_with("node 2 is not ready: it lags. Wait"));
        status.alarms = vec![alarm("no-quorum", 3, &[3]), alarm("unreachable", 3, &[1])];
        status.alarms[1].action = "Repair the link; then wait. If it is lost, replace it.".into();
        assert_eq!(cause(&status), "unreachable at node 3: 1.0 MiB free. Repair the link.");
    }

    #[test]
    fn notices_among_the_alarms_leave_the_cluster_healthy_unless_a_member_is_not_ready() {
        for kind in ["dead-letters", "messages-dropped", "settings-differ"] {
            let mut status = status(Some(2), vec![alarm(kind, 2, &[2])]);
            status.members[2].reachable = true;
            status.notices = status.alarms.clone();
            let (text, code) = shown(Format::Table, &status);
            assert!(
                text.contains(&format!("; notices: {kind}\n\n{kind} (notice)\n")),
                "{text}"
            );
            assert_eq!((code, text.matches("  means ").count()), (0, 1), "{text}");
            status.members[1].not_ready = Some("it lags".into());
            let (text, code) = shown(Format::Table, &status);
            assert!(code == 1 && text.contains("; node 2 is not ready"), "{text}");
        }
    }

    #[test]
    fn an_alarm_is_explained() {
        let (text, code) = shown(Format::Table, &status(Some(2), vec![alarm("disk-space", 2, &[2])]));
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[2], "disk-space");
        assert_eq!(lines[3], "  node 2: 1.0 MiB free");
        assert_eq!(lines[4], "  since  1970-01-01T00:15:40Z (59 s ago)");
        assert!(lines[5].starts_with("  means  long long"), "{text}");
        assert!(lines[6].starts_with("         long"), "{text}");
        assert_eq!(lines[7], "  do     Make room.");
        assert!(lines[1..].iter().all(|line| line.len() <= LINE_CHARACTERS), "{text}");
        assert_eq!(code, 1);
    }

    #[test]
    fn a_node_without_a_quorum_is_unavailable_and_another_is_not() {
        assert_eq!(shown(Format::Table, &status(None, vec![])).1, 4);
        assert_eq!(
            shown(Format::Table, &status(Some(2), vec![alarm("no-quorum", 1, &[1])])).1,
            4
        );
        assert_eq!(
            shown(Format::Table, &status(Some(2), vec![alarm("no-quorum", 3, &[3])])).1,
            1
        );
    }

    #[test]
    fn what_is_the_same_for_several_nodes_is_said_once() {
        let mut alarms: Vec<_> = (1..=3).map(|id| alarm("writes-refused", id, &[id])).collect();
        alarms[1].detail = "other".into();
        let (text, _) = shown(Format::Table, &status(Some(2), alarms));
        assert!(text.contains("  nodes 1, 3: 1.0 MiB free\n"), "{text}");
        assert!(text.contains("  node 2: other\n"), "{text}");
        assert_eq!(text.matches("  means ").count(), 1, "{text}");
    }

    #[test]
    fn the_json_says_the_same() {
        let (text, _) = shown(Format::Json, &status(Some(2), vec![alarm("disk-slow", 2, &[2])]));
        let json: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(
            (json["status"].as_str(), json["leader"].as_u64()),
            (Some("alarms"), Some(2))
        );
        assert_eq!(json["alarms"][0]["kind"], "disk-slow");
    }
}
