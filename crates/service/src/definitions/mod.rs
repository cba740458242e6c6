//! Definitions: the named rows with which an operator configures a cluster, such as views, sinks and roles.
//!
//! | module | responsibility |
//! |---|---|
//! | [`warnings`] | definitions that do not do what they seem to do |

pub mod warnings;
