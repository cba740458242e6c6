//! Client identifiers that two customers use.

use super::*;

fn is_present(outcome: &Outcome) -> Option<bool> {
    match outcome {
        Outcome::Connected { session_present, .. } => Some(*session_present),
        _ => None,
    }
}

#[test]
fn two_tenants_each_have_a_session_of_one_identifier() {
    let mut customers = Customers::with_tenants();
    let of_a = customers.connect("a", "0042");
    let (outcome, applied) = customers.try_connect("b", "0042");
    assert_eq!((is_present(&outcome), applied.closed.len()), (Some(false), 0));
    let (outcome, applied) = customers.try_connect("a", "0042");
    assert_eq!(is_present(&outcome), Some(true));
    assert_eq!(Vec::from_iter(applied.closed.iter().map(|closed| closed.fence)), [of_a]);
}

#[test]
fn without_tenants_only_a_user_that_is_limited_to_an_identifier_displaces_its_owner() {
    let mut customers = Customers::without_tenants();
    customers.connect("a", "0042");
    assert_eq!(customers.try_connect("b", "0042").0, Outcome::NotOwner);
    customers.set_user("b", |user| user.bounds.client_ids = Some(vec!["0042".to_owned()]));
    let (outcome, applied) = customers.try_connect("b", "0042");
    assert_eq!((is_present(&outcome), applied.closed.len()), (Some(false), 1));
    assert_eq!(customers.try_connect("a", "0042").0, Outcome::NotOwner);
}

#[test]
fn the_limit_of_a_role_counts_the_sessions_of_each_user_with_or_without_a_connection() {
    let mut customers = Customers::with_tenants();
    customers.set_role(Some(Limits {
        sessions: 2.try_into().ok(),
        ..Limits::default()
    }));
    let [first, second] = ["1", "2"].map(|client_id| customers.connect("a", client_id));
    customers.leave(first, None);
    assert_eq!(customers.try_connect("a", "3").0, Outcome::TooManySessions { limit: 2 });
    customers.connect("a", "1");
    customers.connect("b", "3");
    customers.leave(second, Some(0));
    customers.connect("a", "3");
}
