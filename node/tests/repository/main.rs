//! Checks of the repository's own files. They start no node.

mod mqtt_statements;
mod settings_page;
mod structure;

use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}
