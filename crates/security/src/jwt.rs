//! JSON Web Tokens (RFC 7519) of issuers that the cluster trusts, signed with RS256, ES256 or EdDSA.
//!
//! A key decides which algorithm it verifies, never the token; so neither `none` nor a public key used as a secret passes.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::security::{Jwk, Jwks};
use banyan_core::security::{Claims, Credential, Directory, Issuer, is_name};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// How every token begins: `{"` in base64.
const PREFIX: &str = "eyJ";
/// Longest token, bytes.
const BYTES_MAX: usize = 8 * 1024;
/// Longest user name, bytes: values are stored with the name of their writer.
const USER_BYTES_MAX: usize = 256;
/// The clock of an issuer may be ahead by this much.
const LEEWAY_US: u64 = 60 * 1_000_000;
/// Smallest modulus of an RSA key, bytes.
const RSA_BYTES_MIN: usize = 256;
/// The claim with the names of roles.
const ROLES: &str = "roles";
/// Claims that say nothing about the user.
const REGISTERED: [&str; 7] = ["iss", "aud", "exp", "nbf", "iat", "jti", ROLES];
/// Number of claims that rules can refer to, and the longest value, bytes. Others are ignored.
const ATTRIBUTES_MAX: usize = 32;
const ATTRIBUTE_BYTES_MAX: usize = 256;

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a verifier must understand (RFC 7515 §4.1.11): none here.
    crit: Option<Value>,
}

/// A public key, and with it the algorithm.
enum PublicKey {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    P256(Vec<u8>),
    Ed25519(Vec<u8>),
}

/// Whether `text` is meant as such a token.
#[must_use]
pub fn is_jwt(text: &str) -> bool {
    text.starts_with(PREFIX)
}

/// The user for whom a token vouches at `now_us`. `None`: it is malformed, expired, or not signed by a known issuer.
#[must_use]
pub fn verify(text: &str, directory: &Directory, now_us: u64) -> Option<Credential> {
    if text.len() > BYTES_MAX {
        return None;
    }
    let (signed, signature) = text.rsplit_once('.')?;
    let (header, payload) = signed.split_once('.')?;
    let header: Header = parse(header)?;
    let payload: Map<String, Value> = parse(payload)?;
    let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).ok()?;
    let is_signed = |issuer: &Issuer| {
        let keys: Jwks = serde_json::from_str(&issuer.keys).unwrap_or_default();
        let is_meant = |key: &&Jwk| header.kid.is_none() || key.kid.is_none() || header.kid == key.kid;
        let keys = keys.keys.iter().filter(is_meant).filter_map(PublicKey::read);
        keys.into_iter()
            .any(|key| key.verify(&header.alg, signed.as_bytes(), &signature))
    };
    let mut issuers = directory.issuers().iter();
    let (name, issuer) = issuers.find(|(_, issuer)| is_for(issuer, &payload) && is_signed(issuer))?;
    let subject = payload
        .get("sub")?
        .as_str()
        .filter(|subject| is_subject(name, subject))?;
    let (issued_at_us, expires_at_us) = (time(&payload, "iat")?, time(&payload, "exp")??);
    let begins_us = time(&payload, "nbf")?.unwrap_or(0);
    let soon_us = now_us.saturating_add(LEEWAY_US);
    // One from the future would outlive the time at which all earlier ones are revoked.
    let is_current = expires_at_us > now_us && begins_us.max(issued_at_us.unwrap_or(0)) <= soon_us;
    let is_valid = header.crit.is_none() && is_current;
    let claims = Claims {
        roles: roles(&payload, issuer),
        attributes: attributes(&payload),
        issued_at_us: issued_at_us.unwrap_or(0),
        expires_at_us,
    };
    let credential = directory.vouched(name, subject, claims).filter(|_| is_valid)?;
    // It may be older than the issuer permits.
    directory.roles_of(&credential)?;
    Some(credential)
}

fn parse<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

fn is_for(issuer: &Issuer, payload: &Map<String, Value>) -> bool {
    let is_audience = |value: &Value| value.as_str() == Some(&issuer.audience);
    let is_audience = match payload.get("aud") {
        Some(Value::Array(values)) => values.iter().any(is_audience),
        Some(value) => is_audience(value),
        None => false,
    };
    payload.get("iss").and_then(Value::as_str) == Some(&issuer.issuer) && is_audience
}

pub(crate) fn is_subject(issuer: &str, subject: &str) -> bool {
    !subject.is_empty() && issuer.len() + 1 + subject.len() <= USER_BYTES_MAX && !subject.contains(char::is_control)
}

/// A time in microseconds, if there is one. `None`: it is not a number.
fn time(payload: &Map<String, Value>, name: &str) -> Option<Option<u64>> {
    match payload.get(name) {
        None => Some(None),
        Some(seconds) => seconds.as_f64().map(|seconds| Some((seconds * 1e6) as u64)),
    }
}

/// The claimed roles that the issuer may give: a list, or a text with spaces between them.
fn roles(payload: &Map<String, Value>, issuer: &Issuer) -> std::collections::BTreeSet<Arc<str>> {
    let claimed: Vec<&str> = match payload.get(ROLES) {
        Some(Value::Array(names)) => names.iter().filter_map(Value::as_str).collect(),
        Some(Value::String(names)) => names.split_whitespace().collect(),
        _ => Vec::new(),
    };
    let given = issuer.claim_roles.iter();
    given.filter(|role| claimed.contains(&&***role)).cloned().collect()
}

fn attributes(payload: &Map<String, Value>) -> BTreeMap<String, String> {
    let text = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    let about_user = payload
        .iter()
        .filter(|(name, _)| is_name(name) && !REGISTERED.contains(&name.as_str()));
    let texts = about_user.filter_map(|(name, value)| Some((name.clone(), text(value)?)));
    texts
        .filter(|(_, text)| text.len() <= ATTRIBUTE_BYTES_MAX)
        .take(ATTRIBUTES_MAX)
        .collect()
}

impl PublicKey {
    /// `None`: the key is malformed, or for another algorithm.
    fn read(key: &Jwk) -> Option<Self> {
        let bytes = |text: &Option<String>| BASE64_URL_SAFE_NO_PAD.decode(text.as_ref()?.trim_end_matches('=')).ok();
        let coordinate = |text| bytes(text).filter(|bytes| bytes.len() == 32);
        if key.usage.as_ref().is_some_and(|usage| usage != "sig") {
            return None;
        }
        match (key.kty.as_str(), key.crv.as_deref()) {
            ("RSA", _) => {
                let n: Vec<u8> = bytes(&key.n)?.into_iter().skip_while(|byte| *byte == 0).collect();
                let components = RsaPublicKeyComponents { n, e: bytes(&key.e)? };
                (components.n.len() >= RSA_BYTES_MIN).then_some(Self::Rsa(components))
            }
            // An uncompressed point (SEC 1 §2.3.3).
            ("EC", Some("P-256")) => Some(Self::P256([vec![4], coordinate(&key.x)?, coordinate(&key.y)?].concat())),
            ("OKP", Some("Ed25519")) => coordinate(&key.x).map(Self::Ed25519),
            _ => None,
        }
    }

    fn verify(&self, algorithm: &str, signed: &[u8], signature: &[u8]) -> bool {
        let verified = match (self, algorithm) {
            (Self::Rsa(key), "RS256") => key.verify(&signature::RSA_PKCS1_2048_8192_SHA256, signed, signature),
            (Self::P256(point), "ES256") => {
                UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, point).verify(signed, signature)
            }
            (Self::Ed25519(key), "EdDSA" | "Ed25519") => {
                UnparsedPublicKey::new(&signature::ED25519, key).verify(signed, signature)
            }
            _ => return false,
        };
        verified.is_ok()
    }
}

/// Why the keys of an issuer are not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeysError {
    /// A secret, which every backup would contain.
    #[error("one of the keys is secret; send public keys only. HS256 is not supported, because its key is a secret")]
    Secret,
    /// No key can be used.
    #[error("no key can be used: send public keys for RS256 (2048 bits or more), ES256 (P-256) or EdDSA (Ed25519)")]
    None,
}

/// The keys of `set` that can be used, as the cluster stores them.
///
/// # Errors
/// There is none, or a secret is among them.
pub fn usable_keys(set: &Jwks) -> Result<String, KeysError> {
    if set.keys.iter().any(|key| key.d.is_some() || key.k.is_some()) {
        return Err(KeysError::Secret);
    }
    let usable = set.keys.iter().filter(|key| PublicKey::read(key).is_some());
    let usable = Jwks {
        keys: usable.cloned().collect(),
    };
    match serde_json::to_string(&usable) {
        Ok(text) if !usable.keys.is_empty() => Ok(text),
        _ => Err(KeysError::None),
    }
}

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
    use serde_json::json;

    use super::*;

    const NOW_US: u64 = 1_000_000_000;

    fn encode(bytes: impl AsRef<[u8]>) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    fn ed25519() -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
    }

    fn keys(keys: &Value) -> String {
        usable_keys(&serde_json::from_value(json!({ "keys": keys })).unwrap()).unwrap()
    }

    fn directory(keys: String) -> Directory {
        let issuer = Issuer {
            issuer: "https://id.example.org".to_owned(),
            audience: "banyan".to_owned(),
            keys,
            claim_roles: ["plant".into(), "chief".into()].into(),
            not_before_us: Some(900_000_000),
            ..Issuer::default()
        };
        banyan_core::security::Directory::default().with_issuer("idp", issuer)
    }

    fn signed(header: &Value, payload: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
        let signed = format!("{}.{}", encode(header.to_string()), encode(payload.to_string()));
        let signature = encode(sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }

    fn payload() -> Value {
        json!({
            "iss": "https://id.example.org", "aud": ["other", "banyan"], "sub": "ann", "exp": 1_001, "iat": 950.5,
            "roles": ["plant", "admin"], "line": 7, "address": {},
        })
    }

    #[test]
    fn claims_follow_from_a_valid_token() {
        let key = ed25519();
        let x = encode(key.public_key());
        let directory = directory(keys(&json!([{ "kty": "OKP", "crv": "Ed25519", "x": x, "kid": "1" }])));
        let sign = |bytes: &[u8]| key.sign(bytes).as_ref().to_vec();
        let header = json!({ "alg": "EdDSA", "kid": "1" });
        let token = signed(&header, &payload(), sign);
        assert!(is_jwt(&token));
        let ann = verify(&token, &directory, NOW_US).unwrap();
        let claims = ann.claims.clone().unwrap();
        assert_eq!(&*ann.user, "idp:ann");
        assert_eq!(claims.roles, ["plant".into()].into());
        let attributes = [("line", "7"), ("sub", "ann")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(claims.attributes, attributes.into());
        assert_eq!(
            (claims.issued_at_us, claims.expires_at_us),
            (950_500_000, 1_001_000_000)
        );
        assert_eq!(verify(&token, &directory, 1_001_000_000), None, "expired");
        let cut = &token[..token.len() - 4];
        assert_eq!(verify(cut, &directory, NOW_US), None);

        for (name, value) in [
            ("iss", json!("https://id.example.com")),
            ("aud", json!("other")),
            ("aud", Value::Null),
            ("sub", json!("")),
            ("sub", json!(7)),
            ("exp", json!("1001")),
            ("exp", Value::Null),
            ("iat", json!(899)),
            ("iat", json!("950")),
            ("iat", json!(1_061)),
            ("nbf", json!(1_061)),
            ("nbf", json!("1")),
        ] {
            let mut payload = payload();
            payload[name] = value;
            let token = signed(&header, &payload, sign);
            assert_eq!(verify(&token, &directory, NOW_US), None, "{payload}");
        }
        for header in [
            json!({ "alg": "none" }),
            json!({ "alg": "HS256" }),
            json!({ "alg": "EdDSA", "kid": "2" }),
            json!({ "alg": "EdDSA", "crit": ["exp"] }),
        ] {
            let token = signed(&header, &payload(), sign);
            assert_eq!(verify(&token, &directory, NOW_US), None, "{header}");
        }
    }

    #[test]
    fn es256_is_verified() {
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8.as_ref(), &random).unwrap();
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let directory = directory(keys(
            &json!([{ "kty": "EC", "crv": "P-256", "x": encode(x), "y": encode(y), "alg": "ES256" }]),
        ));
        let sign = |bytes: &[u8]| key.sign(&random, bytes).unwrap().as_ref().to_vec();
        let token = signed(&json!({ "alg": "ES256" }), &payload(), sign);
        assert!(verify(&token, &directory, NOW_US).is_some());
        let token = signed(&json!({ "alg": "RS256" }), &payload(), sign);
        assert!(verify(&token, &directory, NOW_US).is_none());
    }

    /// The example of RFC 7515 §A.2, whose payload has no audience: the signature alone is looked at.
    #[test]
    fn rs256_is_verified() {
        let n = "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-\
                 pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2Ca\
                 pHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb5\
                 4h4FRWyuXpoQ";
        let signature = "cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9\
                         CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOL\
                         n6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtV\
                         rBp0igcN_IoypGlUPQGe77Rw";
        let signed = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ";
        let key = Jwk {
            kty: "RSA".to_owned(),
            n: Some(n.to_owned()),
            e: Some("AQAB".to_owned()),
            ..Jwk::default()
        };
        let key = PublicKey::read(&key).unwrap();
        let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).unwrap();
        assert!(key.verify("RS256", signed.as_bytes(), &signature));
        assert!(
            !key.verify("RS256", &signed.as_bytes()[1..], &signature)
                && !key.verify("HS256", signed.as_bytes(), &signature)
        );
    }

    #[test]
    fn secrets_are_refused() {
        let usable = |keys: Value| usable_keys(&serde_json::from_value(json!({ "keys": keys })).unwrap());
        assert_eq!(usable(json!([])), Err(KeysError::None));
        assert_eq!(usable(json!([{ "kty": "oct", "k": "AAAA" }])), Err(KeysError::Secret));
        let x = encode([1; 32]);
        let private = json!([{ "kty": "OKP", "crv": "Ed25519", "x": x, "d": x }]);
        assert_eq!(usable(private), Err(KeysError::Secret));
        let encryption = json!({ "kty": "OKP", "crv": "Ed25519", "x": x, "use": "enc" });
        assert_eq!(usable(json!([encryption])), Err(KeysError::None));
    }
}
