//! What a login service has granted to a client.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::security::LoginAnswer;
use banyan_core::security::{Claims, Credential, Directory, Issuer, is_name};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Addressee;
use crate::jwt::{ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX, attribute};

/// The lifetime of an answer that states none, seconds.
const DEFAULT_LIFETIME_S: u64 = 24 * 3600;

/// An accepting answer, as far as it has an effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grant {
    roles: BTreeSet<String>,
    attributes: BTreeMap<String, String>,
    tenant: Option<String>,
    pub(super) lifetime_us: u64,
    /// A hash of the tenant for whose share of the answers it counts, whether the service or the issuer names that tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) party: Option<u64>,
}

impl Grant {
    /// Also returns the roles that `issuer` may not give. The error is a text for operators.
    pub(super) fn of(answer: LoginAnswer, issuer: &Issuer) -> Result<(Self, BTreeSet<String>), String> {
        // Without one of its attributes, a client would have other rights than the service means.
        let attributes = answer.attributes.iter().flatten().filter(|(_, value)| !value.is_null());
        let attributes =
            attributes.map(|(name, value)| Some((name.clone(), attribute(value).filter(|_| is_name(name))?)));
        let attributes = attributes.collect::<Option<BTreeMap<_, _>>>();
        let attributes = attributes.filter(|all| all.len() <= ATTRIBUTES_MAX).ok_or_else(|| {
            format!(
                "its answer may have {ATTRIBUTES_MAX} `attributes`: texts of at most {ATTRIBUTE_BYTES_MAX} bytes or numbers, under \
                 names without / + # :"
            )
        })?;
        if answer.expires_in == Some(0) {
            return Err("its answer has `expires_in` 0; omit that, or refuse with 403".to_owned());
        }
        let named = |tenant| attribute(tenant).filter(|name| is_name(name));
        let tenant = answer.tenant.as_ref().map(|tenant| {
            named(tenant).ok_or("its `tenant` must be a number, or a text of 1 to 128 bytes without / + # :")
        });
        let tenant = tenant.transpose()?;
        if let Some((named, fixed)) = tenant.as_deref().zip(issuer.fixed_tenant())
            && *named != **fixed
        {
            return Err(format!("its answer names another `tenant` than the issuer's, {fixed}"));
        }
        let roles = answer.roles.into_iter().flatten();
        let (roles, others) = roles.partition(|role| issuer.claim_roles.contains(role.as_str()));
        let party = tenant.as_deref().or(issuer.fixed_tenant().map(AsRef::as_ref));
        let grant = Self {
            party: party.map(|tenant| xxh3_64(tenant.as_bytes())),
            roles,
            attributes,
            tenant,
            lifetime_us: answer
                .expires_in
                .unwrap_or(DEFAULT_LIFETIME_S)
                .saturating_mul(1_000_000),
        };
        Ok((grant, others))
    }

    pub(super) fn credential(
        &self,
        addressee: Addressee<'_>,
        directory: &Directory,
        issued_at_us: u64,
        expires_at_us: u64,
    ) -> Option<Credential> {
        let claims = Claims {
            roles: self.roles.iter().map(|role| role.as_str().into()).collect(),
            attributes: self.attributes.clone(),
            issued_at_us,
            expires_at_us,
        };
        let credential = directory.vouched(addressee.name, addressee.subject, claims)?;
        Some(credential.claiming(self.tenant.as_deref()))
    }

    /// A hash of the value that it gives to `%{tenant}`.
    pub(super) fn tenant_hash(&self) -> u64 {
        let tenant = self.tenant.as_ref().or_else(|| self.attributes.get("tenant"));
        tenant.map_or(0, |tenant| xxh3_64(tenant.as_bytes()))
    }

    /// Its approximate memory, bytes.
    pub(super) fn held_bytes(&self) -> usize {
        let texts = self.roles.iter().chain(self.attributes.iter().flat_map(<[_; 2]>::from));
        let nodes = 300 * usize::from(!self.roles.is_empty()) + 550 * usize::from(!self.attributes.is_empty());
        nodes + texts.chain(&self.tenant).map(|text| 32 + text.len()).sum::<usize>()
    }
}
