//! Transactions: one revision, all or nothing, bounded cost.

use super::*;

#[test]
fn all_changes_share_a_revision_and_wait_for_an_absent_session() {
    let mut harness = Harness::new();
    harness.run(put("a/old", "1"));
    let client = harness.connect("away", false, 600);
    harness.subscribe(client, "#", 1);
    harness.leave(client);
    let value = |text, payload| {
        Operation::from(Put {
            qos: 1,
            ..put(text, payload)
        })
    };
    let writes = [
        delete_filter("a/#", 10),
        value("a/old", "2"),
        value("a/old", "3"),
        delete("none").into(),
        value("b", "4"),
    ];
    let (_, applied) = harness.batch(&[transaction(writes.map(Step::Write)), value("c", "5")]);
    let positions: Vec<_> = applied
        .changes
        .iter()
        .map(|change| (change.revision, change.ordinal))
        .collect();
    assert_eq!(positions, [(2, 0), (2, 1), (2, 2), (2, 3), (3, 0)]);
    harness.checkpoint();
    let waiting = harness
        .state
        .snapshot()
        .waiting_after(MessagePosition::end_of(1), 100, usize::MAX)
        .unwrap();
    assert_eq!(
        Vec::from_iter(waiting.rows.into_iter().map(|row| row.change)),
        applied.changes
    );
}

#[test]
fn an_impossible_patch_prevents_the_steps_before_it() {
    let mut harness = Harness::new();
    harness.run(put("text", "21.5 C"));
    for (patched, reason) in [("none", PatchError::NotFound), ("text", PatchError::NotJson)] {
        let outcome = harness.run(transaction([Step::Write(put("a", "1").into()), patch(patched, "{}")]));
        assert_eq!(
            outcome,
            Outcome::Aborted {
                succeeded: true,
                step: 1,
                reason
            }
        );
        assert_eq!(harness.get("a"), None);
    }
}

#[test]
fn short_commands_cannot_read_unlimited_bytes() {
    let mut harness = Harness::new();
    harness.run(put("large", &format!("\"{}\"", "x".repeat(3 << 20))));
    assert_eq!(
        harness.run(transaction(vec![patch("large", "1"); 3])),
        Outcome::TooCostly
    );

    let gets = transaction(vec![Step::Get(topic("large")); 3]);
    let (outcomes, _) = harness.batch(&vec![gets.clone(); 3]);
    let [Outcome::Transacted(first), Outcome::Transacted(_), Outcome::Deferred] = &outcomes[..] else {
        panic!("{outcomes:?}")
    };
    assert_eq!(
        first.results[2],
        StepResult::Read {
            rows: Vec::new(),
            more: true
        }
    );
    assert_eq!(harness.run(gets), outcomes[0], "the next entry has room");

    let (outcomes, _) = harness.batch(&vec![transaction([Step::Write(delete_filter("+/none", 1))]); 17]);
    assert_eq!(
        outcomes.iter().position(|outcome| *outcome == Outcome::Deferred),
        Some(16)
    );
}
