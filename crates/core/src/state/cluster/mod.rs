//! The nodes of the cluster: the desired members, and the stream of batches from each.

mod members;
mod origin;

pub use self::members::{Admission, EnterRefusal, Members};
