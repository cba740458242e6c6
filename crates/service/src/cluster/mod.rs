//! This node as a member of its cluster.
//!
//! | module | responsibility |
//! |---|---|
//! | [`readiness`], [`status`], [`load_statistics`] | the condition of this node and its cluster, now and in the last minutes |
//! | [`freshness`] | the age of this node's state, and the subscribers of a node that is outdated |
//! | [`expiry`], [`last_backup`] | certificates and tokens that will expire; the age of the last backup |
//! | [`members`], [`feature`] | membership changes; the feature level |
//! | [`drain`], [`drainer`] | moving clients away before the node stops |
//! | `survey` | one request to several members |

pub mod drain;
pub mod drainer;
pub mod expiry;
pub mod feature;
pub mod freshness;
pub mod last_backup;
pub mod load_statistics;
pub mod members;
pub mod readiness;
pub mod status;
pub(crate) mod survey;
