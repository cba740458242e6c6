//! Where common identity providers publish their keys, and which claims their default tokens have.

use banyan_api::security::IssuerSettings;
use clap::ValueEnum;

/// Firebase's discovery document refers to this other server.
const FIREBASE_KEYS: &str = "https://www.googleapis.com/service_accounts/v1/jwk/securetoken@system.gserviceaccount.com";

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Preset {
    Keycloak,
    Auth0,
    Cognito,
    Entra,
    Firebase,
}

impl Preset {
    /// Completes `settings`, which have their issuer and audience.
    pub(super) fn apply(self, settings: &mut IssuerSettings) {
        let audience = &settings.audience;
        let (audience_from, roles_from): (&[&str], &[&str]) = match self {
            // `azp` names the client also in the tokens that it obtains for other services.
            Self::Keycloak => (
                &[],
                &["realm_access.roles", &format!("resource_access.{audience}.roles")],
            ),
            // A claim cannot be called `roles` there: an action must add it under a URL.
            Self::Auth0 => (
                &[],
                &["permissions", &format!("{}/roles", audience.trim_end_matches('/'))],
            ),
            // Access tokens have `client_id` in place of `aud`.
            Self::Cognito => (&["aud", "client_id"], &["cognito:groups"]),
            Self::Entra => (&[], &["roles", "groups"]),
            Self::Firebase => (&[], &["roles", "role"]),
        };
        settings.audience_from = audience_from.iter().map(ToString::to_string).collect();
        settings.roles_from = roles_from.iter().map(ToString::to_string).collect();
        if matches!(self, Self::Auth0) && settings.issuer.contains("://") && !settings.issuer.ends_with('/') {
            settings.issuer.push('/');
        }
        settings.keys_url = Some(match (self, settings.issuer.strip_prefix("https://sts.windows.net/")) {
            (Self::Firebase, _) => FIREBASE_KEYS.to_owned(),
            // Access tokens of version 1.0, whose keys are on another server too.
            (Self::Entra, Some(tenant)) => format!(
                "https://login.microsoftonline.com/{}/discovery/keys",
                tenant.trim_end_matches('/')
            ),
            _ => discovery_url(&settings.issuer),
        });
    }
}

/// OpenID Connect Discovery 1.0, §4.
pub(super) fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}
