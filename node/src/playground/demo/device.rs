//! A device: reports its state, follows its configuration, executes commands, and is sometimes offline.

use std::io;
use std::time::Duration;

use banyan_mqtt::packet::Publish;
use tokio::time::Instant;

use super::client::{Client, Endpoints};
use super::fleet::{DEVICES, DeviceSpec};
use super::machine::Machine;
use super::{packets, random_between};

const OUTAGE: Duration = Duration::from_secs(20);
/// Time between two outages in the fleet. The devices take turns.
const OUTAGE_INTERVAL: Duration = Duration::from_secs(30);
/// Spreads consecutive outages over the sites. Coprime to the number of devices.
const OUTAGE_STRIDE: usize = 5;

/// Runs the device with this index in [`DEVICES`].
pub(super) async fn run(endpoints: &Endpoints, index: usize) {
    let spec = &DEVICES[index];
    let mut connect = packets::connect(spec.client_id());
    connect.will = Some(packets::will(spec.topic("online"), false.to_string()));
    let mut client = Client::new(endpoints, index, connect);
    let turn = index * OUTAGE_STRIDE % DEVICES.len();
    let mut device = Device {
        spec,
        machine: Machine::new(spec.model, spec.default_target),
        // The first device stays online, because `about` suggests editing its configuration.
        next_outage: (turn > 0).then(|| outage_after(turn)),
        sets_retain: index % 3 != 2,
    };
    loop {
        match device.run_until_outage(&client).await {
            Ok(()) => {
                tokio::time::sleep(OUTAGE).await;
                device.next_outage = Some(outage_after(DEVICES.len() - 1));
                // Gives a restarted node its devices back.
                client.node = index;
            }
            Err(error) => client.fail_over(&error).await,
        }
    }
}

/// The start of the outage that ends `turns` intervals from now.
fn outage_after(turns: usize) -> Instant {
    Instant::now() + OUTAGE_INTERVAL * turns as u32 - OUTAGE
}

struct Device {
    spec: &'static DeviceSpec,
    machine: Machine,
    next_outage: Option<Instant>,
    /// Without retain, the keep rule `readings` stores its state.
    sets_retain: bool,
}

impl Device {
    /// Serves one connection. It ends without DISCONNECT, so the cluster publishes the will.
    async fn run_until_outage(&mut self, client: &Client<'_>) -> io::Result<()> {
        let spec = self.spec;
        let mut connection = client.connect().await?;
        let config = packets::value_if_absent(spec.topic("config"), self.machine.config());
        connection.publish(config).await?;
        connection.subscribe(spec.topic("config")).await?;
        connection.subscribe(spec.topic("commands")).await?;
        let online = packets::value(spec.topic("online"), true.to_string());
        connection.publish(online).await?;

        while self.next_outage.is_none_or(|outage| Instant::now() < outage) {
            self.machine.step();
            let state = Publish {
                retain: self.sets_retain,
                ..packets::value(spec.topic("state"), self.machine.state())
            };
            connection.publish(state).await?;
            let next_report = Instant::now() + Duration::from_secs_f64(random_between(1.0, 3.0));
            while let Some(message) = connection.receive(next_report).await? {
                if let Some(reply) = self.handle(&message) {
                    connection.publish(reply).await?;
                }
                connection.acknowledge(&message).await?;
            }
        }
        Ok(())
    }

    /// Applies a configuration or a command, and returns the reply if there is one. Unknown commands are ignored.
    fn handle(&mut self, message: &Publish) -> Option<Publish> {
        match message.payload.trim_ascii() {
            config if message.topic.ends_with(b"/config") => self.machine.configure(config),
            b"start" => self.machine.is_running = true,
            b"stop" => self.machine.is_running = false,
            b"self-test" => {
                let result = self.machine.self_test();
                return Some(packets::event(self.spec.topic("self-test"), packets::JSON, result));
            }
            _ => {}
        }
        None
    }
}
