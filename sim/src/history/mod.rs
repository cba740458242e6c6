//! Records of clients and observations of nodes: the input of every check.
//!
//! Clients write into a [`Recorder`] during the run. The run collects [`NodeObservation`]s and the [`CommittedLog`].
//! This module works for simulated nodes and for real processes.
//!
//! | file | concept |
//! |---|---|
//! | `serial` | the unique mark of a write |
//! | `operation` | one request of a client, and its answer |
//! | `subscription` | one subscription, and its deliveries |
//! | `limited` | what clients with limited rights receive |
//! | `bank` | transfers between accounts, and reads of all balances |
//! | `views` | queries of views, and copies of followers |
//! | `past` | answers from the histories of topics |
//! | `recorder` | collects both from the clients |
//! | `observation` | the observable state of nodes and their disks at one moment |
//! | `invariant` | the interface of a check, and the violation it reports |

mod bank;
mod invariant;
mod limited;
mod observation;
mod operation;
mod past;
mod recorder;
mod serial;
mod subscription;
mod views;

pub use bank::{ACCOUNTS, Audit, OPENING_BALANCE, Transfer};
pub use invariant::{Finished, Invariant, Violation};
pub use limited::{LimitedList, Received, Reception, RuleChange, Sighting};
pub use observation::{
    CommittedEntry, CommittedLog, DurableLog, FinalState, LogIdSeen, MembershipSeen, NodeObservation, Observation,
    RulesSeen, RunSettings, SnapshotSeen, TimesSeen, in_effect_from,
};
pub use operation::{Answer, BLIND, Call, Condition, Consistency, KILLED, ObservedValue, Operation, Transport};
pub use past::{CHARTS, ChartStep, Moment, PastAnswer, PastContent, PastItem, READINGS};
pub use recorder::{Connection, Departure, History, Now, OpId, ProtocolError, Receipt, Recorder, SubId};
pub use serial::Serial;
pub use subscription::{Delivery, Subscription};
pub use views::{ViewContents, ViewHistory, ViewItem, ViewQuery, ViewSelection};

/// Microseconds since the start of the run, on the single clock of its observer.
pub type Time = u64;
