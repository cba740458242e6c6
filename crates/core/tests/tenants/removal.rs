//! The accounts of a tenant are removed in bounded steps.

use banyan_core::command::{Operation, SecurityChange, TenantChange};
use banyan_core::limits::TENANT_CHUNK_ACCOUNTS_MAX;
use banyan_core::state::Outcome;

use super::Customers;

fn of_tenant(change: TenantChange) -> Operation {
    SecurityChange::Tenant("ta".into(), change).into()
}

#[test]
fn a_tenant_stays_suspended_until_its_last_user_is_deleted() {
    let mut customers = Customers::with_tenants();
    for number in 0..TENANT_CHUNK_ACCOUNTS_MAX {
        customers.set_user(&format!("device-{number}"), |user| user.tenant = Some("ta".into()));
    }
    assert_eq!(customers.run(of_tenant(TenantChange::Remove)).0, Outcome::NotFound);
    customers.change(of_tenant(TenantChange::Suspend));
    for (user_count, is_suspended) in [(3, true), (2, false)] {
        customers.change(of_tenant(TenantChange::Remove));
        let directory = customers.state.directory();
        assert_eq!(directory.users().len(), user_count);
        assert_eq!(directory.tenant(Some("ta")).is_suspended, is_suspended);
    }
    let snapshot = customers.state.snapshot();
    assert_eq!(snapshot.full_digest().unwrap(), snapshot.digest());
}

#[test]
fn the_sessions_of_a_tenant_are_found_without_those_of_similar_names() {
    let mut customers = Customers::with_tenants();
    customers.set_user("c", |user| user.tenant = Some("ta2".into()));
    for user in ["a", "b", "c", "admin"] {
        customers.connect(user, "0042");
    }
    let snapshot = customers.state.snapshot();
    let counts = [Some("ta"), Some("t"), None].map(|tenant| snapshot.clients_of_tenant(tenant).len());
    assert_eq!(counts, [1, 0, 3]);
}
