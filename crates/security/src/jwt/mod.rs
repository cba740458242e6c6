//! JSON Web Tokens (RFC 7519) of issuers that the cluster trusts.

#[cfg(test)]
mod jwt_test;
mod keys;
mod payload;

use std::sync::Arc;

use banyan_api::security::{CheckedJwt, Jwks};
use banyan_core::security::{Claims, Credential, Directory, Issuer, is_user_name};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use self::keys::PublicKey;
pub use self::keys::usable_keys;
use self::payload::Payload;
pub(crate) use self::payload::{ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX, SPLIT_ADVICE, attribute};

/// How nearly every token begins: `{"` in base64.
const PREFIX: &str = "eyJ";
/// Longest token, bytes. One of Entra with 200 groups has about 12 KiB.
const BYTES_MAX: usize = 16 * 1024;
/// The clock of an issuer may be ahead by this much.
const LEEWAY_US: u64 = 60 * 1_000_000;

/// Why a token is refused, in the order of the checks. For operators, never for the client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(crate) enum Cause {
    #[error("it is longer than {BYTES_MAX} bytes; let the provider send fewer groups or claims")]
    TooLong,
    #[error("it is not a signed JSON Web Token: it may be cut off, encrypted or opaque")]
    Malformed,
    #[error("no issuer has its `iss` {0:?}")]
    Issuer(String),
    #[error("its audience is {0:?}, not {1:?}; let the provider name that in `aud`")]
    Audience(Vec<String>, String),
    #[error("the issuer has no such key")]
    UnknownKey,
    #[error("the key is not for its algorithm {0:?}")]
    Algorithm(String),
    #[error("its signature is wrong")]
    Signature,
    #[error("its header requires extensions (`crit`)")]
    Critical,
    #[error("its claim `{0}` is missing or invalid")]
    Claim(&'static str),
    #[error("its claim `{0}` is missing, or cannot be the name of a tenant")]
    Tenant(String),
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet; compare the clocks")]
    Early,
    #[error("its subject is denied")]
    Denied,
    #[error("it is revoked: its `iat` is missing, or before the issuer's `not_before`")]
    Revoked,
}

/// The result of checking a token.
pub(crate) struct TokenCheck<'a> {
    /// The issuer with which it has passed the most checks, and its name.
    pub(crate) issuer: Option<(&'a Arc<str>, &'a Arc<Issuer>)>,
    pub(crate) result: Result<Credential, Cause>,
    token: Option<Token<'a>>,
}

/// A token whose signature is not verified yet.
struct Token<'a> {
    header: Header,
    payload: Payload,
    signed: &'a str,
    signature: Vec<u8>,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a verifier must understand (RFC 7515 §4.1.11): none here.
    crit: Option<IgnoredAny>,
}

/// Whether `text` is meant as such a token.
#[must_use]
pub fn is_jwt(text: &str) -> bool {
    text.starts_with(PREFIX) || Token::parse(text).is_some()
}

/// The user for whom a token vouches at `now_us`. `None`: it is malformed, expired, or not signed by a known issuer.
#[must_use]
pub fn verify(text: &str, directory: &Directory, now_us: u64) -> Option<Credential> {
    TokenCheck::of(text, directory, now_us).result.ok()
}

pub(crate) fn is_subject(issuer: &str, subject: &str) -> bool {
    !subject.is_empty() && is_user_name(&format!("{issuer}:{subject}"))
}

impl<'a> TokenCheck<'a> {
    /// Whether the token lacks a role only because a claim is not split at its spaces.
    pub(crate) fn has_unsplit_roles(&self) -> bool {
        let read = self.token.as_ref().zip(self.issuer);
        read.is_some_and(|(token, (_, issuer))| token.payload.has_unsplit_roles(issuer))
    }

    pub(crate) fn of(text: &'a str, directory: &'a Directory, now_us: u64) -> Self {
        let Some(token) = Token::parse(text) else {
            let cause = if text.len() > BYTES_MAX {
                Cause::TooLong
            } else {
                Cause::Malformed
            };
            return Self {
                issuer: None,
                result: Err(cause),
                token: None,
            };
        };
        let iss = token.payload.text("iss");
        let (mut closest, mut result) = (None, Err(Cause::Issuer(iss.to_owned())));
        for (name, issuer) in directory
            .issuers()
            .iter()
            .filter(|(_, issuer)| issuer.ca.is_none() && issuer.login.is_none() && issuer.issuer == iss)
        {
            match token.check_origin(issuer) {
                // No later issuer may admit a user whom this one denies.
                Ok(()) => {
                    (closest, result) = (Some((name, issuer)), token.credential(name, issuer, directory, now_us));
                    break;
                }
                Err(cause) if result.as_ref().is_err_and(|former| *former < cause) => {
                    (closest, result) = (Some((name, issuer)), Err(cause));
                }
                Err(_) => {}
            }
        }
        Self {
            issuer: closest,
            result,
            token: Some(token),
        }
    }

    fn kid(&self) -> Option<&str> {
        self.token.as_ref()?.header.kid.as_deref()
    }

    /// The name of the issuer, if its provider may have a newer key for this token.
    pub(crate) fn outdated_issuer(&self) -> Option<Arc<str>> {
        let lacks_key =
            self.result == Err(Cause::UnknownKey) || self.result == Err(Cause::Signature) && self.kid().is_none();
        let (name, issuer) = self.issuer?;
        (lacks_key && issuer.keys_url.is_some()).then(|| Arc::clone(name))
    }

    /// Issuer, key and cause in one line, if the token is refused.
    pub(crate) fn refusal(&self) -> Option<String> {
        let cause = self.result.as_ref().err()?;
        let issuer = self
            .issuer
            .map(|(name, _)| format!(" of issuer {name}"))
            .unwrap_or_default();
        let kid = self.kid().map(|kid| format!(" with kid {kid:.64}")).unwrap_or_default();
        Some(format!("JWT{issuer}{kid}: {cause}"))
    }

    pub(crate) fn explain(self, directory: &Directory) -> CheckedJwt {
        let mut checked = CheckedJwt {
            cause: self.result.as_ref().err().map(ToString::to_string),
            issuer: self.issuer.map(|(name, _)| name.to_string()),
            kid: self.kid().map(str::to_owned),
            ..CheckedJwt::default()
        };
        if let (Ok(credential), Some((_, issuer)), Some(token)) = (&self.result, self.issuer, &self.token) {
            checked.user = Some(credential.user.to_string());
            checked.roles = directory
                .roles_of(credential)
                .iter()
                .flatten()
                .map(ToString::to_string)
                .collect();
            checked.tenant = credential.tenant.as_deref().map(str::to_owned);
            checked.attributes = directory.attributes_of(credential).unwrap_or_default();
            checked.warnings = token.payload.warnings(issuer);
            if directory.tenant_of(credential).is_suspended {
                checked.cause = Some(crate::LoginError::Suspended.to_string());
            }
        }
        checked.claims = self.token.map(|token| token.payload.0).unwrap_or_default();
        checked
    }
}

impl<'a> Token<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.').filter(|_| text.len() <= BYTES_MAX)?;
        let (header, payload) = signed.split_once('.')?;
        Some(Self {
            header: decode(header)?,
            payload: decode(payload)?,
            signed,
            signature: BASE64_URL_SAFE_NO_PAD.decode(signature).ok()?,
        })
    }

    /// Checks that `issuer` has signed it for this cluster.
    fn check_origin(&self, issuer: &Issuer) -> Result<(), Cause> {
        let Header { alg, kid, .. } = &self.header;
        let audiences = self.payload.audiences(issuer);
        if !audiences.contains(&issuer.audience.as_str()) {
            return Err(Cause::Audience(
                audiences.into_iter().map(str::to_owned).collect(),
                issuer.audience.clone(),
            ));
        }
        let set: Jwks = serde_json::from_str(&issuer.keys).unwrap_or_default();
        let named = set
            .keys
            .iter()
            .filter(|key| kid.is_none() || key.kid.is_none() || *kid == key.kid);
        let keys: Vec<_> = named.filter_map(PublicKey::read).collect();
        require(!keys.is_empty(), Cause::UnknownKey)?;
        require(keys.iter().any(|key| key.is_for(alg)), Cause::Algorithm(alg.clone()))?;
        require(
            keys.iter()
                .any(|key| key.verify(alg, self.signed.as_bytes(), &self.signature)),
            Cause::Signature,
        )
    }

    fn credential(&self, name: &str, issuer: &Issuer, directory: &Directory, now_us: u64) -> Result<Credential, Cause> {
        let (payload, subject) = (&self.payload, self.payload.text("sub"));
        require(self.header.crit.is_none(), Cause::Critical)?;
        require(is_subject(name, subject), Cause::Claim("sub"))?;
        let tenant_at = |path: &str| payload.name_at(path).ok_or_else(|| Cause::Tenant(path.to_owned()));
        let tenant = issuer.tenant_claim().map(tenant_at).transpose()?;
        let claims = Claims {
            roles: payload.roles(issuer),
            attributes: payload.attributes(issuer),
            issued_at_us: payload.time("iat")?.unwrap_or(0),
            expires_at_us: payload.time("exp")?.ok_or(Cause::Claim("exp"))?,
        };
        // One from the future would outlive the time at which all earlier ones are revoked.
        let begins_us = payload.time("nbf")?.unwrap_or(0).max(claims.issued_at_us);
        require(claims.expires_at_us > now_us, Cause::Expired)?;
        require(begins_us <= now_us.saturating_add(LEEWAY_US), Cause::Early)?;
        require(!issuer.denied.contains(subject), Cause::Denied)?;
        let credential = directory.vouched(name, subject, claims);
        credential
            .map(|credential| credential.claiming(tenant.as_deref()))
            .filter(|credential| directory.accepts(credential))
            .ok_or(Cause::Revoked)
    }
}

fn require(holds: bool, cause: Cause) -> Result<(), Cause> {
    holds.then_some(()).ok_or(cause)
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}
