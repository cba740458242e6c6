//! The promises of views, on node processes.
//!
//! | variable | meaning | short form |
//! |---|---|---|
//! | `BANYAN_QUERIES` | writes that are each followed by a query at another node | 150 |
//! | `BANYAN_KILLS` | replacements during which a node and a function are killed | 2 |
//! | `BANYAN_DOCUMENTS` | documents in those views | 3,000 |

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use banyan_testing::cluster::Cluster;
use banyan_testing::{OnDrop, number_from_environment};
use rustix::process::{Pid, Signal, kill_process};

use super::*;

fn endpoint(cluster: &Cluster, index: usize) -> Endpoint {
    Endpoint::at(cluster.http(index % cluster.size()))
}

/// Sets two accounts to `1 + amount` and `1 - amount`.
fn transfer(from: usize, amount: i64) -> String {
    let put = |account: usize, amount: i64| json!({ "put": { "topic": format!("a/{account}"), "json": 1 + amount } });
    json!({ "then": [put(from * 2, amount), put(from * 2 + 1, -amount)] }).to_string()
}

/// A definition whose only group is `factor`, with that multiple of the sum of all accounts.
fn times(factor: usize) -> Value {
    json!({ "filter": "a/+", "map": format!("doc => emit([{factor}, doc], {factor} * doc)") })
}

/// Three nodes with the view `v` of accounts whose sum is their number, which is returned too.
fn bank() -> (Cluster, usize) {
    let (cluster, accounts) = (
        Cluster::start(3, &[]),
        number_from_environment("BANYAN_DOCUMENTS", 3_000),
    );
    endpoint(&cluster, 0).put_all((0..accounts).map(|account| format!("a/{account}")), "1");
    endpoint(&cluster, 0).define("v", &times(1));
    (cluster, accounts)
}

/// Asserts that a page of groups is exact for one definition, and returns its factor.
fn factor_of(page: &Value, accounts: usize) -> usize {
    let factor = page["items"][0]["key"][0].as_u64().expect("a group") as usize;
    assert_eq!(
        (column(page, "count"), column(page, "sum")),
        (json!([accounts]), json!([accounts * factor]))
    );
    factor
}

/// Runs `work` beside transfers, and beside a `query` of each node, both without end.
fn under_load<T>(cluster: &Cluster, accounts: usize, query: impl Fn(usize) + Sync, work: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    let rounds = || {
        (0_usize..)
            .take_while(|_| !is_over.load(Ordering::Relaxed))
            .inspect(|_| wait::let_run(Duration::from_millis(3)))
    };
    std::thread::scope(|scope| {
        let (_ends, query) = (OnDrop(|| is_over.store(true, Ordering::Relaxed)), &query);
        for index in cluster.indexes() {
            scope.spawn(move || rounds().for_each(|_| query(index)));
        }
        scope.spawn(|| {
            for round in rounds() {
                let body = transfer(round * 7_919 % (accounts / 2), round as i64);
                let _may_be_down = ureq::post(cluster.url(round % 3, "/v1/transactions")).send(body);
            }
        });
        work()
    })
}

#[test]
fn a_query_contains_the_whole_write_before_it() {
    let cluster = Cluster::start(3, &[]);
    let nodes = [0, 1, 2].map(|index| endpoint(&cluster, index));
    nodes[0].define("v", &json!({ "filter": "a/+", "key": "$" }));
    for round in 1..=number_from_environment("BANYAN_QUERIES", 150) {
        let amount = round as i64;
        let written = nodes[round % 3]
            .call("POST", "/v1/transactions", &[], transfer(0, amount).as_bytes())
            .json();
        let page = nodes[(round + 1) % 3].view("v/rows?records");
        assert_eq!(column(&page, "key"), json!([1 - amount, 1 + amount]));
        for row in page["items"].as_array().unwrap() {
            assert_eq!(
                (&row["record"]["json"], &row["record"]["revision"]),
                (&row["key"], &written["revision"])
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn all_nodes_change_over_at_one_revision() {
    let (cluster, accounts) = bank();
    let (nodes, answers) = (
        [0, 1, 2].map(|index| endpoint(&cluster, index)),
        parking_lot::Mutex::new(Vec::new()),
    );
    let query = |index: usize| {
        let page = nodes[index].view("v/rows?group_level=1");
        answers
            .lock()
            .push((index, factor_of(&page, accounts), page["revision"].as_u64()));
    };
    let wait_for = |factor| {
        let has_answered = |index| {
            answers
                .lock()
                .iter()
                .any(|answer| (answer.0, answer.1) == (index, factor))
        };
        wait::until("answers of all nodes", PATIENCE, || {
            cluster.indexes().all(has_answered).then_some(())
        });
    };
    let begun = tokio::time::Instant::now();
    let view = under_load(&cluster, accounts, query, || {
        wait_for(1);
        let view = nodes[0].define("v", &times(2));
        wait_for(2);
        view
    });
    println!("{} answers in {:.1?}", answers.lock().len(), begun.elapsed());
    for (_, factor, revision) in answers.into_inner() {
        assert_eq!(
            factor == 2,
            revision >= view["active_since"].as_u64(),
            "revision {revision:?}"
        );
    }
    let indexes = || fs::read_dir(cluster.data_dir(0).join("views")).unwrap().count();
    wait::until("removal of the former index", PATIENCE, || {
        (indexes() == 1).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn killed_nodes_and_functions_never_answer_wrongly() {
    let (cluster, accounts) = bank();
    let query = |index| match cluster.get(index, "/v1/views/v/rows?group_level=1") {
        Some((200, page)) => drop(factor_of(&page.parse().unwrap(), accounts)),
        other => assert!(matches!(other, None | Some((503, _))), "{other:?}"),
    };
    under_load(&cluster, accounts, query, || {
        for round in 0..number_from_environment("BANYAN_KILLS", 2) {
            let (node, victim) = (endpoint(&cluster, round), round % 3);
            let views = cluster.data_dir(victim).join("views");
            let former_indexes = entries(&views);
            let has_begun_checkpoint = || {
                let mut new = entries(&views)
                    .into_iter()
                    .filter(|index| !former_indexes.contains(index));
                // Keyspace 0 is fjall's own.
                new.any(|index| !tables(&index.join("keyspaces/1")).is_empty())
            };
            let has_built = |quarters: usize| {
                let rows = node.get(&path("v")).json()["replacement"]["nodes"][victim]["rows"].as_u64();
                rows.is_none_or(|rows| rows as usize >= accounts * quarters / 4)
            };
            wait::until("replacement", PATIENCE, || {
                (node.put_view("v", &times(round + 2)).status == 200).then_some(())
            });
            // Four quarters are the moment of the change-over.
            wait::until("progress", PATIENCE, || match round % 5 {
                0 => has_begun_checkpoint().then_some(()),
                quarters => has_built(quarters).then_some(()),
            });
            cluster.kill(victim);
            kill_functions(&cluster, (victim + 1) % 3);
            cluster.start_node(victim);
            endpoint(&cluster, victim).wait_until_built("v");
        }
    });
    cluster.wait_until_equal();
    let rows = [0, 1, 2].map(|index| {
        endpoint(&cluster, index).call("GET", &path("v/rows"), &[("Accept", "application/x-ndjson")], b"")
    });
    assert_eq!(rows[0].text().lines().count(), accounts + 1);
    assert!(rows.iter().all(|other| other.body == rows[0].body), "the rows differ");
}

fn kill_functions(cluster: &Cluster, index: usize) {
    let parent = format!("\nPPid:\t{}\n", cluster.pid(index).unwrap());
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let children = processes.filter(|process| {
        fs::read_to_string(process.path().join("status")).is_ok_and(|status| status.contains(&parent))
    });
    let pids = children.filter_map(|child| Pid::from_raw(child.file_name().to_str()?.parse().ok()?));
    assert_ne!(pids.filter(|pid| kill_process(*pid, Signal::KILL).is_ok()).count(), 0);
}

#[test]
fn an_index_survives_a_restart_and_is_built_again_after_damage() {
    let cluster = Cluster::start(1, &[]);
    endpoint(&cluster, 0).put("a/1", "1");
    endpoint(&cluster, 0).define("v", &times(1));
    for (is_damaged, builds) in [(false, 1), (true, 2)] {
        cluster.kill(0);
        if is_damaged {
            for table in tables(&cluster.data_dir(0).join("views")) {
                fs::write(table, "damaged").unwrap();
            }
        }
        cluster.start_node(0);
        let node = endpoint(&cluster, 0);
        node.wait_until_built("v");
        assert_eq!(factor_of(&node.view("v/rows?group_level=1"), 1), 1);
        assert_eq!(cluster.log(0).matches("index build started").count(), builds);
    }
}

#[test]
#[ignore = "slow"]
fn a_build_continues_from_its_checkpoint_after_a_kill() {
    let cluster = Cluster::start(1, &[]);
    let node = endpoint(&cluster, 0);
    node.put_all((0..5_000).map(|number| format!("a/{number:04}")), "1");
    // The first 32 records fill a checkpoint, and those after the 40th take long.
    let map = "(doc, meta) => { if (meta.levels[1] < 40) for (let n = 0; n < 10; n++) emit(n, 'x'.repeat(60000)); else for (let n = 0; n < 5e5; n++); }";
    wait::until("the view", PATIENCE, || {
        (node.put_view("v", &json!({ "filter": "a/+", "map": map })).status == 201).then_some(())
    });
    // The build has a low priority, so on a busy machine each part gets its own time.
    for records in 1..=36 {
        wait::until("progress", PATIENCE, || {
            node.get(&path("v")).json()["progress"]["done"]
                .as_u64()
                .filter(|done| *done >= records)
        });
    }
    cluster.kill(0);
    cluster.start_node(0);
    let resumed = wait::until("the build", PATIENCE, || {
        let log = cluster.log(0);
        log.lines()
            .filter(|line| line.contains("index build started"))
            .nth(1)
            .map(str::to_owned)
    });
    let done = resumed
        .split("done")
        .nth(1)
        .and_then(|rest| rest.chars().find(char::is_ascii_digit));
    assert!(done > Some('0'), "{resumed}");
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// The files of all LSM tables below `directory`.
fn tables(directory: &Path) -> Vec<PathBuf> {
    if directory.ends_with("tables") {
        return entries(directory);
    }
    entries(directory).iter().flat_map(|entry| tables(entry)).collect()
}
