//! Tokens as text: `bnyn_ID_SECRET`.

use std::sync::Arc;

use banyan_core::security::{Directory, Token};
use banyan_runtime::random::Random;

const PREFIX: &str = "bnyn_";
const ID_LETTERS: &[u8] = b"abcdefghijkmnpqrstuvwxyz23456789";
pub(crate) const SECRET_LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
const ID_LENGTH: usize = 8;
/// About 178 bits.
const SECRET_LENGTH: usize = 30;

/// The identifier and the secret of a token. The debug output does not contain the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenText {
    /// The identifier, which is not secret.
    pub id: String,
    secret: String,
}

/// A secret of `length` letters and digits, with almost 6 bits each.
#[must_use]
pub fn random_text(random: &dyn Random, length: usize) -> String {
    text_of(SECRET_LETTERS, random, length)
}

fn text_of(letters: &[u8], random: &dyn Random, length: usize) -> String {
    let letter = |_| char::from(letters[(random.next_u64() % letters.len() as u64) as usize]);
    (0..length).map(letter).collect()
}

impl TokenText {
    /// A new token.
    #[must_use]
    pub fn generate(random: &dyn Random) -> Self {
        Self {
            id: text_of(ID_LETTERS, random, ID_LENGTH),
            secret: random_text(random, SECRET_LENGTH),
        }
    }

    /// Whether `text` is meant as a token.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        text.starts_with(PREFIX)
    }

    /// Reads a token. `None` if the text is not one.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (id, secret) = text.strip_prefix(PREFIX)?.split_once('_')?;
        let is_plain = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
        (text.len() <= 64 && is_plain(id) && is_plain(secret)).then(|| Self {
            id: id.to_owned(),
            secret: secret.to_owned(),
        })
    }

    /// SHA-256 of the secret, which is what the cluster stores. The secret is random, so a slow hash would protect nothing.
    #[must_use]
    pub fn hash(&self) -> [u8; 32] {
        let digest = ring::digest::digest(&ring::digest::SHA256, self.secret.as_bytes());
        let mut hash = [0; 32];
        hash.copy_from_slice(digest.as_ref());
        hash
    }

    /// The text with its secret.
    #[must_use]
    pub fn reveal(&self) -> String {
        format!("{PREFIX}{}_{}", self.id, self.secret)
    }
}

impl std::fmt::Debug for TokenText {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{PREFIX}{}_…", self.id)
    }
}

/// Checks the token in `text` at the log time `now_us`. Returns the stored token that it names, and its identifier or the reason of the
/// refusal.
pub(crate) fn check_token<'a>(
    text: &str,
    directory: &'a Directory,
    now_us: u64,
) -> (Option<&'a Arc<Token>>, Result<&'a Arc<str>, &'static str>) {
    let Some(presented) = TokenText::parse(text) else {
        return (None, Err("the token is malformed; it may be truncated"));
    };
    let Some((id, token)) = directory.tokens().get_key_value(&*presented.id) else {
        return (
            None,
            Err("the token is unknown: it was deleted, or is of another cluster"),
        );
    };
    // It ends with the one that has made it.
    let mut with_parent = directory.with_parent(Some(token));
    let checked = if token.hash != presented.hash() {
        Err("the secret of the token is wrong")
    } else if with_parent.any(|token| token.ends_at_us().is_some_and(|end_us| end_us <= now_us)) {
        Err("the token has expired")
    } else if directory.user(&token.user).is_none_or(|user| user.disabled) {
        Err("the user is disabled")
    } else {
        Ok(id)
    };
    (Some(token), checked)
}

#[cfg(test)]
mod tests {
    use banyan_runtime::random::SystemRandom;

    use super::*;

    #[test]
    fn tokens_come_back_as_they_were_written() {
        let token = TokenText::generate(&SystemRandom);
        let text = token.reveal();
        assert!(text.len() <= 64 && TokenText::is_meant(&text), "{text}");
        assert_eq!(TokenText::parse(&text), Some(token.clone()));
        assert!(!format!("{token:?}").contains(&token.secret));
        assert_ne!(TokenText::generate(&SystemRandom), token);
        for wrong in [
            "",
            "bnyn_",
            "bnyn_a",
            "bnyn_a_",
            "bnyn__b",
            "bnyn_a_b-c",
            "a_b",
            &format!("bnyn_a_{}", "b".repeat(60)),
        ] {
            assert_eq!(TokenText::parse(wrong), None, "{wrong}");
        }
    }
}
