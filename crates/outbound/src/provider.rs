//! Fetches the public keys of an identity provider, directly or by OpenID Connect Discovery.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::{ACCEPT, LOCATION, USER_AGENT};
use banyan_api::security::{Jwk, Jwks};
use banyan_api::url::RemoteUrl;
use banyan_core::limits::FETCHED_KEYS_BYTES_MAX;
use banyan_core::security::Issuer;
use banyan_security::usable_keys;
use banyan_service::Service;
use banyan_service::clients::issuer_keys::FetchKeys;
use banyan_settings::Remotes;
use serde::Deserialize;

use crate::connection::{Ca, ConnectError, Connector};

/// Time for both requests.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Largest document, bytes.
const BYTES_MAX: usize = 1 << 20;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

#[derive(Deserialize)]
#[serde(untagged)]
enum Document {
    Keys { keys: Vec<serde_json::Value> },
    Discovery { issuer: String, jwks_uri: String },
}

/// The function with which `service` fetches keys.
pub fn fetcher(service: Service) -> FetchKeys {
    Box::new(move |issuer: Arc<Issuer>| {
        let service = service.clone();
        Box::pin(async move {
            let url = issuer.keys_url.as_deref().unwrap_or_default();
            let fetched = tokio::time::timeout(TIMEOUT, fetch(&service, url, &issuer)).await;
            let fetched = fetched.unwrap_or_else(|_| Err(format!("no answer within {TIMEOUT:?}").into()));
            // The text may quote the provider.
            fetched.map_err(|error| format!("{url}: {:.400}", error.to_string()))
        })
    })
}

async fn fetch(service: &Service, url: &str, settings: &Issuer) -> Result<String> {
    let url = RemoteUrl::parse_document(url)?;
    let mut document = get(service, &url, settings.uses_proxy).await?;
    if let Document::Discovery { issuer, jwks_uri } = &document {
        if *issuer != settings.issuer {
            return Err(format!("it describes the issuer {issuer:?}; set that as `issuer`").into());
        }
        let is_near = |next: &RemoteUrl| (next.has_tls, &next.host, next.port) == (url.has_tls, &url.host, url.port);
        let next = RemoteUrl::parse_document(jwks_uri).ok().filter(is_near);
        let next = next
            .ok_or_else(|| format!("it refers to another server; if you trust {jwks_uri:?}, set that as `keys_url`"))?;
        document = get(service, &next, settings.uses_proxy).await?;
    }
    let Document::Keys { keys } = document else {
        return Err("its `jwks_uri` is not a key set".into());
    };
    // Keys that are not understood are ignored (RFC 7517 §5). Another order is no change.
    let mut keys: Vec<_> = keys.iter().filter_map(|key| Jwk::deserialize(key).ok()).collect();
    keys.sort_by(|one, other| one.kid.cmp(&other.kid));
    match usable_keys(&Jwks { keys })? {
        keys if keys.len() <= FETCHED_KEYS_BYTES_MAX => Ok(keys),
        _ => Err(
            format!("the keys have more than {FETCHED_KEYS_BYTES_MAX} bytes; remove old ones at the provider").into(),
        ),
    }
}

async fn get(service: &Service, url: &RemoteUrl, names_proxy: bool) -> Result<Document> {
    let connector =
        Connector::new(&service.handle(), url.clone(), Ca::System, names_proxy).map_err(ConnectError::for_issuers)?;
    let mut connection = connector
        .connect(&Remotes::default())
        .await
        .map_err(ConnectError::for_issuers)?;
    let request = Request::get(&url.path)
        .header(ACCEPT, "application/json")
        .header(USER_AGENT, "banyan");
    let response = connection.send(request.body(Body::empty())?).await?;
    match (response.status(), response.headers().get(LOCATION)) {
        (status, _) if status.is_success() => {}
        (_, Some(target)) => {
            return Err(format!("it redirects; if you trust {target:?}, set that as `keys_url`").into());
        }
        (status, None) => return Err(format!("the provider answers {status} for {}", url.path).into()),
    }
    let body = to_bytes(response.into_body(), BYTES_MAX).await?;
    serde_json::from_slice(&body).map_err(|_| "it is neither a JSON Web Key Set nor a discovery document".into())
}
