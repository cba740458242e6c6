//! The public keys of issuers (RFC 7517).
//!
//! A key decides which algorithms it verifies, never the token; so neither `none` nor a public key used as a secret passes.

use banyan_api::security::{Jwk, Jwks};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};

/// Smallest modulus of an RSA key, bytes.
const RSA_BYTES_MIN: usize = 256;

/// A public key that can verify signatures.
pub(super) struct PublicKey {
    material: Material,
    /// The only algorithm of an RSA key that names one (RFC 8725 §3.1).
    algorithm: Option<String>,
}

enum Material {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    P256(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl PublicKey {
    /// `None`: the key is malformed, or for another algorithm.
    pub(super) fn read(key: &Jwk) -> Option<Self> {
        let bytes = |text: &Option<String>| BASE64_URL_SAFE_NO_PAD.decode(text.as_ref()?.trim_end_matches('=')).ok();
        let coordinate = |text| bytes(text).filter(|bytes| bytes.len() == 32);
        let material = match (key.kty.as_str(), key.crv.as_deref()) {
            ("RSA", _) => {
                let n: Vec<u8> = bytes(&key.n)?.into_iter().skip_while(|byte| *byte == 0).collect();
                let components = RsaPublicKeyComponents { n, e: bytes(&key.e)? };
                (components.n.len() >= RSA_BYTES_MIN).then_some(Material::Rsa(components))?
            }
            // An uncompressed point (SEC 1 §2.3.3).
            ("EC", Some("P-256")) => Material::P256([vec![4], coordinate(&key.x)?, coordinate(&key.y)?].concat()),
            ("OKP", Some("Ed25519")) => Material::Ed25519(coordinate(&key.x)?),
            _ => return None,
        };
        let read = Self {
            material,
            algorithm: key.alg.clone(),
        };
        let signs = key.usage.as_ref().is_none_or(|usage| usage == "sig");
        (signs && key.alg.as_ref().is_none_or(|algorithm| read.is_for(algorithm))).then_some(read)
    }

    pub(super) fn is_for(&self, algorithm: &str) -> bool {
        match self.material {
            Material::Rsa(_) => rsa(algorithm).is_some() && self.algorithm.as_ref().is_none_or(|own| own == algorithm),
            Material::P256(_) => algorithm == "ES256",
            Material::Ed25519(_) => matches!(algorithm, "EdDSA" | "Ed25519"),
        }
    }

    pub(super) fn verify(&self, algorithm: &str, signed: &[u8], signature: &[u8]) -> bool {
        let on_curve = |curve: &'static dyn VerificationAlgorithm, point| {
            UnparsedPublicKey::new(curve, point).verify(signed, signature).is_ok()
        };
        self.is_for(algorithm)
            && match &self.material {
                Material::Rsa(key) => {
                    rsa(algorithm).is_some_and(|scheme| key.verify(scheme, signed, signature).is_ok())
                }
                Material::P256(point) => on_curve(&signature::ECDSA_P256_SHA256_FIXED, point),
                Material::Ed25519(point) => on_curve(&signature::ED25519, point),
            }
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
        "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
        "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
        "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
        "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
        "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

/// Why the keys of an issuer are not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeysError {
    /// A secret, which every backup would contain.
    #[error("one of the keys is secret; send public keys only. HS256 is not supported, because its key is a secret")]
    Secret,
    /// No key can be used.
    #[error("no key can be used: signatures need RSA (2048 bits or more), ES256 (P-256) or EdDSA (Ed25519)")]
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
