//! The protocols that a node speaks with its clients, on top of [`banyan_service`].
//!
//! ```text
//! mqtt   ────────────────────────┐
//! mqtts  ── entrance: TLS ───────┼──► connection task ──► service
//! /mqtt  ── WebSocket as bytes ──┘                          ▲
//! http   ──────────────────────┬──► routes ─────────────────┘
//! https  ── entrance: TLS ─────┘
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | [`mqtt`] | the MQTT listeners, and the task of each connection |
//! | [`http`] | the HTTP listeners and routes |
//! | `request` | JSON requests and answers that MQTT and HTTP share |

pub mod http;
pub mod mqtt;
mod request;

pub use self::request::record_bytes_max;
