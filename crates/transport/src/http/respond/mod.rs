//! Responses and errors.
//!
//! | module | responsibility |
//! |---|---|
//! | `render` | records and their headers |
//! | `problem` | errors |
//! | `stream` | bodies that are produced while they are sent |
//! | `gzip` | compression of lists and feeds |

pub(super) mod gzip;
pub(super) mod problem;
pub(super) mod render;
pub(super) mod stream;
