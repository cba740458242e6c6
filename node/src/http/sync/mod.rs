//! `/v1/sync`: the databases that [`super::couch`] serves, and the conflicts of their documents.

pub(super) mod conflicts;
pub(super) mod databases;
