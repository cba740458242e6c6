//! The true reason of a refused login, for operators. The client itself gets only a [`LoginError`], so that it cannot find out which
//! accounts exist.

use banyan_core::security::{Directory, is_name};

use crate::jwt::{Cause, TokenCheck};
use crate::login_service::Addressee;
use crate::proof::Proved;
use crate::token::check_token;
use crate::{Login, LoginError, TokenText, authorities, is_jwt};

const OTHER_NETWORK: &str = "the credentials are not valid from this network";

/// A refused login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    /// The answer to the client.
    pub error: LoginError,
    /// The user that the client has claimed to be.
    pub user: Option<String>,
    /// The reason of the refusal. It contains no secret.
    pub reason: String,
    /// Whether the client has sent a JSON Web Token whose key its issuer does not have.
    pub(crate) has_unknown_key: bool,
}

impl Diagnosis {
    /// The explanation for the client.
    #[must_use]
    pub fn for_client(&self) -> String {
        match self.error {
            LoginError::Page => self.reason.clone(),
            error => error.to_string(),
        }
    }

    pub(crate) fn of(login: &Login, error: LoginError, directory: &Directory, now_us: u64) -> Self {
        let credentials = &login.credentials;
        let mut user = claimed_user(login, directory);
        let has_password = user.as_ref().and_then(|name| directory.user(name)?.password.as_ref());
        let verdict = credentials.jwt().map(|text| TokenCheck::of(text, directory, now_us));
        // An imported password may begin like a JWT.
        let verdict = verdict.filter(|verdict| has_password.is_none() || verdict.result != Err(Cause::Malformed));
        let reason = if let Some(text) = credentials.token() {
            let (token, checked) = check_token(text, directory, now_us);
            user = token.map(|token| token.user.to_string()).or(user);
            checked.err().unwrap_or(OTHER_NETWORK).to_owned()
        } else if let Some(addressee) = Addressee::of(login, directory) {
            user = Some(format!("{}:{}", addressee.name, addressee.subject));
            match addressee.is_denied() {
                true => "the issuer denies the user",
                false => "the login service refuses the user or its password",
            }
            .to_owned()
        } else if let Some(verdict) = &verdict {
            user = verdict
                .result
                .as_ref()
                .map_or(user, |credential| Some(credential.user.to_string()));
            verdict.refusal().unwrap_or_else(|| OTHER_NETWORK.to_owned())
        } else if credentials.user.as_ref().is_some_and(|name| !name.is_empty()) {
            of_password(login, directory).to_owned()
        } else if let Some(certificate) = &login.certificate {
            let issuer = authorities::issuer_of(certificate, directory);
            let prefix = issuer.map(|issuer| format!("{issuer}:")).unwrap_or_default();
            user = Some(prefix + &certificate.name);
            match issuer {
                Some(_) => "the certificate is denied, revoked or expired, or its name is unusable",
                None => "no user accepts the certificate from this network",
            }
            .to_owned()
        } else {
            "a password needs a user name".to_owned()
        };
        Self {
            error,
            user,
            reason: match (error, &login.page) {
                (LoginError::Invalid, _) => reason,
                (LoginError::Page, Some(page)) => page.to_string(),
                _ => error.to_string(),
            },
            has_unknown_key: verdict.is_some_and(|verdict| verdict.result == Err(Cause::UnknownKey)),
        }
    }
}

/// The user name of `login`, if it can be one: other texts may be secrets in the wrong place.
fn claimed_user(login: &Login, directory: &Directory) -> Option<String> {
    let is_plain =
        |user: &&String| directory.user(user).is_some() || is_name(user) && !TokenText::is_meant(user) && !is_jwt(user);
    login.credentials.user.as_ref().filter(is_plain).cloned()
}

fn of_password(login: &Login, directory: &Directory) -> &'static str {
    let name = login.credentials.user.as_deref().unwrap_or_default();
    let is_missing = login.credentials.password.as_ref().is_none_or(Vec::is_empty);
    let is_certified = login
        .certificate
        .as_ref()
        .is_some_and(|certificate| certificate.name == name);
    match (directory.user(name), Proved::by_password(directory, name)) {
        (Some(user), _) if user.disabled => "the user is disabled",
        (_, proved) if is_certified && (is_missing || proved.is_none()) => {
            "a certificate counts only without a user name; see the setting ignore_wrong_logins"
        }
        (None, _) if directory.login_services().next().is_some() && directory.login_service_of(name).is_none() => {
            "the user does not exist, and its name selects no login service"
        }
        (None, _) => "the user does not exist",
        _ if is_missing => "the password is missing",
        (_, None) => "the user has no password",
        (_, Some(proved)) if proved.check(directory, login.address, None).is_err() => OTHER_NETWORK,
        _ => "the password is wrong",
    }
}
