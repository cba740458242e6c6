//! The `publisher` of commands, records and messages: a [qualified](crate::tenant) client identifier, or over HTTP the name of a user.
//!
//! A client chooses its identifier, so the node adds the user after U+0000,
//! which neither name can contain:
//!
//! | field | user |
//! |---|---|
//! | `NAME` | none, or not known |
//! | `NAME` U+0000 | `NAME` |
//! | `NAME` U+0000 `USER` | `USER` |
//! | `NAME` U+0000 U+0000 | none. `NAME` begins with `$`, as the cluster's own publishers do |
//! | `$alert/NAME` U+0000 U+0000 U+0000 | none: an alert has written it. No version has stored this form for a client |

use bytes::Bytes;

use crate::tenant::Qualified;

/// The publisher of a source's messages is this and its name. No client can have it.
pub const SOURCE_PREFIX: &str = "$source/";

/// The field of an alert is its name between these.
const ALERT: [&str; 2] = ["$alert/", "\0\0\0"];

const SEPARATOR: u8 = 0;

/// The field for the client `client_id` of `user`.
#[must_use]
pub fn sign(client_id: &[u8], user: Option<&str>) -> Bytes {
    let name = Qualified::of_bytes(client_id).name;
    let signature = match user {
        Some(user) if user == name => "",
        Some(user) => user,
        None if name.starts_with('$') => "\0",
        None => return Bytes::copy_from_slice(client_id),
    };
    [client_id, &[SEPARATOR], signature.as_bytes()].concat().into()
}

/// The qualified client identifier.
#[must_use]
pub fn client_id(publisher: &[u8]) -> &[u8] {
    publisher.split(|byte| *byte == SEPARATOR).next().unwrap_or(publisher)
}

/// The publisher as its client has written it.
#[must_use]
pub fn name(publisher: &[u8]) -> &str {
    Qualified::of_bytes(client_id(publisher)).name
}

/// The user that the node has authenticated.
#[must_use]
pub fn user(publisher: &[u8]) -> Option<&str> {
    match publisher.get(client_id(publisher).len() + 1..)? {
        [] => Some(name(publisher)),
        [SEPARATOR, ..] => None,
        user => str::from_utf8(user).ok(),
    }
}

/// The field for the alert `name`.
pub(crate) fn of_alert(name: &str) -> Bytes {
    ALERT.join(name).into()
}

/// The name of the alert whose field it is.
pub(crate) fn alert(publisher: &[u8]) -> Option<&str> {
    let name = publisher.strip_prefix(ALERT[0].as_bytes())?;
    str::from_utf8(name.strip_suffix(ALERT[1].as_bytes())?).ok()
}

/// Whether a node has marked it as that of a client.
pub(crate) fn is_signed(publisher: &[u8]) -> bool {
    publisher.contains(&SEPARATOR)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tenant::qualify;

    #[test]
    fn no_client_has_the_field_of_an_alert() {
        let field = of_alert("a");
        assert_eq!(
            (alert(&field), name(&field), user(&field)),
            (Some("a"), "$alert/a", None)
        );
        for field in [
            "$alert/a".into(),
            sign(b"$alert/a", None),
            sign(b"$alert/a", Some("$alert/a")),
        ] {
            assert_eq!(alert(&field), None);
        }
    }

    #[test]
    fn a_field_returns_its_parts() {
        for tenant in [None, Some("t")] {
            for (client, signer) in [("a", None), ("a", Some("a")), ("admin", Some("b")), ("$sink/s", None)] {
                let id = qualify(tenant, client).into_bytes();
                let field = sign(&id, signer);
                assert_eq!(
                    (client_id(&field), name(&field), user(&field)),
                    (&id[..], client, signer)
                );
                assert_eq!(is_signed(&field), (client, signer) != ("a", None));
            }
        }
    }
}
