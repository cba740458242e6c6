//! Texts that the file of definitions names, and does not contain.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use banyan_api::record::encode_base64;
use banyan_runtime::files::{private, secret, text};
use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use serde::Deserialize;
use serde_json::Value;

/// How a reference is written.
const FORM: &str = r#"{ file = "PATH" } or { env = "NAME" }"#;

/// The place of a text.
#[derive(Clone)]
pub(super) enum Reference {
    File {
        path: PathBuf,
        may_generate: bool,
    },
    Variable(String),
    /// A cell of a table.
    Given(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    file: Option<PathBuf>,
    env: Option<String>,
    #[serde(default)]
    generate: bool,
}

impl Reference {
    /// Files are relative to `folder`. The error does not repeat `written`, which may be the secret itself.
    pub(super) fn parse(written: &Value, folder: &Path) -> Result<Self, String> {
        let written = Written::deserialize(written).ok().filter(|_| written.is_object());
        match written.map(|written| (written.file, written.env, written.generate)) {
            Some((Some(path), None, may_generate)) => Ok(Self::File {
                path: folder.join(path),
                may_generate,
            }),
            Some((None, Some(name), false)) => Ok(Self::Variable(name)),
            _ => Err(format!(
                "write {FORM}, so that the file contains no secret. With generate = true, a missing file gets a random one"
            )),
        }
    }

    /// Whether its file or variable does not exist. A file that cannot be read is not absent.
    pub(super) fn is_absent(&self) -> bool {
        match self {
            Self::File { path, .. } => matches!(path.try_exists(), Ok(false)),
            Self::Variable(name) => std::env::var_os(name).is_none_or(|value| value.is_empty()),
            Self::Given(_) => false,
        }
    }

    /// Whether its file is missing, and [`generate`](Self::generate) would create it.
    pub(super) fn is_to_generate(&self) -> bool {
        matches!(self, Self::File { path, may_generate: true } if !path.exists())
    }

    /// Its file, if [`generate`](Self::generate) would create it.
    pub(super) fn file_to_generate(&self) -> Option<&Path> {
        match self {
            Self::File { path, .. } if self.is_to_generate() => Some(path),
            _ => None,
        }
    }

    /// Creates its file, if that is due. `key` is the last key of its member.
    pub(super) fn generate(&self, key: &str) -> Result<(), String> {
        let Some(path) = self.file_to_generate() else {
            return Ok(());
        };
        let secret = new_secret(key);
        write_privately(path, format!("{secret}\n").as_bytes()).map_err(|error| format!("{}: {error}", path.display()))
    }

    /// The text for a member whose last key is `key`.
    pub(super) fn read(&self, key: &str) -> Result<String, String> {
        match self {
            Self::Given(text) => Ok(text.clone()),
            Self::Variable(name) => {
                let value = std::env::var(name).ok().filter(|value| !value.is_empty());
                value.ok_or_else(|| format!("set the environment variable {name}"))
            }
            Self::File { path, .. } => match key {
                "ca" | "certificate" | "key" | "keys" | "map" => {
                    text::read(path, text::SMALL_BYTES_MAX).map_err(|error| error.to_string())
                }
                _ => secret::line_in(path).map_err(|error| error.to_string()),
            }
            .map_err(|error| format!("{}: {error}", path.display())),
        }
    }
}

/// A random secret for a member whose last key is `key`.
pub(super) fn new_secret(key: &str) -> String {
    match key {
        "secret" | "login_secret" => format!("whsec_{}", encode_base64(new_password().as_bytes())),
        _ => new_password(),
    }
}

pub(super) fn new_password() -> String {
    generate_password(&SystemRandom)
}

/// Replaces the file at once, and returns when it is on disk: a secret must not reach the cluster before that.
pub(super) fn write_privately(path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let (folder, partial) = (
        folder.unwrap_or(Path::new(".")),
        crate::checkpoint::with_suffix(path, ".partial"),
    );
    std::fs::create_dir_all(folder)?;
    let mut file = private::create(&partial)?;
    file.write_all(content)?;
    file.sync_all()?;
    std::fs::rename(partial, path)?;
    std::fs::File::open(folder)?.sync_all()
}
