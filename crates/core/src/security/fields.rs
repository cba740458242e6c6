//! The fields of users, roles, tokens, issuers and credentials, in commands as in rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::security::{
    Bounds, ClaimPaths, Claims, Credential, Issuer, Limits, LoginService, Mode, Role, Rule, Tenancy, Token, User,
};
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

const CERTIFICATE: u8 = 0b001;
const DISABLED: u8 = 0b010;
const PASSWORD: u8 = 0b100;
const TENANT: u8 = 0b1000;
const FORMER_PASSWORDS: u8 = 0b1_0000;
const EXPIRES: u8 = 0b0_0001;
const PARENT: u8 = 0b0_0010;
const MINTED: u8 = 0b0_0100;
const IDLE: u8 = 0b0_1000;
const USED: u8 = 0b1_0000;
const CLIENT_IDS: u8 = 0b01;
const NETWORKS: u8 = 0b10;
const NOT_BEFORE: u8 = 0b1;
const CA: u8 = 0b010;
const DENIED: u8 = 0b100;
const KEYS_URL: u8 = 0b0_1000;
const CLAIM_PATHS: u8 = 0b1_0000;
const SPLIT_ROLES: u8 = 0b10_0000;
const WHOLE_ROLES: u8 = 0b100_0000;
/// A second byte of flags follows the fields of the first.
const MORE: u8 = 0b1000_0000;
const LOGIN: u8 = 0b1;
const FIXED_TENANT: u8 = 0b010;
const CLAIMED_TENANT: u8 = 0b100;
const PROXY: u8 = 0b1000;
const BY_TOKEN: u8 = 0b01;
const BY_CLAIMS: u8 = 0b10;
const IN_TENANT: u8 = 0b100;

impl User {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.push(
            flag(self.certificate, CERTIFICATE)
                | flag(self.disabled, DISABLED)
                | flag(self.password.is_some(), PASSWORD)
                | flag(self.tenant.is_some(), TENANT)
                | flag(!self.former_passwords.is_empty(), FORMER_PASSWORDS),
        );
        out.extend_from_slice(&self.created.to_be_bytes());
        out.extend_from_slice(&self.revision.to_be_bytes());
        self.bounds.encode(out);
        put_texts(out, &self.roles);
        put_attributes(out, &self.attributes);
        for text in [&self.password, &self.tenant].into_iter().flatten() {
            put_field(out, text.as_bytes());
        }
        if !self.former_passwords.is_empty() {
            put_texts(out, &self.former_passwords);
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(CERTIFICATE | DISABLED | PASSWORD | TENANT | FORMER_PASSWORDS)?;
        let (created, revision) = (reader.u64()?, reader.u64()?);
        let bounds = Bounds::decode(reader)?;
        let (roles, attributes) = (reader.names()?, reader.attributes()?);
        let password = match flags & PASSWORD {
            0 => None,
            _ => Some(Arc::from(reader.text()?)),
        };
        Ok(Self {
            roles,
            tenant: reader.name_if(flags & TENANT)?,
            former_passwords: match flags & FORMER_PASSWORDS {
                0 => Vec::new(),
                _ => Some(reader.list(|reader| reader.text().map(Arc::from))?)
                    .filter(|hashes| !hashes.is_empty())
                    .ok_or(DecodeError::Flags(flags))?,
            },
            attributes,
            bounds,
            certificate: flags & CERTIFICATE != 0,
            disabled: flags & DISABLED != 0,
            password,
            created,
            revision,
        })
    }
}

impl Role {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.revision.to_be_bytes());
        put_texts(out, &self.rules);
        if self.limits != Limits::default() {
            self.limits.encode(out);
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            revision: reader.u64()?,
            rules: reader.list(FieldReader::rule)?,
            limits: match Limits::decode_rest(reader)? {
                Some(limits) if limits == Limits::default() => return Err(DecodeError::Security("empty limits")),
                limits => limits.unwrap_or_default(),
            },
        })
    }
}

impl Token {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.push(
            flag(self.expires_at_us.is_some(), EXPIRES)
                | flag(self.parent.is_some(), PARENT)
                | flag(self.is_minted, MINTED)
                | flag(self.idle_us.is_some(), IDLE)
                | flag(self.last_used_us.is_some(), USED),
        );
        out.extend_from_slice(&self.hash);
        out.extend_from_slice(&self.revision.to_be_bytes());
        out.extend_from_slice(&self.created_at_us.to_be_bytes());
        if let Some(expires_at_us) = self.expires_at_us {
            out.extend_from_slice(&expires_at_us.to_be_bytes());
        }
        if let Some(parent) = &self.parent {
            put_field(out, parent.as_bytes());
        }
        for time_us in [self.idle_us, self.last_used_us].into_iter().flatten() {
            out.extend_from_slice(&time_us.to_be_bytes());
        }
        self.bounds.encode(out);
        put_field(out, self.user.as_bytes());
        put_field(out, self.note.as_bytes());
        put_texts(out, &self.rules);
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(EXPIRES | PARENT | MINTED | IDLE | USED)?;
        Ok(Self {
            hash: reader.array()?,
            revision: reader.u64()?,
            created_at_us: reader.u64()?,
            expires_at_us: reader.u64_if(flags & EXPIRES)?,
            is_minted: flags & MINTED != 0,
            parent: match flags & PARENT {
                0 => None,
                _ => Some(Arc::from(reader.text()?)),
            },
            idle_us: reader.u64_if(flags & IDLE)?,
            last_used_us: reader.u64_if(flags & USED)?,
            bounds: Bounds::decode(reader)?,
            user: Arc::from(reader.text()?),
            note: reader.text()?,
            rules: reader.list(FieldReader::rule)?,
        })
    }
}

impl Issuer {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.push(
            flag(self.not_before_us.is_some(), NOT_BEFORE)
                | flag(self.ca.is_some(), CA)
                | flag(!self.denied.is_empty(), DENIED)
                | flag(self.keys_url.is_some(), KEYS_URL)
                | flag(self.claims != ClaimPaths::default(), CLAIM_PATHS)
                | flag(self.splits_roles == Some(true), SPLIT_ROLES)
                | flag(self.splits_roles == Some(false), WHOLE_ROLES)
                | flag(self.more_flags() != 0, MORE),
        );
        out.extend_from_slice(&self.created.to_be_bytes());
        out.extend_from_slice(&self.revision.to_be_bytes());
        out.extend(self.not_before_us.into_iter().flat_map(u64::to_be_bytes));
        for text in [&self.issuer, &self.audience, &self.keys] {
            put_field(out, text.as_bytes());
        }
        put_texts(out, &self.roles);
        put_texts(out, &self.claim_roles);
        if let Some(ca) = &self.ca {
            put_field(out, ca.as_bytes());
        }
        if !self.denied.is_empty() {
            put_texts(out, &self.denied);
        }
        if let Some(url) = &self.keys_url {
            put_field(out, url.as_bytes());
        }
        if self.claims != ClaimPaths::default() {
            self.claims.encode(out);
        }
        out.extend(Some(self.more_flags()).filter(|flags| *flags != 0));
        if let Some(login) = &self.login {
            put_field(out, login.url.as_bytes());
            out.extend_from_slice(&login.grace_us.to_be_bytes());
        }
        if let Some(text) = self.fixed_tenant().map(AsRef::as_ref).or(self.tenant_claim()) {
            put_field(out, text.as_bytes());
        }
    }

    fn more_flags(&self) -> u8 {
        let tenancy = match self.tenancy {
            None => 0,
            Some(Tenancy::Fixed(_)) => FIXED_TENANT,
            Some(Tenancy::Claimed(_)) => CLAIMED_TENANT,
        };
        tenancy | if self.login.is_some() { LOGIN } else { 0 } | if self.uses_proxy { PROXY } else { 0 }
    }

    /// Reads the second byte of flags, and their fields.
    fn decode_more(mut self, reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(LOGIN | FIXED_TENANT | CLAIMED_TENANT | PROXY)?;
        self.uses_proxy = flags & PROXY != 0;
        if flags & LOGIN != 0 {
            let (url, grace_us) = (reader.text()?, reader.u64()?);
            self.login = Some(LoginService { url, grace_us });
        }
        self.tenancy = match flags & !(LOGIN | PROXY) {
            0 if flags != 0 => None,
            FIXED_TENANT => Some(Tenancy::Fixed(reader.text()?.into())),
            CLAIMED_TENANT => Some(Tenancy::Claimed(reader.text()?)),
            _ => return Err(DecodeError::Flags(flags)),
        };
        Ok(self)
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags =
            reader.flags(NOT_BEFORE | CA | DENIED | KEYS_URL | CLAIM_PATHS | SPLIT_ROLES | WHOLE_ROLES | MORE)?;
        let issuer = Self {
            splits_roles: match flags & (SPLIT_ROLES | WHOLE_ROLES) {
                0 => None,
                SPLIT_ROLES => Some(true),
                WHOLE_ROLES => Some(false),
                _ => return Err(DecodeError::Flags(flags)),
            },
            created: reader.u64()?,
            revision: reader.u64()?,
            not_before_us: reader.u64_if(flags & NOT_BEFORE)?,
            issuer: reader.text()?,
            audience: reader.text()?,
            keys: reader.text()?,
            roles: reader.names()?,
            claim_roles: reader.names()?,
            ca: (flags & CA != 0).then(|| reader.text()).transpose()?,
            denied: match flags & DENIED {
                0 => BTreeSet::new(),
                _ => Some(reader.names()?)
                    .filter(|names| !names.is_empty())
                    .ok_or(DecodeError::Flags(flags))?,
            },
            keys_url: (flags & KEYS_URL != 0).then(|| reader.text()).transpose()?,
            claims: match flags & CLAIM_PATHS {
                0 => ClaimPaths::default(),
                _ => Some(ClaimPaths::decode(reader)?)
                    .filter(|claims| *claims != ClaimPaths::default())
                    .ok_or(DecodeError::Flags(flags))?,
            },
            login: None,
            uses_proxy: false,
            tenancy: None,
        };
        match flags & MORE {
            0 => Ok(issuer),
            _ => issuer.decode_more(reader),
        }
    }
}

impl ClaimPaths {
    fn encode(&self, out: &mut Vec<u8>) {
        put_texts(out, &self.audience);
        put_texts(out, &self.roles);
        put_attributes(out, &self.role_values);
        put_attributes(out, &self.attributes);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            audience: reader.list(FieldReader::text)?,
            roles: reader.list(FieldReader::text)?,
            role_values: reader.attributes()?,
            attributes: reader.attributes()?,
        })
    }
}

impl Credential {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let by_token = if self.token.is_some() { BY_TOKEN } else { 0 };
        let by_claims = if self.claims.is_some() { BY_CLAIMS } else { 0 };
        let in_tenant = if self.tenant.is_some() { IN_TENANT } else { 0 };
        out.push(by_token | by_claims | in_tenant);
        out.extend_from_slice(&self.created.to_be_bytes());
        put_field(out, self.user.as_bytes());
        for text in [&self.token, &self.tenant].into_iter().flatten() {
            put_field(out, text.as_bytes());
        }
        if let Some(claims) = &self.claims {
            out.extend_from_slice(&claims.issued_at_us.to_be_bytes());
            out.extend_from_slice(&claims.expires_at_us.to_be_bytes());
            put_texts(out, &claims.roles);
            put_attributes(out, &claims.attributes);
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(BY_TOKEN | BY_CLAIMS | IN_TENANT)?;
        Ok(Self {
            created: reader.u64()?,
            user: reader.text()?.into(),
            token: reader.name_if(flags & BY_TOKEN)?,
            tenant: reader.name_if(flags & IN_TENANT)?,
            claims: match flags & BY_CLAIMS {
                0 => None,
                _ => Some(Arc::new(Claims {
                    issued_at_us: reader.u64()?,
                    expires_at_us: reader.u64()?,
                    roles: reader.names()?,
                    attributes: reader.attributes()?,
                })),
            },
        })
    }
}

impl Bounds {
    fn encode(&self, out: &mut Vec<u8>) {
        let client_ids = if self.client_ids.is_some() { CLIENT_IDS } else { 0 };
        let networks = if self.networks.is_some() { NETWORKS } else { 0 };
        out.push(client_ids | networks);
        for texts in [&self.client_ids, &self.networks].into_iter().flatten() {
            put_texts(out, texts);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(CLIENT_IDS | NETWORKS)?;
        let mut texts = |flag| match flags & flag {
            0 => Ok(None),
            _ => reader.list(FieldReader::text).map(Some),
        };
        Ok(Self {
            client_ids: texts(CLIENT_IDS)?,
            networks: texts(NETWORKS)?,
        })
    }
}

fn put_texts<'a, T: ToString + 'a>(
    out: &mut Vec<u8>,
    texts: impl IntoIterator<Item = &'a T, IntoIter: ExactSizeIterator>,
) {
    let texts = texts.into_iter();
    put_count(out, texts.len());
    texts.for_each(|text| put_field(out, text.to_string().as_bytes()));
}

fn put_attributes(out: &mut Vec<u8>, attributes: &BTreeMap<String, String>) {
    put_count(out, attributes.len());
    for (name, value) in attributes {
        put_field(out, name.as_bytes());
        put_field(out, value.as_bytes());
    }
}

impl FieldReader<'_> {
    /// A mark of what may be read, if `flag` is set: then it is not 0.
    pub(crate) fn reads_if(&mut self, flag: u8) -> Result<u32, DecodeError> {
        match flag {
            0 => Ok(0),
            _ => match self.u32()? {
                0 => Err(DecodeError::Flags(flag)),
                reads => Ok(reads),
            },
        }
    }

    /// A number that exists if `flag` is set.
    fn u64_if(&mut self, flag: u8) -> Result<Option<u64>, DecodeError> {
        match flag {
            0 => Ok(None),
            _ => self.u64().map(Some),
        }
    }

    /// A text that exists if `flag` is set.
    fn name_if(&mut self, flag: u8) -> Result<Option<Arc<str>>, DecodeError> {
        (flag != 0).then(|| self.text().map(Arc::from)).transpose()
    }

    fn names(&mut self) -> Result<BTreeSet<Arc<str>>, DecodeError> {
        let names: Vec<Arc<str>> = self.list(|reader| reader.text().map(Arc::from))?;
        match names.is_sorted_by(|one, next| one < next) {
            true => Ok(names.into_iter().collect()),
            false => Err(DecodeError::Security("names out of order")),
        }
    }

    fn attributes(&mut self) -> Result<BTreeMap<String, String>, DecodeError> {
        let attributes = self.list(|reader| Ok((reader.text()?, reader.text()?)))?;
        match attributes.is_sorted_by(|(one, _), (next, _)| one < next) {
            true => Ok(attributes.into_iter().collect()),
            false => Err(DecodeError::Security("attributes out of order")),
        }
    }

    /// A copy of the text, which does not keep the source in memory.
    pub(crate) fn text(&mut self) -> Result<String, DecodeError> {
        let field = self.field()?;
        let text = std::str::from_utf8(&field).map_err(|_| DecodeError::Security("a text is not UTF-8"))?;
        Ok(text.to_owned())
    }

    pub(crate) fn rule(&mut self) -> Result<Rule, DecodeError> {
        let text = self.text()?;
        let rule = text.parse::<Rule>().ok().filter(|rule| rule.to_string() == text);
        rule.ok_or(DecodeError::Security("an invalid rule"))
    }

    pub(crate) fn mode(&mut self) -> Result<Mode, DecodeError> {
        let byte = self.u8()?;
        let mode = Mode::ALL.into_iter().find(|mode| *mode as u8 == byte);
        mode.ok_or(DecodeError::Security("an unknown mode"))
    }
}
