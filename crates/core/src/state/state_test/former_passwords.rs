//! The hashes of passwords that were replaced.

use super::*;
use crate::command::{Rehash, SecurityChange};
use crate::feature::FeatureLevel;
use crate::security::User;
use crate::state::former;

fn put_ann(password: Option<&str>, keeps_password: bool) -> SecurityChange {
    let user = User {
        password: password.map(Into::into),
        ..User::default()
    };
    SecurityChange::PutUser {
        name: "ann".into(),
        user,
        keeps_password,
    }
}

fn set(password: &str) -> SecurityChange {
    SecurityChange::SetPassword {
        name: "ann".into(),
        password: password.into(),
    }
}

fn apply(node: &mut Harness, change: SecurityChange) {
    node.batch(&[change.into()]);
}

fn ann(node: &Harness) -> Arc<User> {
    Arc::clone(node.state.definitions().directory.user("ann").unwrap())
}

#[test]
fn every_change_that_ends_a_password_stores_it_from_level_7_on() {
    for level in [former::level(6), FeatureLevel::FLOOR] {
        let mut node = Harness::at(level);
        for (change, expected) in [
            (put_ann(Some("a"), false), ""),
            (put_ann(Some("a"), false), ""),
            (set("b"), "a"),
            (put_ann(None, true), "a"),
            (put_ann(None, false), "ab"),
            (put_ann(Some("a"), false), "b"),
        ] {
            apply(&mut node, change);
            let expected = if level == former::level(6) { "" } else { expected };
            assert_eq!(ann(&node).former_passwords.concat(), expected);
        }
    }
}

#[test]
fn the_oldest_and_the_latest_stay() {
    let mut node = security::secured();
    apply(&mut node, put_ann(Some("$6$salt$hash"), false));
    let rehash = Rehash {
        name: "ann".into(),
        revision: ann(&node).revision,
        hash: "a".into(),
    };
    apply(&mut node, SecurityChange::Rehash(vec![rehash]));
    for password in 'b'..='z' {
        apply(&mut node, set(&password.to_string()));
    }
    node.restore();
    assert_eq!(ann(&node).former_passwords.concat(), "abcdvwxy");
}
