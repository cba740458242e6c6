//! Programs and folders of the build that contains the running test.

use std::path::{Path, PathBuf};

/// The folder of the programs, such as `target/debug`. cargo puts test programs into `build/PACKAGE/HASH/out` below it.
///
/// # Panics
/// If the running program was not started from such a folder.
pub fn folder() -> PathBuf {
    let test = std::env::current_exe().expect("the path of the test program");
    let build = test.ancestors().find(|folder| folder.ends_with("build"));
    let folder = build.and_then(Path::parent);
    folder.expect("a test program below `build`").to_path_buf()
}

/// The node under test. cargo builds it before the integration tests of its package.
pub fn banyan() -> PathBuf {
    folder().join("banyan")
}

/// The folder for temporary files that cargo creates for integration tests: `CARGO_TARGET_TMPDIR`.
///
/// # Panics
/// As [`folder`].
pub fn temporary_folder() -> PathBuf {
    folder().parent().expect("the target folder").join("tmp")
}
