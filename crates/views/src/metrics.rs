//! The metrics of this node's indexes.

use banyan_api::view::IndexStatus;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::families::Unit;

use crate::Views;

impl Views {
    /// Adds a sample for each view.
    pub fn gather(&self, families: &mut Families) {
        let indexes = self.own_indexes();
        let mut gauge = |name, unit, help, value: fn(&IndexStatus) -> f64| {
            for (view, index) in &indexes {
                families.gauge_of(name, unit, help, &[("view", view)], value(index));
            }
        };
        gauge("banyan_view_rows", Unit::None, "Rows of a view.", |index| {
            index.rows as f64
        });
        gauge(
            "banyan_view_errors",
            Unit::None,
            "Records that a view cannot index.",
            |index| index.errors as f64,
        );
        gauge(
            "banyan_view_lag",
            Unit::Seconds,
            "Age of the oldest write that an index lacks.",
            |index| index.lag_s,
        );
        gauge("banyan_view_size", Unit::Bytes, "Size of an index on disk.", |index| {
            index.bytes as f64
        });
    }
}
