//! `/v1/sync`: the databases that [`super::couch`] serves, the conflicts of their documents, and their jobs.

pub(super) mod conflicts;
pub(super) mod databases;
pub(super) mod jobs;
mod sharing;
