//! `/v1/security/issuers`: whose JSON Web Tokens or client certificates are accepted.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderMap, Uri};
use banyan_api::security as api;
use banyan_core::command::SecurityChange;
use banyan_core::limits::ISSUER_DENIED_MAX;
use banyan_core::security::{Directory, Issuer};
use banyan_runtime::tasks;
use banyan_security::{usable_authorities, usable_keys};

use super::users::end_sessions;
use super::{change, invalid, list_of, name_of_path, one_of, read};
use crate::http::access::{Caller, sentence};
use crate::http::extract::query::Query;
use crate::http::respond::problem::{Answer, Failure};

pub(in crate::http) async fn list(caller: Caller, uri: Uri) -> Answer {
    list_of(&caller, &uri, Directory::issuers, render)
}

pub(in crate::http) async fn get(caller: Caller, uri: Uri) -> Answer {
    one_of(&caller, &uri, Directory::issuers, |name, issuer| {
        (issuer.revision, render(name, issuer))
    })
}

pub(in crate::http) async fn put(caller: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    Query::parse(uri.query(), &[])?;
    let name: Arc<str> = Arc::from(name_of_path(&uri)?);
    let settings: api::IssuerSettings = read(&caller, &headers, body).await?;
    let (keys, ca) = trust_of(&settings)?;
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
        ca,
        denied: settings.deny.as_deref().map(names).unwrap_or_default(),
        roles: names(&settings.roles),
        claim_roles: names(&settings.claim_roles),
        not_before_us: settings.not_before,
        created: 0,
        revision: 0,
    };
    change(
        &caller,
        &headers,
        SecurityChange::PutIssuer {
            name,
            issuer,
            clears_denied,
        },
    )
    .await
}

/// The keys and the CAs of an issuer, as the cluster stores them.
fn trust_of(settings: &api::IssuerSettings) -> Result<(String, Option<String>), Failure> {
    let claims = [&settings.issuer, &settings.audience].map(String::is_empty);
    match &settings.ca {
        None if claims.contains(&true) => Err(invalid(
            "issuer, audience: write the claims `iss` and `aud` of the tokens; for client certificates, give `ca` instead.",
        )),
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
pub(in crate::http) async fn delete(caller: Caller, uri: Uri, headers: HeaderMap) -> Answer {
    Query::parse(uri.query(), &[])?;
    let name = name_of_path(&uri)?;
    let directory = caller.service.authenticator().rules().directory();
    let former = directory.issuer(&name).map(|issuer| issuer.created);
    let answer = change(&caller, &headers, SecurityChange::DeleteIssuer(Arc::from(name))).await?;
    if let Some(created) = former {
        tasks::spawn(end_sessions(caller.service.clone(), created));
    }
    Ok(answer)
}

fn render(name: &str, issuer: &Issuer) -> api::Issuer {
    let names = |names: &BTreeSet<Arc<str>>| -> Vec<_> { names.iter().map(ToString::to_string).collect() };
    api::Issuer {
        name: name.to_owned(),
        settings: api::IssuerSettings {
            issuer: issuer.issuer.clone(),
            audience: issuer.audience.clone(),
            keys: serde_json::from_str(&issuer.keys).unwrap_or_default(),
            ca: issuer.ca.clone(),
            deny: Some(names(&issuer.denied)).filter(|deny| !deny.is_empty()),
            roles: names(&issuer.roles),
            claim_roles: names(&issuer.claim_roles),
            not_before: issuer.not_before_us,
        },
        revision: issuer.revision,
    }
}
