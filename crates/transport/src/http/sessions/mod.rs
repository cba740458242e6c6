//! MQTT sessions and the messages that wait for them.
//!
//! | module | responsibility |
//! |---|---|
//! | `clients` | list, show and end the sessions of clients |
//! | `selection` | the sessions that a request selects |
//! | `disconnects` | connections that have ended, with their causes |
//! | `groups` | groups of shared subscriptions |
//! | `policies` | the policies of groups, and skipping a message |
//! | `presence` | the topics that show which clients are connected |
//! | `backlogs` | stored messages by filter |

pub(super) mod backlogs;
pub(super) mod clients;
pub(super) mod disconnects;
pub(super) mod groups;
pub(super) mod policies;
pub(super) mod presence;
mod selection;
