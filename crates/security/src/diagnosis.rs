//! The true reason of a refused login, for operators. The client itself gets only a [`LoginError`], so that it cannot find out which
//! accounts exist.

use banyan_core::security::{Directory, is_name};

use crate::jwt::Verdict;
use crate::proof::Proved;
use crate::{Login, LoginError, TokenText, is_jwt};

const OTHER_NETWORK: &str = "the credentials are not valid from this network";

/// A refused login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    /// The user that the client has claimed to be.
    pub user: Option<String>,
    /// The reason of the refusal. It contains no secret.
    pub reason: String,
}

impl Diagnosis {
    pub(crate) fn of(login: &Login, error: LoginError, directory: &Directory, now_us: u64) -> Self {
        let credentials = &login.credentials;
        let password = credentials.password.as_deref();
        let as_text = password.and_then(|password| std::str::from_utf8(password).ok());
        let mut texts = credentials.user.as_deref().into_iter().chain(as_text);
        let mut user = claimed_user(login, directory);
        let reason = if let Some(text) = texts.find(|text| TokenText::is_meant(text)) {
            let (owner, reason) = of_token(text, directory, now_us);
            user = owner.or(user);
            reason.to_owned()
        } else if let Some(text) = credentials.jwt() {
            let refusal = Verdict::of(text, directory, now_us).refusal();
            refusal.unwrap_or_else(|| OTHER_NETWORK.to_owned())
        } else if credentials.user.as_ref().is_some_and(|name| !name.is_empty()) {
            of_password(login, directory).to_owned()
        } else if let Some(certificate) = &login.certificate {
            user = Some(certificate.name.to_string());
            "neither a user nor an issuer accepts the certificate from this network".to_owned()
        } else {
            "a password needs a user name".to_owned()
        };
        match error {
            LoginError::Invalid => Self { user, reason },
            LoginError::Required | LoginError::ClientId | LoginError::TooManyAttempts => Self {
                user,
                reason: error.to_string(),
            },
        }
    }
}

/// The user name of `login`, if it can be one: other texts may be secrets in the wrong place.
pub(crate) fn claimed_user(login: &Login, directory: &Directory) -> Option<String> {
    let is_plain =
        |user: &&String| directory.user(user).is_some() || is_name(user) && !TokenText::is_meant(user) && !is_jwt(user);
    login.credentials.user.as_ref().filter(is_plain).cloned()
}

/// The token's user, and the reason.
fn of_token(text: &str, directory: &Directory, now_us: u64) -> (Option<String>, &'static str) {
    let Some(presented) = TokenText::parse(text) else {
        return (None, "the token is malformed; it may be truncated");
    };
    let Some(token) = directory.token(&presented.id) else {
        return (None, "the token is unknown: it was deleted, or is of another cluster");
    };
    let mut with_parent = directory.with_parent(Some(token));
    let reason = if token.hash != presented.hash() {
        "the secret of the token is wrong"
    } else if with_parent.any(|token| token.ends_at_us().is_some_and(|end_us| end_us <= now_us)) {
        "the token has expired"
    } else if directory.user(&token.user).is_none_or(|user| user.disabled) {
        "the user is disabled"
    } else {
        OTHER_NETWORK
    };
    (Some(token.user.to_string()), reason)
}

fn of_password(login: &Login, directory: &Directory) -> &'static str {
    let name = login.credentials.user.as_deref().unwrap_or_default();
    let Some(user) = directory.user(name) else {
        return "the user does not exist";
    };
    match Proved::by_password(directory, name) {
        _ if user.disabled => "the user is disabled",
        _ if login.credentials.password.as_ref().is_none_or(Vec::is_empty) => "the password is missing",
        None => "the user has no password",
        Some(proved) if proved.check(directory, login.address, None).is_err() => OTHER_NETWORK,
        Some(_) => "the password is wrong",
    }
}
