//! The route that checks definitions of all kinds.

use axum::http::Method;
use banyan_api::check::{CheckDefinitions, CheckedDefinitions};

use super::{ADMIN, POST, Route, all, route};
use crate::http::check;
use crate::http::extract::target::TargetSyntax;
use crate::http::openapi::call;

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
    vec![route(POST, "/v1/definitions/check", ADMIN, check::post).is(check)]
}

/// Method, path and syntax of every route.
pub(in crate::http) fn syntaxes() -> impl Iterator<Item = (Method, &'static str, TargetSyntax)> {
    all().map(|route| (route.method, route.path, route.syntax))
}
