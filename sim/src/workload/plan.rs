//! The clients of a run, and their behaviour.

use std::time::Duration;

use banyan_mqtt::QoS;
use rand::RngExt;

use super::topics::Topics;

/// The clients of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadPlan {
    /// One of each, by number from 1.
    pub clients: Vec<ClientPlan>,
}

/// One client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientPlan {
    /// Its number; its client identifier is `c<number>`.
    pub client: u32,
    /// Seed of its randomness.
    pub seed: u64,
    /// Topics it uses.
    pub topics: Topics,
    /// Its behaviour.
    pub behaviour: Behaviour,
}

/// The behaviour of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Behaviour {
    /// Writes over MQTT.
    Publisher(Publisher),
    /// Reads and writes over HTTP.
    Requester(Requester),
    /// Follows a filter.
    Subscriber(Subscriber),
    /// Has a persistent session.
    Device(Device),
    /// Has a short session.
    Visitor(Visitor),
    /// Uses another client's identifier.
    Twin(Twin),
    /// Changes users, tokens and rules.
    Steward(Steward),
    /// Has limited rights, over MQTT.
    Guest(Guest),
    /// Has limited rights, over HTTP.
    Reader(Reader),
    /// Moves amounts between accounts.
    Teller {
        /// Mean time between its transfers.
        pause: Duration,
    },
}

impl Behaviour {
    /// Whether the client concerns users and rules.
    #[must_use]
    pub const fn needs_rules(&self) -> bool {
        matches!(self, Self::Steward(_) | Self::Guest(_) | Self::Reader(_))
    }
}

/// Writes and events over MQTT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publisher {
    /// Maximum number of messages in flight.
    pub window: usize,
    /// Mean time between two messages.
    pub pause: Duration,
    /// Mean time between two kills of the client between PUBLISH and PUBACK (L2); zero: never.
    pub kill_every: Duration,
    /// Share of messages with an unknown outcome that it resends, percent.
    pub resend_percent: u32,
    /// Whether it numbers its messages, if the cluster supports that.
    pub has_numbers: bool,
    /// Mean time between bursts of ten times the rate (L4); zero: never.
    pub burst_every: Duration,
    /// Kinds of its writes.
    pub writes: Writes,
}

/// Requests over HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// Mean time between two requests.
    pub pause: Duration,
    /// Share of requests that read one topic, percent.
    pub get_percent: u32,
    /// Share of requests that list, percent.
    pub list_percent: u32,
    /// Share of requests that are cancelled, per thousand (L2).
    pub kill_permille: u32,
    /// Kinds of its writes.
    pub writes: Writes,
}

/// Kinds of writes of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writes {
    /// Share of writes that delete a topic, percent.
    pub delete_percent: u32,
    /// Share of writes that delete by filter, per thousand.
    pub delete_filter_permille: u32,
    /// Share of messages that are events, percent.
    pub event_percent: u32,
    /// Share of writes with a condition, percent.
    pub condition_percent: u32,
    /// Share of writes with a timestamp, percent.
    pub timestamp_percent: u32,
    /// Share of puts that expire, percent.
    pub expiry_percent: u32,
    /// Longest payload, bytes.
    pub payload_bytes_max: usize,
}

/// Publishes and receives in a session that it resumes at any node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    /// Its QoS: 1 or 2.
    pub qos: QoS,
    /// Maximum number of messages in flight.
    pub window: usize,
    /// Mean time between two messages.
    pub pause: Duration,
    /// Mean time between two ends of its connection without DISCONNECT (L2).
    pub kill_every: Duration,
    /// Mean time until it reconnects.
    pub away: Duration,
    /// Mean time between two periods in which it repeatedly takes over its own connection, at any node (L3); zero:
    /// never.
    pub storm_every: Duration,
}

/// Connects and disconnects, and receives its share of the shared subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Visitor {
    /// Mean duration of a connection.
    pub stay: Duration,
    /// Mean time until it reconnects.
    pub away: Duration,
}

/// Repeatedly takes over another client's connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Twin {
    /// The other client.
    pub of: u32,
    /// Mean time between two such periods.
    pub every: Duration,
}

/// Makes users, roles and tokens, lets the rules apply, and changes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Steward {
    /// The clients with limited rights.
    pub guests: Vec<u32>,
    /// Mean time between two changes.
    pub pause: Duration,
    /// Mean time between two writes of protected topics.
    pub write_pause: Duration,
    /// Whether the other clients have the right `admin`, instead of rules that permit everything.
    pub others_are_administrators: bool,
}

/// Subscribes and publishes with limited rights.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guest {
    /// The client that writes protected topics.
    pub steward: u32,
    /// Mean duration of a connection.
    pub stay: Duration,
    /// Receive Maximum.
    pub receive_maximum: u16,
    /// Mean delay of an acknowledgement.
    pub acknowledge_after: Duration,
}

/// Reads and writes over HTTP with limited rights.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reader {
    /// The client that writes protected topics.
    pub steward: u32,
    /// Mean time between two requests.
    pub pause: Duration,
    /// Kinds of its writes.
    pub writes: Writes,
}

/// Follows a filter and resumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscriber {
    /// Mean time after which it disconnects and subscribes at some node again.
    pub stay: Duration,
    /// Share of subscriptions that resume with `since`, percent.
    pub resume_percent: u32,
    /// Share of subscriptions with `consistency=local`, percent.
    pub local_percent: u32,
    /// Receive Maximum.
    pub receive_maximum: u16,
    /// Mean delay of an acknowledgement (L1).
    pub acknowledge_after: Duration,
    /// Mean time between two pauses in reading (L1); zero: never.
    pub stop_reading_every: Duration,
}

impl WorkloadPlan {
    /// The clients of the bank test: eight tellers with this mean `pause`.
    #[must_use]
    pub fn bank(pause: Duration, rng: &mut impl RngExt) -> Self {
        // Tellers have topics of their own.
        let topics = Topics {
            hot_count: 0,
            cold_count: 0,
            hot_percent: 0,
        };
        let teller = |client| ClientPlan {
            client,
            seed: rng.random(),
            topics,
            behaviour: Behaviour::Teller { pause },
        };
        Self {
            clients: (1..=8).map(teller).collect(),
        }
    }

    /// Ten clients, of which four have a persistent session and one a short one, and with some seeds one that takes
    /// over another's connection. Each special behaviour is on or off for the whole run, so that rare combinations
    /// occur.
    #[must_use]
    pub fn draw(rng: &mut impl RngExt) -> Self {
        let topics = Topics {
            hot_count: rng.random_range(2..=5),
            cold_count: rng.random_range(3..=12),
            hot_percent: rng.random_range(30..=80),
        };
        let writes = Writes::draw(rng);
        let (kills, bursts, slow) = (rng.random_bool(0.8), rng.random_bool(0.3), rng.random_bool(0.5));
        let pause = Duration::from_millis(rng.random_range(60..=250));
        let mut behaviours = Vec::new();
        for has_numbers in [false, false, true, true] {
            behaviours.push(Behaviour::Publisher(Publisher {
                has_numbers,
                ..Publisher::draw(rng, pause, kills, bursts, &writes)
            }));
        }
        for number in 0..3 {
            behaviours.push(Behaviour::Requester(Requester {
                pause,
                get_percent: rng.random_range(30..=60),
                // One of them lists often.
                list_percent: if number == 0 { 30 } else { 4 },
                kill_permille: if kills { 20 } else { 0 },
                writes: writes.clone(),
            }));
        }
        for number in 0..3 {
            // At most one of them is slow.
            behaviours.push(Behaviour::Subscriber(Subscriber::draw(rng, slow && number == 0)));
        }
        let mut clients: Vec<_> = (1..)
            .zip(behaviours)
            .map(|(client, behaviour)| ClientPlan {
                client,
                seed: rng.random(),
                topics,
                behaviour,
            })
            .collect();
        if rng.random_bool(0.3) {
            let of_mqtt = |plan: &&ClientPlan| !matches!(plan.behaviour, Behaviour::Requester(_));
            let others: Vec<u32> = clients.iter().filter(of_mqtt).map(|plan| plan.client).collect();
            clients.push(ClientPlan {
                client: clients.len() as u32 + 1,
                seed: rng.random(),
                topics,
                behaviour: Behaviour::Twin(Twin {
                    of: others[rng.random_range(0..others.len())],
                    every: seconds(rng, 5..=20),
                }),
            });
        }
        let storms = rng.random_bool(0.4);
        for number in 0..4 {
            let device = Device {
                qos: if number < 2 { QoS::ExactlyOnce } else { QoS::AtLeastOnce },
                window: rng.random_range(1..=6),
                pause: pause * 4,
                kill_every: seconds(rng, 2..=10),
                away: Duration::from_millis(rng.random_range(20..=2_000)),
                storm_every: match storms && number % 2 == 0 {
                    true => seconds(rng, 3..=12),
                    false => Duration::ZERO,
                },
            };
            clients.push(ClientPlan {
                client: clients.len() as u32 + 1,
                seed: rng.random(),
                topics,
                behaviour: Behaviour::Device(device),
            });
        }
        clients.push(ClientPlan {
            client: clients.len() as u32 + 1,
            seed: rng.random(),
            topics,
            behaviour: Behaviour::Visitor(Visitor {
                stay: seconds(rng, 1..=6),
                away: Duration::from_millis(rng.random_range(200..=4_000)),
            }),
        });
        add_limited(&mut clients, topics, &writes, rng);
        Self { clients }
    }
}

/// Adds two clients with limited rights over MQTT, two over HTTP, and their administrator.
fn add_limited(clients: &mut Vec<ClientPlan>, topics: Topics, writes: &Writes, rng: &mut impl RngExt) {
    let steward = clients.len() as u32 + 1;
    let mut behaviours = vec![Behaviour::Steward(Steward {
        guests: (steward + 1..).take(4).collect(),
        pause: Duration::from_millis(rng.random_range(300..=3_000)),
        write_pause: Duration::from_millis(rng.random_range(40..=200)),
        others_are_administrators: rng.random_bool(0.3),
    })];
    for number in 0..2 {
        behaviours.push(Behaviour::Guest(Guest {
            steward,
            stay: seconds(rng, 2..=15),
            receive_maximum: rng.random_range(1..=30),
            acknowledge_after: match number {
                0 => Duration::from_millis(rng.random_range(5..=60)),
                _ => Duration::ZERO,
            },
        }));
        behaviours.push(Behaviour::Reader(Reader {
            steward,
            pause: Duration::from_millis(rng.random_range(100..=400)),
            writes: writes.clone(),
        }));
    }
    clients.extend((steward..).zip(behaviours).map(|(client, behaviour)| ClientPlan {
        client,
        seed: rng.random(),
        topics,
        behaviour,
    }));
}

impl Writes {
    fn draw(rng: &mut impl RngExt) -> Self {
        let mut sometimes = |percent: u32| if rng.random_bool(0.7) { percent } else { 0 };
        Self {
            delete_percent: sometimes(12),
            delete_filter_permille: sometimes(8),
            event_percent: sometimes(20),
            condition_percent: sometimes(20),
            timestamp_percent: sometimes(25),
            expiry_percent: sometimes(10),
            payload_bytes_max: if rng.random_bool(0.2) { 4_000 } else { 60 },
        }
    }
}

impl Publisher {
    fn draw(rng: &mut impl RngExt, pause: Duration, kills: bool, bursts: bool, writes: &Writes) -> Self {
        Self {
            window: rng.random_range(1..=16),
            pause,
            kill_every: if kills { seconds(rng, 5..=20) } else { Duration::ZERO },
            resend_percent: 60,
            has_numbers: false,
            burst_every: if bursts { seconds(rng, 10..=30) } else { Duration::ZERO },
            writes: writes.clone(),
        }
    }
}

impl Subscriber {
    fn draw(rng: &mut impl RngExt, slow: bool) -> Self {
        Self {
            stay: seconds(rng, 5..=25),
            resume_percent: 60,
            local_percent: 15,
            receive_maximum: if slow { rng.random_range(1..=8) } else { 1024 },
            acknowledge_after: if slow {
                Duration::from_millis(200)
            } else {
                Duration::ZERO
            },
            stop_reading_every: if slow { seconds(rng, 5..=20) } else { Duration::ZERO },
        }
    }
}

fn seconds(rng: &mut impl RngExt, range: std::ops::RangeInclusive<u64>) -> Duration {
    Duration::from_secs(rng.random_range(range))
}

/// Draws a time around `mean`: often shorter, sometimes much longer.
pub(crate) fn around(mean: Duration, rng: &mut impl RngExt) -> Duration {
    // Exponential, limited to six times the mean so that no client sleeps through its run.
    let factor = -f64::ln(1.0 - rng.random::<f64>());
    // Whole microseconds: the last bits of a logarithm may differ between machines.
    let factor = (factor.min(6.0) * 1024.0).round() / 1024.0;
    Duration::from_micros(mean.mul_f64(factor).as_micros() as u64)
}
