//! Connections, from the listener to their end.
//!
//! | module | responsibility |
//! |---|---|
//! | `serve` | accepts connections, with limits and timeouts |
//! | `activity` | whether a connection is idle |
//! | `meter` | counts the buffers of a connection against the memory of the node |
//! | `forwarded` | the address of a client behind reverse proxies |
//! | `linger` | closes without losing the last response |
//! | `websocket` | the upgrade to MQTT over WebSocket |
//! | `byte_stream` | a WebSocket as a stream of bytes |

pub(super) mod activity;
pub(super) mod byte_stream;
pub(super) mod forwarded;
pub(super) mod linger;
mod meter;
pub(super) mod serve;
pub(super) mod websocket;
