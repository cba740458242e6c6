//! An MQTT client that reads the retained messages of another broker. It publishes nothing and leaves no session.
//!
//! | module | responsibility |
//! |---|---|
//! | `options`, `tls` | address, credentials and certificates |
//! | `packets` | decodes packets from a stream |
//! | `connection` | one subscription, and the end of its retained messages |
//! | `spool` | received messages in a temporary file |
//! | `collect` | detects messages that the broker has dropped |

mod collect;
mod connection;
mod options;
mod packets;
mod spool;
mod tls;

pub(crate) use self::collect::collect;
pub(crate) use self::options::{Broker, BrokerOptions};
