//! Retention by the rules of lower feature levels. A cluster may be held at one, and a restarted node replays its log by the rules of its time.
//!
//! | file | concept |
//! |---|---|
//! | `oldest_first` | below level 4: one queue of all messages |
//! | `marks` | below level 6: losses are not counted |
//! | `upgrade` | the steps from those levels |

mod marks;
mod oldest_first;
mod upgrade;
