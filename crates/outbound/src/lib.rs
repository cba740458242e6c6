//! The connections that a node opens to other servers.
//!
//! | module | responsibility |
//! |---|---|
//! | [`jobs`] | replication with other clusters and CouchDB |
//! | [`sinks`] | sends to webhooks, PostgreSQL and other brokers |
//! | [`sources`] | receives from other brokers |
//! | `link` | the MQTT client of both |
//! | `supervisor` | runs the jobs, sinks and sources that the leader has given to this node |
//! | [`provider`] | fetching the keys of an identity provider |
//! | [`login_service`] | asking a service about a password |
//! | [`signature`] | the signature of requests to webhooks and login services |
//! | `connection` | TLS and HTTP/1.1 over the node's network, and through a proxy |
//! | [`spool`] | HTTP bodies of any size |

mod connection;
pub mod jobs;
mod link;
pub mod login_service;
pub mod provider;
pub mod signature;
pub mod sinks;
pub mod sources;
pub mod spool;
mod supervisor;
