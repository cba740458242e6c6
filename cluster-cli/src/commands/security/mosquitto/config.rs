//! Reads `mosquitto.conf` with its included files.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use banyan_runtime::files::text;

use super::plugins::{self, ACL_FILE, DYNAMIC_FILE, PASSWORD_FILE};
use crate::error::CliError;

/// Largest file, bytes.
const BYTES_MAX: u64 = 256 << 20;
const INCLUDE_DEPTH_MAX: usize = 10;
/// Options that name the sources of users and rights.
pub(super) const SOURCES: [&str; 7] = [
    "password_file",
    "acl_file",
    "plugin",
    PASSWORD_FILE,
    ACL_FILE,
    DYNAMIC_FILE,
    "mount_point",
];

/// A line that is neither empty nor a comment.
#[derive(Debug, Clone)]
pub(super) struct Line {
    /// `FILE:NUMBER`
    pub(super) place: String,
    pub(super) text: String,
}

/// The options of a Mosquitto.
pub(super) struct Config {
    folder: PathBuf,
    /// The sources of users and rights that apply to all listeners.
    pub(super) global: Vec<Line>,
    /// Whether listeners can have further ones.
    pub(super) is_per_listener: bool,
    /// The other lines before the first `listener`, and then those from each.
    pub(super) sections: Vec<Vec<Line>>,
}

/// Some of the options. Of two with the same name, the later counts.
#[derive(Clone)]
pub(super) struct Options<'a>(pub(super) Vec<&'a Line>);

impl Config {
    pub(super) fn read(path: &Path) -> Result<Self, CliError> {
        let mut config = Self {
            folder: path.parent().unwrap_or(path).to_owned(),
            global: Vec::new(),
            is_per_listener: false,
            sections: vec![Vec::new()],
        };
        config.include(path, 0)?;
        plugins::resolve(&mut config)?;
        Ok(config)
    }

    fn include(&mut self, path: &Path, depth: usize) -> Result<(), CliError> {
        for line in lines(path)? {
            let is_option = !line.value().is_empty()
                && !line.value().starts_with('=')
                && line
                    .name()
                    .bytes()
                    .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'.'));
            match line.name() {
                name if !is_option && !name.starts_with("plugin_opt_") => {
                    return Err(line.error(
                        "this is not an option with a value; name the mosquitto.conf that Mosquitto runs with",
                    ));
                }
                "include_dir" if depth == INCLUDE_DEPTH_MAX => return Err(line.error("the folders include each other")),
                "include_dir" => {
                    let entries = self
                        .locate(&line)?
                        .read_dir()
                        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
                    let mut files: Vec<PathBuf> = entries.map_err(|error| line.error(error))?;
                    files.retain(|file| file.extension().is_some_and(|extension| extension == "conf"));
                    files.sort_by_key(|file| (file.as_os_str().to_ascii_lowercase(), file.clone()));
                    files.iter().try_for_each(|file| self.include(file, depth + 1))?;
                }
                "listener" => self.sections.push(vec![line]),
                _ => self.sections.last_mut().expect("the first section").push(line),
            }
        }
        Ok(())
    }

    /// The file that `line` names. A copy from a container or another machine has it beneath the folder of the configuration.
    pub(super) fn locate(&self, line: &Line) -> Result<PathBuf, CliError> {
        let named = PathBuf::from(line.value().replace('\\', "/"));
        let ends =
            (0..named.iter().count()).map(|skipped| self.folder.join(PathBuf::from_iter(named.iter().skip(skipped))));
        let found = ends
            .chain([named.clone()])
            .find(|path| path.try_exists().unwrap_or(true));
        found.ok_or_else(|| {
            line.error(format_args!(
                "{} does not exist; copy it beside the configuration",
                line.value()
            ))
        })
    }

    pub(super) fn all(&self) -> Options<'_> {
        Options(self.global.iter().chain(self.sections.iter().flatten()).collect())
    }

    /// The options of each listener, including the one that needs no line `listener`.
    pub(super) fn listeners(&self) -> Vec<Options<'_>> {
        let sections = self
            .sections
            .iter()
            .map(|section| Options(self.global.iter().chain(section).collect()));
        sections
            .filter(|options| self.sections.len() == 1 || options.is_listener())
            .collect()
    }

    /// The options that decide about users and rights: those of all listeners, or of the one at `port`.
    pub(super) fn security(&self, port: Option<u16>) -> Result<Options<'_>, CliError> {
        let usage = |text: &str| Err(CliError::Usage(text.to_owned()));
        if !self.is_per_listener {
            return port.map_or(Ok(self.all()), |_| {
                usage("--listener: all listeners of this configuration have the same users; leave it out")
            });
        }
        let mut listeners = self.listeners();
        listeners
            .retain(|options| !options.is_http_api() && port.is_none_or(|port| options.port() == port.to_string()));
        let Some(first) = listeners.first() else {
            return usage("--listener: no listener has this port");
        };
        let is_shared = |name: &&str| listeners.iter().all(|other| other.values(name) == first.values(name));
        let admits_alike = |other: &Options<'_>| other.is_true("allow_anonymous") == first.is_true("allow_anonymous");
        if !SOURCES.iter().all(is_shared) || !listeners.iter().all(admits_alike) {
            return usage(
                "the listeners have different users or rights, and a cluster has one set of them; choose it with --listener PORT",
            );
        }
        // Sources before the first listener count too, unless they belong to a listener of their own.
        let before = Options(self.sections[0].iter().collect());
        let is_common =
            |line: &&Line| !before.is_listener() && self.sections.len() > 1 && SOURCES.contains(&line.name());
        let common = before.0.iter().copied().filter(is_common);
        Ok(Options(
            common
                .chain(listeners.iter().flat_map(|options| options.0.clone()))
                .collect(),
        ))
    }
}

impl<'a> Options<'a> {
    pub(super) fn get(&self, name: &str) -> Option<&'a Line> {
        self.0.iter().rfind(|line| line.name() == name).copied()
    }

    pub(super) fn value(&self, name: &str) -> Option<&'a str> {
        self.get(name).map(Line::value)
    }

    /// The values of all lines with this name.
    pub(super) fn values(&self, name: &str) -> BTreeSet<&'a str> {
        let lines = self.0.iter().filter(|line| line.name() == name);
        lines.map(|line| line.value()).collect()
    }

    /// Whether this listener serves Mosquitto's own HTTP API, and not MQTT.
    pub(super) fn is_http_api(&self) -> bool {
        self.value("protocol") == Some("http_api")
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        matches!(self.value(name).map(|value| first_word(value).0), Some("true" | "1"))
    }

    pub(super) fn is_listener(&self) -> bool {
        ["listener", "port", "bind_address"]
            .iter()
            .any(|name| self.get(name).is_some())
    }

    pub(super) fn port(&self) -> &'a str {
        first_word(self.value("listener").or(self.value("port")).unwrap_or("1883")).0
    }
}

impl Line {
    /// The first word, with the present names for former ones.
    pub(super) fn name(&self) -> &str {
        match first_word(&self.text).0 {
            "auth_plugin" => "plugin",
            "auth_opt_password_file" => PASSWORD_FILE,
            "auth_opt_acl_file" => ACL_FILE,
            "auth_opt_config_file" => DYNAMIC_FILE,
            name => name,
        }
    }

    pub(super) fn value(&self) -> &str {
        first_word(&self.text).1
    }

    pub(super) fn renamed(&self, name: &str) -> Self {
        Self {
            place: self.place.clone(),
            text: format!("{name} {}", self.value()),
        }
    }

    /// Does not quote the line, which may contain a password.
    pub(super) fn error(&self, reason: impl Display) -> CliError {
        CliError::Usage(format!("{}: {reason}", self.place))
    }
}

/// Place and name, without the value.
impl Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.name())
    }
}

/// The first word of `text`, and the rest.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    text.split_once([' ', '\t'])
        .map_or((text, ""), |(word, rest)| (word, rest.trim_ascii()))
}

pub(super) fn read(path: &Path) -> Result<String, CliError> {
    text::read(path, BYTES_MAX).map_err(|error| CliError::Usage(format!("{}: {error}", path.display())))
}

pub(super) fn lines(path: &Path) -> Result<Vec<Line>, CliError> {
    let text = read(path)?;
    let numbered = (1..).zip(text.lines().flat_map(|line| line.split('\r')).map(str::trim_ascii));
    let used = numbered.filter(|(_, text)| !text.is_empty() && !text.starts_with('#'));
    Ok(used
        .map(|(number, text)| Line {
            place: format!("{}:{number}", path.display()),
            text: text.to_owned(),
        })
        .collect())
}
