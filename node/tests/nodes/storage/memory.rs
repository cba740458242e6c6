//! A node stays within `memory_bytes`, and says what it uses that for.

use std::io::{Read, Write};
use std::net::TcpStream;

use banyan_mqtt::ReasonCode;
use banyan_runtime::memory::Resident;
use banyan_testing::client::{Client, ClientError, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;
use serde_json::{Value, json};

const MIB: u64 = 1 << 20;

fn get(cluster: &Cluster, target: &str) -> (u16, Value) {
    let (status, body) = cluster.get(0, target).expect("an answer");
    (status, serde_json::from_str(&body).expect("JSON"))
}

fn put(cluster: &Cluster, target: &str, body: &[u8]) {
    ureq::put(cluster.url(0, target)).send(body).expect("a write");
}

fn metric(cluster: &Cluster, name: &str) -> u64 {
    let (_, text) = cluster.get(0, "/metrics").expect("the metrics");
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
    value.unwrap_or_else(|| panic!("no metric {name}")) as u64
}

fn part(cluster: &Cluster, name: &str) -> u64 {
    metric(cluster, &format!("banyan_memory_bytes{{part=\"{name}\"}}"))
}

fn next_page(cluster: &Cluster, page: &Value) -> (u16, Value) {
    let cursor = page["next"].as_str().expect("a cursor");
    get(cluster, &format!("/v1/topics?limit=1&cursor={cursor}"))
}

#[test]
fn the_parts_add_up_and_the_caches_follow_the_limit() {
    let settings = [
        ("memory_bytes", "512M"),
        ("checkpoint_bytes", "64 MiB"),
        ("log_keep_bytes", "1G"),
    ];
    let cluster = Cluster::start(1, &settings);
    let before = part(&cluster, "changes");
    for number in 0..30 {
        put(
            &cluster,
            &format!("/v1/topics/large/{number}"),
            &vec![b'x'; MIB as usize],
        );
    }
    assert_eq!(metric(&cluster, "banyan_memory_limit_bytes"), 512 * MIB);
    assert!(part(&cluster, "changes") + part(&cluster, "tables") >= before + 25 * MIB);
    wait::until("parts within a fifth of the resident memory", READY_TIMEOUT, || {
        let memory = get(&cluster, "/v1/cluster").1["members"][0]["memory"].take();
        let sum: u64 = memory["parts"].as_object()?.values().filter_map(Value::as_u64).sum();
        let used = memory["used_bytes"].as_u64()?;
        (sum > 25 * MIB && sum.abs_diff(used) <= used / 5).then_some(())
    });
    cluster.stop(0);
    cluster.start_node(0);
    wait::until("an eighth for the topic cache", READY_TIMEOUT, || {
        cluster.log(0).find(&format!("topic_cache_bytes={}", 64 * MIB))
    });
}

#[test]
fn a_dashboard_loses_its_cursors_and_a_reader_finishes_its_list() {
    const ROUNDS: usize = 40;
    let cluster = Cluster::start(1, &[("memory_bytes", "512M"), ("checkpoint_bytes", "64 MiB")]);
    for number in 0..=ROUNDS {
        put(&cluster, &format!("/v1/topics/list/{number:02}"), b"first");
    }
    let (_, mut page) = get(&cluster, "/v1/topics?filter=list/%23&limit=1");
    let mut polls = Vec::new();
    for round in 1..=ROUNDS {
        for number in 0..2 {
            put(
                &cluster,
                &format!("/v1/topics/large/{number}"),
                &vec![b'x'; 2 * MIB as usize],
            );
        }
        put(&cluster, &format!("/v1/topics/list/{round:02}"), b"later");
        polls.push(get(&cluster, "/v1/topics?filter=list/%23&limit=2").1);
        (_, page) = next_page(&cluster, &page);
        assert_eq!(page["items"][0]["payload"], "first", "{page}");
    }
    // The polls would keep 160 MiB.
    wait::until("the end of the repeated first pages", READY_TIMEOUT / 2, || {
        let are_few = metric(&cluster, "banyan_http_list_views") < ROUNDS as u64 / 2;
        (are_few && part(&cluster, "snapshots") <= 64 * MIB).then_some(())
    });
    assert_eq!(next_page(&cluster, &polls[0]).0, 410);
    assert_eq!(next_page(&cluster, &polls[ROUNDS - 1]).0, 200);
}

#[test]
fn a_node_without_room_refuses_devices_names_its_parts_and_loses_no_write() {
    let cluster = Cluster::start(1, &[("memory_bytes", "32M"), ("block_cache_bytes", "64 MiB")]);
    assert!(cluster.log(0).contains("omit these settings, or raise memory_bytes"));
    for view in 0..6 {
        let definition = json!({ "filter": "d/+", "key": "$.n" }).to_string();
        put(&cluster, &format!("/v1/views/v{view}"), definition.as_bytes());
    }
    for number in 0..60 {
        let value = json!({ "n": number, "padding": ".".repeat(200_000) }).to_string();
        put(&cluster, &format!("/v1/topics/d/{number}"), value.as_bytes());
        let rows = wait::until("the rows", READY_TIMEOUT, || {
            let (status, rows) = get(&cluster, &format!("/v1/views/v{}/rows", number % 6));
            (status == 200).then_some(rows)
        });
        assert_eq!(rows["items"].as_array().map(Vec::len), Some(number + 1));
    }
    wait::until("the alarm", READY_TIMEOUT, || {
        cluster.get(0, "/v1/cluster")?.1.find("of 32 MiB of memory (program ")
    });
    let refusal = Client::connect(cluster.mqtt(0), &ConnectOptions::v5("device")).err();
    assert!(
        matches!(refusal, Some(ClientError::Refused(ReasonCode::ServerBusy))),
        "{refusal:?}"
    );
}

#[test]
fn subscriptions_are_refused_before_they_exceed_the_memory() {
    let cluster = Cluster::start(1, &[("memory_bytes", "128M")]);
    let mut clients =
        Vec::from_iter((0..10).map(|id| Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5(&format!("c{id}")))));
    let refusal = (0..1_000).find_map(|packet| {
        let of = |number| {
            SubscribeOptions::new(&format!(
                "{packet}-{number}{}",
                "/a-level-of-thirty-characters".repeat(30)
            ))
        };
        let mut options = of(0);
        (options.subscribe.filters).extend((1..100).flat_map(|number| of(number).subscribe.filters));
        let reasons = clients[packet % 10].subscribe(&options).expect("a SUBACK").reasons;
        reasons.into_iter().find(|reason| *reason != ReasonCode::GrantedQoS1)
    });
    assert_eq!(refusal, Some(ReasonCode::QuotaExceeded));
    let resident = Resident::of(cluster.pid(0).expect("it runs"));
    assert!(
        resident.is_none_or(|resident| resident.bytes() < 128 * MIB),
        "{resident:?}"
    );
}

#[test]
fn http_clients_of_a_full_node_wait_for_each_other_and_get_no_feed() {
    let cluster = Cluster::start(1, &[("memory_bytes", "32M")]);
    assert_eq!(get(&cluster, "/v1/changes?feed=continuous").0, 429);
    let connect = || TcpStream::connect(cluster.http(0)).expect("the backlog has room");
    let status = |connection: &mut TcpStream, timeout| {
        connection.set_read_timeout(Some(timeout)).expect("a timeout");
        let mut line = [0; 12];
        connection.read_exact(&mut line).ok().map(|()| line)
    };
    // Each keeps its connection open. The node admits 4 MiB of them.
    let mut open = Vec::new();
    let mut waiting = loop {
        let mut connection = connect();
        connection
            .write_all(b"GET /v1/topics HTTP/1.1\r\nhost: localhost\r\n\r\n")
            .expect("sends");
        match status(&mut connection, READY_TIMEOUT / 20) {
            Some(_) if open.len() < 200 => open.push(connection),
            Some(_) => panic!("the node admits any number of connections"),
            None => break connection,
        }
    };
    drop(open);
    assert_eq!(status(&mut waiting, READY_TIMEOUT), Some(*b"HTTP/1.1 200"));
}

#[test]
fn an_idle_function_returns_its_memory() {
    let cluster = Cluster::start(1, &[]);
    put(&cluster, "/v1/topics/d/1", b"{}");
    let map = "doc => emit(Array.from({ length: 2000 }, (_, at) => new Uint8Array(10000).fill(at)).length)";
    put(
        &cluster,
        "/v1/views/v",
        json!({ "filter": "d/+", "map": map }).to_string().as_bytes(),
    );
    wait::until("the row", READY_TIMEOUT, || {
        (get(&cluster, "/v1/views/v/rows").1["items"][0]["key"] == 2000).then_some(())
    });
    wait::until("a small function process", READY_TIMEOUT / 10, || {
        (1..10 * MIB).contains(&part(&cluster, "functions")).then_some(())
    });
}

#[test]
fn blocked_sources_stay_within_the_budget_of_jobs() {
    const SOURCES: usize = 64;
    let (here, there) = (Cluster::start(1, &[("memory_bytes", "256M")]), Cluster::start(1, &[]));
    put(&here, "/v1/quotas/in", br#"{"bytes":1}"#);
    for number in 0..SOURCES {
        let from = format!("mqtt://{}", there.mqtt(0));
        let source = json!({ "filters": ["d/#"], "from": from, "mqtt": { "prefix": format!("in/{number}") } });
        put(&here, &format!("/v1/sources/s{number}"), source.to_string().as_bytes());
    }
    let count = |is_meant: fn(&Value) -> bool| {
        let (_, sources) = get(&here, "/v1/sources");
        sources["items"]
            .as_array()
            .map(|all| all.iter().filter(|one| is_meant(one)).count())
    };
    wait::until("all connections", READY_TIMEOUT, || {
        count(|source| source["connected"].is_string()).filter(|count| *count == SOURCES)
    });
    let before = Resident::of(here.pid(0).unwrap()).unwrap().bytes();
    here.pause(0);
    for (number, bytes) in (0..24).zip([MIB / 32, MIB / 32, MIB / 2].into_iter().cycle()) {
        put(&there, &format!("/v1/topics/d/{number}"), &vec![b'x'; bytes as usize]);
    }
    here.resume(0);
    let mut peaks = [0, 0];
    wait::until("all refusals", READY_TIMEOUT, || {
        let resident = Resident::of(here.pid(0)?)?.bytes();
        peaks = [peaks[0].max(part(&here, "jobs")), peaks[1].max(resident)];
        count(|source| source["error"].is_string()).filter(|count| *count == SOURCES)
    });
    assert!(
        peaks[0] <= 48 * MIB && peaks[1] <= before + 96 * MIB,
        "{peaks:?} after {before}"
    );
}
