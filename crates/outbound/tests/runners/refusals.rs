//! A sink whose broker refuses some messages or all, and whose line is slow or fails.

use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::Event;
use banyan_core::delivery_outcome::DeliveryOutcome;
use banyan_core::metadata::MetadataBuilder;
use banyan_mqtt::codec::{self, DecodeLimits};
use banyan_mqtt::packet::Publish;
use banyan_mqtt::{Packet, ProtocolVersion};
use banyan_service::jobs::sinks::SinkKind;
use bytes::BytesMut;
use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::Cluster;
use crate::sinks::add;
use crate::{A_WHILE, broker, until};

/// 20 kbit/s.
const THIN_BYTES_PER_S: usize = 2_500;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Answer {
    Accept,
    PubAck(u8),
    Disconnect(u8),
    Close,
    Ignore,
}

/// The answers that do not tell whether the broker refuses everything.
const UNCLEAR: [Answer; 8] = [
    Answer::PubAck(0x87),
    Answer::PubAck(0xF3),
    Answer::Disconnect(0x87),
    Answer::Disconnect(0x80),
    Answer::Disconnect(0x97),
    Answer::Disconnect(0xF3),
    Answer::Close,
    Answer::Ignore,
];

type Rule = Box<dyn FnMut(&Publish) -> Answer + Send>;

/// A sink with `skip_refused`, and its broker.
#[derive(Clone)]
struct Link {
    cluster: Arc<Cluster>,
    rule: Arc<Mutex<Rule>>,
    accepted: Arc<Mutex<Vec<Publish>>>,
}

impl Link {
    fn start(rule: impl FnMut(&Publish) -> Answer + Send + 'static) -> Self {
        let link = Self {
            cluster: Cluster::new(),
            rule: Arc::new(Mutex::new(Box::new(rule))),
            accepted: Arc::default(),
        };
        link.set_line(usize::MAX, Duration::MAX);
        add(&link.cluster, json!({"to": broker::URL, "skip_refused": true}));
        link.cluster.start(1);
        link
    }

    /// Each further connection carries `rate` bytes a second, and is cut after `lifetime`.
    fn set_line(&self, rate: usize, lifetime: Duration) {
        let link = self.clone();
        self.cluster
            .serve(move |stream| drop(tokio::spawn(timeout(lifetime, link.clone().serve(stream, rate)))));
    }

    async fn serve(self, mut stream: DuplexStream, rate: usize) -> Option<()> {
        let (mut input, mut version) = (BytesMut::new(), None);
        loop {
            let Some(packet) = codec::decode(
                &mut input,
                version,
                &DecodeLimits {
                    packet_bytes_max: 4 << 20,
                },
            )
            .unwrap() else {
                let mut chunk = [0; 4_096];
                let count = stream.read(&mut chunk).await.ok().filter(|count| *count > 0)?;
                input.extend_from_slice(&chunk[..count]);
                sleep(Duration::from_millis((1_000 * count / rate) as u64)).await;
                continue;
            };
            version = Some(ProtocolVersion::V5);
            let answer = match packet {
                Packet::Connect(_) => vec![0x20, 3, 0, 0, 0],
                Packet::PingReq => vec![0xD0, 0],
                Packet::Publish(publish) => {
                    let ([high, low], answer) = (publish.packet_id?.to_be_bytes(), self.rule.lock()(&publish));
                    match answer {
                        Answer::Accept => {
                            self.accepted.lock().push(*publish);
                            vec![0x40, 2, high, low]
                        }
                        Answer::PubAck(code) => vec![0x40, 3, high, low, code],
                        Answer::Disconnect(code) => return stream.write_all(&[0xE0, 1, code]).await.ok(),
                        Answer::Close => return None,
                        Answer::Ignore => Vec::new(),
                    }
                }
                _ => return None,
            };
            stream.write_all(&answer).await.ok()?;
        }
    }

    fn payloads(&self) -> Vec<String> {
        let accepted = self.accepted.lock();
        Vec::from_iter(
            accepted
                .iter()
                .map(|publish| String::from_utf8_lossy(&publish.payload).into_owned()),
        )
    }

    fn letter_count(&self) -> u64 {
        let counters = self.cluster.row::<SinkKind>().input.counters;
        counters.of(DeliveryOutcome::DeadLetter)
    }

    /// Waits until the sink has delivered or skipped `count` messages.
    async fn settled(&self, count: u64) {
        let delivered = || self.cluster.report::<SinkKind>().passed.delivered;
        until("all messages", || delivered() + self.letter_count() == count).await;
    }
}

fn refusing_bad(answer: Answer) -> impl FnMut(&Publish) -> Answer {
    move |publish| match publish.topic.starts_with(b"a/bad") || publish.payload == "bad" {
        true => answer,
        false => Answer::Accept,
    }
}

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

#[tokio::test(start_paused = true)]
async fn one_message_is_skipped_however_the_broker_refuses_it() {
    let clear = [Answer::PubAck(0x95), Answer::Disconnect(0x90), Answer::Disconnect(0x95)];
    for answer in clear.into_iter().chain(UNCLEAR) {
        let link = Link::start(refusing_bad(answer));
        let topic = if format!("{answer:?}").contains("135") {
            "a/bad"
        } else {
            "a/1"
        };
        for (index, payload) in numbers(40).iter().enumerate() {
            if index == 17 {
                link.cluster.publish(topic, "bad");
            }
            link.cluster.publish("a/1", payload);
        }
        if answer == Answer::Ignore {
            // The others are acknowledged before the message counts as refused.
            sleep(3 * A_WHILE).await;
        }
        link.cluster.publish("a/1", "40");
        link.settled(42).await;
        assert_eq!((link.payloads(), link.letter_count()), (numbers(41), 1), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_message_of_the_same_topic_and_batch_is_a_witness() {
    let link = Link::start(refusing_bad(Answer::PubAck(0x87)));
    for payload in ["bad", "0", "1"] {
        link.cluster.publish("a/1", payload);
    }
    link.settled(3).await;
    assert_eq!((link.payloads(), link.letter_count()), (numbers(2), 1));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_of_everything_is_waited_out() {
    let passing = [Answer::PubAck(0x97), Answer::Disconnect(0x96), Answer::Disconnect(0x8E)];
    for answer in UNCLEAR
        .into_iter()
        .filter(|answer| *answer != Answer::Ignore)
        .chain(passing)
    {
        let link = Link::start(|_| Answer::Accept);
        link.cluster.publish("a/0", "0");
        link.settled(1).await;
        *link.rule.lock() = Box::new(move |_| answer);
        for number in 1..50 {
            link.cluster.publish(&format!("a/{}", number % 7), &number.to_string());
        }
        sleep(10 * A_WHILE).await;
        assert!(
            link.cluster.report::<SinkKind>().progress.failing.is_some(),
            "{answer:?}"
        );
        *link.rule.lock() = Box::new(|_| Answer::Accept);
        link.settled(50).await;
        assert_eq!((link.payloads(), link.letter_count()), (numbers(50), 0), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_prefix_that_makes_all_topics_invalid_is_waited_out() {
    for answer in [Answer::PubAck(0x90), Answer::Disconnect(0x90)] {
        let link = Link::start(move |_| answer);
        for number in 0..20 {
            link.cluster.publish(&format!("a/{}", number % 7), &number.to_string());
        }
        sleep(10 * A_WHILE).await;
        *link.rule.lock() = Box::new(|_| Answer::Accept);
        link.settled(20).await;
        assert_eq!((link.payloads().len(), link.letter_count()), (20, 0), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn long_runs_of_forbidden_topics_are_skipped() {
    for answer in [Answer::PubAck(0x87), Answer::Disconnect(0x87), Answer::Close] {
        // Each end of a connection costs a second.
        let runs = match answer {
            Answer::PubAck(_) => [(520, 1), (40, 40)],
            _ => [(40, 1), (5, 5)],
        };
        for (count, topic_count) in runs {
            let link = Link::start(refusing_bad(answer));
            for number in 0..count {
                link.cluster.publish(&format!("a/bad/{}", number % topic_count), "x");
            }
            link.cluster.publish("a/1", "0");
            let begun = Instant::now();
            link.settled(count + 1).await;
            assert_eq!(
                (link.payloads(), link.letter_count()),
                (numbers(1), count),
                "{answer:?}"
            );
            assert!(begun.elapsed() < 4 * A_WHILE, "{answer:?}: {:?}", begun.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_message_is_skipped_unless_its_topic_was_just_accepted() {
    for answer in [Answer::PubAck(0x87), Answer::Close] {
        for (topic, letter_count) in [("a/bad", 1), ("a/1", 0)] {
            let link = Link::start(refusing_bad(answer));
            link.cluster.publish("a/1", "000");
            link.cluster.publish(topic, "bad");
            sleep(6 * A_WHILE).await;
            assert_eq!(link.letter_count(), letter_count, "{answer:?} {topic}");
            link.cluster.publish("a/2", "1");
            link.settled(3).await;
            assert_eq!(link.payloads(), ["000", "1"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_line_that_is_too_brief_for_a_message_causes_no_dead_letter() {
    for lifetime_ms in [1_100, 2_300, 7_000, 30_000] {
        let link = Link::start(|_| Answer::Accept);
        link.set_line(THIN_BYTES_PER_S, Duration::from_millis(lifetime_ms));
        let large = "x".repeat(100_000);
        link.cluster.publish("a/1", &large);
        link.cluster.publish("a/2", "small");
        sleep(20 * A_WHILE).await;
        link.set_line(THIN_BYTES_PER_S, Duration::MAX);
        link.settled(2).await;
        assert!(link.payloads() == [&large, "small"], "{lifetime_ms}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_causes_no_dead_letter() {
    for answer in [
        Answer::Close,
        Answer::Ignore,
        Answer::PubAck(0x97),
        Answer::Disconnect(0x96),
    ] {
        let (mut begun, mut count) = (Instant::now(), 0);
        let link = Link::start(move |_| {
            if begun.elapsed() >= Duration::from_secs(10) {
                (begun, count) = (Instant::now(), 0);
            }
            count += 1;
            if count <= 10 { Answer::Accept } else { answer }
        });
        numbers(60)
            .iter()
            .for_each(|payload| link.cluster.publish("a/1", payload));
        link.settled(60).await;
        assert_eq!((link.payloads(), link.letter_count()), (numbers(60), 0), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn control_characters_are_replaced_in_properties_and_refused_in_response_topics() {
    let link = Link::start(|publish| {
        let text = publish.metadata.user_property("note").unwrap_or_default();
        match text.contains(['\n', '\u{FFFF}']) || publish.metadata.response_topic().is_some() {
            true => Answer::Disconnect(0x81),
            false => Answer::Accept,
        }
    });
    let (mut note, mut request) = (MetadataBuilder::new(), MetadataBuilder::new());
    for builder in [
        note.user_property("note", "a\nb\u{FFFF}"),
        request.response_topic("a\u{FFFF}"),
    ] {
        link.cluster.write(Event {
            topic: "a/1".parse().unwrap(),
            payload: "0".into(),
            metadata: builder.build().unwrap(),
            publisher: "".into(),
            qos: 1,
            expiry_s: None,
        });
    }
    link.settled(2).await;
    assert_eq!(link.accepted.lock()[0].metadata.user_property("note"), Some("a b "));
    assert_eq!(link.letter_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_mebibyte_passes_a_thin_line_to_a_broker() {
    let link = Link::start(|_| Answer::Accept);
    link.set_line(THIN_BYTES_PER_S, Duration::MAX);
    link.cluster.publish("a/1", &"x".repeat(1 << 20));
    link.settled(1).await;
    assert_eq!((link.payloads().len(), link.letter_count()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_mebibyte_passes_a_thin_line_to_a_webhook() {
    let cluster = Cluster::new();
    cluster.serve(|mut stream| {
        tokio::spawn(async move {
            let mut chunk = [0; THIN_BYTES_PER_S];
            while let Ok(count @ 1..) = stream.read(&mut chunk).await {
                sleep(Duration::from_secs(1)).await;
                if chunk[..count].ends_with(b"]") {
                    let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await;
                }
            }
        });
    });
    add(&cluster, json!({}));
    let node = cluster.start(1);
    cluster.publish("a/1", &"x".repeat(1 << 20));
    cluster
        .await_report::<SinkKind>(|report| report.passed.delivered == 1)
        .await;
    assert_eq!(node.dial_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_endless_answer_does_not_hold_a_sink() {
    let cluster = Cluster::new();
    cluster.serve(|mut stream| {
        tokio::spawn(async move {
            sleep(Duration::from_secs(1)).await;
            while stream.write_all(b"HTTP/1.1 102 Processing\r\n\r\n").await.is_ok() {
                sleep(Duration::from_secs(1)).await;
            }
        });
    });
    add(&cluster, json!({}));
    cluster.start(1);
    cluster.publish("a/1", "1");
    let failed = cluster
        .await_report::<SinkKind>(|report| report.progress.error.is_some())
        .await;
    assert!(failed.progress.error.unwrap().contains("no answer within 30 s"));
}
