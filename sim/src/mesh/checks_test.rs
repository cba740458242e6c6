//! Hand-made violations that no planted bug causes.

use serde_json::{Value, json};

use super::checks;
use super::contents::{Contents, Leaves};
use super::ledger::Ledger;
use super::tree::{FullRev, Rev, Tree};

const TOPIC: &str = "db/a";

fn rev(name: &str) -> Rev {
    Rev::parse(&name.into()).unwrap()
}

fn revision(path: &[&str], body: Value) -> FullRev {
    FullRev {
        path: path.iter().copied().map(rev).collect(),
        body,
    }
}

#[test]
fn a_revision_has_one_parent_and_one_content() {
    let mut tree = Tree::default();
    tree.add(&revision(&["2-b"], json!({}))).unwrap();
    tree.add(&revision(&["2-b", "1-a"], json!({}))).unwrap();
    assert!(tree.add(&revision(&["2-b", "1-c"], json!({}))).is_err());
    assert!(tree.add(&revision(&["2-b", "1-a"], json!({ "on": true }))).is_err());
}

#[test]
fn a_closed_edit_is_listed_by_some_cluster() {
    let (mut ledger, mut contents) = (Ledger::default(), Contents::default());
    let closing = revision(&["2-b", "1-a"], json!({ "_deleted": true }));
    ledger.of(TOPIC).edits.push((rev("1-a"), None));
    ledger.of(TOPIC).tree.add(&closing).unwrap();
    contents.add(TOPIC, &closing);
    let mut clusters = [contents.clone(), contents];
    assert!(checks::edits_are_kept(&ledger, &clusters).is_err());
    clusters[1].conflicts.insert(TOPIC.to_owned(), [rev("1-a")].into());
    assert_eq!(checks::edits_are_kept(&ledger, &clusters), Ok(()));
}

#[test]
fn a_restore_excuses_only_earlier_edits_of_its_cluster() {
    let mut ledger = Ledger::default();
    ledger.of(TOPIC).edits.push((rev("1-a"), Some((0, 10))));
    for (restore, is_excused) in [((0, 20), true), ((0, 5), false), ((1, 20), false)] {
        ledger.restore = Some(restore);
        assert_eq!(
            checks::edits_are_kept(&ledger, &[Contents::default()]).is_ok(),
            is_excused
        );
    }
}

#[test]
fn a_copy_has_every_document_that_it_follows() {
    let mut contents = Contents::default();
    contents.add(TOPIC, &revision(&["2-b", "1-a"], json!({})));
    let stale = Leaves::from([(TOPIC.to_owned(), [rev("1-a")].into())]);
    assert!(checks::copy_is_complete("reader", &stale, &contents, |_| true).is_err());
    assert!(checks::copy_is_complete("reader", &stale, &contents, |_| false).is_ok());
}
