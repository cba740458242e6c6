//! Retention by the rules of lower feature levels. A cluster may be held at such a level, and a restarted node applies each
//! entry of its log at the level that the cluster had then.
//!
//! | file | concept |
//! |---|---|
//! | `oldest_first` | below level 4: one queue of all messages |
//! | `marks` | below level 6: losses are not counted |
//! | `upgrade` | the steps from those levels |

mod marks;
mod oldest_first;
mod upgrade;
