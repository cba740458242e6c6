//! `_session`: the cookie `AuthSession` contains a sign-in token, so every node accepts it, and it ends as such tokens do.

use std::time::{Duration, UNIX_EPOCH};

use axum::Json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, COOKIE, ORIGIN, SET_COOKIE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_api::record::encode_base64;
use banyan_api::security::SIGN_IN_S_MAX;
use banyan_core::security::ClusterRight;
use banyan_security::sign_in::{is_open_to, token_in_use};
use banyan_security::{TokenText, is_jwt};
use serde::Deserialize;
use serde_json::json;

use super::ok;
use crate::http::Http;
use crate::http::access::{Caller, Needs, Streaming, authorize};
use crate::http::extract::body;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::security::sign_in;
use crate::request::query::Query;

const COOKIE_START: &str = "AuthSession=";
/// Largest body of a login, bytes. It is read before the client has proved anything.
const BODY_BYTES_MAX: usize = 16 * 1024;

#[derive(Deserialize)]
struct Form {
    #[serde(alias = "username")]
    name: String,
    password: String,
}

/// Makes the token in the cookie the credentials of a request that has no others. Browsers also send the cookie of a CouchDB at
/// another port, which is not a token.
pub(in crate::http) fn accept_cookie(headers: &mut HeaderMap) {
    let token = headers
        .get_all(COOKIE)
        .iter()
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
        .filter_map(|cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(COOKIE_START))
        .find(|text| is_token(text));
    if let Some(bearer) = token.and_then(|token| HeaderValue::try_from(format!("Bearer {token}")).ok()) {
        headers.entry(AUTHORIZATION).or_insert(bearer);
    }
}

pub(super) fn show(caller: &Caller) -> Response {
    let user = json!({"name": caller.user().as_deref(), "roles": roles(caller)});
    let info = json!({"authentication_handlers": ["cookie", "default"]});
    Json(json!({"ok": true, "userCtx": user, "info": info})).into_response()
}

/// The credentials in the body replace those of the headers, which may have expired.
pub(in crate::http) async fn log_in(State(http): State<Http>, request: Request) -> Answer {
    let (parts, body) = request.into_parts();
    if Query::parse_any(parts.uri.query())?.get("next").is_some() {
        return Err(Failure::parameter(
            "next",
            "is not supported. Let the page navigate after the login.",
        ));
    }
    let Form { name, password } = read_form(&http, &parts.headers, body).await?;
    let basic = format!("Basic {}", encode_base64(format!("{name}:{password}").as_bytes()));
    let mut request = Request::from_parts(parts, Body::empty());
    request
        .headers_mut()
        .insert(AUTHORIZATION, basic.try_into().map_err(|_| invalid_form())?);
    let caller = admit(&http, &mut request).await?;

    let directory = http.service.authenticator().rules().directory();
    let given_token = [password, name].into_iter().find(|text| is_token(text));
    let (token, expires_at_us) = match (caller.access.credential(), given_token) {
        // Without accounts, all other routes accept any credentials too.
        (None, _) if directory.revision() == 0 => ("anonymous".to_owned(), None),
        (Some(credential), Some(token)) if !is_open_to(&directory, &credential) => {
            (token, directory.expires_at_us(&credential))
        }
        _ => {
            let created = sign_in::exchange(&caller, SIGN_IN_S_MAX).await?;
            (created.token, created.expires_at)
        }
    };
    let now_s = http.service.log_time_us() / 1_000_000;
    let left_s = expires_at_us.map_or(SIGN_IN_S_MAX, |at_us| (at_us / 1_000_000).saturating_sub(now_s));
    let cookie = cookie(&token, now_s, left_s.min(SIGN_IN_S_MAX), request.headers());
    let body = json!({"ok": true, "name": caller.user().as_deref(), "roles": roles(&caller)});
    Ok(([(SET_COOKIE, cookie.as_str()), (CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

/// Also removes a cookie whose token has ended.
pub(in crate::http) async fn log_out(State(http): State<Http>, mut request: Request) -> Answer {
    match admit(&http, &mut request).await {
        Ok(caller) => {
            let directory = http.service.authenticator().rules().directory();
            if caller
                .access
                .credential()
                .is_some_and(|credential| token_in_use(&directory, &credential).is_some())
            {
                sign_in::delete(caller, HeaderMap::new()).await?;
            }
        }
        Err(Failure(problem)) if problem.status == StatusCode::UNAUTHORIZED => {}
        Err(failure) => return Err(failure),
    }
    Ok(([(SET_COOKIE, cookie("", 0, 0, request.headers()))], ok(StatusCode::OK)).into_response())
}

async fn admit(http: &Http, request: &mut Request) -> Result<Caller, Failure> {
    authorize(http, Needs::ByHandler, Streaming::Plain, None, request).await?;
    Ok(Caller::of(http, request.extensions()))
}

async fn read_form(http: &Http, headers: &HeaderMap, body: Body) -> Result<Form, Failure> {
    let body = body::read_up_to(http, headers, body, BODY_BYTES_MAX).await;
    let body = body.map_err(|failure| match failure.0.kind() {
        Some(kind @ ProblemKind::PayloadTooLarge) => {
            Failure::new(kind, "A login has at most 16 KiB. Send only `name` and `password`.")
        }
        _ => failure,
    })?;
    let text = str::from_utf8(&body).map_err(|_| invalid_form())?;
    let of_pairs = || {
        let pairs = Query::parse_any(Some(text)).ok()?;
        Some(Form {
            name: pairs.get("name").or(pairs.get("username"))?.to_owned(),
            password: pairs.get("password")?.to_owned(),
        })
    };
    serde_json::from_str(text)
        .ok()
        .or_else(of_pairs)
        .ok_or_else(invalid_form)
}

/// The error of a parser could contain the password.
fn invalid_form() -> Failure {
    Failure::body("Send `name` and `password`, as JSON or as a form.")
}

fn is_token(text: &str) -> bool {
    TokenText::is_meant(text) || is_jwt(text)
}

/// Without `Path`, it applies beneath `/couch`, wherever a proxy has put that. nano needs `Expires`.
fn cookie(token: &str, now_s: u64, left_s: u64, request: &HeaderMap) -> String {
    let expires = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(now_s + left_s));
    let is_secure_page = request
        .get(ORIGIN)
        .is_some_and(|origin| origin.as_bytes().starts_with(b"https:"));
    let secure = if is_secure_page { "; Secure" } else { "" };
    format!("{COOKIE_START}{token}; Expires={expires}; Max-Age={left_s}; HttpOnly; SameSite=Lax{secure}")
}

/// The roles of the user, and CouchDB's name for the right `admin`.
fn roles(caller: &Caller) -> Vec<String> {
    let is_admin = caller.access.has(ClusterRight::Admin);
    let directory = caller.service.authenticator().rules().directory();
    let own = caller
        .access
        .credential()
        .and_then(|credential| directory.roles_of(&credential));
    let own = own.into_iter().flatten().map(|role| role.to_string());
    is_admin.then(|| "_admin".to_owned()).into_iter().chain(own).collect()
}
