//! Histories, and the requests that read them.
//!
//! | file | responsibility |
//! |---|---|
//! | `definitions` | `/v1/histories` |
//! | `values` | `GET /v1/history` |
//! | `erase` | `DELETE /v1/history` |
//! | `revert` | `POST /v1/history/revert` |

pub(super) mod definitions;
pub(super) mod erase;
pub(super) mod revert;
pub(super) mod values;
