//! Queries of objects through their routes, mostly as a customer with narrow rights.
//!
//! | module | about |
//! |---|---|
//! | [`objects`] | single answers |
//! | [`live`] | results that stay current |

mod live;
mod objects;
mod patch;
