//! `/v1/security/roles`

use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderMap, Uri};
use banyan_api::security as api;
use banyan_core::command::SecurityChange;
use banyan_core::security::{Directory, Limits, Role, warnings};

use super::{answer, apply, change, list_of, name_of_path, one_of, read, rules};
use crate::http::access::Caller;
use crate::http::respond::problem::Answer;
use crate::request::query::Query;

pub(in crate::http) async fn list(caller: Caller, uri: Uri) -> Answer {
    list_of(&caller, &uri, Directory::roles, render)
}

pub(in crate::http) async fn get(caller: Caller, uri: Uri) -> Answer {
    one_of(&caller, &uri, Directory::roles, |name, role| {
        (role.revision, render(name, role))
    })
}

pub(in crate::http) async fn put(caller: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    Query::parse(uri.query(), &[])?;
    let name = Arc::from(name_of_path(&uri)?);
    let settings: api::RoleSettings = read(&caller, &headers, body).await?;
    let rules = rules(&settings.rules)?;
    let warnings = warnings(&rules);
    let limits = settings.limits.map(|limits| Limits {
        sessions: limits.sessions,
        writes_per_s: limits.writes_per_s,
        bytes_per_s: limits.bytes_per_s,
    });
    let changed = apply(&caller, &headers, SecurityChange::PutRole { name, rules, limits }).await?;
    answer(&caller, &changed, warnings).await
}

pub(in crate::http) async fn delete(caller: Caller, uri: Uri, headers: HeaderMap) -> Answer {
    Query::parse(uri.query(), &[])?;
    let name = Arc::from(name_of_path(&uri)?);
    change(&caller, &headers, SecurityChange::DeleteRole(name)).await
}

fn render(name: &str, role: &Role) -> api::Role {
    api::Role {
        name: name.to_owned(),
        rules: role.rules.iter().map(ToString::to_string).collect(),
        limits: (role.limits != Limits::default()).then_some(api::RoleLimits {
            sessions: role.limits.sessions,
            writes_per_s: role.limits.writes_per_s,
            bytes_per_s: role.limits.bytes_per_s,
        }),
        revision: role.revision,
        warnings: warnings(&role.rules),
    }
}
