//! Reads of topics: their values, their changes and their past.
//!
//! | module | responsibility |
//! |---|---|
//! | [`reader`] | snapshots with a chosen consistency |
//! | [`lists`], [`needle`] | lists of topics and their cursors; search for a text |
//! | [`changes`], [`feeds`] | reading the changes after a cursor; waking change feeds, and message streams |
//! | [`past`] | earlier values, earlier states and reverts |
//! | [`record`] | records as the items of all these |
//! | [`documents`] | revising the documents that clients read |

pub mod changes;
pub mod documents;
pub mod feeds;
pub mod lists;
pub mod needle;
pub mod past;
pub mod reader;
pub mod record;
