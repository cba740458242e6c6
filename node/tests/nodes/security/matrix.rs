//! Each route and each MQTT packet that needs a right, sent by each kind of client: the table in `docs/internals/rights.md`.
//!
//! A new route fails this test until it has a request here. To write the page:
//!
//! ```text
//! BANYAN_WRITE=1 cargo test -p banyan-node --test nodes security::matrix
//! ```

use std::collections::BTreeSet;

use banyan_mqtt::encode;
use banyan_mqtt::packet::{Ack, Packet, ProtocolVersion};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ClientError, SubscribeOptions};
use banyan_testing::packets::{event, state, topic_of};
use bytes::BytesMut;
use serde_json::{Value, json};

use super::clients::with_will;
use super::{ADMIN, By, add_token, add_user, ask, delete, get, login, put, secured};
use crate::in_process::Node;

const INTRODUCTION: &str = "\
# Rights of each request

The user has the rules `allow read,join,write plant/#`, its token `allow read #`, and the role `everyone` has none. `plant/#`: permitted for these topics
only. Requests about other topics get the same answer whether the topic exists or not. The view has the filter `#`.
";

const VIEW: &str = r##"{"filter":"#","key":"topic"}"##;

/// A topic within the rules of the user, and one that is not.
const TOPICS: [&str; 2] = ["plant/1", "office/1"];

/// A request to one route. `{topic}` in its path or body stands for one of [`TOPICS`].
struct Request {
    method: &'static str,
    route: &'static str,
    path: &'static str,
    body: &'static str,
    /// Distinguishes several requests to one route.
    note: &'static str,
}

const fn to(method: &'static str, route: &'static str) -> Request {
    Request {
        method,
        route,
        path: route,
        body: "",
        note: "",
    }
}

impl Request {
    const fn at(self, path: &'static str) -> Self {
        Self { path, ..self }
    }

    const fn with(self, body: &'static str) -> Self {
        Self { body, ..self }
    }

    const fn note(self, note: &'static str) -> Self {
        Self { note, ..self }
    }

    fn names_topic(&self) -> bool {
        self.path.contains("{topic}") || self.body.contains("{topic}")
    }

    /// Its path as the page shows it.
    fn shown(&self) -> String {
        match self.path.contains("{topic}") {
            true => self.path.to_owned(),
            false => self.route.replace("{*", "{"),
        }
    }
}

/// At least one request for each route. Those that are permitted change nothing that later ones need.
const REQUESTS: &[Request] = &[
    to("GET", "/v1/topics"),
    to("GET", "/v1/topics").at("/v1/topics?topic={topic}"),
    to("PUT", "/v1/topics").at("/v1/topics?topic={topic}").with("x"),
    to("PATCH", "/v1/topics").at("/v1/topics?topic={topic}").with("1"),
    to("DELETE", "/v1/topics").at("/v1/topics?filter={topic}"),
    to("GET", "/v1/topics/{*topic}").at("/v1/topics/{topic}"),
    to("PUT", "/v1/topics/{*topic}").at("/v1/topics/{topic}").with("x"),
    to("DELETE", "/v1/topics/{*topic}").at("/v1/topics/{topic}"),
    to("PATCH", "/v1/topics/{*topic}").at("/v1/topics/{topic}").with("1"),
    to("GET", "/v1/changes"),
    // A valid request would never end; `streams` tests its contents.
    to("GET", "/v1/messages")
        .at("/v1/messages?rate=0")
        .note("of readable topics"),
    to("POST", "/v1/publish").with(r#"{"topic":"{topic}","payload":"x"}"#),
    to("POST", "/v1/transactions")
        .with(r#"{"then":[{"get":{"topic":"{topic}"}}]}"#)
        .note("that reads"),
    to("POST", "/v1/transactions")
        .with(r#"{"else":[{"delete":{"topic":"{topic}"}}]}"#)
        .note("that writes"),
    to("GET", "/v1/alerts"),
    to("GET", "/v1/alerts/{name}").at("/v1/alerts/a"),
    to("PUT", "/v1/alerts/{name}").at("/v1/alerts/a").with("{}"),
    to("DELETE", "/v1/alerts/{name}").at("/v1/alerts/a"),
    to("GET", "/v1/raised-alerts"),
    to("GET", "/v1/sources"),
    to("GET", "/v1/sources/{name}").at("/v1/sources/s"),
    to("PUT", "/v1/sources/{name}").at("/v1/sources/s").with("{}"),
    to("DELETE", "/v1/sources/{name}").at("/v1/sources/s"),
    to("POST", "/v1/sources/{name}/pause").at("/v1/sources/s/pause"),
    to("POST", "/v1/sources/{name}/run").at("/v1/sources/s/run"),
    to("GET", "/v1/keeps"),
    to("GET", "/v1/keeps/{name}").at("/v1/keeps/k"),
    to("PUT", "/v1/keeps/{name}")
        .at("/v1/keeps/k")
        .with(r#"{"filter":"kept/#"}"#),
    to("DELETE", "/v1/keeps/{name}").at("/v1/keeps/k"),
    to("POST", "/v1/leftovers").with(r#"{"filter":"kept/#"}"#),
    to("GET", "/v1/unkept"),
    to("GET", "/v1/quotas"),
    to("GET", "/v1/quotas/{*topic}").at("/v1/quotas/plant"),
    to("PUT", "/v1/quotas/{*topic}").at("/v1/quotas/plant").with("{}"),
    to("DELETE", "/v1/quotas/{*topic}").at("/v1/quotas/plant"),
    to("GET", "/v1/defaults"),
    to("GET", "/v1/defaults/{*topic}").at("/v1/defaults/plant"),
    to("PUT", "/v1/defaults/{*topic}")
        .at("/v1/defaults/plant")
        .with(r#"{"expiry_s":null}"#),
    to("DELETE", "/v1/defaults/{*topic}").at("/v1/defaults/plant"),
    to("GET", "/v1/children").at("/v1/children?topic=plant"),
    to("GET", "/v1/children/{*topic}").at("/v1/children/plant"),
    to("GET", "/v1/objects").at("/v1/objects?filter=plant/%2B"),
    to("GET", "/v1/objects/{*topic}").at("/v1/objects/plant"),
    to("PUT", "/v1/histories/{name}")
        .at("/v1/histories/all?force=true")
        .with(r##"{"filter":"#"}"##),
    to("GET", "/v1/histories/{name}").at("/v1/histories/all"),
    to("DELETE", "/v1/histories/{name}").at("/v1/histories/none"),
    to("GET", "/v1/histories"),
    to("GET", "/v1/history").at("/v1/history?filter=%23"),
    to("GET", "/v1/history").at("/v1/history?topic={topic}"),
    to("DELETE", "/v1/history").at("/v1/history?filter=none"),
    to("POST", "/v1/history/revert").with(r#"{"filter":"{topic}","to":0,"dry_run":true}"#),
    to("GET", "/v1/presence"),
    to("PUT", "/v1/presence").with("{}"),
    to("DELETE", "/v1/presence"),
    to("GET", "/v1/views"),
    to("GET", "/v1/views/{name}").at("/v1/views/all"),
    to("PUT", "/v1/views/{name}").at("/v1/views/all").with(VIEW),
    to("DELETE", "/v1/views/{name}").at("/v1/views/none"),
    to("PUT", "/v1/views/{name}")
        .at("/v1/views/all?dry_run=true")
        .with(VIEW)
        .note("dry run"),
    to("GET", "/v1/views/{name}/errors").at("/v1/views/all/errors"),
    to("GET", "/v1/views/{name}/rows").at("/v1/views/all/rows?records=true"),
    to("GET", "/v1/views/{name}/rows")
        .at("/v1/views/all/rows?count=true")
        .note("count"),
    to("GET", "/v1/views/{name}/rows")
        .at("/v1/views/all/rows?group_level=1")
        .note("groups"),
    to("GET", "/v1/views/{name}/changes").at("/v1/views/all/changes"),
    to("GET", "/v1/views/{name}/changes")
        .at("/v1/views/all/changes?group_level=1")
        .note("groups"),
    to("GET", "/v1/sync/databases"),
    to("GET", "/v1/sync/databases/{*name}").at("/v1/sync/databases/plant"),
    to("PUT", "/v1/sync/databases/{*name}").at("/v1/sync/databases/plant"),
    to("DELETE", "/v1/sync/databases/{*name}").at("/v1/sync/databases/none"),
    to("GET", "/v1/sync/conflicts").note("of readable topics"),
    to("POST", "/v1/sync/conflicts/{*topic}")
        .at("/v1/sync/conflicts/{topic}")
        .with(r#"{"keep":"1-a"}"#),
    to("GET", "/v1/sinks"),
    to("GET", "/v1/sinks/{name}").at("/v1/sinks/none"),
    to("PUT", "/v1/sinks/{name}").at("/v1/sinks/none"),
    to("DELETE", "/v1/sinks/{name}").at("/v1/sinks/none"),
    to("POST", "/v1/sinks/{name}/pause").at("/v1/sinks/none/pause"),
    to("POST", "/v1/sinks/{name}/run").at("/v1/sinks/none/run"),
    to("POST", "/v1/sinks/{name}/skip").at("/v1/sinks/none/skip?cursor=0.1.0"),
    to("POST", "/v1/sinks/{name}/retry").at("/v1/sinks/none/retry"),
    to("GET", "/v1/sync/jobs"),
    to("GET", "/v1/sync/jobs/{name}").at("/v1/sync/jobs/none"),
    to("PUT", "/v1/sync/jobs/{name}").at("/v1/sync/jobs/none"),
    to("DELETE", "/v1/sync/jobs/{name}").at("/v1/sync/jobs/none"),
    to("POST", "/v1/sync/jobs/{name}/run").at("/v1/sync/jobs/none/run"),
    to("GET", "/couch"),
    to("GET", "/couch/"),
    to("GET", "/couch/_up"),
    to("GET", "/couch/_session"),
    to("DELETE", "/couch/_session"),
    to("POST", "/couch/_session")
        .with(r#"{"name":"admin","password":"correct horse"}"#)
        .note("with a valid password"),
    to("PUT", "/couch/{*path}").at("/couch/new").note("a database"),
    to("DELETE", "/couch/{*path}").at("/couch/new").note("a database"),
    to("GET", "/couch/{*path}").at("/couch/{topic}"),
    to("PUT", "/couch/{*path}").at("/couch/{topic}").with("{}"),
    to("DELETE", "/couch/{*path}").at("/couch/{topic}"),
    to("POST", "/couch/{*path}").at("/couch/plant/_changes").note("a feed"),
    to("GET", "/v1/security"),
    to("PUT", "/v1/security").with(r#"{"mode":"enforce"}"#),
    to("GET", "/v1/security/me"),
    to("PUT", "/v1/security/me/password").with(r#"{"old":"correct horse","new":"correct horse"}"#),
    to("POST", "/v1/security/me/token"),
    to("DELETE", "/v1/security/me/token"),
    to("POST", "/v1/security/check")
        .with(r#"{"user":"app","action":"read","topic":"plant/1"}"#)
        .note("about this user"),
    to("POST", "/v1/security/check")
        .with(r#"{"user":"other","action":"read","topic":"plant/1"}"#)
        .note("about others"),
    to("POST", "/v1/security/check-jwt").with(r#"{"token":""}"#),
    to("POST", "/v1/security/check-login").with(r#"{"user":"x","password":"y"}"#),
    to("POST", "/v1/definitions/check").with("{}"),
    to("POST", "/v1/definitions/compare").with(r#"{"secrets":[]}"#),
    to("GET", "/v1/security/refusals"),
    to("GET", "/v1/security/users"),
    to("GET", "/v1/security/users/{name}").at("/v1/security/users/other"),
    to("PUT", "/v1/security/users/{name}")
        .at("/v1/security/users/other")
        .with("{}"),
    to("DELETE", "/v1/security/users/{name}").at("/v1/security/users/none"),
    to("GET", "/v1/security/roles"),
    to("GET", "/v1/security/roles/{name}").at("/v1/security/roles/other"),
    to("PUT", "/v1/security/roles/{name}")
        .at("/v1/security/roles/other")
        .with(r#"{"rules":[]}"#),
    to("DELETE", "/v1/security/roles/{name}").at("/v1/security/roles/none"),
    to("GET", "/v1/security/issuers"),
    to("GET", "/v1/security/issuers/{name}").at("/v1/security/issuers/none"),
    to("PUT", "/v1/security/issuers/{name}")
        .at("/v1/security/issuers/none")
        .with("{}"),
    to("DELETE", "/v1/security/issuers/{name}").at("/v1/security/issuers/none"),
    to("GET", "/v1/security/tenants"),
    to("GET", "/v1/security/tenants/{name}").at("/v1/security/tenants/none"),
    to("POST", "/v1/security/tenants/{name}/suspend").at("/v1/security/tenants/other/suspend"),
    to("POST", "/v1/security/tenants/{name}/resume").at("/v1/security/tenants/other/resume"),
    to("DELETE", "/v1/security/tenants/{name}").at("/v1/security/tenants/none?subtree="),
    to("GET", "/v1/security/tokens"),
    to("POST", "/v1/security/tokens").with(r#"{"user":"other","rules":[]}"#),
    to("GET", "/v1/security/tokens/{id}").at("/v1/security/tokens/none"),
    to("DELETE", "/v1/security/tokens/{id}").at("/v1/security/tokens/none"),
    to("GET", "/v1/sessions"),
    to("DELETE", "/v1/sessions").at("/v1/sessions?prefix=none"),
    to("GET", "/v1/sessions/{*client_id}").at("/v1/sessions/none"),
    to("DELETE", "/v1/sessions/{*client_id}").at("/v1/sessions/none"),
    to("GET", "/v1/disconnects"),
    to("GET", "/v1/groups"),
    to("GET", "/v1/groups/{name}").at("/v1/groups/workers"),
    to("PUT", "/v1/groups/{name}/policy")
        .at("/v1/groups/workers/policy")
        .with("{}"),
    to("DELETE", "/v1/groups/{name}/policy").at("/v1/groups/workers/policy"),
    to("POST", "/v1/groups/{name}/skip").at("/v1/groups/workers/skip?cursor=0.1.0"),
    to("POST", "/v1/groups/{name}/retry").at("/v1/groups/workers/retry"),
    to("GET", "/v1/backlogs"),
    to("GET", "/v1/cluster"),
    to("GET", "/v1/cluster/snapshot"),
    to("GET", "/v1/cluster/members"),
    to("POST", "/v1/cluster/members").at("/v1/cluster/members?dry_run=true"),
    to("DELETE", "/v1/cluster/members/{id}").at("/v1/cluster/members/9?dry_run=true"),
    to("GET", "/v1/cluster/members/{id}/drain").at("/v1/cluster/members/self/drain"),
    to("POST", "/v1/cluster/members/{id}/drain").at("/v1/cluster/members/self/drain?dry_run=true"),
    to("DELETE", "/v1/cluster/members/{id}/drain").at("/v1/cluster/members/self/drain"),
    to("POST", "/v1/cluster/members/{id}/{action}").at("/v1/cluster/members/1/promote?dry_run=true"),
    to("POST", "/v1/cluster/leader").at("/v1/cluster/leader?dry_run=true"),
    to("POST", "/v1/cluster/time/reset"),
    to("GET", "/v1/cluster/history"),
    to("GET", "/metrics"),
    to("GET", "/health/live"),
    to("GET", "/health/ready"),
    to("OPTIONS", "/health/ready"),
    to("GET", "/mqtt"),
    to("GET", "/openapi.json"),
    to("GET", "/docs"),
    to("GET", "/console/"),
    to("GET", "/console/{*file}").at("/console/0/main.js"),
];

/// Requests to this route are invalid, because the topic is missing.
const WITHOUT_TOPIC: &str = "/v1/topics/";

/// The response to one request.
#[derive(Debug, Clone, PartialEq)]
struct Response {
    /// Status or reason code, if it is refused.
    refusal: Option<String>,
    /// All that the client receives, except for the time.
    bytes: Vec<u8>,
    /// Which of [`TOPICS`] it names.
    names: [bool; 2],
}

impl Response {
    /// The refusals for [`TOPICS`], if the request names none of them: the response lacks topics that the administrator gets.
    fn by_topic(&self, admin: &Self) -> [Option<String>; 2] {
        std::array::from_fn(|at| match &self.refusal {
            None if admin.names[at] && !self.names[at] => Some("nothing".to_owned()),
            refusal => refusal.clone(),
        })
    }
}

/// A cell of the table, from the refusals for [`TOPICS`].
fn cell(refusals: &[Option<String>; 2]) -> String {
    match refusals {
        [None, None] => "yes".to_owned(),
        [None, Some(_)] => "`plant/#`".to_owned(),
        [Some(own), Some(other)] if own == other => own.clone(),
        // The request is about the first one only.
        [Some(own), None] => own.clone(),
        refusals => panic!("{refusals:?}"),
    }
}

/// Writes those topics again that requests have deleted.
fn restore(node: &Node) {
    for path in TOPICS.map(|topic| format!("/v1/topics/{topic}")) {
        if get(node, ADMIN, &path).status == 404 {
            put(node, ADMIN, &path, &json!("x")).ok();
        }
    }
}

/// The cells of a row: `send` sends its request about a topic for a client.
fn row(
    node: &Node,
    clients: &[(&str, By<'_>)],
    names_topic: bool,
    send: impl Fn(By<'_>, &str) -> Response,
) -> Vec<String> {
    if !names_topic {
        restore(node);
        let responses: Vec<_> = clients.iter().map(|(_, by)| send(*by, "")).collect();
        let admin = responses.last().expect("the administrator");
        return responses
            .iter()
            .map(|response| cell(&response.by_topic(admin)))
            .collect();
    }
    let refusals = |by| {
        TOPICS.map(|topic| {
            restore(node);
            let present = send(by, topic);
            if present.refusal.is_some() {
                delete(node, ADMIN, &format!("/v1/topics/{topic}")).ok();
                assert_eq!(send(by, topic), present, "the answer shows whether {topic} exists");
            }
            present.refusal
        })
    };
    clients.iter().map(|(_, by)| cell(&refusals(*by))).collect()
}

fn request(node: &Node, by: By<'_>, request: &Request, topic: &str) -> Response {
    let fill = |text: &str| text.replace("{topic}", topic);
    let body = match request.body {
        "" => Value::Null,
        body => Value::from(fill(body)),
    };
    let mut answer = ask(node, by, request.method, &fill(request.path), &[], &body);
    answer.headers.remove("date");
    let refusal = matches!(answer.status, 401 | 403).then(|| answer.status.to_string());
    Response {
        refusal,
        bytes: format!("{} {:?} {}", answer.status, answer.headers, answer.text).into_bytes(),
        names: TOPICS.map(|topic| answer.text.contains(topic)),
    }
}

/// The response to an MQTT packet.
fn response(packet: &Packet, reason: ReasonCode) -> Response {
    let mut bytes = BytesMut::new();
    encode(packet, ProtocolVersion::V5, &mut bytes);
    Response {
        refusal: reason.is_failure().then(|| format!("0x{:02X}", reason as u8)),
        bytes: bytes.to_vec(),
        names: [false; 2],
    }
}

fn acknowledged(ack: Ack) -> Response {
    let reason = ack.reason;
    response(&Packet::PubAck(ack), reason)
}

fn subscribed(client: &mut Client, filter: &str) -> Response {
    let subscribe = SubscribeOptions::new(filter).property("banyan-marker", "on");
    let suback = client.subscribe(&subscribe).expect("SUBACK");
    let reason = suback.reasons[0];
    let mut response = response(&Packet::SubAck(suback), reason);
    while response.refusal.is_none() && !filter.starts_with("$share") {
        let topic = topic_of(&client.next());
        if topic == "$SYS/marker" {
            break;
        }
        for (name, is_named) in TOPICS.iter().zip(&mut response.names) {
            *is_named |= topic.ends_with(name);
        }
    }
    response
}

type Send = fn(&mut Client, &str) -> Response;

/// The packets that need a right, and whether they name a topic. Each is sent on a connection of its own.
const PACKETS: &[(&str, bool, Send)] = &[
    ("CONNECT", false, |_, _| {
        response(&Packet::PingResp, ReasonCode::Success)
    }),
    ("PUBLISH", true, |client, topic| {
        acknowledged(client.publish(event(topic, "x")).expect("PUBACK"))
    }),
    ("PUBLISH with retain", true, |client, topic| {
        acknowledged(client.publish(state(topic, "x")).expect("PUBACK"))
    }),
    ("PUBLISH with retain, empty", true, |client, topic| {
        acknowledged(client.publish(state(topic, "")).expect("PUBACK"))
    }),
    ("SUBSCRIBE", true, subscribed),
    ("SUBSCRIBE `#`", false, |client, _| subscribed(client, "#")),
    ("SUBSCRIBE `$share/…`", true, |client, topic| {
        subscribed(client, &format!("$share/group/{topic}"))
    }),
    ("SUBSCRIBE `$view/NAME/rows/#`", false, |client, _| {
        subscribed(client, "$view/all/rows/#")
    }),
    ("SUBSCRIBE `$view/NAME/groups/…`", false, |client, _| {
        subscribed(client, "$view/all/groups/+")
    }),
    ("SUBSCRIBE `$SYS/#`", false, |client, _| subscribed(client, "$SYS/#")),
];

fn refused(error: ClientError) -> Response {
    match error {
        ClientError::Refused(reason) => response(&Packet::PingResp, reason),
        error => panic!("{error}"),
    }
}

#[test]
fn each_request_needs_the_documented_right() {
    let node = secured();
    add_user(&node, "app", &["allow read,join,write plant/#"]);
    add_user(&node, "monitor", &["allow monitor"]);
    add_user(&node, "operate", &["allow operate"]);
    add_user(&node, "other", &[]);
    super::views::define(&node, "all", &VIEW.into());
    let (_, token) = add_token(&node, "app", json!({ "rules": ["allow read #"] }));
    let clients = [
        ("anonymous", By::Nobody),
        ("user", By::User("app")),
        ("token", By::Token(&token)),
        ("`monitor`", By::User("monitor")),
        ("`operate`", By::User("operate")),
        ("`admin`", ADMIN),
    ];

    let mut rows: Vec<(Vec<&str>, String, Vec<String>)> = Vec::new();
    for sent in REQUESTS {
        let cells = row(&node, &clients, sent.names_topic(), |by, topic| {
            request(&node, by, sent, topic)
        });
        let comma = if sent.note.is_empty() { "" } else { ", " };
        let name = format!("{}`{comma}{}", sent.shown(), sent.note);
        match rows.iter_mut().find(|(_, path, row)| *path == name && *row == cells) {
            Some((methods, ..)) => methods.push(sent.method),
            None => rows.push((vec![sent.method], name, cells)),
        }
    }
    let line = |name: &str, cells: &[String]| format!("| {name} | {} |\n", cells.join(" | "));
    let names = clients.map(|(name, _)| name.to_owned());
    let mut page = format!(
        "{INTRODUCTION}\n{}|{}\n",
        line("HTTP", &names),
        "---|".repeat(names.len() + 1)
    );
    for (methods, path, cells) in rows {
        page += &line(&format!("`{} {path}", methods.join(", ")), &cells);
    }
    page += &format!("\n{}|{}\n", line("MQTT", &names), "---|".repeat(names.len() + 1));
    for (name, names_topic, send) in PACKETS {
        let cells = row(&node, &clients, *names_topic, |by, topic| {
            match Client::connect(node.mqtt(), &login("", by)) {
                Ok(mut client) => send(&mut client, topic),
                Err(error) => refused(error),
            }
        });
        page += &line(name, &cells);
    }
    let cells = row(&node, &clients, true, |by, topic| {
        match Client::connect(node.mqtt(), &with_will(login("", by), topic)) {
            Ok(client) => {
                client.disconnect();
                response(&Packet::PingResp, ReasonCode::Success)
            }
            Err(error) => refused(error),
        }
    });
    page += &line("CONNECT with a will", &cells);

    banyan_testing::page::assert_current("internals/rights.md", &page);
}

#[test]
fn every_route_is_in_the_matrix() {
    let routes = banyan_transport::http::routes().filter(|(_, path)| *path != WITHOUT_TOPIC);
    let routes: BTreeSet<_> = routes.map(|(method, path)| (method.to_string(), path)).collect();
    let tested: BTreeSet<_> = REQUESTS
        .iter()
        .map(|request| (request.method.to_owned(), request.route))
        .collect();
    assert_eq!(tested, routes, "add new routes to REQUESTS");
}
