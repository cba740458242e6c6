//! The time that openraft sees, and with it the start of elections.
//!
//! | module | responsibility |
//! |---|---|
//! | `clock` | a clock that can be slowed down and set forward |
//! | `timings` | timings that fit the distance between the members |
//! | `lost_leader` | the election after the end of the leader's process |
//! | `paused_leader` | no election after a short pause of the leader's process |

pub mod clock;
pub(crate) mod lost_leader;
pub(crate) mod paused_leader;
pub mod timings;
