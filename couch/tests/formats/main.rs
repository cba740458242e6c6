//! The formats of the CouchDB protocol.

mod mapping;
mod requests;
mod selectors;
