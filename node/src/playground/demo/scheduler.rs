//! Sends the command `self-test` to each device in turn. Commands for an offline device wait in its session.

use std::io;
use std::time::Duration;

use super::client::{Client, Endpoints};
use super::fleet::DEVICES;
use super::packets;

/// Short enough that several commands accumulate during the outage of a device.
const COMMAND_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn run(endpoints: &Endpoints) {
    let mut client = Client::new(endpoints, 0, packets::connect("scheduler".to_owned()));
    loop {
        let Err(error) = send_commands(&client).await;
        client.fail_over(&error).await;
    }
}

async fn send_commands(client: &Client<'_>) -> io::Result<!> {
    let mut connection = client.connect().await?;
    loop {
        for device in &DEVICES {
            tokio::time::sleep(COMMAND_INTERVAL).await;
            let command = packets::event(device.topic("commands"), packets::TEXT, "self-test".to_owned());
            connection.publish(command).await?;
        }
    }
}
