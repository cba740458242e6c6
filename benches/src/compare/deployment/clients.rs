//! The devices, the workers and the back end of a deployment. A client that loses its connection counts a failure, and connects again.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::{Packet, Publish, QoS};
use bytes::Bytes;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::postgres::Writer;
use crate::client::{Client, ClientError, Login, Session, answer};
use crate::compare::features::DOCUMENT_BYTES;
use crate::compare::fleet::devices::{acknowledgement, message, publish_all};
use crate::message::{device_serial, document};
use crate::record::Record;

/// The topics of all reports.
pub(super) const REPORTS: &str = "d/#";
/// Devices are spread over this many sites.
const SITES: u32 = 100;

const PERSISTENT: Session = Session {
    clean_start: false,
    expiry_s: Some(3_600),
    receive_maximum: Some(4_096),
};
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);
/// Reports that a device has in flight at most.
const WINDOW: usize = 16;
/// Reports that the back end publishes at a time, when it fills the store.
const FILL_BATCH: u64 = 500;
/// A worker that writes to PostgreSQL collects messages for this long.
const BATCH_TIME: Duration = Duration::from_millis(100);

/// The addresses of a system, and the logins of its clients.
pub(super) struct Access {
    pub(super) addresses: Vec<String>,
    /// By number. Each may write its own subtree, and read its commands.
    pub(super) devices: Vec<Login>,
    /// Of the back end and the workers.
    pub(super) back_end: Login,
}

/// What the clients have done since the last [`Clients::restart`].
pub(super) struct Tally {
    /// The reports, and all failures.
    pub(super) record: Record,
    /// Reports that workers have finished.
    pub(super) worked: u64,
}

impl Tally {
    fn new() -> Self {
        Self {
            record: Record::new(Instant::now(), 1),
            worked: 0,
        }
    }
}

/// What a device is told to do.
enum Order {
    /// A report, with the time at which it is due.
    Report(Publish, Instant),
    Reconnect,
}

/// The way of one client to its session.
struct Entrance {
    address: String,
    client_id: String,
    login: Login,
    filter: String,
    tally: Rc<RefCell<Tally>>,
}

impl Entrance {
    async fn connect(&self) -> Result<Client, ClientError> {
        let connecting = async {
            let mut client = Client::log_in(&self.address, &self.client_id, PERSISTENT, self.login.clone()).await?;
            if !client.session_present {
                client.subscribe(&self.filter, QoS::AtLeastOnce, Vec::new()).await?;
            }
            Ok(client)
        };
        let connected = timeout(CONNECT_TIMEOUT, connecting).await;
        connected.map_err(|_| ClientError::Stalled(CONNECT_TIMEOUT.as_secs()))?
    }

    /// Connects again after a connection has `ended`.
    async fn reconnect(&self, mut ended: Result<(), ClientError>) -> Client {
        loop {
            if let Err(error) = ended {
                self.tally.borrow_mut().record.connection_error(&error.to_string());
                sleep(RECONNECT_PAUSE).await;
            }
            match self.connect().await {
                Ok(client) => return client,
                Err(error) => ended = Err(error),
            }
        }
    }
}

/// The running clients.
pub(super) struct Clients {
    access: Access,
    topic_count: u32,
    pub(super) tally: Rc<RefCell<Tally>>,
    devices: Vec<UnboundedSender<Order>>,
    /// Number of all reports so far.
    serial: Cell<u64>,
    tasks: JoinSet<()>,
}

impl Clients {
    pub(super) fn new(access: Access, topic_count: u32) -> Self {
        Self {
            access,
            topic_count,
            tally: Rc::new(RefCell::new(Tally::new())),
            devices: Vec::new(),
            serial: Cell::new(0),
            tasks: JoinSet::new(),
        }
    }

    /// Begins a new tally.
    pub(super) fn restart(&self) {
        self.tally.replace(Tally::new());
    }

    pub(super) async fn back_end(&self, client_id: &str) -> Result<Client, ClientError> {
        let (address, login) = (&self.access.addresses[0], self.access.back_end.clone());
        Client::log_in(address, client_id, Session::CLEAN, login).await
    }

    fn entrance(&self, number: usize, client_id: String, login: &Login, filter: String) -> Entrance {
        Entrance {
            address: self.access.addresses[number % self.access.addresses.len()].clone(),
            client_id,
            login: login.clone(),
            filter,
            tally: Rc::clone(&self.tally),
        }
    }

    /// Connects the devices.
    pub(super) async fn add_devices(&mut self) -> Result<(), ClientError> {
        for (number, login) in self.access.devices.iter().enumerate() {
            let name = device_serial(number as u32);
            let entrance = self.entrance(number, name.clone(), login, format!("cmd/{name}"));
            let (mut client, (orders, mut ordered)) = (entrance.connect().await?, unbounded_channel());
            self.devices.push(orders);
            self.tasks.spawn_local(async move {
                loop {
                    let ended = report(client, &mut ordered, &entrance.tally).await;
                    client = entrance.reconnect(ended).await;
                }
            });
        }
        Ok(())
    }

    /// Adds a member to the shared subscription of all reports. With a `writer`, it acknowledges them once they are committed.
    pub(super) async fn add_worker(&mut self, number: usize, writer: Option<Writer>) -> Result<(), ClientError> {
        let filter = format!("$share/workers/{REPORTS}");
        let entrance = self.entrance(number, format!("worker-{number}"), &self.access.back_end, filter);
        let mut client = entrance.connect().await?;
        self.tasks.spawn_local(async move {
            loop {
                let ended = work(client, writer.as_ref(), &entrance.tally).await;
                client = entrance.reconnect(ended).await;
            }
        });
        Ok(())
    }

    /// The next report and its device. Devices report in turns, and each topic is written once before any is written again.
    fn next_report(&self) -> (usize, Publish) {
        let (serial, device_count) = (
            self.serial.replace(self.serial.get() + 1),
            self.access.devices.len() as u32,
        );
        let number = (serial % u64::from(self.topic_count)) as u32;
        let (device, sensor) = (number % device_count, number / device_count);
        let topic = format!("d/{}/{}/t{sensor}", device % SITES, device_serial(device));
        let payload = document(number, serial, DOCUMENT_BYTES);
        (device as usize, message(topic, true, payload))
    }

    /// The back end writes `count` reports, as fast as it can.
    pub(super) async fn fill(&self, count: u64) -> Result<(), ClientError> {
        let mut back_end = self.back_end("filler").await?;
        for first in (0..count).step_by(FILL_BATCH as usize) {
            let reports = (first..count.min(first + FILL_BATCH)).map(|_| self.next_report().1);
            publish_all(&mut back_end, reports).await?;
        }
        Ok(())
    }

    /// Lets the next device send a report, whose latency counts from `due`.
    pub(super) fn report(&self, due: Instant) {
        let (device, report) = self.next_report();
        self.order(device, Order::Report(report, due));
    }

    /// Lets a device leave and return.
    pub(super) fn reconnect(&self, device: usize) {
        self.order(device % self.devices.len(), Order::Reconnect);
    }

    fn order(&self, device: usize, order: Order) {
        let _runs_until_it_is_dropped = self.devices[device].send(order);
    }

    /// A command to a device.
    pub(super) fn command(&self, device: usize) -> Publish {
        let name = device_serial((device % self.devices.len()) as u32);
        message(format!("cmd/{name}"), false, Bytes::from_static(br#"{"valve":"open"}"#))
    }
}

/// One connection of a device. It ends without an error on [`Order::Reconnect`].
async fn report(
    mut client: Client,
    orders: &mut UnboundedReceiver<Order>,
    tally: &RefCell<Tally>,
) -> Result<(), ClientError> {
    let (mut in_flight, mut packet_id, mut is_leaving) = (VecDeque::new(), 0, false);
    loop {
        while let Some(packet) = client.next_packet()? {
            if let Packet::Publish(command) = packet {
                let packet_id = command.packet_id.ok_or(ClientError::Unexpected)?;
                client.send(&Packet::PubAck(answer(packet_id)));
            } else {
                acknowledgement(&packet)?;
                let due = in_flight.pop_front().ok_or(ClientError::Unexpected)?;
                tally.borrow_mut().record.acknowledge(due, Instant::now(), 0);
            }
        }
        if is_leaving && in_flight.is_empty() {
            client.disconnect();
            return Ok(());
        }
        client.flush()?;
        tokio::select! {
            biased;
            Some(order) = orders.recv(), if in_flight.len() < WINDOW && !is_leaving => match order {
                Order::Reconnect => is_leaving = true,
                Order::Report(report, due) => {
                    packet_id = packet_id % u16::MAX + 1;
                    in_flight.push_back(due);
                    client.send(&Packet::Publish(Box::new(Publish { packet_id: Some(packet_id), ..report })));
                }
            },
            received = client.wait() => received?,
        }
    }
}

/// One connection of a worker.
async fn work(mut client: Client, writer: Option<&Writer>, tally: &RefCell<Tally>) -> Result<(), ClientError> {
    loop {
        let mut reports = Vec::new();
        if writer.is_some() {
            let collecting = async {
                loop {
                    client.wait().await?;
                }
            };
            timeout(BATCH_TIME, collecting)
                .await
                .unwrap_or(Ok::<_, ClientError>(()))?;
        }
        while let Some(packet) = client.next_packet()? {
            match packet {
                Packet::Publish(report) => reports.push(*report),
                other => acknowledgement(&other)?,
            }
        }
        if let Some(writer) = writer.filter(|_| !reports.is_empty()) {
            writer.write(&reports).await.map_err(ClientError::Other)?;
        }
        for packet_id in reports.iter().filter_map(|report| report.packet_id) {
            client.send(&Packet::PubAck(answer(packet_id)));
        }
        tally.borrow_mut().worked += reports.len() as u64;
        client.flush()?;
        if writer.is_none() {
            client.wait().await?;
        }
    }
}
