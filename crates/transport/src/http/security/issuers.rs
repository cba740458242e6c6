//! `/v1/security/issuers`: whose JSON Web Tokens, client certificates or passwords are accepted.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::security as api;
use banyan_api::url::{PROXY_NEEDS_PLAIN_HTTP, RemoteUrl};
use banyan_core::command::SecurityChange;
use banyan_core::limits::ISSUER_DENIED_MAX;
use banyan_core::security::{ClaimPaths, Directory, Issuer, Tenancy, is_name};
use banyan_core::state::StateSnapshot;
use banyan_runtime::tasks;
use banyan_security::{Cluster, usable_authorities, usable_keys};
use banyan_service::Consistency;

use super::login_services::{default_of, lacks_default, service_of, try_service};
use super::users::end_sessions;
use super::{ACCOUNT_NAME, answer, apply, invalid, list_of, one_of, tenant_named};
use crate::http::access::{Caller, sentence};
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

pub(in crate::http) async fn list(caller: Caller, target: RequestTarget) -> Answer {
    let state = caller.service.reader().local();
    list_of(&caller, &target, Directory::issuers, |name, issuer| {
        render(name, issuer, &state)
    })
}

pub(in crate::http) async fn get(caller: Caller, target: RequestTarget) -> Answer {
    let name = target.name(&ACCOUNT_NAME)?;
    let state = caller.service.reader().local();
    one_of(&caller, &name, Directory::issuers, |name, issuer| {
        (issuer.revision, render(name, issuer, &state))
    })
}

pub(in crate::http) async fn put(
    caller: Caller,
    target: RequestTarget,
    headers: HeaderMap,
    body: JsonBody<api::IssuerSettings>,
) -> Answer {
    let name: Arc<str> = Arc::from(target.name(&ACCOUNT_NAME)?);
    let settings = body.read().await?;
    let url = keys_url_of(&settings)?;
    let has_service = settings.login_url.is_some();
    let state = caller.service.reader().read(Consistency::Linearizable).await?;
    let is_default_unstated =
        has_service && settings.login_default.is_none() && state.directory().login_service(&name).is_none();
    let changed = apply(&caller, &headers, plan(&name, settings, state.directory())?).await?;
    let mut warnings = caller.warnings(Kind::Issuers, &name);
    warnings.extend(match url {
        Some(url) => fetch_keys(&caller, Arc::clone(&name), &url).await,
        None if has_service => try_service(&caller, &name).await,
        None => Vec::new(),
    });
    warnings.extend(lacks_default(&caller, &name).filter(|_| is_default_unstated));
    answer(&caller, &changed, warnings).await
}

/// The change that a `PUT` requests in `directory`.
pub(in crate::http) fn plan(
    name: &str,
    settings: api::IssuerSettings,
    directory: &Directory,
) -> Result<SecurityChange, Failure> {
    let former = directory.issuer(name).map(AsRef::as_ref);
    let login = service_of(&settings, former)?;
    let (keys, ca) = trust_of(&settings)?;
    let claims = claims_of(&settings)?;
    let tenancy = tenancy_of(&settings, former)?;
    let login_default = default_of(name, &settings, tenancy.as_ref(), directory)?;
    keys_url_of(&settings)?;
    let url = settings.login_url.as_deref().or(settings.keys_url.as_deref());
    if settings.proxy && !url.is_some_and(|url| RemoteUrl::parse_document(url).is_ok_and(|url| !url.has_tls)) {
        return Err(invalid(PROXY_NEEDS_PLAIN_HTTP));
    }
    if settings
        .deny
        .as_ref()
        .is_some_and(|deny| deny.len() > ISSUER_DENIED_MAX)
    {
        return Err(invalid(&format!(
            "deny: at most {ISSUER_DENIED_MAX} names; remove those that have expired."
        )));
    }
    let names = |names: &[String]| -> BTreeSet<Arc<str>> { names.iter().map(|name| name.as_str().into()).collect() };
    let clears_denied = settings.deny.as_ref().is_some_and(Vec::is_empty);
    let issuer = Issuer {
        issuer: settings.issuer,
        audience: settings.audience,
        keys,
        keys_url: settings.keys_url,
        claims,
        splits_roles: settings.split_roles,
        ca,
        login,
        uses_proxy: settings.proxy,
        tenancy,
        denied: settings.deny.as_deref().map(names).unwrap_or_default(),
        roles: names(&settings.roles),
        claim_roles: names(&settings.claim_roles),
        not_before_us: settings.not_before,
        created: 0,
        revision: 0,
    };
    Ok(SecurityChange::PutIssuer {
        name: name.into(),
        issuer,
        clears_denied,
        login_secret: settings.login_secret.unwrap_or_default(),
        login_default,
    })
}

fn keys_url_of(settings: &api::IssuerSettings) -> Result<Option<RemoteUrl>, Failure> {
    let url = settings.keys_url.as_deref().map(RemoteUrl::parse_document).transpose();
    url.map_err(|error| invalid(&format!("keys_url: {error}.")))
}

/// A program that does not know tenants must not remove them, so the issuer keeps its own unless `settings` name others.
fn tenancy_of(settings: &api::IssuerSettings, former: Option<&Issuer>) -> Result<Option<Tenancy>, Failure> {
    let tenancy = match (settings.tenant.as_deref(), &settings.tenant_from) {
        (None, None) => former.and_then(|former| former.tenancy.clone()),
        (Some(""), None) => None,
        (Some(tenant), None) => Some(Tenancy::Fixed(tenant_named(tenant)?)),
        (None, Some(path)) => Some(Tenancy::Claimed(path.clone())),
        (Some(_), Some(_)) => return Err(invalid("tenant_from: give either this or `tenant`.")),
    };
    match tenancy {
        Some(Tenancy::Claimed(_)) if settings.ca.is_some() || settings.login_url.is_some() => Err(invalid(
            "tenant_from: only tokens have claims. Give `tenant` instead; a login service can also name the tenant in its answer.",
        )),
        tenancy => Ok(tenancy),
    }
}

/// Returns warnings. The issuer stays if its provider is down: users must be denied during an outage too.
async fn fetch_keys(caller: &Caller, name: Arc<str>, url: &RemoteUrl) -> Vec<String> {
    let failure = caller.service.issuer_keys().renew_keys(name).await.err();
    let mut warnings = Vec::from_iter(failure.map(|error| format!("Cannot fetch the keys: {error}.")));
    if url.is_exposed() {
        warnings.push(
            "The keys are fetched without TLS, so the network in between can forge any user. Use https.".to_owned(),
        );
    }
    warnings
}

/// `POST /v1/security/check-jwt`
pub(in crate::http) async fn check_jwt(caller: Caller, body: JsonBody<api::CheckJwt>) -> Answer {
    let api::CheckJwt { token } = body.read().await?;
    Ok(Json(caller.service.authenticator().explain_jwt(&token).await).into_response())
}

fn claims_of(settings: &api::IssuerSettings) -> Result<ClaimPaths, Failure> {
    let claims = ClaimPaths {
        audience: settings.audience_from.clone(),
        roles: settings.roles_from.clone(),
        role_values: settings.role_values.clone(),
        attributes: settings.attributes.clone(),
    };
    let mut paths = claims
        .audience
        .iter()
        .chain(&claims.roles)
        .chain(claims.attributes.values())
        .chain(&settings.tenant_from);
    let is_for_tokens =
        claims != ClaimPaths::default() || settings.keys_url.is_some() || settings.split_roles.is_some();
    let has_trust = settings.ca.is_some()
        || !settings.issuer.is_empty()
        || !settings.audience.is_empty()
        || !settings.keys.keys.is_empty();
    let mistake = if settings.login_url.is_some() && (is_for_tokens || has_trust) {
        "login_url: an issuer with a login service has no settings for tokens or certificates; set another issuer for those.".to_owned()
    } else if settings.ca.is_some() && is_for_tokens {
        "ca: an issuer of certificates has no `keys_url` and no claims; set another issuer for tokens.".to_owned()
    } else if let Some(path) = paths.find(|path| path.is_empty() || path.starts_with(['$', '/', '.'])) {
        format!("`{path}` is not a claim: write its name, or a path such as `realm_access.roles`.")
    } else if let Some(name) = claims
        .attributes
        .keys()
        .find(|name| !is_name(name) || name.contains(['{', '}']))
    {
        format!("attributes: `{name}` cannot be the name of a placeholder; use letters and digits.")
    } else if let Some(role) = claims
        .role_values
        .values()
        .find(|role| !settings.claim_roles.contains(role))
    {
        format!("role_values: add `{role}` to `claim_roles`.")
    } else {
        return Ok(claims);
    };
    Err(invalid(&mistake))
}

/// The keys and the CAs of an issuer, as the cluster stores them.
fn trust_of(settings: &api::IssuerSettings) -> Result<(String, Option<String>), Failure> {
    let claims = [&settings.issuer, &settings.audience].map(String::is_empty);
    match &settings.ca {
        _ if settings.login_url.is_some() => Ok((String::new(), None)),
        None if claims.contains(&true) => Err(invalid(
            "issuer, audience: write the claims `iss` and `aud` of the tokens; for client certificates, give `ca` instead, and for a login service `login_url`.",
        )),
        // Those in the request are from an earlier fetch, and may have been withdrawn since.
        None if settings.keys_url.is_some() => Ok((String::new(), None)),
        None => usable_keys(&settings.keys)
            .map(|keys| (keys, None))
            .map_err(|error| invalid(&format!("keys: {}", sentence(&error)))),
        Some(_) if claims.contains(&false) || !settings.keys.keys.is_empty() || !settings.claim_roles.is_empty() => {
            Err(invalid(
                "ca: an issuer of certificates has no `issuer`, `audience`, `keys` or `claim_roles`; set another issuer for tokens.",
            ))
        }
        Some(ca) => usable_authorities(ca.as_bytes())
            .map(|ca| (String::new(), Some(ca)))
            .map_err(|error| invalid(&format!("ca: {}", sentence(&error)))),
    }
}

/// Deletes an issuer, and the sessions of its users.
pub(in crate::http) async fn delete(caller: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let name = target.name(&ACCOUNT_NAME)?;
    let directory = caller.service.authenticator().rules().directory();
    let former = directory.issuer(&name).map(|issuer| issuer.created);
    let changed = apply(&caller, &headers, SecurityChange::DeleteIssuer(Arc::from(name))).await?;
    let answer = answer(&caller, &changed, Vec::new()).await?;
    if let Some(created) = former {
        tasks::spawn(end_sessions(caller.service.clone(), created));
    }
    Ok(answer)
}

fn render(name: &str, issuer: &Issuer, state: &StateSnapshot) -> api::Issuer {
    let names = |names: &BTreeSet<Arc<str>>| -> Vec<_> { names.iter().map(ToString::to_string).collect() };
    let login = issuer.login.as_ref();
    api::Issuer {
        name: name.to_owned(),
        settings: api::IssuerSettings {
            issuer: issuer.issuer.clone(),
            audience: issuer.audience.clone(),
            keys: serde_json::from_str(&issuer.keys).unwrap_or_default(),
            keys_url: issuer.keys_url.clone(),
            audience_from: issuer.claims.audience.clone(),
            roles_from: issuer.claims.roles.clone(),
            split_roles: issuer.splits_roles,
            role_values: issuer.claims.role_values.clone(),
            attributes: issuer.claims.attributes.clone(),
            ca: issuer.ca.clone(),
            login_url: login.map(|login| login.url.clone()),
            login_secret: None,
            login_grace_s: login.map(|login| login.grace_us / 1_000_000),
            login_insecure: login
                .is_some_and(|login| RemoteUrl::parse_document(&login.url).is_ok_and(|url| url.is_exposed())),
            login_default: login.map(|_| state.directory().is_default_login_service(name)),
            proxy: issuer.uses_proxy,
            deny: Some(names(&issuer.denied)).filter(|deny| !deny.is_empty()),
            tenant: issuer.fixed_tenant().map(ToString::to_string),
            tenant_from: issuer.tenant_claim().map(str::to_owned),
            roles: names(&issuer.roles),
            claim_roles: names(&issuer.claim_roles),
            not_before: issuer.not_before_us,
        },
        login_secret_missing: login.is_some() && matches!(state.login_secret(name), Ok(None)),
        revision: issuer.revision,
    }
}
