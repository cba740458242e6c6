//! The result of a login, and whether the same login would still succeed.

use std::net::IpAddr;
use std::sync::Arc;

use banyan_core::security::{Bounds, Credential, Directory, password_series};
use banyan_runtime::net::network::Network;
use banyan_runtime::net::tls::certificate::ClientCertificate;

use crate::login_service::Recall;
use crate::{LoginError, authorities};

/// A credential, with the way in which the client has proved it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Proved {
    pub(crate) credential: Credential,
    pub(crate) means: Means,
}

/// What a client has presented.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Means {
    /// The password with this hash.
    Password(Arc<str>),
    Certificate(Arc<ClientCertificate>),
    /// A password that a login service has accepted at an earlier login.
    Remembered(Recall),
    Token {
        /// Whether it is a JWT that lacks a role only because a claim is not split at its spaces.
        has_unsplit_roles: bool,
    },
}

impl Proved {
    /// The result of presenting the password that the user `name` has in `directory`.
    pub(crate) fn by_password(directory: &Directory, name: &str) -> Option<Self> {
        Some(Self {
            means: Means::Password(directory.user(name)?.password.clone()?),
            credential: directory.credential(name, None)?,
        })
    }

    pub(crate) fn by_certificate(credential: Credential, certificate: &Arc<ClientCertificate>) -> Self {
        let means = Means::Certificate(Arc::clone(certificate));
        Self { credential, means }
    }

    pub(crate) const fn by_token(credential: Credential) -> Self {
        Self::by_jwt(credential, false)
    }

    pub(crate) const fn by_jwt(credential: Credential, has_unsplit_roles: bool) -> Self {
        let means = Means::Token { has_unsplit_roles };
        Self { credential, means }
    }

    /// Checks that `directory` accepts this way of logging in, from `address` and with `client_id`, which is `None` over HTTP.
    ///
    /// # Errors
    /// The password was replaced or refused, certificates are not accepted, or the client is out of bounds.
    pub(crate) fn check(
        &self,
        directory: &Directory,
        address: IpAddr,
        client_id: Option<&str>,
    ) -> Result<(), LoginError> {
        let user = directory.user(&self.credential.user);
        let is_accepted = match &self.means {
            Means::Password(hash) => user.and_then(|user| user.password_series()) == Some(password_series(hash)),
            Means::Certificate(certificate) => match authorities::issuer_of(certificate, directory) {
                Some(issuer) => self.credential.issuer() == Some(issuer),
                None => user.is_some_and(|user| user.certificate),
            },
            Means::Remembered(recall) => !recall.is_due(),
            Means::Token { .. } => true,
        };
        let token = self.credential.token.as_ref().and_then(|id| directory.token(id));
        let bounds = || {
            let of_tokens = directory.with_parent(token).map(|token| &token.bounds);
            user.map(|user| &user.bounds).into_iter().chain(of_tokens)
        };
        let is_near = |bounds: &Bounds| {
            bounds.networks.as_ref().is_none_or(|networks| {
                let mut networks = networks.iter().filter_map(|network| network.parse::<Network>().ok());
                networks.any(|network| network.contains(address))
            })
        };
        if !is_accepted || !bounds().all(is_near) {
            return Err(LoginError::Invalid);
        }
        match client_id {
            Some(client_id) if !bounds().all(|bounds| bounds.allow_client(client_id)) => Err(LoginError::ClientId),
            _ => Ok(()),
        }
    }
}
