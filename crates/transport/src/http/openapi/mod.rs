//! `/openapi.json` and `/docs`: the table of routes, for programs and for people.
//!
//! | file | responsibility |
//! |---|---|
//! | `description` | the description of one route |
//! | `document` | all of them as OpenAPI 3.1 |
//! | `generators` | the rules that client generators need |
//! | `page` | that document as HTML, without scripts or external files |

mod description;
mod document;
mod generators;
mod page;

use std::sync::LazyLock;

use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{Html, IntoResponse};

pub(super) use self::description::{
    Description, Parameter, Values, any_of, anything, bytes, call, either, header, path, query, schema,
};

pub(super) async fn json() -> impl IntoResponse {
    #[expect(clippy::expect_used, reason = "the document does not depend on a request")]
    static JSON: LazyLock<String> = LazyLock::new(|| {
        serde_json::to_string(&generators::DecodedFirst(&document::make())).expect("all names are strings")
    });
    ([(CONTENT_TYPE, "application/json")], JSON.as_str())
}

pub(super) async fn html() -> impl IntoResponse {
    static HTML: LazyLock<String> = LazyLock::new(|| page::render(&document::make()));
    (
        [(CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'")],
        Html(HTML.as_str()),
    )
}
