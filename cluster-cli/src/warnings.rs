//! Prints the warnings of a node about definitions.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use crate::complain;
use crate::output::printable;

/// A dry run and the change itself have the same warnings.
static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Prints those of `warnings` that this process has not printed yet.
pub(crate) fn print(warnings: impl IntoIterator<Item = impl AsRef<str>>) {
    let mut printed = PRINTED.lock().unwrap_or_else(PoisonError::into_inner);
    for warning in warnings {
        if printed.insert(warning.as_ref().to_owned()) {
            complain(&format_args!("warning: {}", printable(warning.as_ref())));
        }
    }
}
