//! Runs the lines of `scripts.txt` with the previous version, and compares today's programs with it:
//!
//! ```text
//! BANYAN_RELEASED=… cargo test --workspace --test nodes compatibility::scripts -- --ignored
//! ```
//!
//! Each line must keep its exit code, must not begin to ask, and must keep every member of its JSON.

use std::collections::BTreeSet;
use std::path::Path;

use banyan_testing::client::Client;
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, programs};
use serde_json::Value;

use super::releases::{LEVEL_BEFORE, Release};
use super::shell::{Outcome, Shell, Style};
use super::situations::{self, PASSWORD};

const TABLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/compatibility/scripts.txt");

/// The members whose removal the changelog names.
const REMOVED_MEMBERS: [&str; 2] = ["meaning", "meanings"];

/// A row of the table, whose head explains the marks.
struct Row<'a> {
    mark: &'a str,
    line: &'a str,
}

fn rows(table: &str) -> Vec<Row<'_>> {
    let texts = table.lines().filter(|text| !text.is_empty() && !text.starts_with('#'));
    let rows = texts.map(|text| {
        let (mark, line) = text.split_at(1);
        let (mark, line) = (mark.trim(), line.trim());
        Row { mark, line }
    });
    rows.collect()
}

/// Brings about a situation. Returns the clients that must stay connected.
fn arrange(cluster: &Cluster, situation: &str) -> Vec<Client> {
    match situation.split_once(' ').unwrap_or((situation, "")) {
        ("stuck-worker", _) => return vec![situations::stuck_worker(cluster)],
        ("groups-of-two-users", _) => return situations::groups_of_two_users(cluster).into(),
        ("waiting-message", _) => situations::leave_message_waiting(cluster),
        ("clean-start", _) => situations::start_clean(cluster),
        ("large-values", _) => situations::write_large_values(cluster),
        ("listed", kind) => situations::await_listed(cluster, kind),
        _ => panic!("unknown situation {situation}"),
    }
    Vec::new()
}

/// The outcomes of the commands among `rows`, on a new cluster of one `node`.
fn play(rows: &[Row<'_>], style: Style, node: &Path, ctl: &Path) -> Vec<Outcome> {
    let cluster = Cluster::new(1, &[]);
    cluster.use_program(0, node);
    cluster.start_all();
    let (shell, mut clients, mut outcomes) = (Shell::new(&cluster, ctl), Vec::new(), Vec::new());
    for row in rows {
        match row.mark {
            "@" => clients.extend(arrange(shell.cluster, row.line)),
            _ => outcomes.push(shell.run(style, &row.line.replace("PASSWORD", PASSWORD))),
        }
    }
    outcomes
}

/// The paths of all members of the JSON values in `text`. The items of an array count as one.
fn members_of(text: &str) -> BTreeSet<String> {
    let values = serde_json::Deserializer::from_str(text)
        .into_iter::<Value>()
        .map_while(Result::ok);
    let (mut open, mut paths) = (
        Vec::from_iter(values.map(|value| (String::new(), value))),
        BTreeSet::new(),
    );
    while let Some((path, value)) = open.pop() {
        match value {
            Value::Array(items) => open.extend(items.into_iter().map(|item| (format!("{path}[]"), item))),
            Value::Object(members) => open.extend(
                members
                    .into_iter()
                    .map(|(name, value)| (format!("{path}.{name}"), value)),
            ),
            _ => {}
        }
        paths.insert(path);
    }
    paths
}

/// How `now` breaks a script that has relied on `then`. `is_new`: `now` is that of today's `banyanctl`.
fn difference(row: &Row<'_>, style: Style, then: &Outcome, now: &Outcome, is_new: bool) -> Option<String> {
    if row.mark == "+" && !is_new {
        return None;
    }
    if now.has_asked && !then.has_asked {
        return Some("it asks".to_owned());
    }
    if now.code != then.code {
        return Some(format!("the exit code was {}", then.code));
    }
    let mut lost = &members_of(&then.stdout) - &members_of(&now.stdout);
    lost.retain(|path| !path.split('.').any(|name| REMOVED_MEMBERS.contains(&name)));
    (style == Style::Json && !lost.is_empty()).then(|| format!("it lacks {lost:?}"))
}

fn compare(style: Style) {
    let Release { node, ctl, .. } = Release::of(LEVEL_BEFORE);
    let table = std::fs::read_to_string(TABLE).expect("the table");
    let rows = rows(&table);
    let commands = || rows.iter().filter(|row| row.mark != "@");

    let released = play(&rows, style, &node, &ctl);
    let mut breaks = Vec::new();
    // A line that fails in every version would compare nothing.
    for (row, outcome) in commands().zip(&released) {
        if matches!(row.mark, "" | "+") && outcome.code != 0 {
            breaks.push(format!("{}\n  fails with the released programs: {outcome:?}", row.line));
        }
    }
    for (ctl, is_new) in [(banyanctl::program(), true), (ctl.as_path(), false)] {
        let present = play(&rows, style, &programs::banyan(), ctl);
        for ((row, then), now) in commands().zip(&released).zip(&present) {
            let found = difference(row, style, then, now, is_new);
            breaks.extend(found.map(|text| format!("{}\n  with {}: {text}: {now:?}", row.line, ctl.display())));
        }
    }
    assert!(breaks.is_empty(), "{}", breaks.join("\n"));
    println!("{} lines keep their meaning", released.len());
}

#[test]
#[ignore = "needs released programs"]
fn scripts_at_a_terminal_keep_their_exit_codes_and_get_no_new_question() {
    compare(Style::Terminal);
}

#[test]
#[ignore = "needs released programs"]
fn scripts_without_a_terminal_keep_their_exit_codes() {
    compare(Style::Pipe);
}

#[test]
#[ignore = "needs released programs"]
fn scripts_keep_the_members_of_their_json() {
    compare(Style::Json);
}
