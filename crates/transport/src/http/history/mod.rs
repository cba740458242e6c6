//! Histories, and the requests that read them.
//!
//! | file | responsibility |
//! |---|---|
//! | `definitions` | `/v1/histories` |
//! | `values`, `table` | `GET /v1/history`; its rows as CSV |
//! | `erase` | `DELETE /v1/history` |
//! | `revert` | `POST /v1/history/revert` |

pub(super) mod definitions;
pub(super) mod erase;
pub(super) mod revert;
mod table;
pub(super) mod values;
