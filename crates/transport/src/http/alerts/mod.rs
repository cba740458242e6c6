//! `/v1/alerts` and `/v1/raised-alerts`.

pub(super) mod definitions;
pub(super) mod raised;
