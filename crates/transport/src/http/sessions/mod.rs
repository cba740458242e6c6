//! MQTT sessions and the messages that wait for them.
//!
//! | module | responsibility |
//! |---|---|
//! | `clients` | list, show and end the sessions of clients |
//! | `groups` | groups of shared subscriptions |
//! | `presence` | the topics that show which clients are connected |
//! | `backlogs` | stored messages by filter |

pub(super) mod backlogs;
pub(super) mod clients;
pub(super) mod groups;
pub(super) mod presence;
