//! The users, roles, links and settings that stand for a Mosquitto.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::security::UserSettings;
use banyan_core::limits::{SECURITY_ROLES_MAX, SECURITY_USERS_MAX};
use banyan_core::security::{EVERYONE, LITERAL, is_user_name};
use banyan_security::is_reserved_name;
use serde_json::json;

use super::acl::{Acls, Translation};
use super::bridges::{self, Link};
use super::config::{self, Config, Line, Options};
use super::differences::Differences;
use super::files::{self, AclFile};
use super::plugins::{ACL_FILE, DYNAMIC_FILE, PASSWORD_FILE};
use super::roles::{self, Account, Roles};
use super::settings::{self, Settings};
use super::{Mosquitto, dynamic};
use crate::commands::link;
use crate::error::CliError;
use crate::output::{Output, counted, printable};

pub(super) struct Plan {
    /// The files with users and rights, where they were found.
    files: Vec<String>,
    pub(super) settings: Settings,
    pub(super) roles: Roles,
    pub(super) users: BTreeMap<String, UserSettings>,
    pub(super) links: Vec<Link>,
    pub(super) differences: Differences,
}

/// Collects the clients of Mosquitto's files.
#[derive(Default)]
pub(super) struct Accounts {
    /// Whether the common name of a certificate is the user name.
    by_certificate: bool,
    /// Without a source of passwords, Mosquitto accepts any.
    checks_passwords: bool,
    has_acls: bool,
    /// Whether the user name replaces the client identifier.
    name_is_client_id: bool,
    client_id_prefix: Option<String>,
    users: BTreeMap<String, Account>,
    /// The rules of anonymous clients; `None` unless they are imported.
    anonymous: Option<Vec<String>>,
    pub(super) differences: Differences,
}

impl Plan {
    pub(super) fn new(command: &Mosquitto) -> Result<Self, CliError> {
        let config = Config::read(&command.file)?;
        let options = config.security(command.listener)?;
        let mut accounts = Accounts::new(&config, &options, command.anonymous)?;
        let files = accounts.read(&config, &options)?;
        if let Some(port) = command.listener {
            accounts.differences.add(
                "--listener",
                format_args!("the users and rights of listener {port} apply at all listeners"),
                None,
            );
        }
        let mut settings = settings::translate(&config, command.anonymous, &mut accounts.differences);
        if accounts.by_certificate || command.anonymous && !accounts.checks_passwords {
            settings.insert("ignore_wrong_logins", json!(true));
        }
        // Mosquitto checks a will only when it publishes it.
        if accounts.has_acls {
            settings.insert("ignore_forbidden_wills", json!(true));
        }
        let mut roles = roles::assign(&mut accounts.users);
        // Besides `admin` and `everyone`, and an administrator.
        if roles.len() + 2 > SECURITY_ROLES_MAX || accounts.users.len() >= SECURITY_USERS_MAX {
            return Err(CliError::Failed(format!(
                "{} users need {} roles, and a cluster has at most {SECURITY_USERS_MAX} and {SECURITY_ROLES_MAX}; let more users have rules of the same form",
                accounts.users.len(),
                roles.len()
            )));
        }
        roles.extend(accounts.anonymous.map(|rules| (EVERYONE.to_owned(), rules)));
        for rule in roles.values().flatten().filter(|rule| rule.contains(LITERAL)) {
            let reason = "a level that begins with \\ is taken literally, as at Mosquitto; the wildcards are + and #";
            accounts.differences.add("rules", reason, Some(rule));
        }
        let users = accounts
            .users
            .into_iter()
            .map(|(name, account)| (name, account.settings))
            .collect();
        Ok(Self {
            files,
            settings,
            roles,
            users,
            links: bridges::translate(&config, &mut accounts.differences),
            differences: accounts.differences,
        })
    }

    pub(super) fn print(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        let Self {
            files,
            settings,
            roles,
            users,
            links,
            differences,
        } = self;
        if output.is_json() {
            let users = BTreeMap::from_iter(users.iter().map(|(name, user)| {
                (
                    name,
                    UserSettings {
                        password_hash: None,
                        ..user.clone()
                    },
                )
            }));
            return output.json(&json!({ "files": files, "settings": settings, "roles": roles, "users": users, "links": links, "differences": differences }));
        }
        let mut lines = Vec::from_iter(files.iter().map(|file| format!("Read {file}")));
        lines.push(format!(
            "{} with {}:",
            counted(users.len() as u64, "user"),
            counted(roles.len() as u64, "role")
        ));
        for (role, rules) in roles {
            let mut holders = users
                .iter()
                .filter(|(_, user)| user.roles.contains(role))
                .map(|(name, _)| name);
            lines.push(match (holders.next(), holders.count()) {
                (None, _) => format!("  {role}"),
                (Some(first), 0) => format!("  {role}, for {first}"),
                (Some(first), more) => format!("  {role}, for {first} and {more} more"),
            });
            lines.extend(rules.iter().map(|rule| format!("    {rule}")));
        }
        if !links.is_empty() {
            lines.extend([String::new(), format!("{}:", counted(links.len() as u64, "link"))]);
        }
        lines.extend(links.iter().map(|one| {
            let (way, filters) = (if one.kind == "sink" { "to" } else { "from" }, one.filters.join(" "));
            let options = link::summary(&one.mqtt)
                .map(|text| format!(" ({text})"))
                .unwrap_or_default();
            format!("  {} {}: {filters} {way} {}{options}", one.kind, one.name, one.url)
        }));
        lines.extend([String::new(), "Settings for each node:".to_owned()]);
        lines.extend(settings.iter().map(|(name, value)| format!("  {name} = {value}")));
        lines.extend([
            String::new(),
            format!("Differences from Mosquitto: {}", differences.0.len()),
        ]);
        lines.extend(differences.lines().map(|line| format!("  {line}")));
        lines.iter().try_for_each(|line| output.line(&printable(line)))
    }
}

impl Accounts {
    fn new(config: &Config, options: &Options<'_>, with_anonymous: bool) -> Result<Self, CliError> {
        let is_ever = |name| options.0.iter().any(|line| Options(vec![line]).is_true(name));
        let mut accounts = Self {
            by_certificate: is_ever("use_identity_as_username"),
            name_is_client_id: is_ever("use_username_as_clientid"),
            client_id_prefix: config.all().value("clientid_prefixes").map(str::to_owned),
            anonymous: with_anonymous.then(Vec::new),
            ..Self::default()
        };
        let admits_anonymous =
            options.is_true("allow_anonymous") || options.get("allow_anonymous").is_none() && !options.is_listener();
        match (admits_anonymous, with_anonymous) {
            (true, false) => accounts.differences.add(
                "allow_anonymous",
                "anonymous clients are left out, also those that send a name which no password file checks; --anonymous gives their rights to all clients",
                None,
            ),
            (false, true) => {
                return Err(CliError::Usage(
                    "--anonymous: the configuration has no `allow_anonymous true`".to_owned(),
                ));
            }
            _ => {}
        }
        if accounts.by_certificate {
            accounts.differences.add("use_identity_as_username", "only users that the files name are imported; `banyanctl issuer set --client-ca` admits all certificates", None);
        }
        Ok(accounts)
    }

    /// Reads the files that `options` name, and returns their paths.
    fn read(&mut self, config: &Config, options: &Options<'_>) -> Result<Vec<String>, CliError> {
        const ADVICE: &str = "to go on without it, remove this line from a copy of the file";
        if let Some(line) = options.get("plugin") {
            return Err(line.error(format_args!(
                "this plugin cannot be imported, and may limit rights; {ADVICE}"
            )));
        }
        if let Some(line) = options.get("mount_point") {
            return Err(line.error(format_args!(
                "there are no mount points, so its clients would reach other topics; {ADVICE}"
            )));
        }
        let mut files = Vec::new();
        let mut locate = |line: &Line| {
            config
                .locate(line)
                .inspect(|path| files.push(path.display().to_string()))
        };
        let only = |names: &[&str]| {
            let mut lines = names.iter().filter_map(|name| options.get(name));
            let paths = names.iter().flat_map(|name| options.values(name));
            match (lines.next(), BTreeSet::from_iter(paths).len() > 1) {
                (Some(line), true) => Err(line.error(format_args!("another file of this kind applies too; {ADVICE}"))),
                (line, _) => Ok(line),
            }
        };
        let (passwords, acl) = (only(&[PASSWORD_FILE, "password_file"])?, only(&[ACL_FILE, "acl_file"])?);
        let dynamic = only(&[DYNAMIC_FILE])?;
        self.checks_passwords = dynamic.or(passwords).is_some();
        self.has_acls = dynamic.or(acl).is_some();
        match (dynamic, passwords.or(acl)) {
            (Some(_), Some(line)) => {
                return Err(line.error(format_args!(
                    "this file cannot be combined with dynamic security; {ADVICE}"
                )));
            }
            (Some(file), None) => dynamic::add_accounts(&locate(file)?, self)?,
            (None, _) => {
                let passwords = passwords.map(|line| config::lines(&locate(line)?)).transpose()?;
                let acl = acl
                    .map(|line| AclFile::parse(&config::lines(&locate(line)?)?))
                    .transpose()?;
                files::add_accounts(&passwords.unwrap_or_default(), acl.as_ref(), self);
            }
        }
        Ok(files)
    }

    pub(super) fn has_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    /// `client_id` is the only identifier with which the user may connect.
    pub(super) fn add_user(
        &mut self,
        name: &str,
        mut settings: UserSettings,
        client_id: Option<&str>,
        acls: &Acls<'_>,
    ) {
        let obstacle = if !is_user_name(name) || is_reserved_name(name) {
            Some("a name has at most 256 bytes, and does not begin with bnyn_, eyJ or sync:")
        } else if client_id.is_some_and(|id| id.ends_with('*')) {
            Some("a * at the end of a client identifier would stand for any rest")
        } else {
            (settings.password_hash.is_none() && !self.by_certificate).then_some("no usable password")
        };
        if let Some(obstacle) = obstacle {
            return self
                .differences
                .add("users", format_args!("left out: {obstacle}"), Some(name));
        }
        let mut translation = Translation {
            user: Some(name),
            client_id: self.name_is_client_id.then_some(name).or(client_id),
            differences: &mut self.differences,
        };
        let rules = translation.rules(acls);
        // `%c` has a value only if the user is limited to client identifiers, be it to all.
        let any = rules
            .iter()
            .any(|(_, filter)| filter.as_str().contains("%c"))
            .then_some("");
        let pattern = self
            .client_id_prefix
            .as_deref()
            .or(any)
            .map(|prefix| format!("{prefix}*"));
        settings.client_ids = client_id.map(str::to_owned).or(pattern).map(|id| vec![id]);
        settings.certificate = self.by_certificate;
        settings.password = settings.password_hash.is_none().then_some(None);
        self.users.insert(name.to_owned(), Account { settings, rules });
    }

    pub(super) fn add_anonymous(&mut self, acls: &Acls<'_>) {
        if let Some(rules) = &mut self.anonymous {
            let mut translation = Translation {
                user: None,
                client_id: None,
                differences: &mut self.differences,
            };
            rules.extend(
                translation
                    .rules(acls)
                    .iter()
                    .map(|(head, filter)| roles::rule_text(head, filter.as_str())),
            );
        }
    }
}
