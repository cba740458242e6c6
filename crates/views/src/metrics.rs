//! The metrics of this node's indexes.

use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::gauge;

use crate::Views;

impl Views {
    /// Adds the samples of each view.
    #[rustfmt::skip] // one line a row
    pub fn gather(&self, families: &mut Families) {
        for (view, index) in &self.own_indexes() {
            families.add([
                gauge("banyan_view_rows", index.rows, "Rows of a view."),
                gauge("banyan_view_errors", index.errors, "Records that a view cannot index."),
                gauge("banyan_view_lag", index.lag_s, "Age of the oldest write that an index lacks.").seconds(),
                gauge("banyan_view_size", index.bytes, "Size of an index on disk.").bytes(),
            ].map(|sample| sample.label("view", view.as_str())));
        }
    }
}
