//! A directory of snapshots that are named by their time, for `snapshot save --keep`.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use banyan_api::timestamp::format_utc;

/// The form of a name; each 0 stands for a digit. Files with other names are never deleted.
const FORM: &str = "banyan-00000000-000000.snapshot";

/// The file for a snapshot that begins now.
pub(super) fn next_file(directory: &Path) -> PathBuf {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let digits: String = format_utc(now.as_secs() * 1_000_000)
        .matches(char::is_numeric)
        .collect();
    directory.join(format!("banyan-{}-{}.snapshot", &digits[..8], &digits[8..14]))
}

/// Deletes the snapshots before `saved` until `count` are left with it, and the parts of interrupted ones. Returns the names of the
/// earlier snapshots that stay.
pub(super) fn keep_newest(directory: &Path, saved: &Path, count: usize) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().into_string());
    }
    let is_of_series = |name: &str| {
        name.trim_end_matches(".part")
            .replace(|c: char| c.is_ascii_digit(), "0")
            == FORM
    };
    names.retain(|name| is_of_series(name) && directory.join(name).as_path() < saved);
    names.sort();
    let mut kept = Vec::new();
    for name in names.into_iter().rev() {
        match name.len() == FORM.len() && kept.len() + 1 < count {
            true => kept.push(name),
            false => fs::remove_file(directory.join(name))?,
        }
    }
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_of_the_series_are_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let files = [
            ("banyan-20200101-030000.snapshot", false),
            ("banyan-20200102-030000.snapshot", true),
            ("banyan-20200103-030000.snapshot.part", false),
            ("banyan-1.snapshot", true),
            // The clock may be wrong now.
            ("banyan-99990101-030000.snapshot", true),
        ];
        for (name, _) in files {
            fs::write(directory.path().join(name), "").unwrap();
        }
        let saved = next_file(directory.path());
        assert_eq!(saved.file_name().unwrap().len(), FORM.len());
        assert_eq!(keep_newest(directory.path(), &saved, 2).unwrap(), [files[1].0]);
        assert_eq!(
            files.map(|(name, _)| (name, directory.path().join(name).exists())),
            files
        );
    }
}
