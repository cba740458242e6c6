//! The systems under comparison: how each is written to, and who leads it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::ProtocolVersion;
use rustls::ClientConfig;
use tokio::time::{sleep, timeout};

use super::etcd::Etcd;
use super::http;
use super::launcher::NATS_NAME;
use super::measurement::{PAYLOAD_BYTES, Request};
use super::nats::Nats;
use super::process::{self, Process};
use super::requests::Requests;
use crate::client::ClientError;
use crate::load::{self, Load, Measured};
use crate::message::Naming;
use crate::target::{Mqtt, Target, Writer};

/// First level of all topics.
pub(super) const PREFIX: &str = "bench";

/// Time for all servers of a system to accept writes after their start.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for one attempt to write.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
const ATTEMPT_PAUSE: Duration = Duration::from_millis(100);

/// A program to compare, beside Banyan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Kind {
    /// Each build given with --banyan: three nodes.
    Banyan,
    /// One process, everything in memory.
    Mosquitto,
    /// One process, `appendfsync always`.
    Redis,
    /// JetStream: three servers, a stream in files with three replicas.
    Nats,
    /// Three members.
    Etcd,
}

impl Kind {
    /// Name in reports.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Banyan => "banyan",
            Self::Mosquitto => "mosquitto",
            Self::Redis => "redis",
            Self::Nats => "nats",
            Self::Etcd => "etcd",
        }
    }

    /// The usual number of its servers.
    pub(super) fn members(self) -> u8 {
        match self {
            Self::Mosquitto | Self::Redis => 1,
            Self::Banyan | Self::Nats | Self::Etcd => 3,
        }
    }

    /// Its server program, and the Debian package that contains it. Banyan's program is an option instead.
    pub(super) fn program(self) -> (&'static str, &'static str) {
        match self {
            Self::Banyan => ("banyan", "banyan"),
            Self::Mosquitto => ("mosquitto", "mosquitto"),
            Self::Redis => ("redis-server", "redis-server"),
            Self::Nats => ("nats-server", "nats-server"),
            Self::Etcd => ("etcd", "etcd-server"),
        }
    }
}

/// A running system.
#[derive(Debug)]
pub(super) struct System {
    /// Name in reports, unique.
    pub(super) label: String,
    pub(super) kind: Kind,
    pub(super) members: Vec<Member>,
    /// For clients of [`Member::mqtts`], if the members listen there.
    pub(super) tls: Option<Arc<ClientConfig>>,
}

/// One server process.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) process: Process,
    /// Address for clients.
    pub(super) address: String,
    /// Address for MQTT over TLS.
    pub(super) mqtts: String,
    /// HTTP address, of Banyan nodes.
    pub(super) http: String,
    /// Folder of its settings, log and data.
    pub(super) dir: PathBuf,
}

impl System {
    /// Addresses for clients.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.members.iter().map(|member| member.address.clone()).collect()
    }

    /// The addresses that take `request`.
    pub(super) fn addresses_for(&self, request: Request) -> Vec<String> {
        match self.kind == Kind::Banyan && request != Request::Write {
            true => self.members.iter().map(|member| member.http.clone()).collect(),
            false => self.addresses(),
        }
    }

    /// Puts `load` on the system. Only Banyan and Redis take other requests than writes.
    pub(super) async fn run(&self, request: Request, load: &Load) -> Measured {
        let never = std::future::pending();
        let requests = match (self.kind, request) {
            (Kind::Banyan, Request::Put) => Requests::http("PUT", PREFIX, Naming::Number, PAYLOAD_BYTES),
            (Kind::Banyan, Request::Get) => Requests::http("GET", PREFIX, Naming::Number, 0),
            (Kind::Redis, Request::Get) => Requests::redis_get(PREFIX),
            (Kind::Redis, _) => Requests::redis_set(PREFIX, PAYLOAD_BYTES),
            (Kind::Banyan | Kind::Mosquitto, _) => return load::run(mqtt(PAYLOAD_BYTES), load, never).await,
            (Kind::Nats, _) => return load::run(Nats::new(PAYLOAD_BYTES), load, never).await,
            (Kind::Etcd, _) => return load::run(Etcd::new(PREFIX, PAYLOAD_BYTES), load, never).await,
        };
        load::run(requests, load, never).await
    }

    /// All members, the leader first.
    pub(super) async fn leader_first(&self) -> Vec<&Member> {
        let mut members: Vec<&Member> = self.members.iter().collect();
        members[..=self.leader().await.unwrap_or(0)].rotate_right(1);
        members
    }

    /// Index of the leader; `None` while there is none, and for single servers.
    pub(super) async fn leader(&self) -> Option<usize> {
        for (index, member) in self.members.iter().enumerate() {
            let id: Option<usize> = match self.kind {
                Kind::Banyan => http::banyan_leader(&member.http).await.ok().flatten(),
                Kind::Nats => {
                    let name = timeout(ATTEMPT_TIMEOUT, Nats::leader(&member.address)).await;
                    let name = name.ok().and_then(Result::ok).flatten();
                    name.and_then(|name| name.strip_prefix(NATS_NAME)?.parse().ok())
                }
                Kind::Etcd => match http::is_etcd_leader(&member.address).await {
                    Ok(true) => return Some(index),
                    _ => None,
                },
                Kind::Mosquitto | Kind::Redis => None,
            };
            if let Some(id) = id {
                return id.checked_sub(1); // ids are index + 1
            }
        }
        None
    }

    /// Waits until every member has acknowledged a write.
    pub(super) async fn wait_until_ready(&mut self) -> Result<(), String> {
        let deadline = Instant::now() + READY_TIMEOUT;
        for index in 0..self.members.len() {
            while let Err(error) = self.try_write(index).await {
                for member in &mut self.members {
                    member.process.check().map_err(|error| error.to_string())?;
                }
                if Instant::now() > deadline {
                    return Err(format!(
                        "{} accepts no writes {} s after its start: {error}",
                        self.members[index].process.name,
                        READY_TIMEOUT.as_secs()
                    ));
                }
                sleep(ATTEMPT_PAUSE).await;
            }
        }
        Ok(())
    }

    async fn try_write(&self, index: usize) -> Result<(), ClientError> {
        let address = &self.members[index].address;
        let attempt = async {
            match self.kind {
                Kind::Banyan | Kind::Mosquitto => write_once(&mqtt(1), address).await,
                Kind::Redis => write_once(&Requests::redis_set(PREFIX, 1), address).await,
                Kind::Nats => {
                    Nats::create_stream(address, self.members.len()).await?;
                    write_once(&Nats::new(1), address).await
                }
                Kind::Etcd => write_once(&Etcd::new(PREFIX, 1), address).await,
            }
        };
        timeout(ATTEMPT_TIMEOUT, attempt)
            .await
            .map_err(|_| ClientError::Timeout)?
    }
}

fn mqtt(payload_bytes: usize) -> Mqtt {
    Mqtt::new(ProtocolVersion::V5, PREFIX, Naming::Number, payload_bytes)
}

async fn write_once(target: &impl Target, address: &str) -> Result<(), ClientError> {
    let mut writer = target.connect(address, "first").await?;
    writer.write(0, 1, 0);
    loop {
        writer.flush()?;
        match writer.next_answer()? {
            Some(answer) => {
                writer.close();
                return answer
                    .refused
                    .map_or(Ok(()), |reason| Err(ClientError::Other(reason.into_owned())));
            }
            None => writer.wait().await?,
        }
    }
}

/// The program of `kind`, or the line that explains why it is skipped.
pub(super) fn find_program(kind: Kind) -> Result<PathBuf, String> {
    let (program, package) = kind.program();
    process::find(program).ok_or_else(|| {
        format!(
            "{} is skipped: `{program}` is not installed (Debian package {package})",
            kind.name()
        )
    })
}
