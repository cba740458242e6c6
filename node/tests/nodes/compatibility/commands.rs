//! The questions and exit codes of `banyanctl` that scripts of version 0.4 rely on. [`scripts`](super::scripts) compares many more
//! commands with the released programs.

use banyan_testing::banyanctl;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::transaction;
use serde_json::{Value, json};

use super::shell::{Shell, Style};
use super::situations::{self, LARGE_COUNT, PASSWORD};

#[test]
fn dead_letters_and_discarded_messages_are_notices_that_stay_listed_as_alarms() {
    let cluster = Cluster::start(1, &[]);
    let shell = Shell::new(&cluster, banyanctl::program());
    let _worker = situations::stuck_worker(&cluster);
    shell.ok(Style::Pipe, "banyanctl group skip workers --yes");
    situations::leave_message_waiting(&cluster);
    situations::start_clean(&cluster);
    let mut observer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("observer"));
    for kind in ["dead-letters", "messages-dropped"] {
        situations::await_listed(&cluster, kind);
        let shown = shell.ok(Style::Pipe, "banyanctl health");
        assert!(
            shown.starts_with("healthy") && shown.contains(&format!("{kind} (notice)")),
            "{shown}"
        );
        let health: Value = serde_json::from_str(&shell.ok(Style::Json, "banyanctl health")).unwrap();
        let status = situations::get(&cluster, "/v1/cluster").unwrap();
        for list in [&health["alarms"], &health["notices"], &status["notices"]] {
            assert_eq!(
                list.as_array()
                    .unwrap()
                    .iter()
                    .filter(|item| item["kind"] == kind)
                    .count(),
                1
            );
        }
        let metrics = cluster.get(0, "/metrics").unwrap().1;
        assert!(metrics.contains(&format!("banyan_alarm{{alarm=\"{kind}\"}} 1")));
        let topic = format!("$SYS/broker/alarms/{kind}");
        observer.follow(&topic);
        while observer.next().payload != "1" {}
        observer.unsubscribe(&[&topic]);
    }
}

#[test]
fn delete_by_filter_warns_at_a_terminal_and_does_not_ask() {
    let cluster = Cluster::start(1, &[]);
    let shell = Shell::new(&cluster, banyanctl::program());
    for (option, warns) in [("", true), ("--yes", false)] {
        shell.ok(Style::Pipe, "banyanctl put a/1 x && banyanctl put a/2 x");
        let shown = shell.ok(Style::Terminal, &format!("banyanctl delete --filter 'a/#' {option}"));
        assert!(shown.contains("2 topics deleted"), "{shown}");
        assert_eq!(shown.contains("warning: this deletes 2 topics"), warns, "{shown}");
    }
    // Version 0.4 has asked here.
    situations::leave_message_waiting(&cluster);
    assert!(
        shell
            .run(Style::Terminal, "banyanctl session kick --prefix sleep")
            .has_asked
    );
}

#[test]
fn group_set_warns_at_a_terminal_and_does_not_ask() {
    let cluster = Cluster::start(1, &[]);
    let shell = Shell::new(&cluster, banyanctl::program());
    shell.ok(Style::Pipe, "banyanctl role set own 'allow read,write %u/#'");
    for user in ["ann --role own", "bob --role own", "root --role admin"] {
        shell.ok(Style::Pipe, &format!("echo {PASSWORD} | banyanctl user add {user}"));
    }
    let token = format!("echo {PASSWORD} | plain --login root token create --allow admin > token");
    shell.ok(Style::Pipe, &(token + " && root security enforce --yes"));
    let _members = situations::groups_of_two_users(&cluster);
    let shown = shell.ok(Style::Terminal, "root group set mixed --max-deliveries 3");
    assert!(shown.contains("groups of different users"), "{shown}");
    assert!(
        shell
            .ok(Style::Pipe, "root group show mixed")
            .contains("max-deliveries 3")
    );
    shell.ok(Style::Terminal, "root group set mixed --max-deliveries 4 --yes");
}

#[test]
fn a_transaction_that_deletes_too_much_runs_in_parts_with_the_option_that_its_refusal_names() {
    // Below level 6 the node refuses it, and from then on apply does.
    for settings in [&[("feature_level_max", "5")][..], &[]] {
        let cluster = Cluster::start(1, settings);
        let shell = Shell::new(&cluster, banyanctl::program());
        shell.ok(Style::Pipe, "banyanctl history create kept 'large/#'");
        situations::write_large_values(&cluster);
        let send = |request: Value| shell.run(Style::Json, &format!("echo '{request}' | banyanctl txn"));
        let refused = send(json!({"then": [{"delete": {"filter": "large/#"}}]}));
        assert!(
            refused.code == 1 && refused.stderr.contains(r#""partial":true"#),
            "{refused:?}"
        );
        let refused = send(json!({"then": [{"delete": {"topic": "large/1", "partial": true}}]}));
        assert!(
            refused.stderr.contains("filter with an optional limit and partial"),
            "{refused:?}"
        );

        // The deletes of a branch share one part, and the other operations run each time.
        let delete = json!({"delete": {"filter": "large/#", "partial": true}});
        let steps = json!([{"put": {"topic": "cleaned", "payload": "x"}}, delete, delete]);
        let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("cleaner"));
        client.follow("answers");
        client.put(transaction(json!({"then": steps}).to_string(), "answers", &[]));
        let mut answer: Value = serde_json::from_slice(&client.next().payload).unwrap();
        let mut deleted = 0;
        loop {
            let [put, first, second] = [0, 1, 2].map(|index| &answer["results"][index]);
            assert!(
                put["revision"].is_u64() && first["deleted"] != 0 && second["deleted"] == 0,
                "{answer}"
            );
            deleted += first["deleted"].as_u64().unwrap();
            assert_eq!(first["more"], deleted < LARGE_COUNT, "{answer}");
            if deleted >= LARGE_COUNT {
                break;
            }
            let sent = send(json!({"if": [{"topic": "cleaned", "absent": true}], "else": steps}));
            answer = serde_json::from_str(&sent.stdout).unwrap();
        }
        assert_eq!(deleted, LARGE_COUNT);
    }
}
