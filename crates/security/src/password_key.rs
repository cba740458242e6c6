//! The key of `password_cache_key_file`, which encrypts and authenticates password checks outside the node's memory.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use banyan_runtime::files::text::SMALL_BYTES_MAX;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

const SECRET_BYTES_MIN: usize = 16;

/// The keys that follow from the secret in the file.
pub struct PasswordKey {
    cipher: LessSafeKey,
    /// A nonce is the MAC of its plain text, so only equal texts share one, also between nodes and starts.
    nonces: hmac::Key,
}

impl PasswordKey {
    /// Reads the secret: any bytes, without the white space around them.
    ///
    /// # Errors
    /// The file cannot be read, or is too short.
    pub fn read(path: &Path) -> io::Result<Self> {
        let mut bytes = Vec::new();
        File::open(path)?.take(SMALL_BYTES_MAX).read_to_end(&mut bytes)?;
        match bytes.trim_ascii() {
            secret if secret.len() >= SECRET_BYTES_MIN => Ok(Self::new(secret)),
            secret => Err(io::Error::other(format!(
                "the key has {} bytes; write at least {SECRET_BYTES_MIN} random characters",
                secret.len()
            ))),
        }
    }

    pub(crate) fn new(secret: &[u8]) -> Self {
        let derive = |purpose: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), purpose);
        let cipher = UnboundKey::new(&CHACHA20_POLY1305, derive(b"banyan password cache 1").as_ref());
        Self {
            cipher: LessSafeKey::new(cipher.expect("32 bytes are a key")),
            nonces: hmac::Key::new(hmac::HMAC_SHA256, derive(b"banyan password cache nonces").as_ref()),
        }
    }

    /// Returns a nonce of 12 bytes, the encrypted `plain`, and a tag of 16 bytes.
    pub(crate) fn seal(&self, mut plain: Vec<u8>) -> Vec<u8> {
        let mac = hmac::sign(&self.nonces, &plain);
        let nonce: [u8; NONCE_LEN] = std::array::from_fn(|at| mac.as_ref()[at]);
        self.cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut plain)
            .expect("a page is short enough");
        [&nonce, &plain[..]].concat()
    }

    /// The plain text; `None` if `sealed` is damaged, or was sealed with another key.
    pub(crate) fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_first_chunk()?;
        let (nonce, mut rest) = (Nonce::assume_unique_for_key(*nonce), rest.to_vec());
        Some(self.cipher.open_in_place(nonce, Aad::empty(), &mut rest).ok()?.to_vec())
    }
}
