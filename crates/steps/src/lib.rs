//! The arithmetic of reports: what the readings of a topic amount to in each step of time. It reads no storage and no clock.
//!
//! ```text
//! changes of one topic ──► Fold ──► Figures of each step ──► added up for a group
//!                           ▲
//!                        Calendar ◄── Zone
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | `zone` | time zones, and dates in them |
//! | `calendar` | where steps begin and end |
//! | `fold` | values that hold, and the steps that they reach |
//! | `counter` | the gains of a counter, through resets |
//! | `figures` | the result of one step |
//!
//! All times are microseconds since the Unix epoch.

mod calendar;
mod counter;
mod figures;
mod fold;
mod zone;

pub use self::calendar::{Calendar, Length};
pub use self::figures::{Figures, Numbers};
pub use self::fold::{Change, ChangeKind, Fold};
pub use self::zone::Zone;
