//! The formats of the CouchDB protocol.

mod find;
mod mapping;
mod order;
mod requests;
mod selectors;
