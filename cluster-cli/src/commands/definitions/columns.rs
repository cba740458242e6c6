//! The meaning of the columns of `user import`. An unknown column is an attribute, unless it is probably meant as something else: a user
//! with the attribute `enabled=false` could still log in.

use banyan_core::spelling::{is_same, meant};

/// The settings that a column can hold, each with the other names of such a column.
const SETTINGS: [(&str, &[&str]); 8] = [
    ("password", &[]),
    ("password_hash", &[]),
    ("roles", &["role"]),
    ("tenant", &[]),
    ("client_ids", &["client_id"]),
    ("networks", &["network"]),
    ("certificate", &[]),
    ("disabled", &[]),
];
/// A column that begins with this is an attribute, whatever follows.
const ATTRIBUTE_PREFIX: &str = "attributes.";
/// A column with one of these in its name never becomes an attribute, because attributes are shown.
const SECRET_WORDS: &str = "passw passphrase pwd psk kennwort secret token hash credential apikey privatekey";
/// The words of other systems for whether a user may log in.
const STATUS_WORDS: &str = "enabled disabled active inactive activated deactivated locked blocked suspended banned revoked \
                            deleted expired canlogin aktiv inaktiv gesperrt";
/// Their words for other settings.
const SYNONYMS: [(&str, &str); 4] = [
    ("cert", "certificate"),
    ("mandant", "tenant"),
    ("admin", "roles"),
    ("superuser", "roles"),
];
/// The words that do not change the meaning of a name, at its beginning and at its end.
const PREFIXES: [&str; 7] = ["is", "has", "user", "account", "login", "allowed", "mqtt"];
const SUFFIXES: [&str; 6] = ["id", "ids", "name", "names", "list", "flag"];

/// The content of a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Column<'a> {
    Setting(&'static str),
    /// The attribute that it names explicitly.
    Attribute(&'a str),
    /// The attribute with its name, unless there is a [`doubt`].
    Other(&'a str),
}

impl<'a> Column<'a> {
    pub(super) fn of(name: &'a str) -> Self {
        if let Some(attribute) = name.strip_prefix(ATTRIBUTE_PREFIX) {
            return Self::Attribute(attribute);
        }
        let named = setting_names().find(|(own, _)| is_same(own, name));
        named.map_or(Self::Other(name), |(_, setting)| Self::Setting(setting))
    }
}

/// Each name of a column, with its setting.
fn setting_names() -> impl Iterator<Item = (&'static str, &'static str)> {
    SETTINGS.into_iter().flat_map(|(setting, others)| {
        let names = others.iter().copied().chain([setting]);
        names.map(move |name| (name, setting))
    })
}

/// Why the column `name` with these `cells` should not become an attribute, and what to write instead.
pub(super) fn doubt(name: &str, cells: &[&str]) -> Option<String> {
    let letters = String::from_iter(name.to_lowercase().chars().filter(|letter| letter.is_alphanumeric()));
    let is_password = meant(&letters, ["password"]).is_some() || letters == "pass" || letters == "pw";
    if is_password || SECRET_WORDS.split(' ').any(|word| letters.contains(word)) {
        return Some(format!(
            "the column `{name}` seems to be secret, and would be shown as an attribute: add --password-column or --skip with its name"
        ));
    }
    let is_status = |cell: &&str| STATUS_WORDS.split_whitespace().any(|word| is_same(word, cell));
    let are_flags = cells.iter().all(|cell| matches!(*cell, "0" | "1" | "true" | "false"));
    let mut stems = stems(&letters).into_iter();
    let setting = stems.find_map(|stem| match stem {
        "status" | "state" => (are_flags || cells.iter().any(is_status)).then_some("disabled"),
        _ => resembled(stem),
    });
    let advice = match setting {
        Some("disabled") => "name it `disabled`, with true for each user that must not log in".to_owned(),
        Some(setting) => format!("did you mean `{setting}`? Then rename it"),
        // The names would come from another column.
        None if meant(&letters, ["username"]).is_some() && letters != "username" => {
            "did you mean `username`? Then rename it".to_owned()
        }
        None => return None,
    };
    Some(format!(
        "the column `{name}` would only become an attribute: {advice}. For an attribute, name it `{ATTRIBUTE_PREFIX}{name}`; \
         to leave it out, add --skip with its name"
    ))
}

/// `letters`, also without a prefix and a suffix.
fn stems(letters: &str) -> Vec<&str> {
    let mut stems = vec![letters];
    stems.extend(PREFIXES.iter().filter_map(|prefix| letters.strip_prefix(prefix)));
    for stem in stems.clone() {
        stems.extend(SUFFIXES.iter().filter_map(|suffix| stem.strip_suffix(suffix)));
    }
    stems
}

/// The setting for which `stem` is a misspelling or another word.
fn resembled(stem: &str) -> Option<&'static str> {
    let of_status = STATUS_WORDS.split_whitespace().map(|word| (word, "disabled"));
    let mut names = setting_names().chain(SYNONYMS).chain(of_status);
    // A word with another first letter is no typing error: `pole`, `docked`.
    let is_near = |name: &str| name.chars().next() == stem.chars().next() && meant(stem, [name]).is_some();
    names.find(|(name, _)| is_near(name)).map(|(_, setting)| setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_misses_name_their_setting() {
        for (setting, names) in [
            (
                "disabled",
                "enabled,Enable,active,isActive,Enabled?,account locked,disable,is_disabled,Aktiv,user status",
            ),
            ("tenant", "tennant,tenants,tenant_id,Tenant Name,tenat"),
            ("roles", "rolles,user_role,role_name,is_superuser"),
            ("client_ids", "clinet_id,mqtt_client_id"),
            ("networks", "allowed_networks,netwrok"),
            ("certificate", "cert,certifcate"),
            ("username", "usernmae"),
        ] {
            for name in names.split(',') {
                let doubt = doubt(name, &["Blocked"]).unwrap_or_default();
                assert!(doubt.contains(&format!("`{setting}`")), "{name}: {doubt}");
            }
        }
    }

    #[test]
    fn ordinary_attributes_pass() {
        let names = "city,customer,name,username,id,serial,site,state,status,pole,room,active_power,location,device_id,owner,group";
        for name in names.split(',') {
            assert_eq!(doubt(name, &["Texas"]), None);
        }
    }
}
