use banyan_api::security::Jwk;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::keys::KeysError;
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
    let only_pss = Jwk {
        alg: Some("PS256".to_owned()),
        ..key.clone()
    };
    let [key, only_pss] = [&key, &only_pss].map(|key| PublicKey::read(key).unwrap());
    let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).unwrap();
    assert!(key.verify("RS256", signed.as_bytes(), &signature));
    assert!(!only_pss.verify("RS256", signed.as_bytes(), &signature));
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

#[test]
fn a_header_may_begin_with_blanks() {
    assert!(is_jwt(&format!("{}.e30.AAAA", encode("{ \"alg\": \"RS256\" }"))));
    assert!(!is_jwt("eyAa.password.too"));
}

#[test]
fn named_attributes_hide_claims_and_precede_them() {
    let mut payload = json!({ "site": "chosen by the user", "a.b": { "c": { "d:e": 7 } } });
    (10..50).for_each(|number| payload[format!("c{number}")] = json!(number));
    let mut issuer = Issuer::default();
    issuer.claims.attributes = [("site", "missing"), ("zone", "a.b.c.d:e")]
        .map(|(name, path)| (name.to_owned(), path.to_owned()))
        .into();
    let payload: Payload = serde_json::from_value(payload).unwrap();
    let attributes = payload.attributes(&issuer);
    assert_eq!(
        (attributes.get("site"), &*attributes["zone"], attributes.len()),
        (None, "7", 33)
    );
    let warnings = payload.warnings(&issuer).join(" ");
    assert!(
        warnings.contains("c42, c43") && warnings.contains("%{site}"),
        "{warnings}"
    );
}
