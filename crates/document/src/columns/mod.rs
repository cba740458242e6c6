//! The [inputs](crate::Input) of many objects as arrays, so that a query need not read and parse the objects.
//!
//! ```text
//!            roots           $.meta.model   $.state.battery
//! chunk 0    fleet/berlin/1  "T2"           15
//!            fleet/berlin/2  "T1"           absent
//! chunk 1    fleet/bonn/1    …
//! ```
//!
//! A chunk never changes. A [`Table`] after a change shares all other chunks with the table before it, so each reader has one revision.
//!
//! | file | concept |
//! |---|---|
//! | `cells` | one column of one chunk |
//! | `codes` | results by the values of cells |
//! | `roots` | the roots of one chunk |
//! | `rows` | objects as a chunk of all columns |
//! | `table` | all chunks, and their changes |
//! | `patch` | the change that one record makes |
//! | `view` | the columns of one reader, and the rows that differ between two tables |
//! | `span` | the rows that match some filters |

mod cells;
mod codes;
mod patch;
mod roots;
mod rows;
mod span;
mod table;
mod view;

pub(crate) use self::cells::WORD_ROWS;
pub(crate) use self::codes::Codes;
pub use self::patch::{Patcher, Written};
pub use self::roots::compare as compare_roots;
pub use self::rows::Rows;
pub(crate) use self::span::Span;
pub use self::table::Table;
pub(crate) use self::view::Chunk;
pub use self::view::{Position, Row, View};
