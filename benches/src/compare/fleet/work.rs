//! One measurement: a new fleet does each kind of work in turn on one system.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use serde::Serialize;
use tokio::time::{sleep, timeout};

use super::FleetOptions;
use super::devices::{self, Connecting, Counts, Running, usual_message};
use crate::client::{Client, ClientError};
use crate::compare::cpu::CpuMeter;
use crate::compare::http;
use crate::compare::idle::wait_until_idle;
use crate::compare::options::Common;
use crate::compare::system::{Kind, System};
use crate::connect::resident_kib;
use crate::report::rounded;

/// Commands that the back end publishes at a time.
const COMMANDS_AT_ONCE: u64 = 500;
/// Interval at which the size of a backlog is checked.
const BACKLOG_POLL: Duration = Duration::from_millis(20);

/// Time for the cluster to accept the policy of a group.
const POLICY_TIMEOUT: Duration = Duration::from_secs(10);

/// A kind of work, in the order in which it is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Work {
    /// Each device connects for the first time, and subscribes to `cmd/ID` and `all`.
    Connect,
    /// One message reaches all devices, then the next.
    Broadcast,
    /// A back end sends a command to each device in turn.
    Commands,
    /// Each device writes its retained state.
    State,
    /// All devices have lost their connections, and connect again.
    Reconnect,
    /// Each device publishes events; counts those that the workers of a shared subscription receive.
    Events,
    /// As `events`, with a key for each device. Other systems than Banyan have no order.
    Ordered,
    /// As `events`, after the workers have paused for twice the time of a measurement.
    Backlog,
    /// As `backlog`, with retained messages.
    StateBacklog,
}

impl std::fmt::Display for Work {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(self.to_possible_value().ok_or(std::fmt::Error)?.get_name())
    }
}

/// The result of one kind of work.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Figure {
    pub(super) per_s: f64,
    /// CPU time of all servers for each.
    pub(super) cpu_us: f64,
}

/// The results of one system with one kind of sessions.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Figures {
    pub(super) work: BTreeMap<Work, Figure>,
    /// Messages that were published per second while workers received.
    pub(super) published_per_s: BTreeMap<Work, f64>,
    /// Memory of all servers for each connected device.
    pub(super) device_kib: f64,
}

/// Measures time, and the CPU time of a system.
struct Stopwatch {
    meters: Vec<CpuMeter>,
    began: Instant,
    cpu_before: Duration,
}

impl Stopwatch {
    fn start(system: &System) -> Self {
        let processes = system.members.iter().map(|member| member.process.id());
        let mut meters: Vec<_> = processes.map(CpuMeter::new).collect();
        Self {
            cpu_before: meters.iter_mut().map(CpuMeter::read).sum(),
            meters,
            began: Instant::now(),
        }
    }

    fn stop(mut self, count: u64) -> Figure {
        let seconds = self.began.elapsed().as_secs_f64();
        let cpu: Duration = self.meters.iter_mut().map(CpuMeter::read).sum();
        Figure {
            per_s: rounded(count as f64 / seconds),
            cpu_us: rounded(cpu.saturating_sub(self.cpu_before).as_secs_f64() * 1e6 / count.max(1) as f64),
        }
    }
}

struct Fleet<'a> {
    system: &'a System,
    common: &'a Common,
    options: &'a FleetOptions,
    connecting: Connecting,
    devices: Vec<Client>,
    figures: Figures,
}

/// Measures `system`, which has had no clients yet.
pub(super) async fn measure(
    system: &System,
    is_persistent: bool,
    options: &FleetOptions,
    common: &Common,
) -> Result<Figures, String> {
    let mut fleet = Fleet {
        system,
        common,
        options,
        connecting: Connecting::to(system, is_persistent),
        devices: Vec::new(),
        figures: Figures::default(),
    };
    for work in options.work() {
        wait_until_idle(system).await;
        let figure = fleet.run(work).await;
        let figure = figure.map_err(|error| format!("{}, {work}: {error}", system.label))?;
        fleet.figures.work.insert(work, figure);
    }
    Ok(fleet.figures)
}

impl Fleet<'_> {
    async fn run(&mut self, work: Work) -> Result<Figure, ClientError> {
        let count = self.options.devices;
        match work {
            Work::Connect => {
                let before = self.memory_kib()?;
                let figure = self.connect().await?;
                self.figures.device_kib = rounded((self.memory_kib()? - before) / f64::from(count));
                Ok(figure)
            }
            Work::Reconnect => {
                self.devices.clear();
                wait_until_idle(self.system).await;
                self.connect().await
            }
            Work::Broadcast => self.deliver(1, count.into(), |_| "all".to_owned()).await,
            Work::Commands => {
                let topic = |number| format!("cmd/{}", number % u64::from(count));
                self.deliver(COMMANDS_AT_ONCE, COMMANDS_AT_ONCE, topic).await
            }
            Work::State => {
                let counts = Rc::default();
                let devices = self.publish("state", true, &counts);
                sleep(self.common.warmup).await;
                let (acknowledged, _) = self.during(sleep(self.common.seconds), &counts).await;
                self.devices = devices.stop().await?;
                Ok(acknowledged)
            }
            Work::Ordered if self.system.kind == Kind::Banyan => {
                let (address, policy) = (&self.system.members[0].http, r#"{"key_levels":2}"#);
                let set = http::fetch(address, "PUT", "/v1/groups/ordered/policy", policy, POLICY_TIMEOUT).await;
                set.map_err(ClientError::Other)?;
                self.share(work).await
            }
            Work::Events | Work::Ordered | Work::Backlog | Work::StateBacklog => self.share(work).await,
        }
    }

    /// Devices publish, and the workers of a shared subscription receive.
    async fn share(&mut self, work: Work) -> Result<Figure, ClientError> {
        let filters = |_| vec![format!("$share/{work}/{work}/#")];
        let (name, count) = (format!("{work}-worker"), self.options.workers.into());
        let workers = self.connecting.all(&name, count, filters).await?;
        let counts = Rc::default();
        let devices = self.publish(&work.to_string(), work == Work::StateBacklog, &counts);
        let pauses = matches!(work, Work::Backlog | Work::StateBacklog);
        if pauses {
            sleep(2 * self.common.seconds).await;
        }
        let workers = Running::start(workers, |_| None, &counts);
        if !pauses {
            sleep(self.common.warmup).await;
        }
        // The measurement of a backlog ends with that backlog.
        let caught_up = async {
            while !pauses || counts.received.get() + u64::from(self.options.devices) < counts.acknowledged.get() {
                sleep(BACKLOG_POLL).await;
            }
        };
        let (published, received) = self.during(timeout(self.common.seconds, caught_up), &counts).await;
        self.figures.published_per_s.insert(work, published.per_s);
        self.devices = devices.stop().await?;
        workers.stop().await.map(|_| received)
    }

    fn memory_kib(&self) -> Result<f64, ClientError> {
        let each = self
            .system
            .members
            .iter()
            .map(|member| resident_kib(member.process.id()));
        Ok(each.sum::<Result<u64, _>>().map_err(ClientError::Other)? as f64)
    }

    async fn connect(&mut self) -> Result<Figure, ClientError> {
        let (watch, count) = (Stopwatch::start(self.system), self.options.devices);
        let filters = |number| vec![format!("cmd/{number}"), "all".to_owned()];
        self.devices = self.connecting.all("device", count as usize, filters).await?;
        Ok(watch.stop(count.into()))
    }

    /// A back end publishes `at_once` messages to the topics of their numbers, and the next ones when devices have received
    /// `received` of them.
    async fn deliver(
        &mut self,
        at_once: u64,
        received: u64,
        topic: impl Fn(u64) -> String,
    ) -> Result<Figure, ClientError> {
        let mut back_end = self.connecting.back_end().await?;
        let counts = Rc::default();
        let devices = Running::start(std::mem::take(&mut self.devices), |_| None, &counts);
        let mut steps = 0;
        let mut run_for = async |time: Duration| {
            let (watch, first) = (Stopwatch::start(self.system), steps);
            while watch.began.elapsed() < time {
                devices::publish(
                    &mut back_end,
                    (steps * at_once..(steps + 1) * at_once).map(&topic),
                    false,
                )
                .await?;
                steps += 1;
                counts.until_received(steps * received).await?;
            }
            Ok::<_, ClientError>(watch.stop((steps - first) * received))
        };
        run_for(self.common.warmup).await?;
        let figure = run_for(self.common.seconds).await?;
        self.devices = devices.stop().await?;
        Ok(figure)
    }

    /// Each device publishes to its own topic below `parent`, again and again.
    fn publish(&mut self, parent: &str, retain: bool, counts: &Rc<Counts>) -> Running {
        let own = |number| Some(usual_message(format!("{parent}/{number}"), retain));
        Running::start(std::mem::take(&mut self.devices), own, counts)
    }

    /// The figures of the messages that are acknowledged, and of those that are received, until `time` is over.
    async fn during(&self, time: impl Future, counts: &Counts) -> (Figure, Figure) {
        let [acknowledged, received] = [&counts.acknowledged, &counts.received].map(|count| {
            let (watch, before) = (Stopwatch::start(self.system), count.get());
            move || watch.stop(count.get() - before)
        });
        time.await;
        (acknowledged(), received())
    }
}
