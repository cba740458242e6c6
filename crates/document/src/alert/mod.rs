//! Decides about the alert of one object.
//!
//! | file | concept |
//! |---|---|
//! | `rule` | the conditions of an alert, and their verdict about an object |
//! | `transition` | the state that follows from a verdict |

mod rule;
mod transition;

pub use self::rule::{Judgement, Loss, Moment, Rule};
pub use self::transition::{Verdict, Wait, next_state};
