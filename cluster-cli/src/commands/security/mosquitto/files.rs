//! Accounts from `password_file` and `acl_file`.

use std::collections::BTreeMap;

use banyan_api::security::UserSettings;
use banyan_security::is_usable_hash;

use super::acl::{Acls, Entry};
use super::config::{Line, first_word};
use super::differences::Differences;
use super::plan::Accounts;
use crate::error::CliError;

/// A line `topic` or `pattern`.
struct Access {
    entry: Entry,
    reads: bool,
    writes: bool,
}

/// An ACL file.
#[derive(Default)]
pub(super) struct AclFile {
    anonymous: Vec<Access>,
    users: BTreeMap<String, Vec<Access>>,
    patterns: Vec<Access>,
}

impl AclFile {
    /// Any mistake is an error, because the line may be meant to deny something.
    pub(super) fn parse(lines: &[Line]) -> Result<Self, CliError> {
        let (mut file, mut user) = (Self::default(), None);
        for line in lines {
            match (line.name(), user) {
                ("user", _) if !line.value().is_empty() => {
                    user = Some(line.value());
                    file.users.entry(line.value().to_owned()).or_default();
                }
                // Mosquitto compares these files with the topics of messages, and none begins like that.
                ("pattern" | "topic", _) if Access::topics_of(line)?.1.starts_with("$share/") => {}
                ("pattern", _) => file.patterns.push(Access::parse(line)?),
                ("topic", None) => file.anonymous.push(Access::parse(line)?),
                ("topic", Some(user)) => file
                    .users
                    .entry(user.to_owned())
                    .or_default()
                    .push(Access::parse(line)?),
                _ => return Err(line.error("write `user NAME`, or begin the line with `topic` or `pattern`")),
            }
        }
        for list in file.users.values_mut().chain([&mut file.anonymous, &mut file.patterns]) {
            list.sort_by_key(|access| access.entry.allows);
        }
        Ok(file)
    }

    /// The lines of the user come before all patterns, and in each of the two the denials come first.
    fn of(&self, user: Option<&str>) -> Acls<'_> {
        let own = user.map_or(Some(&self.anonymous), |user| self.users.get(user));
        // Mosquitto applies no pattern at all to such a name.
        let patterns = user
            .is_none_or(|user| !user.contains(['+', '#']))
            .then_some(&self.patterns);
        let entries = |is_about: fn(&&Access) -> bool| {
            own.into_iter()
                .chain(patterns)
                .flatten()
                .filter(is_about)
                .map(|access| &access.entry)
                .collect()
        };
        Acls {
            send: entries(|access| access.writes),
            receive: entries(|access| access.reads),
            subscribe: None,
        }
    }
}

impl Access {
    /// The kind of access in `line`, and its topics.
    fn topics_of(line: &Line) -> Result<(&str, &str), CliError> {
        match first_word(line.value()) {
            (topics, "") => Ok(("readwrite", topics)),
            both @ ("read" | "write" | "readwrite" | "deny", _) => Ok(both),
            (other, _) => Err(line.error(format_args!("`{other}` is not read, write, readwrite or deny"))),
        }
    }

    fn parse(line: &Line) -> Result<Self, CliError> {
        let (access, topics) = Self::topics_of(line)?;
        let entry = Entry {
            source: line.place.clone(),
            allows: access != "deny",
            topics: topics.parse().map_err(|error| line.error(error))?,
            is_pattern: line.name() == "pattern",
        };
        Ok(Self {
            entry,
            reads: access != "write",
            writes: access != "read",
        })
    }
}

/// Adds the users of the password file and of `acl`. Without an ACL file, every client may do everything.
pub(super) fn add_accounts(passwords: &[Line], acl: Option<&AclFile>, accounts: &mut Accounts) {
    let [topics, status] = &Entry::everything("no acl_file");
    let acls = |user: Option<&str>| {
        acl.map_or_else(
            || Acls {
                send: vec![topics],
                receive: vec![topics, status],
                subscribe: None,
            },
            |file| file.of(user),
        )
    };
    let mut users: BTreeMap<_, _> = acl
        .iter()
        .flat_map(|file| file.users.keys())
        .map(|name| (name.as_str(), None))
        .collect();
    users.extend(hashes(passwords, &mut accounts.differences));
    for (name, hash) in users {
        let settings = UserSettings {
            password_hash: hash.map(str::to_owned),
            ..UserSettings::default()
        };
        accounts.add_user(name, settings, None, &acls(Some(name)));
    }
    accounts.add_anonymous(&acls(None));
}

fn hashes<'a>(lines: &'a [Line], differences: &mut Differences) -> BTreeMap<&'a str, Option<&'a str>> {
    let mut hashes = BTreeMap::new();
    for line in lines {
        let Some((name, hash)) = line
            .text
            .split_once(':')
            .map(|(name, hash)| (name.trim_ascii(), hash.trim_ascii()))
        else {
            differences.add(&line.place, "left out: the line is not NAME:HASH", None);
            continue;
        };
        if !is_usable_hash(hash) {
            differences.add(
                &line.place,
                "left out: no hash follows the first colon; `mosquitto_passwd -U` converts plain passwords",
                Some(name),
            );
        } else if hashes
            .insert(name, Some(hash))
            .is_some_and(|former| former != Some(hash))
        {
            differences.add(
                &line.place,
                "the user has two passwords; remove one of its lines",
                Some(name),
            );
            hashes.insert(name, None);
        }
    }
    hashes
}
