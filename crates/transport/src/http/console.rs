//! `/console/`: the files of the web page. Its sources are in `node/console`.
//!
//! All files but the page itself are under `/console/DIGEST/`, so browsers cache them and never mix two versions.

use std::path::Path;

use axum::extract::State;
use axum::http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use banyan_api::problem::ProblemKind;
use banyan_runtime::blocking;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Http;
use super::respond::gzip;
use super::respond::problem::{Answer, Failure};

/// The constant part of the content security policy. Without any trusted types, no text can become markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; img-src 'self' blob:; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// The sources of the console.
#[derive(Debug, Clone, Copy)]
pub struct Console {
    /// Name and content of each file.
    pub files: &'static [(&'static str, &'static [u8])],
    /// A folder whose files replace those of the same name, so that a reload shows an edit.
    pub folder: Option<&'static str>,
}

impl Console {
    fn read(self) -> Files {
        let read = |&(name, embedded): &(&'static str, &'static [u8])| {
            let edited = self
                .folder
                .and_then(|folder| std::fs::read(Path::new(folder).join(name)).ok());
            (name, edited.map_or(Bytes::from_static(embedded), Bytes::from))
        };
        Files(self.files.iter().map(read).collect())
    }
}

/// The current content of each file, by name.
struct Files(Vec<(&'static str, Bytes)>);

impl Files {
    async fn of(http: &Http) -> Result<Self, Failure> {
        let Some(console) = http.settings.console else {
            let detail = "The console is turned off at this node. To turn it on, remove the setting console = false.";
            return Err(Failure::new(ProblemKind::RouteNotFound, detail));
        };
        Ok(match console.folder {
            Some(_) => blocking::compute(move || console.read()).await,
            None => console.read(),
        })
    }

    fn digest(&self) -> String {
        let digest = (self.0.iter()).fold(0, |digest, (_, content)| xxh3_64_with_seed(content, digest));
        format!("{digest:016x}")
    }

    fn get(&self, wanted: &str) -> Result<&Bytes, Failure> {
        let found = self.0.iter().find(|(name, _)| *name == wanted);
        found.map(|(_, content)| content).ok_or_else(not_found)
    }
}

/// Sends a browser from `/` to the page. The location is relative, because a proxy may serve the node under a path.
pub(super) fn redirect(http: &Http, uri: &Uri, headers: &HeaderMap) -> Option<Response> {
    let accepted = headers.get(ACCEPT).and_then(|accepted| accepted.to_str().ok());
    let is_browser = accepted.is_some_and(|accepted| accepted.contains("text/html"));
    let is_meant = uri.path() == "/console" || uri.path() == "/" && is_browser;
    (is_meant && http.settings.console.is_some()).then(|| Redirect::temporary("console/").into_response())
}

pub(super) async fn page(State(http): State<Http>, request: HeaderMap) -> Answer {
    let files = Files::of(&http).await?;
    let text = |name| files.get(name).map(|content| String::from_utf8_lossy(content));
    let html = (text("index.html")?.replace("DIGEST", &files.digest()))
        .replace("/* style.css */", &text("style.css")?)
        .replace("<!-- icon.svg -->", &text("icon.svg")?);
    let policy = format!("{POLICY}; style-src 'self' '{}'; connect-src 'self'", style_hash(&html));
    let origins = http.service.load_statistics().origins().into_iter();
    let policy = origins.fold(policy, |policy, origin| format!("{policy} {origin}"));
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, &policy),
        (CACHE_CONTROL, "no-cache"),
        (REFERRER_POLICY, "strict-origin"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok(gzip::if_accepted(&request, (headers, html).into_response()))
}

/// The source by which a content security policy permits the `style` element of `html`, and no other.
fn style_hash(html: &str) -> String {
    let element = html
        .split_once("<style>")
        .and_then(|(_, rest)| rest.split_once("</style>"));
    let (style, _) = element.unwrap_or_default();
    format!("sha256-{}", STANDARD.encode(digest(&SHA256, style.as_bytes())))
}

pub(super) async fn file(State(http): State<Http>, uri: Uri, request: HeaderMap) -> Answer {
    let path = uri.path().strip_prefix("/console/");
    let (version, name) = path.and_then(|path| path.split_once('/')).ok_or_else(not_found)?;
    let content_type = match name.rsplit_once('.') {
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "json")) => "application/json",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => return Err(not_found()),
    };
    let files = Files::of(&http).await?;
    let content = files.get(name)?.clone();
    if version != files.digest() {
        return Err(not_found());
    }
    let headers = [
        (CONTENT_TYPE, content_type),
        (CACHE_CONTROL, "max-age=31536000, immutable"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok(gzip::if_accepted(&request, (headers, content).into_response()))
}

fn not_found() -> Failure {
    let detail = "The console of this node has no such file. Open /console/ again.";
    Failure::new(ProblemKind::RouteNotFound, detail)
}
