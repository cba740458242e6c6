//! The connections that a node opens to other servers.
//!
//! | module | responsibility |
//! |---|---|
//! | [`jobs`] | replication with other clusters and CouchDB |
//! | [`provider`] | fetching the keys of an identity provider |
//! | `connection` | HTTP/1.1 over the node's network |
//! | [`spool`] | HTTP bodies of any size |

mod connection;
pub mod jobs;
pub mod provider;
pub mod spool;
