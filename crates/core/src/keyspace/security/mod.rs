//! Users, roles, tokens, issuers, and whether the rules apply (kind 0x09).
//!
//! | key | value |
//! |---|---|
//! | 0x01 | mode u8: 0 open, 1 observe, 2 enforce; revision of the last change u64; of the last one that took rights away u64 |
//! | 0x02, name | [`User`] |
//! | 0x03, name | [`Role`] |
//! | 0x04, identifier | [`Token`] |
//! | 0x05, name | [`Issuer`] |
//! | 0x06 | [`LoginRouting`] |
//! | 0x07, name | [`Tenant`] |
//!
//! ```text
//! every value begins with its format version, 1
//! user    flags u8: bit 0 certificate, 1 disabled, 2 password, 3 tenant, 4 former passwords | created u64 | revision u64 | bounds
//!         | role* | (attribute | value)* | password if bit 2 | tenant if bit 3 | former password* if bit 4
//! role    revision u64 | rule* | limits, if it has any
//! limits  sessions u64 | writes a second u64 | bytes a second u64; 0: none
//!         | if one is set: subscriptions u64 | groups u64 | connects a second u64 | subscribes a second u64
//! token   flags u8: bit 0 expires, 1 parent, 2 minted, 3 ends by disuse, 4 was used | hash, 32 bytes | revision u64 | created_at_us u64
//!         | expires_at_us u64 if bit 0 | parent if bit 1 | idle_us u64 if bit 3 | last_used_us u64 if bit 4 | bounds | user | note | rule*
//! issuer  flags u8: bit 0 not_before, 1 CA, 2 denies, 3 URL, 4 paths, 5 splits roles, 6 does not, 7 more | created u64 | revision u64
//!         | not_before_us u64 if bit 0 | issuer | audience | keys | role* | claimed role* | CA if bit 1 | denied name* if bit 2
//!         | URL of the keys if bit 3 | paths if bit 4 | more if bit 7
//! more    flags u8: bit 0 login service, 1 tenant, 2 its claim | if bit 0: URL, grace_us u64 | tenant or claim if bit 1 or 2
//! routing flags u8: bit 0 default | its name and URL if bit 0 | name of a former service*
//! paths   of the audience* | of roles* | (value | role)* | (attribute | path)*
//! tenant  is suspended u8 | revision of its last removal u64 | log time of that u64
//! credential  flags u8: bit 0 token, 1 claims, 2 tenant | created u64 | user | token if bit 0 | tenant if bit 2 | claims if bit 1
//! claims  issued_at_us u64 | expires_at_us u64 | role* | (attribute | value)*
//! bounds  flags u8: bit 0 client identifiers, 1 networks | client_id* if bit 0 | network* if bit 1
//! x*      count u16 | x …        text: length u16 | UTF-8
//! ```

use std::sync::Arc;

use bytes::Bytes;

use super::KeyKind;
use super::record::FormatError;
use crate::security::{Issuer, LoginRouting, Mode, Role, Tenant, Token, User};
use crate::wire::{DecodeError, FieldReader};

const VERSION: u8 = 1;

const SETTINGS: u8 = 1;
const USER: u8 = 2;
const ROLE: u8 = 3;
const TOKEN: u8 = 4;
const ISSUER: u8 = 5;
const LOGIN_ROUTING: u8 = 6;
const TENANT: u8 = 7;

/// A row of this kind, or its removal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecurityRow {
    /// Whether the rules apply.
    Settings(SecuritySettings),
    /// A user, by name.
    User(Arc<str>, Option<Arc<User>>),
    /// A role, by name.
    Role(Arc<str>, Option<Arc<Role>>),
    /// A token, by identifier.
    Token(Arc<str>, Option<Arc<Token>>),
    /// An issuer, by name.
    Issuer(Arc<str>, Option<Arc<Issuer>>),
    /// The default login service, and former services.
    LoginRouting(Option<Arc<LoginRouting>>),
    /// A tenant, by name.
    Tenant(Arc<str>, Option<Tenant>),
}

/// Whether the rules apply, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecuritySettings {
    /// The mode.
    pub mode: Mode,
    /// Revision of the last change of any row.
    pub revision: u64,
    /// Revision of the last change that took rights away.
    pub revoked: u64,
}

impl SecurityRow {
    /// Its key.
    #[must_use]
    pub fn key(&self) -> Bytes {
        let (kind, name) = match self {
            Self::Settings(_) => (SETTINGS, ""),
            Self::User(name, _) => (USER, &**name),
            Self::Role(name, _) => (ROLE, &**name),
            Self::Token(id, _) => (TOKEN, &**id),
            Self::Issuer(name, _) => (ISSUER, &**name),
            Self::LoginRouting(_) => (LOGIN_ROUTING, ""),
            Self::Tenant(name, _) => (TENANT, &**name),
        };
        Bytes::from([&[KeyKind::Security as u8, kind], name.as_bytes()].concat())
    }

    /// Its value; `None` if it is removed.
    #[must_use]
    pub fn value(&self) -> Option<Bytes> {
        let mut out = vec![VERSION];
        match self {
            Self::Settings(settings) => {
                out.push(settings.mode as u8);
                out.extend_from_slice(&settings.revision.to_be_bytes());
                out.extend_from_slice(&settings.revoked.to_be_bytes());
            }
            Self::User(_, user) => user.as_ref()?.encode(&mut out),
            Self::Role(_, role) => role.as_ref()?.encode(&mut out),
            Self::Token(_, token) => token.as_ref()?.encode(&mut out),
            Self::Issuer(_, issuer) => issuer.as_ref()?.encode(&mut out),
            Self::LoginRouting(routing) => routing.as_ref()?.encode(&mut out),
            Self::Tenant(_, tenant) => tenant.as_ref()?.encode(&mut out),
        }
        Some(Bytes::from(out))
    }

    /// Reads a stored row.
    ///
    /// # Errors
    /// The bytes are not such a row: storage is damaged, or a newer version wrote it.
    pub fn parse(key: &Bytes, value: &Bytes) -> Result<Self, FormatError> {
        if value.first() != Some(&VERSION) {
            return Err(FormatError::new("security", "has an unknown version"));
        }
        Self::read(key, value).map_err(|_| FormatError::new("security", "is malformed"))
    }

    fn read(key: &Bytes, value: &Bytes) -> Result<Self, DecodeError> {
        let (kind, name) = match &key[..] {
            [first, kind, name @ ..] if *first == KeyKind::Security as u8 => (*kind, name),
            _ => return Err(DecodeError::Truncated),
        };
        let name = || {
            let name = std::str::from_utf8(name).map_err(|_| DecodeError::Security("a name is not UTF-8"));
            name.map(Arc::from)
        };
        let mut reader = FieldReader::new(value, 1..value.len());
        let row = match kind {
            SETTINGS => Self::Settings(SecuritySettings {
                mode: reader.mode()?,
                revision: reader.u64()?,
                revoked: reader.u64()?,
            }),
            USER => Self::User(name()?, Some(Arc::new(User::decode(&mut reader)?))),
            ROLE => Self::Role(name()?, Some(Arc::new(Role::decode(&mut reader)?))),
            TOKEN => Self::Token(name()?, Some(Arc::new(Token::decode(&mut reader)?))),
            ISSUER => Self::Issuer(name()?, Some(Arc::new(Issuer::decode(&mut reader)?))),
            TENANT => Self::Tenant(name()?, Some(Tenant::decode(&mut reader)?)),
            LOGIN_ROUTING => Self::LoginRouting(Some(Arc::new(LoginRouting::decode(&mut reader)?))),
            other => return Err(DecodeError::Kind(other)),
        };
        reader.finish()?;
        Ok(row)
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;
    use crate::security::{Bounds, Limits, Rule};

    fn rows() -> Vec<SecurityRow> {
        let bounds = Bounds {
            client_ids: Some(vec!["oven-*".to_owned()]),
            networks: Some(Vec::new()),
        };
        let user = User {
            roles: ["plant".into(), "news".into()].into(),
            tenant: Some("acme".into()),
            attributes: [("floor".to_owned(), "3".to_owned())].into(),
            bounds: bounds.clone(),
            certificate: true,
            disabled: false,
            password: Some("$argon2id$…".into()),
            former_passwords: vec!["$6$…".into()],
            created: 5,
            revision: 7,
        };
        let rules: Vec<Rule> = vec!["allow read plant/%u/#".parse().unwrap(), "allow mint".parse().unwrap()];
        let token = Token {
            hash: [9; 32],
            user: "ann".into(),
            is_minted: true,
            parent: Some("p".into()),
            rules: rules.clone(),
            bounds: Bounds::default(),
            expires_at_us: Some(1),
            idle_us: Some(6),
            last_used_us: Some(7),
            note: "for the oven".to_owned(),
            created_at_us: 2,
            revision: 3,
        };
        let issuer = Issuer {
            keys_url: Some("https://id.example.org/keys".to_owned()),
            splits_roles: Some(true),
            uses_proxy: true,
            tenancy: Some(crate::security::Tenancy::Claimed("org.id".to_owned())),
            login: Some(crate::security::LoginService {
                url: "https://app.example.org/login".to_owned(),
                grace_us: 9,
            }),
            claims: crate::security::ClaimPaths {
                audience: vec!["azp".to_owned()],
                roles: vec!["a.b".to_owned()],
                role_values: [("7".to_owned(), "plant".to_owned())].into(),
                attributes: [("site".to_owned(), "c:d".to_owned())].into(),
            },
            issuer: "https://id.example.org".to_owned(),
            audience: "banyan".to_owned(),
            keys: "{}".to_owned(),
            roles: ["plant".into()].into(),
            claim_roles: ["news".into(), "chief".into()].into(),
            ca: Some("PEM".to_owned()),
            denied: ["stolen".into()].into(),
            not_before_us: Some(8),
            created: 1,
            revision: 2,
        };
        vec![
            SecurityRow::Settings(SecuritySettings {
                mode: Mode::Enforce,
                revision: 9,
                revoked: 8,
            }),
            SecurityRow::User("ann".into(), Some(Arc::new(user))),
            SecurityRow::User("bob".into(), Some(Arc::default())),
            SecurityRow::Role(
                "plant".into(),
                Some(Arc::new(Role {
                    rules,
                    revision: 4,
                    ..Role::default()
                })),
            ),
            SecurityRow::Token("k7m2q9xa".into(), Some(Arc::new(token))),
            SecurityRow::Issuer("idp".into(), Some(Arc::new(issuer))),
            SecurityRow::Issuer("old".into(), Some(Arc::default())),
            SecurityRow::LoginRouting(Some(Arc::default())),
            SecurityRow::LoginRouting(Some(Arc::new(LoginRouting {
                default: Some(("idp".into(), "https://app.example.org/login".to_owned())),
                retired: vec!["gone".into()],
            }))),
            SecurityRow::Tenant(
                "acme".into(),
                Some(Tenant {
                    is_suspended: true,
                    removed: 3,
                    removed_at_us: 4,
                }),
            ),
        ]
    }

    #[test]
    fn rows_come_back_as_they_went() {
        for row in rows() {
            assert_eq!(SecurityRow::parse(&row.key(), &row.value().unwrap()), Ok(row));
        }
        assert_eq!(SecurityRow::User("ann".into(), None).value(), None);
    }

    #[test]
    fn a_role_keeps_its_limits() {
        let limits = Limits {
            writes_per_s: NonZeroU64::new(10),
            ..Limits::default()
        };
        let row = SecurityRow::Role(
            "device".into(),
            Some(Arc::new(Role {
                limits,
                ..Role::default()
            })),
        );
        assert_eq!(SecurityRow::parse(&row.key(), &row.value().unwrap()), Ok(row));
    }

    #[test]
    fn other_bytes_are_refused() {
        for row in rows() {
            let (key, value) = (row.key(), row.value().unwrap());
            for length in 0..value.len() {
                assert!(SecurityRow::parse(&key, &value.slice(..length)).is_err());
            }
            let longer = Bytes::from([&value[..], &[0]].concat());
            assert!(SecurityRow::parse(&key, &longer).is_err());
            assert!(SecurityRow::parse(&key.slice(1..), &value).is_err());
        }
    }
}
