//! The index of one view: its rows, how they follow the state, and how they are read.
//!
//! ```text
//! StateSnapshot ──► Indexer ──► Mapper ──► Index ──► IndexSnapshot ──► Query, Follower
//!                   (build,     (paths or  (rows,    (state and index
//!                    steps)      function)  runs)     at one revision)
//! ```
//!
//! Calls are synchronous and do a bounded amount of work. The node decides when they run, and on which thread.
//!
//! | module | responsibility |
//! |---|---|
//! | `definition` | a definition, checked and parsed |
//! | `mapper` | from a record to its rows |
//! | `format` | keys and values of the store |
//! | `index` | changes of the stored rows; checkpoints |
//! | `sum`, `greatest`, `summary`, `runs` | exact totals of any range of rows |
//! | `indexer` | builds, and steps from one revision to a later one |
//! | `history` | the differences of the last steps |
//! | `snapshot`, `range`, `query` | reads at one revision |
//! | `follow` | the changes of rows and groups after a cursor |
//! | `trial` | dry runs |

mod definition;
mod follow;
mod format;
mod greatest;
mod history;
mod index;
mod indexer;
mod mapper;
mod query;
mod range;
mod runs;
mod snapshot;
mod sum;
mod summary;
mod trial;

pub use definition::{Definition, InvalidDefinition};
pub use follow::{Change, FOLLOWED_GROUPS_MAX, FeedCursor, FeedItem, FollowError, Followed, Follower};
pub use format::{Emitted, VERSION};
pub use index::Checkpoint;
pub use indexer::{IndexError, IndexLimits, IndexMemory, Indexer, Statistics};
pub use mapper::{Mapper, fields, meets};
pub use query::{Chunk, Content, Item, Query, Subject};
pub use range::KeyRange;
pub use snapshot::IndexSnapshot;
pub use summary::Totals;
pub use trial::{count_records, try_out};
