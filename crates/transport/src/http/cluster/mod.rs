//! The cluster and its nodes.
//!
//! | module | responsibility |
//! |---|---|
//! | `status` | the status of all members |
//! | `members` | membership changes |
//! | `drain` | draining a member before it stops |
//! | `time` | setting the cluster's time back |
//! | `health` | liveness and readiness |
//! | `unavailable` | the answers of a node without its state |
//! | `snapshot` | a backup as a stream |
//! | `metrics` | metrics for Prometheus |

pub(super) mod drain;
pub(super) mod health;
pub(super) mod members;
pub(super) mod metrics;
pub(super) mod snapshot;
pub(super) mod status;
pub(super) mod time;
pub(super) mod unavailable;
