//! `banyan-bench fleet`: devices with persistent sessions, which connect, receive their messages and leave.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Packet, QoS, Will};
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;

use crate::client::{Client, ClientError, Session, answer};
use crate::report::rounded;

/// Arguments of `banyan-bench fleet`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    /// MQTT addresses, as HOST:PORT separated by commas; devices are spread over them.
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:1883")]
    addresses: Vec<String>,
    /// Number of devices.
    #[arg(long, default_value_t = 1_000)]
    devices: usize,
    /// Number of the first device.
    #[arg(long, default_value_t = 0)]
    first: usize,
    /// Devices that connect at a time.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u16).range(1..))]
    concurrency: u16,
    /// Each device leaves after this number of messages.
    #[arg(long, default_value_t = 0)]
    messages: u64,
    /// The devices stay until Ctrl-C, with a will for `status/NUMBER`.
    #[arg(long, conflicts_with = "messages")]
    stay: bool,
}

/// Result of a run.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    pub(crate) connected: u64,
    /// Devices whose session was present.
    resumed: u64,
    received: u64,
    /// Received notices of lost messages.
    gaps: u64,
    seconds: f64,
    errors: BTreeMap<String, u64>,
}

struct Fleet {
    options: Options,
    report: RefCell<Report>,
    is_stopped: watch::Sender<bool>,
}

/// Runs all devices, until they have left or Ctrl-C.
pub(crate) async fn run(options: Options) -> Result<Report, String> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| format!("cannot handle signals: {error}"))?;
    let (begun, places) = (Instant::now(), Arc::new(Semaphore::new(options.concurrency.into())));
    let fleet = Rc::new(Fleet {
        options,
        report: RefCell::default(),
        is_stopped: watch::Sender::new(false),
    });
    let mut devices = JoinSet::new();
    let all = async {
        for number in (fleet.options.first..).take(fleet.options.devices) {
            let (place, fleet) = (Arc::clone(&places).acquire_owned().await, Rc::clone(&fleet));
            devices.spawn_local(async move {
                if let Err(error) = fleet.device(number, place.expect("it is never closed")).await {
                    *fleet.report.borrow_mut().errors.entry(error.to_string()).or_default() += 1;
                }
            });
            while devices.try_join_next().is_some() {}
        }
        while devices.join_next().await.is_some() {}
    };
    tokio::select! {
        () = all => {}
        _ = interrupt.recv() => drop(fleet.is_stopped.send_replace(true)),
    }
    devices.join_all().await;
    Ok(Report {
        seconds: rounded(begun.elapsed().as_secs_f64()),
        ..fleet.report.take()
    })
}

impl Fleet {
    async fn device(&self, number: usize, place: OwnedSemaphorePermit) -> Result<(), ClientError> {
        let mut client = self.connect(number).await?;
        let _place = (!self.options.stay).then_some(place);
        let (mut is_stopped, mut received) = (self.is_stopped.subscribe(), 0);
        loop {
            while let Some(packet) = client.next_packet()? {
                let publish = match packet {
                    Packet::Publish(publish) => publish,
                    Packet::Disconnect(disconnect) => return Err(ClientError::Disconnected(disconnect.reason)),
                    _ => return Err(ClientError::Unexpected),
                };
                if let Some(packet_id) = publish.packet_id {
                    client.send(&Packet::PubAck(answer(packet_id)));
                }
                let (is_gap, mut report) = (publish.topic.starts_with(b"$SYS/gap"), self.report.borrow_mut());
                report.gaps += u64::from(is_gap);
                report.received += u64::from(!is_gap);
                received += 1;
            }
            if !self.options.stay && received >= self.options.messages {
                break;
            }
            client.flush()?;
            tokio::select! {
                more = client.wait() => more?,
                _ = is_stopped.wait_for(|is_stopped| *is_stopped) => break,
            }
        }
        client.disconnect();
        Ok(())
    }

    async fn connect(&self, number: usize) -> Result<Client, ClientError> {
        let session = Session {
            clean_start: false,
            expiry_s: Some(24 * 60 * 60),
            receive_maximum: None,
        };
        let will = self.options.stay.then(|| Will {
            topic: format!("status/{number}").into(),
            payload: "offline".into(),
            qos: QoS::AtLeastOnce,
            retain: true,
            delay_s: 0,
            message_expiry_s: None,
            metadata: Metadata::empty(),
        });
        let address = &self.options.addresses[number % self.options.addresses.len()];
        let mut client = Client::connect_device(address, &format!("device-{number}"), session, will).await?;
        if !client.session_present {
            for filter in [&format!("devices/{number}/cmd"), "fleet/all"] {
                client.subscribe(filter, QoS::AtLeastOnce, Vec::new()).await?;
            }
        }
        let mut report = self.report.borrow_mut();
        report.connected += 1;
        report.resumed += u64::from(client.session_present);
        Ok(client)
    }
}
