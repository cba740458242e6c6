//! Retention by the rules of the feature levels below the floor. `state/former` gives the reason.
//!
//! | file | concept |
//! |---|---|
//! | `oldest_first` | below level 4: one queue of all messages |
//! | `marks` | below level 6: losses are not counted |
//! | `upgrade` | the steps from those levels |

mod marks;
mod oldest_first;
mod upgrade;
