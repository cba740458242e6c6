//! The definitions of views.

use super::*;
use crate::command::{ChangeView, ViewChange};
use crate::keyspace::DefinitionKind;

const TOO_MANY: Outcome = Outcome::TooMany(DefinitionKind::View);

fn change(harness: &mut Harness, name: &str, change: ViewChange) -> Outcome {
    harness
        .batch(&[ChangeView {
            name: name.to_owned(),
            condition: Condition::None,
            change,
        }
        .into()])
        .0
        .remove(0)
}

fn define(text: &'static str) -> ViewChange {
    ViewChange::Put {
        text: text.into(),
        has_function: text == "function",
    }
}

#[test]
fn only_the_latest_working_replacement_becomes_active() {
    let mut harness = Harness::new();
    for (step, active, since, replacement) in [
        (define("a"), 1, 1, None),
        (define("b"), 1, 1, Some(2)),
        (define("b"), 1, 1, Some(2)),
        (define("c"), 1, 1, Some(3)),
        (ViewChange::Activate(2), 1, 1, Some(3)),
        (ViewChange::Fail(3), 1, 1, Some(3)),
        (ViewChange::Activate(3), 1, 1, Some(3)),
        (define("c"), 1, 1, Some(5)),
        (ViewChange::Activate(5), 5, 6, None),
        (define("d"), 5, 6, Some(7)),
        (define("c"), 5, 6, None),
        (ViewChange::Fail(5), 5, 6, None),
        (define("c"), 10, 10, None),
    ] {
        change(&mut harness, "v", step.clone());
        harness.checkpoint();
        harness.state = open(&harness.store);
        let view = &harness.state.definitions().catalog["v"];
        let next = view.replacement.as_ref().map(|next| next.revision);
        assert_eq!(
            (view.active.revision, view.active_since, next),
            (active, since, replacement),
            "{step:?}"
        );
    }
    harness.restore();
    assert_eq!(harness.state.definitions().catalog["v"].active.text, "c");
}

#[test]
fn views_and_functions_are_limited() {
    let mut harness = Harness::new();
    for (text, accepted) in [("function", 16), ("paths", 48)] {
        let refused =
            (0..100).position(|number| change(&mut harness, &format!("{text}{number}"), define(text)) == TOO_MANY);
        assert_eq!(refused, Some(accepted));
    }
    assert_eq!(change(&mut harness, "paths0", define("function")), TOO_MANY);
}
