//! The routes below `/v1/security`.

use banyan_api::problem::ProblemKind::*;
use banyan_api::security::*;
use schemars::JsonSchema;

use super::parameters::{CONDITIONS, CURSOR, ETAG, limit};
use super::{ADMIN, DELETE, GET, POST, PUT, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::openapi::Values::{Flag, Text};
use crate::http::openapi::{Description, Parameter, call, path, query, schema};
use crate::http::security::{self, check, issuers, login_services, me, roles, sign_in, tokens, users};

const NAME: Parameter = path(
    "name",
    Text,
    "Of a user: 1 to 256 bytes. Otherwise 1 to 128 bytes, without `/`, `+`, `#`, `:` and a leading `$`.",
);
const ID: Parameter = path("id", Text, "The identifier of the token.");
const KEEP_CONNECTIONS: Parameter = query(
    "keep_connections",
    Flag,
    "Rotates the password: connections, streams and sign-in tokens of the former one continue. Otherwise they end.",
);
const UNLESS_REPLACED: Parameter = query(
    "unless_replaced",
    Flag,
    "Refuses a password that the user has had before, and that was since replaced or removed.",
);

pub(super) fn routes() -> Vec<Route> {
    let beneath = [checks(), of_caller(), accounts(), of_tokens()].into_iter().flatten();
    let tagged = beneath.map(Route::with_entity_tags);
    mode()
        .into_iter()
        .chain(tagged)
        .chain(super::tenants::routes())
        .collect()
}

fn mode() -> Vec<Route> {
    let status = call("get_security", "Read the mode of security").returns::<SecurityStatus>();
    let set_mode = change("set_security", "Set the mode of security").body::<SetMode>(r#"{"mode":"enforce"}"#);
    vec![
        route(GET, "/v1/security", ADMIN, security::status).is(status),
        route(PUT, "/v1/security", ADMIN, security::set_mode).is(set_mode),
    ]
}

fn checks() -> Vec<Route> {
    let check = call("check_right", "Check a right")
        .explained("Needs the right `admin` unless it is about the caller.")
        .body::<Check>(r#"{"user":"ana","action":"read","topic":"plants/fern"}"#)
        .returns::<Checked>()
        .fails(&[InvalidTopic, AccountNotFound]);
    let check_jwt = call("check_jwt", "Explain a JSON Web Token")
        .body::<CheckJwt>(r#"{"token":"JWT"}"#)
        .returns::<CheckedJwt>();
    let check_login = call("check_login", "Ask a login service, and explain its answer")
        .body::<CheckLogin>(r#"{"user":"0042","password":"PASSWORD"}"#)
        .returns::<CheckedLogin>();
    let refusals = call("list_refusals", "List recent refusals").returns::<Refusals>();
    vec![
        route(POST, "/v1/security/check", ByHandler, check::post).is(check),
        route(POST, "/v1/security/check-jwt", ADMIN, issuers::check_jwt).is(check_jwt),
        route(POST, "/v1/security/check-login", ADMIN, login_services::check_login).is(check_login),
        route(GET, "/v1/security/refusals", ADMIN, security::refusals).is(refusals),
    ]
}

fn of_caller() -> Vec<Route> {
    let get = call("get_me", "Read your own rights").returns::<Me>();
    let set_password = change("set_password", "Change your password")
        .with(&[KEEP_CONNECTIONS])
        .body::<ChangePassword>(r#"{"old":"OLD PASSWORD","new":"NEW PASSWORD"}"#);
    let sign_in = new_token("sign_in", "Sign in")
        .explained("Returns a token with the caller's rights for at most 12 hours.")
        .body::<SignIn>(r#"{"expires_s":3600}"#);
    let sign_out = change("sign_out", "Sign out").explained("Deletes the sign-in token that the request has.");
    vec![
        route(GET, "/v1/security/me", ByHandler, me::get).is(get),
        route(PUT, "/v1/security/me/password", ByHandler, me::set_password).is(set_password),
        route(POST, "/v1/security/me/token", ByHandler, sign_in::post).is(sign_in),
        route(DELETE, "/v1/security/me/token", ByHandler, sign_in::delete).is(sign_out),
    ]
}

fn accounts() -> Vec<Route> {
    const USER: &str = "/v1/security/users/{name}";
    const ROLE: &str = "/v1/security/roles/{name}";
    const ISSUER: &str = "/v1/security/issuers/{name}";
    let named = |id, summary| change(id, summary).with(&[NAME]).with(CONDITIONS);
    let tenant = query("tenant", Text, "Only those of this tenant; empty: those without one.");
    let list_users = list::<User>("list_users", "List users").with(&[tenant]);
    let put_user = named("put_user", "Set a user")
        .with(&[KEEP_CONNECTIONS, UNLESS_REPLACED])
        .fails(&[PasswordReplaced])
        .body::<UserSettings>(r#"{"roles":["gardener"],"password":"PASSWORD"}"#);
    let put_role = named("put_role", "Set a role").body::<RoleSettings>(r#"{"rules":["allow read plants/#"]}"#);
    let put_issuer = named("put_issuer", "Set an issuer of JWTs, client certificates or logins")
        .fails(&[UpgradeIncomplete])
        .body::<IssuerSettings>(
            r#"{"issuer":"https://id.example.org","audience":"banyan",
            "keys":{"keys":[{"kty":"OKP","crv":"Ed25519","x":"PUBLIC KEY"}]}}"#,
        );
    vec![
        route(GET, "/v1/security/users", ADMIN, users::list).is(list_users),
        route(GET, USER, ADMIN, users::get).is(get::<User>("get_user", "Read a user", NAME)),
        route(PUT, USER, ADMIN, users::put).is(put_user),
        route(DELETE, USER, ADMIN, users::delete).is(named("delete_user", "Delete a user")),
        route(GET, "/v1/security/roles", ADMIN, roles::list).is(list::<Role>("list_roles", "List roles")),
        route(GET, ROLE, ADMIN, roles::get).is(get::<Role>("get_role", "Read a role", NAME)),
        route(PUT, ROLE, ADMIN, roles::put).is(put_role),
        route(DELETE, ROLE, ADMIN, roles::delete).is(named("delete_role", "Delete a role").fails(&[RoleInUse])),
        route(GET, "/v1/security/issuers", ADMIN, issuers::list).is(list::<Issuer>("list_issuers", "List issuers")),
        route(GET, ISSUER, ADMIN, issuers::get).is(get::<Issuer>("get_issuer", "Read an issuer", NAME)),
        route(PUT, ISSUER, ADMIN, issuers::put).is(put_issuer),
        route(DELETE, ISSUER, ADMIN, issuers::delete).is(named("delete_issuer", "Delete an issuer")),
    ]
}

fn of_tokens() -> Vec<Route> {
    const RIGHT: &str = "Needs the right `admin`, or `mint` for tokens of the caller's user.";
    let list = list::<Token>("list_tokens", "List tokens").with(&[query("user", Text, "Only those of this user.")]);
    let create = new_token("create_token", "Create a token")
        .body::<TokenSettings>(r#"{"rules":["allow read plants/#"],"expires_s":86400}"#);
    let get = get::<Token>("get_token", "Read a token", ID);
    let delete = change("delete_token", "Delete a token").with(&[ID]);
    vec![
        route(GET, "/v1/security/tokens", ByHandler, tokens::list).is(list.explained(RIGHT)),
        route(POST, "/v1/security/tokens", ByHandler, tokens::post).is(create.explained(RIGHT)),
        route(GET, "/v1/security/tokens/{id}", ByHandler, tokens::get).is(get.explained(RIGHT)),
        route(DELETE, "/v1/security/tokens/{id}", ByHandler, tokens::delete).is(delete.explained(RIGHT)),
    ]
}

fn list<T: JsonSchema>(id: &'static str, summary: &'static str) -> Description {
    call(id, summary)
        .with(&[limit(LIMIT_MAX), CURSOR])
        .returns::<SecurityPage<T>>()
}

fn get<T: JsonSchema>(id: &'static str, summary: &'static str, name: Parameter) -> Description {
    call(id, summary)
        .with(&[name])
        .returns::<T>()
        .sets(&[ETAG])
        .fails(&[AccountNotFound])
}

fn change(id: &'static str, summary: &'static str) -> Description {
    call(id, summary).returns::<SecurityChanged>().fails(&[
        AccountNotFound,
        AdministratorMissing,
        LastAdministrator,
        UnsafeChange,
        ConditionFailed,
    ])
}

fn new_token(id: &'static str, summary: &'static str) -> Description {
    call(id, summary)
        .responds(
            201,
            "The secret is shown only here.",
            &[("application/json", schema::<NewToken>)],
        )
        .fails(&[AdministratorMissing, UnsafeChange])
}
