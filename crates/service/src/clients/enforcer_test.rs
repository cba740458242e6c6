//! The clients that a change of the rules concerns.

use std::assert_matches;
use std::sync::Arc;

use banyan_core::command::SecurityChange;
use banyan_core::security::Rights;
use banyan_security::{Access, Ended, Permissions};
use banyan_testing::replica::LoneReplica;
use futures_util::FutureExt;

fn rights(access: &Access) -> Arc<Rights> {
    match access.permissions() {
        Permissions::Limited(rights) => rights,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_clients_of_a_changed_account_compile_their_rights_again() {
    let lone = LoneReplica::start().await;
    let ann = lone.add_reader("ann", &["allow read a"]).await;
    let bob = lone.add_reader("bob", &["allow read b"]).await;
    let (compiled, revision, position) = (rights(&ann), ann.revision(), lone.revision());
    let token = bob.credential().and_then(|credential| credential.token).unwrap();

    for change in [
        SecurityChange::DeleteToken(token),
        SecurityChange::DeleteUser("bob".into()),
    ] {
        lone.write(change).await;
        assert_matches!(bob.permissions(), Permissions::Ended(Ended::Revoked));
        assert_eq!(bob.changed_after(position).now_or_never(), Some(lone.revision()));
        assert!(Arc::ptr_eq(&rights(&ann), &compiled));
        assert_eq!(
            (ann.revision(), ann.changed_after(position).now_or_never()),
            (revision, None)
        );
    }

    lone.set_role("ann", &["allow read b"]).await;
    assert!(!Arc::ptr_eq(&rights(&ann), &compiled));
    assert_eq!(ann.revision(), lone.revision());
}
