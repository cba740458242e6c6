//! Continuous load: pipelined QoS 1 publishes through every node while a test injects faults.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::{Ack, QoS};

use super::client::{Client, ClientError, ConnectOptions, message, number_property};
use super::cluster::Cluster;
use super::publisher::Publisher;
use super::serial::Serial;
use super::wait;

/// A node acknowledges every write or closes the connection within its write timeout (10 s); this is longer.
const STALLED: Duration = Duration::from_secs(40);
/// Pause before another attempt to connect.
const RECONNECT_PAUSE: Duration = Duration::from_millis(25);
/// Pause before each write beyond [`LoadOptions::surplus_writes`].
const SURPLUS_PAUSE: Duration = Duration::from_millis(25);
/// Number of topics that each writer overwrites, and of those that all writers share.
const TOPICS_REWRITTEN: u64 = 16;

/// Filter for all topics of the load.
pub const FILTER: &str = "load/#";

/// Options of the load.
#[derive(Debug, Clone, Copy)]
pub struct LoadOptions {
    /// Writers that stay with one node, divided evenly. Their writes are applied in order over their whole life.
    pub faithful_writers: usize,
    /// Writers that move to the next node whenever they lose a connection. Their order is kept within a connection.
    pub roaming_writers: usize,
    /// Messages in flight per writer.
    pub window: usize,
    /// Size of each payload.
    pub payload_bytes: usize,
    /// Each writer creates new topics only during this many writes.
    pub growing_writes: u64,
    /// The writers slow down when they are this many writes beyond those that the test has waited for.
    pub surplus_writes: u64,
}

impl Default for LoadOptions {
    fn default() -> Self {
        Self {
            faithful_writers: 6,
            roaming_writers: 2,
            window: 16,
            payload_bytes: 64,
            growing_writes: u64::MAX,
            surplus_writes: u64::MAX,
        }
    }
}

/// One attempt to write, and its result.
#[derive(Debug, Clone)]
pub struct Attempt {
    /// Its writer and number.
    pub serial: Serial,
    /// The connection it was made on, counted by the writer.
    pub connection: usize,
    /// Its topic.
    pub topic: String,
    /// The acknowledgement; `None` if the result is unknown.
    pub acknowledged: Option<Acknowledgement>,
}

/// A PUBACK.
#[derive(Debug, Clone, Copy)]
pub struct Acknowledgement {
    /// The revision in it.
    pub revision: u64,
    /// When it arrived.
    pub at: Instant,
}

/// Results of one writer.
#[derive(Debug)]
pub struct WriterLog {
    /// Whether it stayed with one node.
    pub faithful: bool,
    /// Its attempts, in order.
    pub attempts: Vec<Attempt>,
}

/// The running load, for the code that directs the test.
#[derive(Debug, Default)]
pub struct Load {
    stopping: AtomicBool,
    failed: AtomicBool,
    acknowledged: AtomicU64,
    awaited: AtomicU64,
    logs: Mutex<Vec<WriterLog>>,
}

impl Load {
    /// Runs writers against `cluster` while `direct` runs, and returns their results. They stop when `direct` returns;
    /// messages then in flight are still acknowledged.
    ///
    /// # Panics
    /// If a writer detects a violation, or `direct` panics.
    pub fn run(cluster: &Cluster, options: LoadOptions, direct: impl FnOnce(&Self)) -> Vec<WriterLog> {
        let load = Self::default();
        thread::scope(|scope| {
            let _stop = OnDrop(|| load.stopping.store(true, Ordering::Relaxed));
            for writer in 0..options.faithful_writers + options.roaming_writers {
                let load = &load;
                scope.spawn(move || {
                    let _fail = OnDrop(|| {
                        if thread::panicking() {
                            load.failed.store(true, Ordering::Relaxed);
                        }
                    });
                    let log = Writer::new(load, cluster, options, writer).run();
                    load.logs.lock().expect("no writer panicked with it").push(log);
                });
            }
            direct(&load);
        });
        load.logs.into_inner().expect("no writer panicked")
    }

    /// Writes acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Waits until `count` writes are acknowledged in total.
    ///
    /// # Panics
    /// If a writer has failed, or no write at all was acknowledged for `patience`.
    pub fn wait_until_acknowledged(&self, count: u64, patience: Duration) {
        self.awaited.fetch_max(count, Ordering::Relaxed);
        while self.acknowledged() < count {
            let before = self.acknowledged();
            wait::until("acknowledged write", patience, || {
                assert!(!self.failed.load(Ordering::Relaxed), "a writer failed");
                (self.acknowledged() > before).then_some(())
            });
        }
    }

    fn surplus(&self) -> u64 {
        self.acknowledged().saturating_sub(self.awaited.load(Ordering::Relaxed))
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}

struct OnDrop<F: Fn()>(F);

impl<F: Fn()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

struct Writer<'a> {
    load: &'a Load,
    cluster: &'a Cluster,
    options: LoadOptions,
    writer: usize,
    node: usize,
    connection: usize,
    log: WriterLog,
}

impl<'a> Writer<'a> {
    fn new(load: &'a Load, cluster: &'a Cluster, options: LoadOptions, writer: usize) -> Self {
        let log = WriterLog {
            faithful: writer < options.faithful_writers,
            attempts: Vec::new(),
        };
        Self {
            load,
            cluster,
            options,
            writer,
            node: writer % cluster.size(),
            connection: 0,
            log,
        }
    }

    fn run(mut self) -> WriterLog {
        while !self.load.is_stopping() {
            if self.write_on_one_connection().is_ok() {
                break;
            }
            self.connection += 1;
            if !self.log.faithful {
                self.node = (self.node + 1) % self.cluster.size();
            }
            thread::sleep(RECONNECT_PAUSE);
        }
        self.log
    }

    /// Writes until the load stops. The result of messages in flight when the connection is lost stays unknown.
    fn write_on_one_connection(&mut self) -> Result<(), ClientError> {
        let options = ConnectOptions::v5(&format!("writer-{}", self.writer)).annotated();
        let client = Client::connect(self.cluster.mqtt(self.node), &options)?;
        let mut publisher = Publisher::new(client, self.options.window);
        loop {
            while publisher.has_room() && !self.load.is_stopping() {
                if self.load.surplus() > self.options.surplus_writes {
                    thread::sleep(SURPLUS_PAUSE);
                }
                let attempt = self.next_attempt();
                let payload = attempt.serial.payload(self.options.payload_bytes);
                publisher.publish(
                    message(&attempt.topic, payload, QoS::AtLeastOnce, true),
                    self.log.attempts.len(),
                );
                self.log.attempts.push(attempt);
            }
            if publisher.in_flight() == 0 {
                return Ok(());
            }
            match publisher.acknowledged(STALLED) {
                Ok(acknowledged) => self.note(acknowledged),
                Err(ClientError::Timeout) => {
                    panic!(
                        "writer {} at node {}: neither answered nor closed",
                        self.writer, self.node
                    );
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn note(&mut self, acknowledged: Vec<(usize, Ack)>) {
        let at = Instant::now();
        for (attempt, ack) in acknowledged {
            let attempt = &mut self.log.attempts[attempt];
            assert!(
                !ack.reason.is_failure(),
                "{}: {}, {:?}",
                attempt.serial,
                ack.reason,
                ack.reason_string
            );
            let revision =
                number_property(&ack.user_properties, "revision").expect("an annotated PUBACK has a revision");
            attempt.acknowledged = Some(Acknowledgement { revision, at });
            self.load.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// A quarter of the writes go to a new topic each, so that every one of them can be verified afterwards; half to
    /// topics of this writer; a quarter to topics shared by all writers.
    fn next_attempt(&self) -> Attempt {
        let (writer, number) = (self.writer, self.log.attempts.len() as u64);
        let topic = match number % 4 {
            0 if number < self.options.growing_writes => format!("load/once/{writer}/{number}"),
            0..=2 => format!("load/own/{writer}/{}", number / 4 % TOPICS_REWRITTEN),
            _ => format!("load/shared/{}", number / 4 % TOPICS_REWRITTEN),
        };
        let serial = Serial { writer, number };
        Attempt {
            serial,
            connection: self.connection,
            topic,
            acknowledged: None,
        }
    }
}
