//! Prints a live copy of `stock/#`, and changes its counts by the lines of the standard input, such as `bolts -3`.

mod connection;
mod copy;
mod order;

use std::process::ExitCode;
use std::time::Duration;

use rumqttc::v5::mqttbytes::v5::Packet;
use tokio::io::{AsyncBufReadExt, BufReader, Lines, Stdin};

use crate::connection::{Connection, Failure};
use crate::copy::LiveCopy;
use crate::order::Order;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let nodes: Option<Vec<_>> = std::env::args().skip(1).map(|node| address(&node)).collect();
    let Some(nodes) = nodes.filter(|nodes| !nodes.is_empty()) else {
        eprintln!("usage: stock HOST:PORT...");
        return ExitCode::FAILURE;
    };
    let mut program = Program {
        copy: LiveCopy::default(),
        input: BufReader::new(tokio::io::stdin()).lines(),
        order: None,
        pause_ms: 0,
    };
    for (host, port) in nodes.iter().cycle() {
        match program.run_at(host, *port).await {
            Ok(()) => break,
            Err(Failure::Reconnect(reason)) => eprintln!("{host}:{port}: {reason}"),
            Err(Failure::Fatal(reason)) => {
                eprintln!("{reason}");
                // A return would wait for the next line of the input.
                std::process::exit(1);
            }
        }
        // The pause is random, so that the clients of a lost node do not all return at once.
        program.pause_ms = (2 * program.pause_ms).clamp(100, 5_000);
        tokio::time::sleep(Duration::from_millis(rand::random_range(0..program.pause_ms))).await;
    }
    ExitCode::SUCCESS
}

fn address(node: &str) -> Option<(String, u16)> {
    let (host, port) = node.rsplit_once(':')?;
    Some((host.to_owned(), port.parse().ok()?))
}

/// The state that outlasts a connection.
struct Program {
    copy: LiveCopy,
    input: Lines<BufReader<Stdin>>,
    /// The line of the input that is being carried out.
    order: Option<Order>,
    /// The longest pause before the next connection.
    pause_ms: u64,
}

impl Program {
    /// Works with one node until the input ends or the connection fails.
    async fn run_at(&mut self, host: &str, port: u16) -> Result<(), Failure> {
        let mut connection = Connection::open(host, port).await?;
        self.copy.load(&mut connection).await?;
        self.pause_ms = 0;
        println!("{}", self.copy);
        if let Some(order) = &mut self.order {
            order.resume(&connection).await?;
        }
        loop {
            if let Some(order) = &mut self.order
                && let Some(outcome) = order.advance(&self.copy, &connection).await?
            {
                eprintln!("{outcome}");
                self.order = None;
            }
            tokio::select! {
                packet = connection.receive() => self.handle(packet?)?,
                line = self.input.next_line(), if self.order.is_none() => match line {
                    Ok(Some(line)) => self.order = Order::parse(&line).inspect_err(|error| eprintln!("{error}")).ok(),
                    Ok(None) => return Ok(()),
                    Err(error) => return Err(Failure::Fatal(format!("cannot read the input: {error}"))),
                },
            }
        }
    }

    fn handle(&mut self, packet: Packet) -> Result<(), Failure> {
        match (packet, &mut self.order) {
            (Packet::Publish(message), _) if self.copy.follow(&message)? => println!("{}", self.copy),
            (Packet::PubAck(ack), Some(order)) => order.acknowledged(ack)?,
            _ => {}
        }
        Ok(())
    }
}
