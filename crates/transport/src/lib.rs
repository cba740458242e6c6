//! The protocols that a node speaks with its clients and with other databases, on top of [`banyan_service`].
//!
//! | module | responsibility |
//! |---|---|
//! | [`mqtt`] | the MQTT listeners, and the task of each connection |
//! | [`http`] | the HTTP listeners and routes |
//! | [`jobs`] | replication with other clusters and CouchDB |
//! | `request` | JSON requests and answers that MQTT and HTTP share |
//! | `spool` | HTTP bodies of any size |

pub mod http;
pub mod jobs;
pub mod mqtt;
mod request;
mod spool;
