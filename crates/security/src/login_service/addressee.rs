//! Which service a password may be sent to.

use std::sync::Arc;

use banyan_api::record::encode_base64;
use banyan_api::security::LoginRequest;
use banyan_core::security::{Directory, Issuer, LoginService};
use banyan_runtime::secrets;

use super::answers::Key;
use crate::Login;
use crate::attempts::Guess;
use crate::generated_password::is_generated;
use crate::jwt::{Cause, TokenCheck, is_subject};
use crate::password_cache::Fingerprint;

/// A login, with the issuer whose service decides about it.
#[derive(Clone, Copy)]
pub(crate) struct Addressee<'a> {
    pub(crate) name: &'a Arc<str>,
    pub(crate) issuer: &'a Arc<Issuer>,
    pub(super) service: &'a LoginService,
    /// The user name, without the issuer's name in front.
    pub(crate) subject: &'a str,
    pub(super) login: &'a Login,
    password: &'a [u8],
}

impl<'a> Addressee<'a> {
    /// The issuer that the user name begins with, or else the default one. `None` if there is none, or if the credentials
    /// are the cluster's own business: those of a stored user, its tokens in any field, and the JSON Web Tokens of its issuers.
    pub(crate) fn of(login: &'a Login, directory: &'a Directory) -> Option<Self> {
        let credentials = &login.credentials;
        let user = credentials.user.as_deref()?;
        let (name, issuer, subject) = directory.login_service_of(user)?;
        let service = issuer.login.as_ref()?;
        let password = credentials
            .password
            .as_deref()
            .filter(|password| !password.is_empty())?;
        let client_id = login.client_id.as_deref().unwrap_or_default();
        let is_of_issuer = |text| {
            !matches!(
                TokenCheck::of(text, directory, 0).result,
                Err(Cause::Malformed | Cause::Issuer(_))
            )
        };
        let is_own = directory.user(user).is_some()
            || credentials.token().is_some()
            || [user, client_id, &String::from_utf8_lossy(password)]
                .into_iter()
                .any(secrets::has_own_token)
            || credentials.jwt().is_some_and(is_of_issuer);
        (!is_own && is_subject(name, subject)).then_some(Self {
            name,
            issuer,
            service,
            subject,
            login,
            password,
        })
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.issuer.denied.contains(self.subject)
    }

    /// The same on all nodes. An answer does not outlast its issuer, nor a change of the URL.
    pub(super) fn key(&self) -> Key {
        Key {
            user: self.fingerprint_of(""),
            client: self.fingerprint_of(&format!("{:?}", (&self.login.client_id, self.common_name()))),
        }
    }

    /// Stands for the user with its certificate, whatever the client identifier.
    pub(super) fn holder(&self) -> Fingerprint {
        self.fingerprint_of(&format!("{:?}", self.common_name()))
    }

    fn fingerprint_of(&self, client: &str) -> Fingerprint {
        let service = format!("{} {}", self.issuer.created, self.service.url);
        Fingerprint::new(self.subject, client.as_bytes(), &service)
    }

    pub(super) fn fingerprint(&self) -> Fingerprint {
        Fingerprint::new(self.subject, self.password, &self.service.url)
    }

    pub(super) fn guess(&self) -> Guess<'a> {
        Guess::new(
            self.login.address,
            &format!("{}:{}", self.name, self.subject),
            self.password,
        )
    }

    pub(super) fn has_generated_password(&self) -> bool {
        is_generated(self.password)
    }

    pub(super) fn request(&self) -> LoginRequest {
        let password = str::from_utf8(self.password).ok().map(str::to_owned);
        LoginRequest {
            issuer: self.name.to_string(),
            user: self.subject.to_owned(),
            password_base64: password.is_none().then(|| encode_base64(self.password)),
            password,
            client_id: self.login.client_id.clone(),
            address: self.login.address.to_canonical().to_string(),
            common_name: self.common_name().map(str::to_owned),
        }
    }

    fn common_name(&self) -> Option<&str> {
        self.login
            .certificate
            .as_ref()
            .map(|certificate| certificate.name.as_str())
    }
}
