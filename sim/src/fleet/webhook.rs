//! The target of a sink. It fails, stalls, refuses large batches and loses its answers, and skips repetitions as the manual describes.

use std::cell::{Cell, RefCell};
use std::io;

use banyan_runtime::net::{BoxStream, Net};
use futures_util::stream::{FuturesUnordered, StreamExt};
use rand::Rng;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};

use super::ledger::Reader;
use super::{Fleet, Phase, TIMEOUT, up_to_ms};
use crate::cluster::CLIENTS;
use crate::history::Serial;

struct Webhook<'a> {
    fleet: &'a Fleet,
    is_of_state: bool,
    random: RefCell<StdRng>,
    last_key: Cell<[u64; 3]>,
}

/// Sets a sink, and serves it.
pub(super) async fn run(fleet: &Fleet, is_of_state: bool) {
    let (mode, port) = if is_of_state {
        ("state", 9001)
    } else {
        ("messages", 9000)
    };
    let mut listener = fleet.net.bind(&format!("0.0.0.0:{port}")).await.expect("a free port");
    let mut random = fleet.random(mode);
    // The filters have backlogs of their own, which retention shortens at different times.
    let sink = json!({ "filters": ["data/0/#", "data/+/1", "data/#"], "mode": mode, "to": format!("http://{CLIENTS}:{port}") });
    fleet
        .set_up(&format!("/v1/sinks/{mode}?try=false"), &sink, &mut random)
        .await;
    let webhook = Webhook {
        fleet,
        is_of_state,
        random: random.into(),
        last_key: Cell::default(),
    };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(_) = connections.next() => {}
            accepted = listener.accept() => connections.extend(accepted.map(|(stream, _)| webhook.serve(stream))),
        }
    }
}

impl Webhook<'_> {
    async fn serve(&self, stream: BoxStream) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let items = timeout(TIMEOUT, read_request(&mut stream)).await??;
            let has_faults = self.fleet.phase.get() == Phase::Traffic;
            let (fault, pause) = {
                let random = &mut *self.random.borrow_mut();
                let fault = if has_faults { random.random_range(0..150) } else { 150 };
                (fault, up_to_ms(if fault < 2 { 3_000 } else { 30 }, random))
            };
            sleep(pause).await;
            let status = match fault {
                2 => 503,
                3 => return Ok(()),
                _ if has_faults && items.len() > 20 => 413,
                _ => {
                    items.iter().for_each(|item| self.take(item));
                    200
                }
            };
            if fault == 4 {
                return Ok(());
            }
            stream
                .write_all(format!("HTTP/1.1 {status} \r\ncontent-length: 0\r\n\r\n").as_bytes())
                .await?;
        }
    }

    fn take(&self, item: &Value) {
        let (number, text) = (
            |name| item[name].as_u64().expect("a number"),
            |name| item[name].as_str().unwrap_or_default(),
        );
        let key = ["pass", "revision", "ordinal"].map(number);
        if key <= self.last_key.get() {
            return self.fleet.repetitions.update(|count| count + 1);
        }
        self.last_key.set(key);
        let mut ledger = self.fleet.ledger.borrow_mut();
        match text("kind") {
            kind if self.is_of_state => self
                .fleet
                .copy
                .borrow_mut()
                .on_item(kind, text("topic"), number("revision")),
            "gap" => ledger.on_gap(Reader::Archive, number("from")..=number("through")),
            _ => ledger.on_received(
                Reader::Archive,
                Serial::of_payload(text("payload").as_bytes()).expect("a serial"),
                true,
            ),
        }
    }
}

async fn read_request(stream: &mut BufReader<BoxStream>) -> io::Result<Vec<Value>> {
    let (mut line, mut length) = (String::new(), 0);
    while line != "\r\n" {
        line.clear();
        if stream.read_line(&mut line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        length = line
            .strip_prefix("content-length: ")
            .and_then(|text| text.trim().parse().ok())
            .unwrap_or(length);
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(serde_json::from_slice(&body).expect("a JSON array"))
}
