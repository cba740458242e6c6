//! The login service that a user name selects.

use std::sync::Arc;

use super::{Directory, Issuer};
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

/// Number of names of former services that are kept.
const RETIRED_MAX: usize = 1_000;

/// Decides about the user names that begin with no name of a login service.
///
/// A state from before feature level 7 lacks it until a service changes. Meanwhile
/// the oldest issuer with a service is the default.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LoginRouting {
    /// The name of the default issuer, and the URL of its service. They outlast the issuer.
    pub(crate) default: Option<(Arc<str>, String)>,
    /// Issuers that had a service, oldest first. Their clients may still send passwords.
    pub(crate) retired: Vec<Arc<str>>,
}

impl LoginRouting {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.default.is_some()));
        if let Some((name, url)) = &self.default {
            put_field(out, name.as_bytes());
            put_field(out, url.as_bytes());
        }
        put_count(out, self.retired.len());
        self.retired.iter().for_each(|name| put_field(out, name.as_bytes()));
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            default: match reader.flags(1)? {
                0 => None,
                _ => Some((reader.text()?.into(), reader.text()?)),
            },
            retired: reader.list(|reader| reader.text().map(Into::into))?,
        })
    }
}

impl Directory {
    /// The issuers that have a login service, by name.
    pub fn login_services(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Issuer>)> {
        self.issuers().iter().filter(|(_, issuer)| issuer.login.is_some())
    }

    /// The issuer `name`, if it has a login service.
    #[must_use]
    pub fn login_service(&self, name: &str) -> Option<(&Arc<str>, &Arc<Issuer>)> {
        let issuer = self.issuers().get_key_value(name);
        issuer.filter(|(_, issuer)| issuer.login.is_some())
    }

    /// The issuer whose service checks the passwords of user names without a prefix.
    #[must_use]
    pub fn default_login_service(&self) -> Option<(&Arc<str>, &Arc<Issuer>)> {
        let Some(routing) = self.login_routing() else {
            return self.login_services().min_by_key(|(_, issuer)| issuer.created);
        };
        let (name, url) = routing.default.as_ref()?;
        self.login_service(name)
            .filter(|(_, issuer)| issuer.login.iter().any(|login| login.url == *url))
    }

    /// Whether the issuer `name` is the [default](Self::default_login_service).
    #[must_use]
    pub fn is_default_login_service(&self, name: &str) -> bool {
        self.default_login_service()
            .is_some_and(|(default, _)| **default == *name)
    }

    /// The name of the default issuer and its tenant, if it has one. That customer gets the passwords of everybody else.
    #[must_use]
    pub fn default_login_tenant(&self) -> Option<(&Arc<str>, &Arc<str>)> {
        let (name, issuer) = self.default_login_service()?;
        Some((name, issuer.fixed_tenant()?))
    }

    /// The name of the issuer whose service may get the password of `user`, that issuer, and the user's name there.
    #[must_use]
    pub fn login_service_of<'a>(&'a self, user: &'a str) -> Option<(&'a Arc<str>, &'a Arc<Issuer>, &'a str)> {
        // HTTP Basic cannot send a name with a colon: `NAME:user` arrives as `NAME`, and the rest is part of the password.
        let (prefix, subject) = user.split_once([':', '/']).unzip();
        let prefix = prefix.unwrap_or(user);
        if let Some((name, issuer)) = self.login_service(prefix) {
            let subject = subject.or_else(|| self.is_default_login_service(name).then_some(user))?;
            return Some((name, issuer, subject));
        }
        let mut retired = self.login_routing().into_iter().flat_map(|routing| &routing.retired);
        if retired.any(|name| **name == *prefix) {
            return None;
        }
        self.default_login_service().map(|(name, issuer)| (name, issuer, user))
    }

    /// The routing once the issuer `name` has the service at `url`, or none. `None` if it has no service before or after.
    ///
    /// Without `is_default`, a service stays what it is, and the first one of a cluster becomes the default. Only the commands of
    /// version 0.6 omit it for a service that is not the default.
    pub(crate) fn login_routing_with(
        &self,
        name: &Arc<str>,
        url: Option<&str>,
        is_default: Option<bool>,
    ) -> Option<LoginRouting> {
        if url.is_none() && self.login_service(name).is_none() {
            return None;
        }
        let former = self.default_login_service();
        let is_first = self.login_routing().is_none() && former.is_none();
        let mut routing = self.login_routing().map_or_else(
            || LoginRouting {
                default: former.and_then(|(name, issuer)| Some((Arc::clone(name), issuer.login.clone()?.url))),
                retired: Vec::new(),
            },
            |routing| LoginRouting::clone(routing),
        );
        routing.retired.retain(|retired| retired != name);
        match (url, is_default) {
            (None, _) => {
                routing.retired.push(Arc::clone(name));
                routing
                    .retired
                    .drain(..routing.retired.len().saturating_sub(RETIRED_MAX));
            }
            (Some(_), Some(false)) => drop(routing.default.take_if(|(default, _)| default == name)),
            (Some(url), _) if is_default.is_some() || is_first || self.is_default_login_service(name) => {
                routing.default = Some((Arc::clone(name), url.to_owned()));
            }
            (Some(_), _) => {}
        }
        Some(routing)
    }
}
