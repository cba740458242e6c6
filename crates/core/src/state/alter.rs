//! [Planted bugs](crate::planted) in the entries that nodes apply.

use std::borrow::Cow;
use std::cell::Cell;

use bytes::Bytes;

use super::State;

/// Returns the entry that a node applies to its state instead of the one in its log.
pub type Alter = fn(&mut State, &Bytes) -> Bytes;

thread_local! {
    static ALTER: Cell<Option<Alter>> = const { Cell::new(None) };
}

/// Makes the nodes of this thread apply what `alter` returns.
pub fn alter_entries(alter: Option<Alter>) {
    ALTER.set(alter);
}

/// The entry to apply to `state` for the committed `entry`. Without the feature `planted-bugs` it is always `entry`.
#[inline]
#[must_use]
pub fn altered<'a>(state: &mut State, entry: &'a Bytes) -> Cow<'a, Bytes> {
    match ALTER.get() {
        Some(alter) if cfg!(feature = "planted-bugs") => Cow::Owned(alter(state, entry)),
        _ => Cow::Borrowed(entry),
    }
}
