//! The formats of the CouchDB protocol.

mod mapping;
mod order;
mod requests;
mod selectors;
