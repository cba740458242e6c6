//! Starts the servers of each system, with durable writes and otherwise default settings.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use banyan_testing::launcher::NodeSettings;
use banyan_testing::ports::ReservedPort;

use super::options::Candidate;
use super::process::{Process, write_file};
use super::system::{Kind, Member, System};
use crate::tls::Certificate;

/// The names of NATS servers, before their id.
pub(super) const NATS_NAME: &str = "bench-";

/// Starts servers in folders below `dir`.
pub(super) struct Launcher {
    pub(super) dir: PathBuf,
    pub(super) ports: Vec<ReservedPort>,
}

impl Launcher {
    /// Starts `candidate` and waits until every member accepts writes.
    pub(super) async fn start(&mut self, candidate: &Candidate) -> Result<System, String> {
        let (kind, label, program) = (candidate.kind, &candidate.label, &candidate.program);
        let certificate = candidate.has_tls.then(Certificate::generate).transpose();
        let certificate = certificate.map_err(|error| format!("cannot make a certificate: {error}"))?;
        let plans: Vec<Plan> = (1..=candidate.members.into())
            .map(|id| self.plan(label, id, certificate.as_ref()))
            .collect::<Result<_, String>>()?;
        let mut members = Vec::new();
        for plan in &plans {
            let arguments = match kind {
                Kind::Banyan => banyan(plan, &plans),
                Kind::Mosquitto => mosquitto(plan)?,
                Kind::Redis => redis(plan),
                Kind::Nats => nats(plan, &plans)?,
                Kind::Etcd => etcd(plan, &plans),
            };
            let name = format!("{label} {}", plan.id);
            let process = Process::start(name, program, arguments, plan.dir.join("log")).map_err(|e| e.to_string())?;
            members.push(Member {
                process,
                address: address(plan.client),
                mqtts: address(plan.mqtts),
                http: address(plan.http),
                dir: plan.dir.clone(),
            });
        }
        let mut system = System {
            label: label.clone(),
            kind,
            members,
            tls: certificate.map(|certificate| certificate.client),
        };
        system.wait_until_ready().await?;
        Ok(system)
    }

    fn reserve_port(&mut self) -> u16 {
        self.ports.push_mut(ReservedPort::new()).number()
    }

    fn plan(&mut self, label: &str, id: usize, certificate: Option<&Certificate>) -> Result<Plan, String> {
        let dir = self.dir.join(format!("{label}-{id}"));
        std::fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let write = |name, text| {
            let file = dir.join(name);
            write_file(&file, text).map(|()| file.display().to_string())
        };
        let tls_files = match certificate {
            Some(Certificate { pem, key_pem, .. }) => {
                Some((write("certificate.pem", pem)?, write("key.pem", key_pem)?))
            }
            None => None,
        };
        Ok(Plan {
            id,
            dir,
            tls_files,
            mqtts: self.reserve_port(),
            client: self.reserve_port(),
            http: self.reserve_port(),
            peer: self.reserve_port(),
        })
    }
}

/// Folder and ports of a server.
struct Plan {
    id: usize,
    dir: PathBuf,
    /// Certificate and key, if it listens at `mqtts`.
    tls_files: Option<(String, String)>,
    mqtts: u16,
    client: u16,
    http: u16,
    peer: u16,
}

impl Plan {
    fn data(&self) -> String {
        self.dir.join("data").display().to_string()
    }
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// One text for each of `plans`, separated by commas.
fn list(plans: &[Plan], item: impl Fn(&Plan) -> String) -> String {
    plans.iter().map(item).collect::<Vec<_>>().join(",")
}

fn owned<const N: usize>(arguments: [&str; N]) -> Vec<String> {
    arguments.map(str::to_owned).to_vec()
}

fn banyan(plan: &Plan, all: &[Plan]) -> Vec<String> {
    let at = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let settings = NodeSettings {
        id: plan.id as u64,
        data_dir: plan.data().into(),
        mqtt: at(plan.client),
        http: at(plan.http),
        peer: address(plan.peer),
    };
    let mut arguments = settings.arguments(all.iter().map(|plan| at(plan.peer)));
    if let Some((certificate, key)) = &plan.tls_files {
        let mqtts = address(plan.mqtts);
        arguments.extend(owned([
            "--mqtts",
            &mqtts,
            "--tls-certificate",
            certificate,
            "--tls-key",
            key,
        ]));
    }
    arguments
}

/// Nothing is stored, and no limit on messages in flight or queued slows it down. `user` applies only to root: another
/// user would make it outlive a killed comparison.
fn mosquitto(plan: &Plan) -> Result<Vec<String>, String> {
    let secure = plan.tls_files.as_ref().map_or(String::new(), |(certificate, key)| {
        format!(
            "listener {} 127.0.0.1\ncertfile {certificate}\nkeyfile {key}\n",
            plan.mqtts
        )
    });
    let settings = format!(
        "listener {} 127.0.0.1\nallow_anonymous true\nuser root\npersistence false\nset_tcp_nodelay true\n\
         max_inflight_messages 0\nmax_queued_messages 0\n{secure}",
        plan.client
    );
    let file = plan.dir.join("mosquitto.conf");
    write_file(&file, &settings)?;
    Ok(owned(["-c", &file.display().to_string()]))
}

fn redis(plan: &Plan) -> Vec<String> {
    owned([
        "--bind",
        "127.0.0.1",
        "--port",
        &plan.client.to_string(),
        "--dir",
        &plan.dir.display().to_string(),
        "--save",
        "",
        "--appendonly",
        "yes",
        "--appendfsync",
        "always",
    ])
}

fn nats(plan: &Plan, all: &[Plan]) -> Result<Vec<String>, String> {
    let routes = list(all, |plan| format!("nats://{}", address(plan.peer)));
    let settings = format!(
        "server_name: {NATS_NAME}{}\nlisten: \"{}\"\njetstream {{ store_dir: {:?} }}\n\
         cluster {{ name: bench, listen: \"{}\", routes: [{routes}] }}\n",
        plan.id,
        address(plan.client),
        plan.data(),
        address(plan.peer)
    );
    let file = plan.dir.join("nats.conf");
    write_file(&file, &settings)?;
    Ok(owned(["-c", &file.display().to_string()]))
}

fn etcd(plan: &Plan, all: &[Plan]) -> Vec<String> {
    let client = format!("http://{}", address(plan.client));
    let peer = format!("http://{}", address(plan.peer));
    let cluster = list(all, |plan| format!("{}=http://{}", plan.id, address(plan.peer)));
    owned([
        "--name",
        &plan.id.to_string(),
        "--data-dir",
        &plan.data(),
        "--listen-client-urls",
        &client,
        "--advertise-client-urls",
        &client,
        "--listen-peer-urls",
        &peer,
        "--initial-advertise-peer-urls",
        &peer,
        "--initial-cluster",
        &cluster,
        "--quota-backend-bytes",
        "8589934592", // the default of 2 GB is full after some minutes: etcd keeps old values
    ])
}
