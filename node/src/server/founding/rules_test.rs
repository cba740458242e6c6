use super::*;

const PLAN: u64 = 77;

/// Node `node_id` of the members 1 to 3. The nonce of each is ten times its id.
fn candidate(node_id: u64) -> Candidate {
    let others = (1..=3).filter(|id| *id != node_id);
    Candidate {
        node_id,
        nonce: node_id * 10,
        plan: PLAN,
        others: others
            .map(|id| InitialMember::parse(&format!("{id}@n{id}:7400")).unwrap())
            .collect(),
        is_restored: false,
        incarnation: 0,
        accepts_majority: false,
    }
}

fn overriding(node_id: u64) -> Candidate {
    Candidate {
        accepts_majority: true,
        ..candidate(node_id)
    }
}

fn silent() -> Answer {
    Answer::Silent("refused".to_owned())
}

fn waiting(node_id: u64) -> Answer {
    Answer::Waiting {
        plan: PLAN,
        nonce: node_id * 10,
        permits_downgrade: false,
        claimed_by: None,
    }
}

fn founding(founders: &[(u64, u64)]) -> Founding {
    Founding {
        id: 5,
        founders: founders.iter().copied().collect(),
        ..Founding::of_plan(PLAN)
    }
}

fn member(founders: &[(u64, u64)], incarnation: u64, freshness: Freshness) -> Answer {
    Answer::Member(Report {
        founding: founding(founders),
        incarnation,
        freshness,
    })
}

fn found(founders: &[(u64, u64)]) -> Decision {
    Decision::Found {
        founders: founders.iter().copied().collect(),
    }
}

#[track_caller]
fn assert_waits(decision: Decision, words: &str) {
    match decision {
        Decision::Wait(reason) => assert!(reason.contains(words), "{reason}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_lowest_member_founds_once_all_have_answered() {
    assert_waits(
        candidate(1).decide(&[waiting(2), silent()], None),
        "node 3 at n3:7400 has not answered",
    );
    assert_waits(
        candidate(2).decide(&[waiting(1), waiting(3)], None),
        "node 1 is to found it",
    );
    assert_eq!(
        candidate(1).decide(&[waiting(2), waiting(3)], None),
        found(&[(1, 10), (2, 20), (3, 30)])
    );
}

#[test]
fn the_override_needs_a_majority_and_concerns_silent_members_only() {
    assert_eq!(
        overriding(2).decide(&[silent(), waiting(3)], None),
        found(&[(2, 20), (3, 30)])
    );
    assert_waits(overriding(1).decide(&[silent(), silent()], None), "only 1 of 3");
    assert_waits(
        overriding(1).decide(&[waiting(2), Answer::OtherCluster], None),
        "another cluster",
    );
    let has_data = member(&[(1, 11)], 0, Freshness::Stale);
    assert_eq!(overriding(1).decide(&[waiting(2), has_data], None), Decision::DataGone);
}

#[test]
fn a_founder_enters_with_its_own_directory_only() {
    let listed = |nonce| [member(&[(1, 10), (2, nonce)], 0, Freshness::Stale), silent()];
    assert_eq!(
        candidate(2).decide(&listed(20), None),
        Decision::Enter(founding(&[(1, 10), (2, 20)]))
    );
    assert_eq!(candidate(2).decide(&listed(21), None), Decision::DataGone);
}

#[test]
fn a_late_member_enters_only_if_all_confirm_that_it_is_new() {
    let new = |freshness| member(&[], 0, freshness);
    let (enters, late) = (Decision::Enter(founding(&[])), candidate(3));
    assert_eq!(
        late.decide(&[new(Freshness::Current), new(Freshness::Current)], None),
        enters
    );
    assert_waits(
        late.decide(&[new(Freshness::Current), silent()], None),
        "has not answered",
    );
    assert_waits(
        late.decide(&[new(Freshness::Stale), waiting(2)], None),
        "banyanctl recover",
    );
    let known = member(&[], 1, Freshness::Stale);
    assert_eq!(late.decide(&[known, silent()], None), Decision::DataGone);
    assert_eq!(late.decide(&[Answer::Removed, silent()], None), Decision::Removed);
}

#[test]
fn a_node_that_joined_later_prevents_a_second_founding() {
    assert_eq!(candidate(1).claimant(&[2, 4]), Some(4));
    assert_waits(candidate(1).decide(&[waiting(2), waiting(3)], Some(4)), "node 4");
    let claimed = Answer::Waiting {
        plan: PLAN,
        nonce: 30,
        permits_downgrade: false,
        claimed_by: Some(4),
    };
    assert_waits(candidate(1).decide(&[waiting(2), claimed], None), "node 4");
}

#[test]
fn restored_members_found_beside_a_node_of_the_former_cluster() {
    let restored = Candidate {
        is_restored: true,
        incarnation: 4,
        ..candidate(1)
    };
    assert_eq!(
        restored.decide(&[waiting(2), Answer::OtherCluster], restored.claimant(&[4])),
        found(&[(1, 10), (2, 20)])
    );
    assert_waits(restored.decide(&[waiting(2), silent()], None), "has not answered");
    let reports = |incarnation| [(); 2].map(|()| member(&[], incarnation, Freshness::Current));
    assert_eq!(restored.decide(&reports(4), None), Decision::Enter(founding(&[])));
    assert_eq!(restored.decide(&reports(5), None), Decision::DataGone);
}
