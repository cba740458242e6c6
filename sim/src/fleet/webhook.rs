//! The target of a sink. It fails, stalls, refuses large batches and loses its answers, and skips repetitions as the manual describes.
//! Its operator pauses the sink, and changes its settings.

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::pin;

use banyan_runtime::net::{BoxStream, Net};
use futures_util::stream::{FuturesUnordered, StreamExt};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};

use super::ledger::Reader;
use super::{Fleet, PUBLISHERS, Phase, TIMEOUT, up_to_ms};
use crate::cluster::CLIENTS;
use crate::history::Serial;

/// The webhook of messages refuses one in this many.
const POISON_EVERY: u32 = 300;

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
    let (path, to) = (format!("/v1/sinks/{mode}"), format!("http://{CLIENTS}:{port}"));
    let mut sink = json!({ "filters": filters(0), "mode": mode, "to": to, "skip_refused": true });
    fleet.set_up(&format!("{path}?try=false"), &sink, &mut random).await;
    let operate = async {
        let random = &mut fleet.random(&path);
        loop {
            sleep(up_to_ms(8_000, random)).await;
            if fleet.phase.get() != Phase::Traffic {
                continue;
            }
            fleet
                .repeat("POST", &format!("{path}/pause"), &Value::Null, random)
                .await;
            sleep(up_to_ms(1_500, random)).await;
            if is_of_state || random.random_ratio(1, 3) {
                fleet.repeat("POST", &format!("{path}/run"), &Value::Null, random).await;
            } else {
                (sink["filters"], sink["send_late"]) =
                    (filters(random.random_range(0..3)), random.random_bool(0.5).into());
                fleet.repeat("PUT", &format!("{path}?try=false"), &sink, random).await;
            }
        }
    };
    let mut operate = pin!(operate);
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
            () = &mut operate => {}
            Some(_) = connections.next() => {}
            accepted = listener.accept() => connections.extend(accepted.map(|(stream, _)| webhook.serve(stream))),
        }
    }
}

/// Sets of filters that all match every reading. Each filter has a backlog of its own, which retention shortens at another time.
fn filters(number: u32) -> Value {
    match number {
        0 => json!(["data/0/#", "data/+/1", "data/#"]),
        1 => json!(["data/+/+"]),
        _ => (0..PUBLISHERS).map(|client| format!("data/{client}/#")).collect(),
    }
}

fn serial_of(item: &Value) -> Option<Serial> {
    Serial::of_payload(item["payload"].as_str()?.as_bytes())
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
                _ if !self.is_of_state
                    && items
                        .iter()
                        .filter_map(serial_of)
                        .any(|serial| serial.counter.is_multiple_of(POISON_EVERY)) =>
                {
                    422
                }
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
        if item["cursor"].is_null() {
            return self.fleet.unlogged.update(|count| count + 1);
        }
        let key = ["pass", "revision", "ordinal"].map(number);
        if key <= self.last_key.get() {
            // The sink has lost the confirmations of these messages. The gap must not excuse a loss.
            if text("kind") == "gap" && !self.is_of_state {
                self.fleet.ledger.borrow_mut().on_gap(Reader::Archive(0), 0..=0);
            }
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
            "gap" => ledger.on_gap(Reader::Archive(0), number("from")..=number("through")),
            "deletion" => {}
            _ => ledger.on_received(Reader::Archive(0), serial_of(item).expect("a serial"), true),
        }
    }
}

/// Reads one request of a sink, and returns its items.
pub(crate) async fn read_request(stream: &mut BufReader<BoxStream>) -> io::Result<Vec<Value>> {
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
