//! The clients of the scenario `history`.
//!
//! A plant of nine topics has two histories, which keep some seconds of its changes. A third one keeps all readings of the charts.

use std::cell::Cell;

use futures_util::future::{join, join_all, join4};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::seq::index::sample;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::Context;
use super::calls::percent;
use super::roaming::{Client, revision};
use crate::client::http::{elements, encoded};
use crate::history::{Moment, PastAnswer, PastContent, PastItem, READINGS};

const PLANT: &str = "kept/plant/#";
/// The part of the plant that has a history of its own.
const BUSY: &str = "kept/plant/1/#";
const TOPICS: usize = 9;

/// Lets a few writes fill a segment of the log, so that absent nodes need a snapshot.
const PADDING_BYTES: usize = 500;

/// The part of the plant's past that the follower has last found to be kept.
#[derive(Clone, Copy, Default)]
struct Span {
    horizon: u64,
    revision: u64,
    /// The log time of the last change that it has read; 0 before the first.
    time_us: u64,
}

/// Runs all clients until the requests are stopped.
pub async fn run(context: &Context, mut rng: StdRng) {
    let definitions = [
        (
            "plant",
            json!({ "filter": PLANT, "skip": [BUSY], "keep_changes": rng.random_range(10..80) }),
        ),
        (
            "busy",
            json!({ "filter": BUSY, "keep_s": rng.random_range(2..10), "keep_bytes": rng.random_range(4_000..30_000) }),
        ),
        (
            "charts",
            json!({ "filter": "kept/chart/#", "keep_s": null, "keep_bytes": 1_000_000 }),
        ),
    ];
    let mut number = 0;
    let mut client = || {
        number += 1;
        Client::new(number, context.clone(), StdRng::from_rng(&mut rng))
    };
    let span = &Cell::default();
    // Some values are older than their history.
    let writing = join_all((0..2).map(|_| write(client(), span)));
    let reading = async {
        join_all(definitions.map(|(name, settings)| define(client(), name, settings))).await;
        join4(
            follow(client(), span),
            list(client(), span),
            revert(client(), client(), span),
            chart(client()),
        )
        .await
    };
    context
        .stop
        .requests
        .run_until_cancelled(Box::pin(join(writing, reading)))
        .await;
}

async fn define(mut client: Client, name: &str, settings: Value) {
    while client
        .send("PUT", &format!("/v1/histories/{name}"), &settings)
        .await
        .is_err()
    {}
}

/// Changes the plant in every way. Nothing is sent twice; the log shows the outcomes.
async fn write(mut client: Client, span: &Cell<Span>) {
    loop {
        let (rng, time_us) = (&mut client.rng, span.get().time_us);
        let single = format!("/v1/topics/{}", topic(rng.random_range(0..TOPICS)));
        let (kind, mut headers) = (rng.random_range(0..10), Vec::new());
        if kind < 7 && time_us > 0 && percent(rng, 50) {
            let timestamp_us = rng.random_range(time_us - 4_000_000..time_us + 3_000_000);
            headers.push(("banyan-timestamp", timestamp_us.to_string()));
        }
        if kind == 0 {
            headers.push(("banyan-expiry", "1".to_owned()));
        }
        let (method, target, body) = match kind {
            0..5 => ("PUT", single, document(rng)),
            5..7 => ("DELETE", single, Value::Null),
            7 => (
                "DELETE",
                format!("/v1/topics?filter={}", encoded(draw_filter(rng))),
                Value::Null,
            ),
            _ => ("POST", "/v1/transactions".to_owned(), transaction(rng)),
        };
        let _ = client.send_with(method, &target, &headers, &body).await;
        client.pause(250).await;
    }
}

/// Follows every change of the plant, and at times begins again at the horizon.
async fn follow(mut client: Client, span: &Cell<Span>) {
    let mut since = 0;
    loop {
        let reached = catch_up(&mut client, since, span).await;
        since = reached.filter(|_| percent(&mut client.rng, 80)).unwrap_or(0);
        client.pause(600).await;
    }
}

/// Returns the revision that it has reached.
async fn catch_up(client: &mut Client, mut since: u64, span: &Cell<Span>) -> Option<u64> {
    let (mut cursor, mut items) = (since.to_string(), Vec::new());
    loop {
        let (filter, limit) = (encoded(PLANT), client.rng.random_range(1..40));
        let page = client
            .get(&format!(
                "/v1/changes?every=true&filter={filter}&limit={limit}&since={cursor}"
            ))
            .await?;
        let (changes, horizon) = (elements(&page["items"]), revision(&page["horizon"]));
        let time_us = changes.last().and_then(|change| change["committed_at"].as_u64());
        span.set(Span {
            horizon,
            revision: revision(&page),
            time_us: time_us.unwrap_or(span.get().time_us),
        });
        if since == 0 {
            since = horizon;
        }
        items.extend(changes.iter().map(parse_item));
        if page["more"] == false {
            record(client, PLANT, &page, PastContent::Feed { since, items });
            return Some(revision(&page));
        }
        cursor = encoded(page["next"].as_str()?);
        client.roam(30);
    }
}

/// Lists topics as of earlier revisions and times.
async fn list(mut client: Client, span: &Cell<Span>) {
    loop {
        client.pause(400).await;
        let (rng, span) = (&mut client.rng, span.get());
        let moment = match rng.random_range(0..4) {
            0 => Moment::Revision(span.horizon),
            1 if span.time_us > 0 => Moment::Time(span.time_us - rng.random_range(1..2_000_000)),
            _ => Moment::Revision(rng.random_range(span.horizon..=span.revision)),
        };
        list_at(&mut client, moment).await;
    }
}

async fn list_at(client: &mut Client, moment: Moment) -> Option<()> {
    let filter = draw_filter(&mut client.rng);
    let order = if percent(&mut client.rng, 50) { "asc" } else { "desc" };
    let as_of = match moment {
        Moment::Revision(revision) => format!("as_of={revision}"),
        Moment::Time(time_us) => format!("as_of_time={time_us}"),
    };
    let (mut query, mut items) = (format!("filter={}&order={order}&{as_of}", encoded(filter)), Vec::new());
    loop {
        let limit = client.rng.random_range(1..=TOPICS);
        let page = client.get(&format!("/v1/topics?{query}&limit={limit}")).await?;
        items.extend(elements(&page["items"]).iter().map(parse_item));
        let Some(cursor) = page["next"].as_str() else {
            if order == "desc" {
                items.reverse();
            }
            record(client, filter, &page, PastContent::List { moment, items });
            return Some(());
        };
        query = format!("cursor={}", encoded(cursor));
        client.roam(50);
    }
}

/// Reverts to earlier revisions, and undoes single ones, while the writers continue. `rival` tries to write between the comparison and the commit.
async fn revert(mut client: Client, mut rival: Client, span: &Cell<Span>) {
    loop {
        client.pause(700).await;
        let (rng, span) = (&mut client.rng, span.get());
        let (filter, to) = (draw_filter(rng), rng.random_range(span.horizon..=span.revision));
        let unchanged_since = if percent(rng, 30) {
            span.revision.min(to + 1)
        } else {
            span.revision
        };
        let request = json!({ "filter": filter, "to": to, "unchanged_since": unchanged_since });
        rival.node = client.node;
        let overtake = async {
            rival.pause(40).await;
            let body = transaction(&mut rival.rng);
            rival.send("POST", "/v1/transactions", &body).await
        };
        if let (Ok(lines), _) = join(client.send("POST", "/v1/history/revert", &request), overtake).await
            && let changed @ 1.. = ["written", "deleted"]
                .iter()
                .filter_map(|name| lines[0][name].as_u64())
                .sum::<u64>()
        {
            record(
                &client,
                filter,
                &lines[0],
                PastContent::Revert {
                    to,
                    unchanged_since,
                    changed,
                },
            );
        }
    }
}

/// Writes the same readings to one topic after the other, each time in a random order, and reads their chart.
async fn chart(mut client: Client) {
    for topic in (0..u32::MAX).map(|number| format!("kept/chart/{number}")) {
        let (target, mut readings) = (format!("/v1/topics/{topic}"), READINGS);
        readings.shuffle(&mut client.rng);
        for (timestamp_s, number) in readings {
            let (headers, body) = ([("banyan-timestamp", timestamp_s.to_string())], json!({ "n": number }));
            while client.send_with("PUT", &target, &headers, &body).await.is_err() {}
            client.pause(300).await;
        }
        client.roam(50);
        let page = loop {
            if let Some(page) = client
                .get(&format!("/v1/history?topic={topic}&step_s=10&path=$.n"))
                .await
            {
                break page;
            }
        };
        let steps = elements(&page["steps"]).iter().map(|step| {
            ["at", "count", "min", "max", "sum", "last"].map(|name| step[name].as_f64().unwrap_or_default() as u64)
        });
        record(&client, &topic, &page, PastContent::Chart(steps.collect()));
    }
}

fn record(client: &Client, filter: &str, answer: &Value, content: PastContent) {
    client.context.recorder.past(PastAnswer {
        at: client.now(),
        node: client.node,
        filter: filter.to_owned(),
        revision: revision(answer),
        content,
    });
}

fn parse_item(item: &Value) -> PastItem {
    let in_text = || PastItem::number_of(item["payload"].as_str()?.as_bytes());
    PastItem {
        topic: item["topic"].as_str().unwrap_or_default().to_owned(),
        revision: revision(item),
        timestamp_us: item["timestamp"].as_u64().unwrap_or_default(),
        number: item["json"]["n"].as_u64().or_else(in_text),
        expires_at_us: item["expires_at"].as_u64(),
        is_late: item["late"] == true,
    }
}

fn transaction(rng: &mut StdRng) -> Value {
    let steps = sample(rng, TOPICS, 4).into_iter().map(|number| match percent(rng, 20) {
        true => json!({ "delete": { "topic": topic(number) } }),
        false => json!({ "put": { "topic": topic(number), "json": document(rng) } }),
    });
    json!({ "then": Vec::from_iter(steps) })
}

fn document(rng: &mut StdRng) -> Value {
    json!({ "n": rng.random::<u32>(), "padding": ".".repeat(PADDING_BYTES) })
}

/// Some topics are the parent or a prefix of another, which tests the order of keys.
fn topic(number: usize) -> String {
    format!("kept/plant/{}{}", number / 3, ["", "/a", "/ab"][number % 3])
}

fn draw_filter(rng: &mut StdRng) -> &'static str {
    [PLANT, PLANT, BUSY, "kept/plant/0/#", "kept/plant/+/a"][rng.random_range(0..5)]
}
