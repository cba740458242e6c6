//! The header `Authorization`, and JSON Web Tokens.
//!
//! Input: a byte that selects the form, then a header; or the header and payload of a token, separated by 0xFE, which is signed
//! here as an issuer signs it.
//!
//! Invariants:
//!
//! - Whatever a header contains, it is not treated as no credentials.
//! - A token is accepted only with the issuer, audience and time that it needs, and never without a signature.

use std::sync::LazyLock;

use banyan_core::security::{Directory, Issuer};
use banyan_security::{Credentials, verify_jwt};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair};

const NOW_US: u64 = 1_000_000_000;

static KEY: LazyLock<Ed25519KeyPair> = LazyLock::new(|| Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a seed"));

static DIRECTORY: LazyLock<Directory> = LazyLock::new(|| {
    let x = BASE64_URL_SAFE_NO_PAD.encode(KEY.public_key());
    let issuer = Issuer {
        issuer: "i".to_owned(),
        audience: "a".to_owned(),
        keys: format!("{{\"keys\":[{{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"{x}\"}}]}}"),
        claim_roles: ["everyone".into()].into(),
        ..Issuer::default()
    };
    Directory::default().with_issuer("idp", issuer)
});

/// Runs the target.
pub fn run(data: &[u8]) {
    let Some((form, rest)) = data.split_first() else { return };
    if form % 2 == 0 {
        return header(rest);
    }
    let mut parts = rest.splitn(2, |byte| *byte == 0xFE);
    let (header, payload) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
    let signed = format!("{}.{}", encode(header), encode(payload));
    let token = format!("{signed}.{}", encode(KEY.sign(signed.as_bytes()).as_ref()));
    if let Some(credential) = verify_jwt(&token, &DIRECTORY, NOW_US) {
        let claims = credential.claims.as_ref().expect("claims");
        assert!(credential.user.starts_with("idp:") && claims.expires_at_us > NOW_US);
        let text = std::str::from_utf8(payload).expect("JSON");
        assert!(
            ["iss", "aud", "sub", "exp"]
                .iter()
                .all(|claim| text.contains(claim) || text.contains('\\')),
            "{text}"
        );
    }
    let unsigned = format!("{signed}.");
    assert_eq!(verify_jwt(&unsigned, &DIRECTORY, NOW_US), None);
}

fn header(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let credentials = Credentials::from_authorization(text);
    if let Some(password) = credentials
        .password
        .as_ref()
        .and_then(|password| std::str::from_utf8(password).ok())
    {
        assert_eq!(
            verify_jwt(password, &DIRECTORY, NOW_US),
            None,
            "nobody can guess a signature"
        );
    }
}
