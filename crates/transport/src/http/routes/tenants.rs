//! The routes below `/v1/security/tenants`.

use banyan_api::problem::ProblemKind::*;
use banyan_api::security::{LIMIT_MAX, SecurityChanged, SecurityPage, Tenant, TenantRemoval};

use super::parameters::{CURSOR, limit};
use super::{ADMIN, DELETE, GET, POST, Route, route};
use crate::http::openapi::Values::{Flag, Text};
use crate::http::openapi::{Parameter, call, path, query};
use crate::http::security::tenants;

const NAME: Parameter = path(
    "name",
    Text,
    "1 to 128 bytes, without `/`, `+`, `#`, `:` and a leading `$`.",
);
const SUBTREE: Parameter = query(
    "subtree",
    Text,
    "Required: the root of the tenant's topics, such as `acme`; empty if it has none. Up to 16 times.",
)
.repeatable();

pub(super) fn routes() -> Vec<Route> {
    const ONE: &str = "/v1/security/tenants/{name}";
    let list = call("list_tenants", "List tenants")
        .with(&[limit(LIMIT_MAX), CURSOR])
        .returns::<SecurityPage<Tenant>>();
    let get = call("get_tenant", "Read a tenant")
        .with(&[NAME])
        .returns::<Tenant>()
        .fails(&[AccountNotFound]);
    let change = |id, summary| call(id, summary).with(&[NAME]).returns::<SecurityChanged>();
    let suspend = change("suspend_tenant", "Suspend a tenant")
        .explained("Ends the connections of all its users, and refuses their logins. Its values and sessions stay.")
        .fails(&[LastAdministrator, UnsafeChange]);
    let resume = change("resume_tenant", "Resume a tenant").fails(&[AccountNotFound, UnsafeChange]);
    let delete = call("delete_tenant", "Remove a tenant with its data")
        .explained("Suspends the tenant first. Repeat the request while `more` is true, and after a failure.")
        .with(&[
            NAME,
            SUBTREE,
            query(
                "dry_run",
                Flag,
                "Changes nothing, and returns what the removal would delete.",
            ),
        ])
        .returns::<TenantRemoval>()
        .fails(&[
            AccountNotFound,
            InvalidTopic,
            LastAdministrator,
            UnsafeChange,
            UpgradeIncomplete,
            OutcomeUnknown,
        ]);
    vec![
        route(GET, "/v1/security/tenants", ADMIN, tenants::list).is(list),
        route(GET, ONE, ADMIN, tenants::get).is(get),
        route(DELETE, ONE, ADMIN, tenants::delete).is(delete),
        route(POST, "/v1/security/tenants/{name}/suspend", ADMIN, tenants::suspend).is(suspend),
        route(POST, "/v1/security/tenants/{name}/resume", ADMIN, tenants::resume).is(resume),
    ]
}
