//! A client of the [`canary`](super::canary) test: its requests, its connections, and the copies of the state that it keeps.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::changes::{ChangeItem, ChangesPage, FeedLine};
use banyan_api::list::ListPage;
use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS, RetainHandling, Will};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ClientError, ConnectOptions, SubscribeOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{ack, number, payload_of, puback, topic_of, with_properties};
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::json;
use ureq::http::{Request, Response};
use ureq::{Agent, Body};

use super::shadow::Shadow;
use super::tap::{Secrets, Tap};

/// Requests and connections of a client in a round.
const ACTIONS: usize = 40;
/// Time for one answer, and for the end of a round.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The topic that is written last in a round. All clients may read it, and it sorts behind all others.
pub(crate) const END: &str = "~end";

/// The topics of the test.
pub(crate) struct Topics {
    /// All clients name these in requests, and refusals repeat the names.
    known: Vec<String>,
    /// Each name contains a token. Only clients that may read these topics know the names.
    hidden: Vec<String>,
}

impl Topics {
    pub(crate) fn new(secrets: &Secrets) -> Self {
        let mut topics = Self {
            known: Vec::new(),
            hidden: Vec::new(),
        };
        for area in ["a", "b", "c", "u1", "u2"] {
            for part in ["x", "y"] {
                for number in 0..2 {
                    topics.known.push(format!("{area}/{part}/{number}"));
                    let token = Secrets::token();
                    let topic = format!("{area}/{part}/{token}");
                    secrets.add(&token, &topic);
                    topics.hidden.push(topic);
                }
            }
        }
        topics
    }

    pub(crate) fn any(&self, random: &mut StdRng) -> &str {
        let all = [&self.known, &self.hidden][random.random_range(0..2)];
        all.choose(random).expect("topics")
    }

    /// A topic that a client with these rights may name.
    fn for_client(&self, random: &mut StdRng, rights: &Shadow) -> &str {
        let topic = self.any(random);
        match rights.permits("read", topic) {
            true => topic,
            false => self.known.choose(random).expect("topics"),
        }
    }
}

/// A value for `topic`, which contains a new token.
fn value(random: &mut StdRng, secrets: &Secrets, topic: &str) -> Vec<u8> {
    let token = Secrets::token();
    secrets.add(&token, topic);
    match random.random_range(0..4) {
        0 => token.into_bytes(),
        // Views list it as an error.
        2 => format!("{{{token}").into_bytes(),
        1 => json!({ "value": token }).to_string().into_bytes(),
        // HTTP answers contain it in base64.
        _ => [&[0xFF], token.as_bytes()].concat(),
    }
}

/// A message to `topic`. The value and a property contain tokens.
pub(crate) fn publish(random: &mut StdRng, secrets: &Secrets, topic: &str, qos: QoS, retain: bool) -> Publish {
    let payload = match random.random_range(0..8) {
        0 => Vec::new(),
        _ => value(random, secrets, topic),
    };
    let note = Secrets::token();
    secrets.add(&note, topic);
    with_properties(message(topic, payload, qos, retain), &[("note", &note)])
}

fn action_of(publish: &Publish) -> &'static str {
    match (publish.retain, publish.payload.is_empty()) {
        (false, _) => "event",
        (true, true) => "delete",
        (true, false) => "put",
    }
}

/// Topics with the revisions of their values.
pub(crate) type Copy = BTreeMap<String, u64>;

/// What a client has read of the change feed.
pub(crate) struct Feed {
    pub(crate) copy: Copy,
    cursor: String,
}

/// How a client proves who it is.
#[derive(Clone, Default)]
pub(crate) struct Login {
    pub(crate) authorization: Option<String>,
    pub(crate) user: Option<Bytes>,
    pub(crate) password: Option<Bytes>,
}

/// A client with its addresses behind the tap.
pub(crate) struct Guest {
    pub(crate) name: String,
    pub(crate) tap: Arc<Tap>,
    pub(crate) mqtt: Vec<SocketAddr>,
    http: Vec<SocketAddr>,
    pub(crate) login: Login,
    pub(crate) rights: Shadow,
    pub(crate) agent: Agent,
}

pub(crate) fn agent() -> Agent {
    banyan_testing::http_client(Some(TIMEOUT))
}

pub(crate) fn send(
    agent: &Agent,
    address: SocketAddr,
    authorization: Option<&str>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Response<Body> {
    let mut request = Request::builder().method(method).uri(format!("http://{address}{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    if let Some(authorization) = authorization {
        request = request.header("authorization", authorization);
    }
    let answer = match body {
        [] => agent.run(request.body(()).expect("a request")),
        body => agent.run(request.body(body).expect("a request")),
    };
    answer.unwrap_or_else(|error| panic!("{method} {path}: {error}"))
}

impl Guest {
    pub(crate) fn new(at: usize, cluster: &Cluster, secrets: &Arc<Secrets>) -> Self {
        let tap = Tap::new(secrets);
        Self {
            name: format!("u{at}"),
            mqtt: cluster.indexes().map(|node| tap.listen(cluster.mqtt(node))).collect(),
            http: cluster.indexes().map(|node| tap.listen(cluster.http(node))).collect(),
            tap,
            login: Login::default(),
            rights: Shadow::default(),
            agent: agent(),
        }
    }

    fn send(&self, node: usize, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Response<Body> {
        let authorization = self.login.authorization.as_deref();
        let address = self.http[node % self.http.len()];
        send(&self.agent, address, authorization, method, path, headers, body)
    }

    /// Sends a request and reads the whole answer: status and body.
    pub(crate) fn ask(
        &self,
        node: usize,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> (u16, String) {
        let mut answer = self.send(node, method, path, headers, body);
        let text = answer.body_mut().read_to_vec().expect("a body");
        (answer.status().as_u16(), String::from_utf8_lossy(&text).into_owned())
    }

    pub(crate) fn options(&self, version: ProtocolVersion, client_id: &str) -> ConnectOptions {
        let mut options = ConnectOptions::new(version, client_id);
        options.connect.user_name.clone_from(&self.login.user);
        options.connect.password.clone_from(&self.login.password);
        options
    }

    /// Sends requests of all kinds.
    pub(crate) fn act(&self, random: &mut StdRng, topics: &Topics, secrets: &Secrets) {
        let routes: Vec<_> = banyan_transport::http::routes().collect();
        for _ in 0..ACTIONS {
            match random.random_range(0..12) {
                10.. => self.query_view(random),
                0..3 => {
                    let (method, path) = routes.choose(random).expect("routes");
                    self.use_route(random, topics, method.as_str(), path);
                }
                3..6 => self.read_list(random),
                6..8 => self.use_topic(random, topics, secrets),
                _ => self.use_mqtt(random, topics, secrets),
            }
        }
    }

    /// A request to any route, often an invalid one.
    fn use_route(&self, random: &mut StdRng, topics: &Topics, method: &str, route: &str) {
        // These would end sessions and drain nodes.
        if method != "GET" && self.rights.operates() && !route.starts_with("/v1/topics") {
            return;
        }
        let topic = topics.for_client(random, &self.rights);
        let mut path = route.replace("{*topic}", topic).replace("views/{name}", "views/all");
        for (name, values) in [
            ("{*client_id}", ["kept-u0", "kept-u1"]),
            ("{action}", ["promote", "none"]),
            ("{name}", ["u0", "everyone"]),
            ("{id}", ["1", "self"]),
        ] {
            path = path.replace(name, values.choose(random).expect("values"));
        }
        let queries = [
            "",
            "?limit=3",
            "?filter=%23",
            "?count=true",
            "?view=record",
            "?dry_run=true",
            "?since=0",
            "?every=true",
            "?where=$.value",
        ];
        path += queries.choose(random).expect("queries");
        let entry = json!({ "topic": topic, "payload": "x" }).to_string();
        let body = match method {
            "GET" | "DELETE" | "OPTIONS" => "",
            _ => *["x", "{}", "[]", &entry].choose(random).expect("bodies"),
        };
        let headers = [("accept", "application/vnd.banyan.record+json"), ("if-match", "\"1\"")];
        let headers = &headers[..random.random_range(0..=headers.len())];
        if route == "/v1/messages" {
            // The stream has no end: read its first second.
            let answer = self.send(random.random_range(0..3), method, &path, headers, &[]);
            let mut lines = BufReader::new(answer.into_body().into_reader()).lines();
            lines.find(|line| line.as_ref().expect("a line").starts_with(r#"{"seen""#));
            return;
        }
        self.ask(random.random_range(0..3), method, &path, headers, body.as_bytes());
    }

    /// Reads a list to its end, page by page from any node.
    fn read_list(&self, random: &mut StdRng) {
        let selections = [
            "",
            "filter=%23&",
            "filter=a/%23&",
            "filter=%2B/x/%2B&",
            "filter=$SYS/%23&",
            "prefix=b&",
            "start=a/y&end=u&",
            "order=desc&",
            "values=false&",
            "where=$.value&",
        ];
        let selection = selections.choose(random).expect("selections");
        if random.random_bool(0.3) {
            let lines = [("accept", "application/x-ndjson")];
            self.ask(
                random.random_range(0..3),
                "GET",
                &format!("/v1/topics?{selection}limit=9"),
                &lines,
                &[],
            );
            return;
        }
        let mut path = format!("/v1/topics?{selection}limit={}", random.random_range(1..20));
        loop {
            let (status, text) = self.ask(random.random_range(0..3), "GET", &path, &[], &[]);
            if status != 200 {
                return;
            }
            let page: ListPage = serde_json::from_str(&text).expect("a page");
            let Some(next) = page.next else { return };
            path = format!("/v1/topics?limit={}&cursor={next}", random.random_range(1..20));
        }
    }

    /// Reads or writes one topic. The request is refused exactly if the shadow forbids it.
    fn use_topic(&self, random: &mut StdRng, topics: &Topics, secrets: &Secrets) {
        let topic = topics.for_client(random, &self.rights);
        let path = format!("/v1/topics/{topic}");
        let may = |action| self.rights.permits(action, topic);
        let condition = [("if-none-match", "*"), ("if-match", "\"1\"")];
        let condition = &condition[..random.random_range(0..2)];
        let with_read = condition.is_empty() || may("read");
        let node = random.random_range(0..3);
        let ((status, text), is_permitted) = match random.random_range(0..4) {
            0 => (self.ask(node, "GET", &path, &[], &[]), may("read")),
            1 => (
                self.ask(node, "DELETE", &path, condition, &[]),
                may("delete") && with_read,
            ),
            2 => {
                let body = value(random, secrets, topic);
                (self.ask(node, "PUT", &path, condition, &body), may("put") && with_read)
            }
            _ => {
                let token = Secrets::token();
                secrets.add(&token, topic);
                let body = json!({ "topic": topic, "payload": token, "retain": true }).to_string();
                (self.ask(node, "POST", "/v1/publish", &[], body.as_bytes()), may("put"))
            }
        };
        assert_eq!(
            !matches!(status, 401 | 403),
            is_permitted,
            "{} {topic}: {status} {text}",
            self.name
        );
    }

    /// One MQTT connection, which ends properly or with its will.
    fn use_mqtt(&self, random: &mut StdRng, topics: &Topics, secrets: &Secrets) {
        let version = *[ProtocolVersion::V5, ProtocolVersion::V3]
            .choose(random)
            .expect("versions");
        let mut options = self.options(version, &format!("{}-{}", self.name, random.random_range(0..2)));
        options.connect.clean_start = random.random();
        options.connect.session_expiry_s = (version == ProtocolVersion::V5 && random.random_bool(0.7)).then_some(60);
        let mut may_connect = true;
        if random.random_bool(0.3) {
            let topic = topics.for_client(random, &self.rights);
            may_connect = self.rights.permits("event", topic);
            options.connect.will = Some(Will {
                topic: Bytes::copy_from_slice(topic.as_bytes()),
                payload: value(random, secrets, topic).into(),
                qos: QoS::AtLeastOnce,
                retain: false,
                delay_s: 0,
                message_expiry_s: None,
                metadata: Metadata::empty(),
            });
        }
        let mut client = match Client::connect(self.mqtt[random.random_range(0..3)], &options) {
            Ok(client) => client,
            Err(ClientError::Refused(ReasonCode::NotAuthorized)) if !may_connect => return,
            Err(error) => panic!("{}: {error}", self.name),
        };
        assert!(may_connect, "{} may not publish its will", self.name);
        let known = topics.known.choose(random).expect("topics").as_str();
        let filters = [
            "#",
            "+/x/#",
            "a/#",
            "$SYS/#",
            "$share/g/#",
            "$share/g/a/x/#",
            "u1/+/+",
            "$view/#",
            "$view/+/rows/#",
            "$view/all/rows/#",
            "$view/all/groups/#",
            "$view/part/groups/+",
            known,
        ];
        for _ in 0..2 {
            let filter = filters.choose(random).expect("filters");
            let handling = *[RetainHandling::Send, RetainHandling::SendIfNew]
                .choose(random)
                .expect("handling");
            let mut subscribe = SubscribeOptions::new(filter).each_filter(|filter| {
                filter.qos = *[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce]
                    .choose(random)
                    .expect("QoS");
                filter.retain_handling = handling;
            });
            if version == ProtocolVersion::V5 && !filter.starts_with("$share") {
                let options = [
                    ("banyan-marker", "on"),
                    ("banyan-since", "1"),
                    ("banyan-deliver", "latest"),
                    ("banyan-where", "$.value"),
                    ("banyan-consistency", "local"),
                ];
                let (name, value) = options.choose(random).expect("options");
                subscribe = subscribe.property(name, value);
            }
            client.subscribe(&subscribe).expect("SUBACK");
        }
        for _ in 0..3 {
            let topic = topics.for_client(random, &self.rights);
            let retain = random.random();
            let message = publish(random, secrets, topic, QoS::AtLeastOnce, retain);
            let may = self.rights.permits(action_of(&message), topic);
            let ack = client.publish(message).expect("PUBACK");
            if version == ProtocolVersion::V5 {
                assert_eq!(
                    ack.reason != ReasonCode::NotAuthorized,
                    may,
                    "{} {topic}: {ack:?}",
                    self.name
                );
            }
        }
        while let Ok(packet) = client.receive(Duration::from_millis(10)) {
            match packet {
                Packet::Publish(publish) => match publish.qos {
                    QoS::AtMostOnce => {}
                    QoS::AtLeastOnce => client.queue(&puback(&publish)),
                    QoS::ExactlyOnce => client.queue(&Packet::PubRec(ack(publish.packet_id.expect("QoS 2")))),
                },
                Packet::PubRel(release) => client.queue(&Packet::PubComp(ack(release.packet_id))),
                Packet::Disconnect(disconnect) => panic!("{}: {disconnect:?}", self.name),
                _ => {}
            }
        }
        if random.random() {
            client.disconnect();
        }
    }

    /// Keeps a copy with a persistent session, which moves to another node on the way.
    pub(crate) fn follow(&self, round: usize) -> Copy {
        let mut options = self
            .options(ProtocolVersion::V5, &format!("kept-{}", self.name))
            .annotated();
        options.connect.clean_start = false;
        options.connect.session_expiry_s = Some(3_600);
        let mut copy = Copy::new();
        let mut client = Client::connect_soon(self.mqtt[round % 3], &options);
        client.subscribed(&SubscribeOptions::new("#").each_filter(|filter| filter.retain_as_published = true));
        for received in 1.. {
            let publish = client.next_message(TIMEOUT).expect("the end of the round");
            let topic = topic_of(&publish);
            if !publish.retain {
                continue;
            }
            if publish.payload.is_empty() {
                copy.remove(&topic);
                continue;
            }
            copy.insert(topic.clone(), number(&publish, "revision"));
            if topic == END && payload_of(&publish) == round.to_string() {
                break;
            }
            if received == 50 {
                client.disconnect();
                client = Client::connect_soon(self.mqtt[(round + 1) % 3], &options);
                assert!(client.connack().session_present);
            }
        }
        client.disconnect();
        copy
    }

    /// Continues the copy in `feed` until the end of the round, by all kinds of feeds.
    pub(crate) fn follow_feed(&self, random: &mut StdRng, feed: &mut Feed, round: usize) {
        let end = round.to_string();
        let is_last =
            |item: &ChangeItem| item.record.topic == END && item.record.payload.payload.as_ref() == Some(&end);
        loop {
            let node = random.random_range(0..3);
            let since = feed.cursor.clone();
            let kind = *["normal", "longpoll&timeout=1", "continuous", "eventsource"]
                .choose(random)
                .expect("kinds");
            if !matches!(kind, "continuous" | "eventsource") {
                let path = format!("/v1/changes?feed={kind}&limit=20&since={since}");
                let (status, text) = self.ask(node, "GET", &path, &[], &[]);
                assert_eq!(status, 200, "{text}");
                let page: ChangesPage = serde_json::from_str(&text).expect("a page");
                feed.cursor = page.next;
                if page.items.into_iter().any(|item| feed.apply(item, is_last)) {
                    return;
                }
                continue;
            }
            let last = [("last-event-id", since.as_str())];
            let (path, headers) = match kind {
                "continuous" => (format!("/v1/changes?feed={kind}&limit=30&since={since}"), &last[..0]),
                _ => (format!("/v1/changes?feed={kind}&limit=30"), &last[..]),
            };
            let answer = self.send(node, "GET", &path, headers, &[]);
            assert_eq!(answer.status(), 200, "{path}");
            for line in BufReader::new(answer.into_body().into_reader()).lines() {
                let line = line.expect("the end of the round");
                if line == "event: reset" {
                    feed.copy.clear();
                }
                match serde_json::from_str(line.strip_prefix("data: ").unwrap_or(&line)) {
                    Ok(FeedLine::Change(item)) => {
                        feed.cursor.clone_from(&item.cursor);
                        if feed.apply(*item, is_last) {
                            return;
                        }
                    }
                    Ok(FeedLine::Progress(progress)) => feed.cursor = progress.cursor,
                    // Other parts of an event.
                    Err(_) => {}
                }
            }
        }
    }
}

impl Feed {
    pub(crate) fn new() -> Self {
        Self {
            copy: Copy::new(),
            cursor: "0".to_owned(),
        }
    }

    /// Returns whether the change is the last one.
    fn apply(&mut self, item: ChangeItem, is_last: impl Fn(&ChangeItem) -> bool) -> bool {
        let is_last = is_last(&item);
        match item.deleted {
            true => drop(self.copy.remove(&item.record.topic)),
            false => drop(self.copy.insert(item.record.topic, item.record.revision)),
        }
        is_last
    }
}
