//! The routes that check definitions of all kinds, and compare their secrets.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use axum::http::{Method, Uri};
use banyan_api::check::{CheckDefinitions, CheckedDefinitions};
use banyan_api::compare::{CompareSecrets, ComparedSecrets};
use banyan_api::definition::Kind;

use super::{ADMIN, POST, Route, all, route};
use crate::http::extract::target::{RequestTarget, TargetSyntax};
use crate::http::openapi::call;
use crate::http::{check, compare};

pub(super) fn routes() -> Vec<Route> {
    let check = call("check_definitions", "Check changes of definitions without making them")
        .explained(
            "Each change is checked as the `PUT` or `DELETE` of its path is, after the changes before it. No password is hashed, \
             and no other server is contacted.",
        )
        .optional_body::<CheckDefinitions>(
            r#"{"changes":[{"method":"PUT","path":"/v1/security/roles/gardener","body":{"rules":["allow read plants/*"]}}]}"#,
        )
        .returns::<CheckedDefinitions>();
    let compare = call("compare_secrets", "Compare secrets with those of the cluster")
        .body::<CompareSecrets>(
            r#"{"secrets":[{"kind":"users","name":"ann","member":["password"],"value":"a guess"}]}"#,
        )
        .returns::<ComparedSecrets>();
    vec![
        route(POST, "/v1/definitions/check", ADMIN, check::post).is(check),
        route(POST, "/v1/definitions/compare", ADMIN, compare::post).is(compare),
    ]
}

/// The kind and the target of a request within a dry run; `None` unless the table has a route of a definition for `method` and `uri`.
pub(in crate::http) fn definition_at(method: &Method, uri: &str) -> Option<(Kind, RequestTarget)> {
    /// `matchit` is the matcher of `axum`, so a path leads to the same route as in a request of its own.
    type Paths = matchit::Router<(Kind, Arc<TargetSyntax>)>;
    static BY_METHOD: LazyLock<HashMap<Method, Paths>> = LazyLock::new(|| {
        let mut by_method = HashMap::<Method, Paths>::new();
        for route in all() {
            if let Some(&kind) = Kind::ALL.iter().find(|kind| kind.route() == route.path) {
                let paths = by_method.entry(route.method).or_default();
                let inserted = paths.insert(route.path, (kind, Arc::new(route.syntax)));
                assert!(inserted.is_ok(), "the table has each route once");
            }
        }
        by_method
    });
    let uri = uri.parse::<Uri>().ok()?;
    let found = BY_METHOD.get(method)?.at(uri.path()).ok()?;
    if found.params.iter().any(|(_, name)| name.is_empty()) {
        return None;
    }
    let (kind, syntax) = found.value.clone();
    Some((kind, RequestTarget::of(uri, syntax)))
}
