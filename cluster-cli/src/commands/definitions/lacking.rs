//! Lists the definitions that the cluster has and the files lack.

use super::change::first_of;
use super::kind::{Id, Kind, key_text};
use crate::complain;
use crate::output::printable;

/// Names that are printed of each kind.
const NAMES_MAX: usize = 10;

/// `ids` are in their order. The list goes to standard error, because scripts compare the output with "no changes".
pub(super) fn report(ids: &[&Id]) {
    if ids.is_empty() {
        return;
    }
    let mut text = "the cluster also has these definitions, which stay until you run `apply --prune`:".to_owned();
    for ids in ids.chunk_by(|one, next| one.kind == next.kind) {
        let kind = ids[0].kind;
        let names = match kind.is_single() {
            true => String::new(),
            false => format!(
                ": {}",
                first_of(ids.iter().map(|id| key_text(&id.name)), NAMES_MAX, ", ")
            ),
        };
        text += &format!("\n  {}{}", kind.table(), printable(&names));
        if kind == Kind::Users && ids.len() > NAMES_MAX {
            text += "\n  To leave out the users of a table, add --imported TABLE.";
        }
    }
    complain(&text);
}
