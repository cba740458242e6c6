//! Many ordinary clients at once, and requests without a natural end.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use banyan_mqtt::packet::QoS;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::requests::{PATIENCE, send, send_until_served};
use crate::{bytes, memory};

/// A connection to `address` on which `request` was sent.
fn begin(address: std::net::SocketAddr, request: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    stream.write_all(request).expect("a request");
    stream
}

#[test]
fn idle_clients_leave_open_files_to_the_node() {
    let cluster = Cluster::new(1, &[]);
    cluster.limit_open_files(0, 400);
    cluster.start_all();
    let limits = fs::read_to_string(format!("/proc/{}/limits", cluster.pid(0).expect("it runs"))).expect("limits");
    let line = limits.lines().find(|line| line.starts_with("Max open files"));
    assert_eq!(
        line.expect("a line").split_whitespace().nth(3),
        Some("400"),
        "the soft limit"
    );

    let connect = |number| begin(cluster.mqtt(0), &bytes::connect(&format!("idle{number}"), 0, &[]));
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    let mut idle: Vec<_> = (0..200).map(connect).collect();
    wait::until("the warning", PATIENCE, || {
        cluster.log(0).contains("not accepting clients").then_some(())
    });
    // The log needs new segments, and the state new tables.
    for number in 0..100 {
        let value = message(&format!("t/{number}"), vec![b'.'; 100_000], QoS::AtLeastOnce, true);
        writer.publish(value).expect("PUBACK");
    }
    assert_eq!(send(&cluster, "GET", "/health/ready", "").status(), 200);
    let mut last = idle.pop().expect("a client in the backlog");
    drop(idle);
    let mut first_byte = [0];
    last.read_exact(&mut first_byte).expect("CONNACK");
    assert_eq!(first_byte, [0x20]);
}

#[test]
fn requests_wait_for_their_regular_expressions_without_threads() {
    let cluster = Cluster::start(1, &[]);
    let condition = |number: usize| {
        [0, 1, 2, 3]
            .map(|n| format!(r"search($.a{number}, '\\p{{L}}{{1,3}}{n}')"))
            .join("||")
    };
    let path = |number| {
        format!(
            "/v1/topics?where={}",
            utf8_percent_encode(&condition(number), NON_ALPHANUMERIC)
        )
    };
    send_until_served(&cluster, "GET", &path(0), "");
    let request = |number| {
        format!(
            "GET {} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n",
            path(number)
        )
    };
    let streams: Vec<_> = (1..400)
        .map(|number| begin(cluster.http(0), request(number).as_bytes()))
        .collect();
    send_until_served(&cluster, "PUT", "/v1/topics/a", "1");
    let (mut threads, mut refused) = (0, 0);
    for mut stream in streams {
        threads = threads.max(memory::status_number(cluster.pid(0).expect("it runs"), "Threads:"));
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        let is_refused = response.starts_with("HTTP/1.1 429") && response.contains("retry-after: ");
        assert!(is_refused || response.starts_with("HTTP/1.1 200"), "{response}");
        refused += usize::from(is_refused);
    }
    let cores = std::thread::available_parallelism().map_or(1, usize::from) as u64;
    assert!(threads < 64 + 4 * cores, "{threads} threads");
    assert!(refused > 0, "all requests waited");
}

#[test]
fn page_of_changes_ends_although_none_matches() {
    let cluster = Cluster::start(1, &[]);
    let value = ".".repeat(4_000_000);
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    for number in 0..27 {
        let value = message(&format!("other/{number}"), &value, QoS::AtLeastOnce, true);
        writer.publish(value).expect("PUBACK");
    }
    send_until_served(&cluster, "PUT", "/v1/topics/wanted", "1");
    let page = |parameters: &str| {
        let body = send_until_served(&cluster, "GET", &format!("/v1/changes?where=$==1&{parameters}"), "");
        serde_json::from_str::<Value>(&body).expect("a page")
    };
    let first = page("since=0");
    assert_eq!((&first["items"][0], &first["more"]), (&Value::Null, &Value::Bool(true)));
    let since = format!("since={}", first["next"].as_str().expect("a cursor"));
    for parameters in [&since, "feed=longpoll"] {
        assert_eq!(page(parameters)["items"][0]["topic"], "wanted", "{parameters}");
    }
}

#[test]
fn streams_pass_through_proxies_unbuffered() {
    let cluster = Cluster::start(1, &[]);
    send_until_served(&cluster, "PUT", "/v1/sync/databases/db", "{}");
    send_until_served(&cluster, "PUT", "/v1/views/all", r##"{"filter":"#","key":"topic"}"##);
    for path in [
        "/v1/changes?feed=eventsource",
        "/v1/messages",
        "/v1/topics",
        "/v1/views/all/changes?feed=continuous",
        "/v1/cluster/snapshot",
        "/couch/db/_changes?feed=continuous&heartbeat=1000",
    ] {
        let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\naccept: application/x-ndjson\r\n\r\n");
        let stream = std::io::BufReader::new(begin(cluster.http(0), request.as_bytes()));
        let lines = std::io::BufRead::lines(stream).map(|line| line.expect("a line"));
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        assert!(
            head.iter().any(|line| line == "x-accel-buffering: no"),
            "{path}: {head:?}"
        );
    }
}
