//! What clients show to prove who they are.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::{TokenText, is_jwt};

/// What a client shows to prove who it is.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    /// A user name, or a token.
    pub user: Option<String>,
    /// A password, a token, or a JSON Web Token.
    pub password: Option<Vec<u8>>,
}

impl Credentials {
    /// Those in a header `Authorization`: `Bearer` with a token, or `Basic` with user and password or a token in place of
    /// either. What is neither proves nothing.
    #[must_use]
    pub fn from_authorization(header: &str) -> Self {
        let parsed = parse(header).unwrap_or_else(|| Self {
            user: None,
            password: Some(b"?".to_vec()),
        });
        Self {
            user: parsed.user.filter(|user| !user.is_empty()),
            password: parsed.password.filter(|password| !password.is_empty()),
        }
    }

    /// The user name or the password, if one is meant as a token.
    pub(crate) fn token(&self) -> Option<&str> {
        let password = self
            .password
            .as_ref()
            .and_then(|password| str::from_utf8(password).ok());
        let mut texts = self.user.as_deref().into_iter().chain(password);
        texts.find(|text| TokenText::is_meant(text))
    }

    /// The password, if it is meant as a JSON Web Token.
    pub(crate) fn jwt(&self) -> Option<&str> {
        str::from_utf8(self.password.as_ref()?).ok().filter(|text| is_jwt(text))
    }

    /// Their size, bytes.
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        self.user.as_ref().map_or(0, String::len) + self.password.as_ref().map_or(0, Vec::len)
    }
}

/// The beginning of the names under which sync jobs write.
pub const JOB_USER_PREFIX: &str = "sync:";

/// Whether no stored user may have this name, because it would be taken for a token or a sync job.
#[must_use]
pub fn is_reserved_name(name: &str) -> bool {
    TokenText::is_meant(name) || is_jwt(name) || name.starts_with(JOB_USER_PREFIX)
}

fn parse(header: &str) -> Option<Credentials> {
    let (scheme, rest) = header.trim().split_once(' ')?;
    let rest = rest.trim();
    if scheme.eq_ignore_ascii_case("Bearer") {
        return Some(Credentials {
            user: None,
            password: Some(rest.into()),
        });
    }
    if !scheme.eq_ignore_ascii_case("Basic") {
        return None;
    }
    let decoded = BASE64_STANDARD.decode(rest).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let (user, password) = decoded.split_at_checked(colon)?;
    Some(Credentials {
        user: Some(std::str::from_utf8(user).ok()?.to_owned()),
        password: password.get(1..).map(<[u8]>::to_vec),
    })
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Users show tokens and even passwords in the wrong place.
        let (has_user, has_password) = (self.user.is_some(), self.password.is_some());
        write!(f, "Credentials(user {has_user}, password {has_password})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_read_from_both_schemes() {
        let text = |text: &str| Some(text.to_owned());
        let presented = |header: &str| {
            let Credentials { user, password } = Credentials::from_authorization(header);
            (user, password.map(|password| String::from_utf8(password).unwrap()))
        };
        assert_eq!(presented("Bearer bnyn_a_b"), (None, text("bnyn_a_b")));
        assert_eq!(presented("bearer  x "), (None, text("x")));
        assert_eq!(presented("Basic YW5uOmE6Yg=="), (text("ann"), text("a:b")));
        assert_eq!(presented("Basic YW5uOg=="), (text("ann"), None));
        for wrong in ["", "Basic", "Basic ?", "Basic YW5u", "Digest a", "x"] {
            assert_ne!(
                presented(wrong),
                (None, None),
                "{wrong}: wrong credentials are not none"
            );
        }
        assert!(!format!("{:?}", Credentials::from_authorization("Bearer secret")).contains("secret"));
    }
}
