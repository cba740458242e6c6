//! Errors of fjall, classified by the action that the operator must take.

use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use banyan_core::store::{OnDamage, StoreError};

use super::workers;
use crate::StoreOpenError;
use crate::os_error::is_unreadable;

/// The beginning of each error that is caused by stored bytes.
const DAMAGE: &str = "stored bytes are wrong or unreadable: ";

/// The receiver of the damage that a store and its snapshots meet.
#[derive(Clone, Default)]
pub(super) struct DamageReport(Arc<OnceLock<OnDamage>>);

impl DamageReport {
    pub(super) fn send_to(&self, on_damage: OnDamage) {
        let _ = self.0.set(on_damage);
    }

    /// Reports `error` if it is [`damage`], and returns it.
    pub(super) fn pass(&self, error: StoreError) -> StoreError {
        if let Some((reason, on_damage)) = error.0.strip_prefix(DAMAGE).zip(self.0.get()) {
            on_damage(reason);
        }
        error
    }
}

/// An error that is caused by stored bytes.
pub(super) fn damage(reason: impl Display) -> StoreError {
    StoreError(format!("{DAMAGE}{reason}"))
}

/// Whether `error` is caused by stored bytes. The store has then reported it.
#[must_use]
pub fn is_damage(error: &StoreError) -> bool {
    error.0.starts_with(DAMAGE)
}

/// Converts the error of a read.
pub(super) fn read_error(error: lsm_tree::Error) -> StoreError {
    match error {
        lsm_tree::Error::Io(error) if is_unreadable(&error) => damage(error),
        other => store_error(other.into()),
    }
}

/// Converts the error of writing a table.
pub(super) fn table_error(error: lsm_tree::Error) -> StoreError {
    store_error(error.into())
}

/// Classifies the error of opening the store in `directory`.
pub(super) fn opening_error(directory: &Path, error: fjall::Error) -> StoreOpenError {
    match error {
        fjall::Error::Locked => StoreOpenError::InUse,
        other => match into_io(other) {
            Ok(error) => StoreOpenError::of_io(directory, error),
            Err(other) => StoreOpenError::Damaged(other.to_string()),
        },
    }
}

/// Returns the I/O error contained in `error`, if any.
fn into_io(error: fjall::Error) -> Result<io::Error, fjall::Error> {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => Ok(error),
        other => Err(other),
    }
}

/// Converts the error of a call to the opened store. After a worker has failed, fjall itself only reports that there
/// was an error.
pub(super) fn store_error(error: fjall::Error) -> StoreError {
    StoreError(match into_io(error) {
        Ok(error) => error.to_string(),
        Err(fjall::Error::Poisoned) => {
            workers::failure().unwrap_or_else(|| "an earlier write or sync failed".to_owned())
        }
        Err(fjall::Error::Storage(invalid)) => damage(format_args!("a table is invalid ({invalid:?})")).0,
        Err(other) => other.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(error: fjall::Error) -> StoreOpenError {
        opening_error(Path::new("data/state"), error)
    }

    #[test]
    fn only_damage_is_called_damage() {
        // EIO, EACCES, EMFILE, ENOSPC, EROFS, EDQUOT
        for code in [5, 13, 24, 28, 30, 122] {
            let error = || io::Error::from_raw_os_error(code);
            for opened in [
                opened(fjall::Error::Io(error())),
                opened(fjall::Error::Storage(fjall::LsmError::Io(error()))),
            ] {
                let text = opened.to_string();
                assert!(text.contains(&error().to_string()) && text.contains("; "), "{text}");
                assert!(!text.contains("damaged") && !text.contains("aside"), "{text}");
            }
            let of_store = StoreOpenError::of_store(Path::new("data/state"), &store_error(fjall::Error::Io(error())));
            assert!(matches!(of_store, StoreOpenError::Io { .. }), "{of_store}");
        }
        let too_short = io::Error::from(io::ErrorKind::UnexpectedEof);
        for error in [
            fjall::Error::Unrecoverable,
            fjall::Error::Storage(fjall::LsmError::Unrecoverable),
            fjall::Error::Io(io::Error::from_raw_os_error(2)), // ENOENT
            fjall::Error::Io(too_short),
        ] {
            let opened = opened(error);
            assert!(matches!(opened, StoreOpenError::Damaged(_)), "{opened}");
        }
    }
}
