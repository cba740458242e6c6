//! The two ways to build a deployment: Banyan, or its *peer* of Mosquitto and PostgreSQL.

use std::path::Path;
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::{Packet, QoS};
use bytes::Bytes;
use serde_json::json;
use tokio::task::JoinSet;

use super::DeploymentOptions;
use super::clients::{Access, Clients, REPORTS};
use super::postgres::{Postgres, Reader};
use crate::client::{Client, ClientError, Login};
use crate::compare::features::{VIEW_ROWS, define_history, define_view, wait_for_view};
use crate::compare::http::Api;
use crate::compare::process::write_file;
use crate::compare::system::{Kind, PREFIX, System};
use crate::compare::usage::{cached_bytes, disk_bytes, memory_bytes};
use crate::message::device_serial;

const WORKERS: usize = 4;
/// Each follows the devices of one site.
const LIVE_QUERIES: usize = 10;
/// The peer has no live queries. It repeats each at this interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const PASSWORD: &str = "seven-quiet-herons-wade";

/// A system with all its clients.
pub(super) struct Stack<'a> {
    pub(super) clients: Clients,
    readers: JoinSet<()>,
    store: Store,
    pub(super) system: &'a System,
}

enum Store {
    /// Each node.
    Banyan(Vec<Api>),
    Postgres(Postgres, Reader),
}

#[expect(clippy::needless_pass_by_value, reason = "shape of map_err")]
fn text(error: ClientError) -> String {
    error.to_string()
}

impl<'a> Stack<'a> {
    /// Sets `system` up, fills it and connects the clients. A database gets a folder in `data_dir`.
    pub(super) async fn start(
        system: &'a mut System,
        options: &DeploymentOptions,
        data_dir: &Path,
    ) -> Result<Self, String> {
        let mut stack = match system.kind {
            Kind::Banyan => Self::of_banyan(system, options).await?,
            _ => Self::of_peer(system, options, data_dir).await?,
        };
        stack.clients.add_devices().await.map_err(text)?;
        Ok(stack)
    }

    async fn of_banyan(system: &'a System, options: &DeploymentOptions) -> Result<Self, String> {
        let (token, access) = secure_banyan(system, options.devices).await?;
        let nodes = Vec::from_iter(system.members.iter().map(|member| Api::of(&member.http).with(&token)));
        let (mut clients, sizes) = (Clients::new(access, options.sizes.topics), options.sizes);
        nodes[0].put("/v1/presence", &json!({"topic": "presence/%c"})).await?;
        clients.fill(sizes.topics.into()).await.map_err(text)?;
        define_history(&nodes[0], REPORTS, sizes.history).await?;
        clients.fill(sizes.history.into()).await.map_err(text)?;
        define_view(&nodes[0], REPORTS).await?;
        for number in 0..WORKERS {
            clients.add_worker(number, None).await.map_err(text)?;
        }
        let mut readers = JoinSet::new();
        let has_queries = nodes[0].get("/openapi.json").await?.contains("/v1/objects");
        for site in (0..LIVE_QUERIES).filter(|_| has_queries) {
            let (client, tally) = (
                live_query(&clients, site).await.map_err(text)?,
                Rc::clone(&clients.tally),
            );
            readers.spawn_local(async move {
                let Err(error) = follow(client).await;
                // No later trial may pass without it.
                loop {
                    tally
                        .borrow_mut()
                        .record
                        .connection_error(&format!("a live query: {error}"));
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            });
        }
        Ok(Self {
            clients,
            readers,
            store: Store::Banyan(nodes),
            system,
        })
    }

    async fn of_peer(system: &'a mut System, options: &DeploymentOptions, data_dir: &Path) -> Result<Self, String> {
        let (access, sizes) = (secure_mosquitto(system, options.devices).await?, options.sizes);
        let postgres = Postgres::start(data_dir, sizes.history).await?;
        let mut clients = Clients::new(access, sizes.topics);
        for number in 0..WORKERS {
            let writer = postgres.writer().await?;
            clients.add_worker(number, Some(writer)).await.map_err(text)?;
        }
        let count = u64::from(sizes.topics) + u64::from(sizes.history);
        clients.fill(count).await.map_err(text)?;
        let (poller, tally, mut readers) = (postgres.reader().await?, Rc::clone(&clients.tally), JoinSet::new());
        readers.spawn_local(async move {
            for site in (0..LIVE_QUERIES).cycle() {
                let next = Instant::now() + POLL_INTERVAL / LIVE_QUERIES as u32;
                if let Err(error) = poller.lowest_of(site).await {
                    tally.borrow_mut().record.connection_error(&error);
                }
                tokio::time::sleep_until(next.into()).await;
            }
        });
        let reader = postgres.reader().await?;
        Ok(Self {
            clients,
            readers,
            store: Store::Postgres(postgres, reader),
            system,
        })
    }

    /// Reads the first rows of the view, at the node whose `turn` it is. Banyan answers once the view has all earlier writes.
    pub(super) async fn read_view(&self, turn: usize) -> Result<(), String> {
        match &self.store {
            Store::Banyan(nodes) => nodes[turn % nodes.len()].get(VIEW_ROWS).await.map(drop),
            Store::Postgres(_, reader) => reader.first_rows().await,
        }
    }

    /// Waits until the view of each node has caught up.
    pub(super) async fn wait_for_views(&self) -> Result<(), String> {
        if let Store::Banyan(nodes) = &self.store {
            for node in nodes {
                wait_for_view(node).await?;
            }
        }
        Ok(())
    }

    /// The number of live queries: none for a version of Banyan without them.
    pub(super) fn live_query_count(&self) -> usize {
        if self.readers.is_empty() { 0 } else { LIVE_QUERIES }
    }

    /// The process and the folder of each server.
    fn servers(&self) -> Vec<(u32, &std::path::Path)> {
        let members = self.system.members.iter();
        let mut servers = Vec::from_iter(members.map(|member| (member.process.id(), member.dir.as_path())));
        if let Store::Postgres(postgres, _) = &self.store {
            servers.push((postgres.process.id(), postgres.home.path()));
        }
        servers
    }

    /// The part of their files that the system caches, bytes. Takes too long to be sampled during a trial.
    pub(super) fn page_cache_bytes(&self) -> u64 {
        self.servers().iter().map(|(_, folder)| cached_bytes(folder)).sum()
    }

    /// Memory and disk space of all servers, bytes.
    pub(super) fn usage(&self) -> [u64; 2] {
        let servers = self.servers();
        let memory = servers.iter().map(|(process, _)| memory_bytes(*process)).sum();
        [memory, servers.iter().map(|(_, folder)| disk_bytes(folder)).sum()]
    }
}

/// Creates a user with a token for each device, and enforces the rules. Also returns the token of the back end.
async fn secure_banyan(system: &System, device_count: u32) -> Result<(String, Access), String> {
    let api = Api::of(&system.members[0].http);
    let admin = json!({"roles": ["admin"], "password": PASSWORD});
    api.put("/v1/security/users/admin", &admin).await?;
    let api = api.as_user("admin", PASSWORD);
    let add_user = async |name: &str, user: serde_json::Value, rule: &str| {
        api.put(&format!("/v1/security/users/{name}"), &user).await?;
        let created = api
            .post("/v1/security/tokens", &json!({"user": name, "rules": [rule]}))
            .await?;
        created["token"]
            .as_str()
            .map(str::to_owned)
            .ok_or(format!("no token for {name}"))
    };
    let login = |token: &str| Login {
        user_name: Some(Bytes::copy_from_slice(token.as_bytes())),
        password: None,
    };
    let rules = json!({"rules": ["allow write d/+/%u/#", "allow read cmd/%u"]});
    api.put("/v1/security/roles/device", &rules).await?;
    let mut devices = Vec::new();
    for name in (0..device_count).map(device_serial) {
        devices.push(login(
            &add_user(&name, json!({"roles": ["device"]}), "allow read,write #").await?,
        ));
    }
    let token = add_user("admin", json!({"roles": ["admin"]}), "allow admin").await?;
    let access = Access {
        addresses: system.addresses(),
        devices,
        back_end: login(&token),
    };
    Ok((token, access))
}

/// Restarts Mosquitto with the same users and rules.
async fn secure_mosquitto(system: &mut System, device_count: u32) -> Result<Access, String> {
    let [settings, passwords, rules] =
        ["mosquitto.conf", "passwords", "rules"].map(|name| system.members[0].dir.join(name));
    let names = Vec::from_iter((0..device_count).map(device_serial).chain(["admin".to_owned()]));
    write_file(
        &passwords,
        &(names.join(&format!(":{PASSWORD}\n")) + &format!(":{PASSWORD}\n")),
    )?;
    let hashed = Command::new("mosquitto_passwd").arg("-U").arg(&passwords).status();
    if !hashed.is_ok_and(|status| status.success()) {
        return Err("`mosquitto_passwd` has failed, or is not installed (Debian package mosquitto)".to_owned());
    }
    let of_all = format!("topic write {PREFIX}/#\npattern write d/+/%u/#\npattern read cmd/%u\n");
    write_file(
        &rules,
        &(of_all + "user admin\ntopic readwrite #\ntopic read $share/#\n"),
    )?;
    let former = std::fs::read_to_string(&settings).map_err(|error| format!("{}: {error}", settings.display()))?;
    let files = format!("password_file {}\nacl_file {}\n", passwords.display(), rules.display());
    write_file(&settings, &(former + &files))?;
    system.members[0].process.restart().map_err(|error| error.to_string())?;
    system.wait_until_ready().await?;
    let mut logins = Vec::from_iter(names.into_iter().map(|name| Login {
        user_name: Some(name.into()),
        password: Some(PASSWORD.into()),
    }));
    Ok(Access {
        addresses: system.addresses(),
        back_end: logins.pop().unwrap_or_default(),
        devices: logins,
    })
}

/// A client that follows the devices of `site` with the lowest values.
async fn live_query(clients: &Clients, site: usize) -> Result<Client, ClientError> {
    let query = json!({
        "filter": format!("d/{site}/+"),
        "where": "$.t0.value < 50000",
        "order_by": "$.t0.value",
        "select": ["$.t0.value"],
        "limit": 50,
    });
    let mut client = clients.back_end(&format!("query-{site}")).await?;
    let properties = vec![("banyan-query".into(), query.to_string().into())];
    client.subscribe("$query/lowest", QoS::AtMostOnce, properties).await?;
    Ok(client)
}

/// Reads the updates of a live query until it fails.
async fn follow(mut client: Client) -> Result<!, ClientError> {
    loop {
        match client.next_packet()? {
            None => client.wait().await?,
            Some(Packet::Publish(update)) if update.payload.starts_with(br#"{"error""#) => {
                return Err(ClientError::Other(
                    String::from_utf8_lossy(&update.payload).into_owned(),
                ));
            }
            Some(Packet::Publish(_)) => {}
            Some(_) => return Err(ClientError::Unexpected),
        }
    }
}
