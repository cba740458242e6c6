//! The protocols that a node speaks with its clients and with other databases, on top of [`banyan_service`].
//!
//! | module | responsibility |
//! |---|---|
//! | [`mqtt`] | the MQTT listeners, and the task of each connection |
//! | [`http`] | the HTTP listeners and routes |
//! | [`jobs`] | replication with other clusters and CouchDB |
//! | [`provider`] | fetching the keys of an identity provider |
//! | `outbound` | the connections of these two to other servers |
//! | `request` | JSON requests and answers that MQTT and HTTP share |
//! | `spool` | HTTP bodies of any size |

pub mod http;
pub mod jobs;
pub mod mqtt;
mod outbound;
pub mod provider;
mod request;
mod spool;
