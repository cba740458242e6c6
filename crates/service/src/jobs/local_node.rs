//! The part of a node that its outbound connections use. Their tests replace it by a state and a network in memory.

use std::path::Path;
use std::sync::Arc;

use banyan_broker::Broker;
use banyan_budget::JobMemory;
use banyan_core::command::{ChangeSink, Operation};
use banyan_core::control::ControlNames;
use banyan_core::keyspace::job::Sink;
use banyan_core::state::{Definitions, StateSnapshot};
use banyan_core::topic::OrdinaryRoots;
use banyan_origin::Reply;
use banyan_runtime::net::Net;
use futures_util::future::BoxFuture;

use crate::clients::groups::Ages;
use crate::read::reader::ReadError;

/// A shared [`LocalNode`].
pub type NodeHandle = Arc<dyn LocalNode>;

/// The node on which a job runs.
pub trait LocalNode: Send + Sync {
    /// The node's id.
    fn id(&self) -> u64;
    /// The cluster's id.
    fn cluster_id(&self) -> u64;
    /// Whether the node serves clients. Until then, its state may be outdated.
    fn is_ready(&self) -> bool;
    /// The estimated log time, microseconds since the epoch. It also advances while nothing is written.
    fn log_time_us(&self) -> u64;
    /// The time on which the machines of the voters agree, or else that of this one, microseconds since the epoch.
    fn now_us(&self) -> u64;
    /// Random bits, not for secrets.
    fn random(&self) -> u64;
    /// The network.
    fn net(&self) -> &dyn Net;
    /// The user properties that have a meaning.
    fn control_names(&self) -> ControlNames;
    /// The roots with `$` that clients may write.
    fn ordinary_roots(&self) -> &OrdinaryRoots;
    /// The data directory, and the bytes that must stay free on its disk.
    fn data_dir_and_floor(&self) -> (&Path, u64);
    /// The broker, with its watches and taps.
    fn broker(&self) -> &Broker;
    /// The budget from which jobs take their buffers.
    fn job_memory(&self) -> JobMemory {
        self.broker().budgets().memory.jobs()
    }
    /// The ages of messages now.
    fn ages(&self) -> Ages;
    /// The definitions that the node has applied.
    fn definitions(&self) -> Definitions;
    /// The state that the node has applied.
    fn snapshot(&self) -> StateSnapshot;
    /// Reads the state linearizably.
    fn read(&self) -> BoxFuture<'_, Result<StateSnapshot, ReadError>>;
    /// Proposes `operation` with all rights, and returns its outcome once the node has applied it.
    fn write(&self, operation: Operation) -> BoxFuture<'_, Reply>;
    /// Lets the `report` that follows the one in `sink` wait for the next write, if the cluster has only this node. Returns whether it waits.
    fn postpone_report(&self, _sink: &Sink, _report: ChangeSink) -> bool {
        false
    }
}

/// A node with fixed definitions. Its state stays current: a link finds its own session there if its broker is this cluster.
pub(crate) struct WithDefinitions(pub NodeHandle, pub Definitions);

impl LocalNode for WithDefinitions {
    fn id(&self) -> u64 {
        self.0.id()
    }

    fn cluster_id(&self) -> u64 {
        self.0.cluster_id()
    }

    fn is_ready(&self) -> bool {
        self.0.is_ready()
    }

    fn log_time_us(&self) -> u64 {
        self.0.log_time_us()
    }

    fn now_us(&self) -> u64 {
        self.0.now_us()
    }

    fn random(&self) -> u64 {
        self.0.random()
    }

    fn net(&self) -> &dyn Net {
        self.0.net()
    }

    fn control_names(&self) -> ControlNames {
        self.0.control_names()
    }

    fn ordinary_roots(&self) -> &OrdinaryRoots {
        self.0.ordinary_roots()
    }

    fn data_dir_and_floor(&self) -> (&Path, u64) {
        self.0.data_dir_and_floor()
    }

    fn broker(&self) -> &Broker {
        self.0.broker()
    }

    fn ages(&self) -> Ages {
        self.0.ages()
    }

    fn definitions(&self) -> Definitions {
        self.1.clone()
    }

    fn snapshot(&self) -> StateSnapshot {
        self.0.snapshot()
    }

    fn read(&self) -> BoxFuture<'_, Result<StateSnapshot, ReadError>> {
        self.0.read()
    }

    fn write(&self, operation: Operation) -> BoxFuture<'_, Reply> {
        self.0.write(operation)
    }
}
