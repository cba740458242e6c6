//! The rules for nodes `1:1`, `2:1` and so on, whose ids and nonces are their numbers.

use banyan_consensus::replica::ClusterMember;
use banyan_core::state::Members;
use banyan_settings::InitialMember;
use banyan_settings::node_list::NodeList;

use super::entry_rules::{Decision, decide, obstacles_to_restore, quorum_without};
use super::member_rules::{Change, Survey};
use super::report::{DAMAGED, Membership, Report, Reports, Stage};
use crate::server::founding::Founding;

const CLUSTER: u64 = 77;

fn list(count: u64) -> NodeList {
    NodeList::new((1..=count).map(|number| format!("{number}:1"))).unwrap()
}

/// One word for each node: a letter for its stage, and the length of its list.
fn reports(words: &str) -> Reports {
    let report = |(number, word): (u64, &str)| {
        let (letter, count) = word.split_at(1);
        let address = format!("{number}:1");
        let empty = |has_seen_data, applies_to| Stage::Empty {
            nonce: number,
            has_seen_data,
            applies_to,
        };
        let member = |cluster, leader, is_draining| {
            Stage::Member(Membership {
                founding: Founding::of_plan(cluster),
                leader,
                assigned_id: None,
                is_draining,
            })
        };
        let stage = match letter {
            "-" => return (address, Err("has not answered".to_owned())),
            "x" => return (address, Err(DAMAGED.to_owned())),
            "e" => empty(false, None),
            "s" => empty(true, None),
            "a" => empty(true, Some(CLUSTER)),
            "r" => Stage::Restored { plan: CLUSTER },
            "m" | "c" => member(CLUSTER, Some(1), false),
            "d" => member(CLUSTER, Some(1), true),
            "q" => member(CLUSTER, None, false),
            "o" => member(CLUSTER + 1, Some(1), false),
            other => panic!("unknown stage {other}"),
        };
        let nodes = list(count.parse().unwrap()).to_string();
        (
            address.clone(),
            Ok(Report {
                address,
                // `c` runs on a copy of the directory of node 1.
                node_id: if letter == "c" { 1 } else { number },
                nodes,
                stage,
            }),
        )
    };
    (1..).zip(words.split(' ')).map(report).collect()
}

fn change(voters: u64, listed: u64, words: &str) -> Result<Option<Change>, String> {
    let member = |node_id| ClusterMember {
        node_id,
        peer_address: format!("{node_id}:1"),
        voter: true,
    };
    let survey = Survey {
        founding_id: CLUSTER,
        nodes: &list(listed),
        reports: &reports(words),
        members: &(1..=voters).map(member).collect::<Vec<_>>(),
        goals: &Members::default(),
        can_admit: true,
    };
    survey.next_change()
}

#[test]
fn the_first_node_founds_a_cluster_if_all_are_new() {
    let founders = [(1, 1), (2, 2), (3, 3)].into();
    assert_eq!(decide("1:1", &list(3), &reports("e3 e3 e3")), Decision::Found(founders));
    for (address, words, expected) in [
        ("2:1", "e3 e3 e3", "1:1 is to found"),
        ("4:1", "e3 e3 e3", "not in the list"),
        ("1:1", "e3 e3 -", "3:1 has not answered"),
        ("1:1", "e3 e5 e3", "2:1 has another list"),
        ("1:1", "e3 s3 e3", "had a cluster"),
        ("1:1", "e3 e3 r3", "3:1 has restored data"),
        ("1:1", "e3 m3 o3", "different clusters"),
    ] {
        let decision = decide(address, &list(3), &reports(words));
        assert!(
            matches!(&decision, Decision::Wait(reason) if reason.contains(expected)),
            "{words}: {decision:?}"
        );
    }
}

#[test]
fn an_empty_node_applies_to_an_existing_cluster() {
    for (words, expected) in [
        ("m3 - e3", "not admitted it yet"),
        ("m2 m3 e3", "no list with 3:1"),
        ("q3 e3 e3", "banyanctl recover"),
    ] {
        let decision = decide("3:1", &list(3), &reports(words));
        assert!(
            matches!(&decision, Decision::Apply { founding_id: CLUSTER, reason } if reason.contains(expected)),
            "{words}: {decision:?}"
        );
    }
}

#[test]
fn restored_data_waits_until_no_listed_node_has_other_data() {
    let partners = [InitialMember::parse("2@2:1").unwrap()];
    assert!(obstacles_to_restore("4:1", CLUSTER, &[], &reports("e3 e3 e3"))[0].contains("not in the list"));
    for (words, count) in [("r3 r3 s3", 0), ("r3 m3 e3", 0), ("r3 o3 -", 2), ("r3 r3 m3", 1)] {
        assert_eq!(
            obstacles_to_restore("1:1", CLUSTER, &partners, &reports(words)).len(),
            count,
            "{words}"
        );
    }
}

#[test]
fn a_listed_applicant_joins_and_replaces_the_member_at_its_address() {
    let admit = |nonce: u64, replaces| {
        Ok(Some(Change::Admit {
            address: format!("{nonce}:1"),
            nonce,
            replaces,
        }))
    };
    assert_eq!(change(3, 5, "m5 m3 m3 - a5"), admit(5, None));
    assert_eq!(change(3, 3, "m3 a3 m3"), admit(2, Some(2)));
    assert_eq!(change(3, 3, "m3 m3 m3 a5"), Ok(None));
    assert_eq!(change(2, 3, "m3 m3 q3"), Ok(Some(Change::MarkRemoved(3))));
}

#[test]
fn an_unlisted_member_leaves_once_the_listed_ones_and_a_majority_agree() {
    assert_eq!(change(5, 3, "m3 m3 m3 m5 -"), Ok(Some(Change::Remove(5))));
    assert_eq!(change(3, 1, "m1 m1 m3"), Ok(Some(Change::Remove(2))));
    assert_eq!(change(4, 3, "m3 m3 m3 d3"), Ok(None));
    for (voters, listed, words, expected) in [
        (3, 3, "m3 m3 -", "3:1 has not answered"),
        (3, 3, "m3 m3 e3", "3:1 has not joined"),
        (3, 3, "m3 m3 o3", "another cluster"),
        (3, 3, "m3 m3 c3", "3:1 answers as node 1, which is at 1:1"),
        (5, 3, "m3 c3 m3 m3 m3", "2:1 answers as node 1"),
        (5, 3, "m3 - m3 m3 m3", "2:1 has not answered"),
        (5, 3, "m3 m3 m5 m3 m3", "3:1 has another list"),
        (3, 1, "m1 m3 m3", "a majority of the voters"),
    ] {
        let reason = change(voters, listed, words).unwrap_err();
        assert!(reason.contains(expected), "{words}: {reason}");
    }
}

#[test]
fn data_is_given_up_only_to_a_quorum_of_its_own_cluster() {
    let check = |words| quorum_without("2:1", Some(2), CLUSTER, &reports(words));
    assert_eq!(check("m3 x3 m3"), Ok(()));
    assert_eq!(check("m5 x5 m5 x5 m5"), Ok(()));
    for (words, expected) in [
        ("m3 m3 -", "3:1 has not answered"),
        ("m5 x5 m5 x5 -", "5:1 has not answered"),
        ("q3 x3 q3", "no leader"),
        ("m3 x3 x3", "3:1 is damaged too; too few are sound"),
        ("m3 x3 e3", "3:1 has no data"),
        ("o3 x3 o3", "1:1 belongs to another cluster"),
    ] {
        let obstacle = check(words).unwrap_err();
        assert!(obstacle.contains(expected), "{words}: {obstacle}");
    }
    // The others still follow the damaged node.
    assert!(quorum_without("1:1", Some(1), CLUSTER, &reports("x3 m3 m3")).is_err());
}

#[test]
fn a_report_with_the_id_0_is_refused() {
    let report = reports("m1")["1:1"].clone().unwrap();
    let json = serde_json::to_string(&report).unwrap();
    assert_eq!(Report::parse(json.as_bytes()), Ok(report));
    for (valid, invalid) in [
        (r#""node_id":1"#, r#""node_id":0"#),
        (r#""assigned_id":null"#, r#""assigned_id":0"#),
    ] {
        assert_eq!(
            Report::parse(json.replace(valid, invalid).as_bytes()),
            Err("a node id is 0".to_owned())
        );
    }
}
