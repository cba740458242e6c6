//! Queries of objects. An object is a subtree of topics that is read as one JSON document.
//!
//! | module | responsibility |
//! |---|---|
//! | [`live`] | queries whose results stay current |

pub mod live;
#[cfg(test)]
mod queries_test;
