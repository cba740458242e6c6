//! Sets keep rules and links.

use serde_json::{Value, json};

use super::far;
use super::plan::{FAR, LinksPlan, Sends};
use crate::cluster::CLIENTS;
use crate::cluster::node::mqtt_address;
use crate::mesh::client::Client;

pub(super) const SINK: &str = "/v1/sinks/out";
pub(super) const SOURCE: &str = "/v1/sources/in";

pub(super) async fn set_rules(client: &mut Client<'_>, plan: &LinksPlan) {
    let root = match plan.has_prefixes && client.cluster == plan.hub {
        true => "sites/+/cmnd/+",
        false => "tele/+",
    };
    let rules = [
        ("values", json!({ "filter": format!("{root}/value"), "replay": true })),
        ("events", json!({ "filter": format!("{root}/event"), "events": true })),
        (
            "twins",
            json!({ "filter": "raw/+", "to": "tele/%2/twin", "merge": true }),
        ),
    ];
    for (name, rule) in rules {
        client.retry("PUT", &format!("/v1/keeps/{name}"), &rule).await;
    }
}

/// Adds the links of the client's site, or replaces their settings.
pub(super) async fn set_links(client: &mut Client<'_>, plan: &LinksPlan, is_paused: bool) {
    let (site, options) = (client.cluster, plan.options[client.cluster]);
    let url = match plan.hub {
        FAR => format!("mqtt://{CLIENTS}:{}", far::PORT),
        centre => {
            let nodes = &client.mesh.members[centre];
            format!("mqtt://{}", mqtt_address(nodes[site % nodes.len()]))
        }
    };
    let [mut up, mut down] = ["up", "down"].map(|direction| {
        let suffix = if options.shares_client_id { "" } else { direction };
        json!({ "client_id": format!("site{site}{suffix}"), "version": options.is_v3.then_some("3.1.1") })
    });
    let mut filter = "tele/#".to_owned();
    if plan.has_prefixes {
        let prefix = format!("sites/{site}");
        filter = format!("{prefix}/cmnd/#");
        (up["prefix"], down["strip"]) = (prefix.as_str().into(), prefix.into());
    }
    if options.sends == Sends::MessagesAndValues {
        up["resend_values"] = true.into();
    }
    let sink = json!({
        "filters": ["tele/#"],
        "to": url,
        "mqtt": up,
        "mode": if options.sends == Sends::State { "state" } else { "messages" },
        "skip_refused": options.skips_refused,
        "paused": is_paused,
    });
    put_link(client, SINK, &sink).await;
    let source = json!({ "filters": [filter], "from": url, "mqtt": down, "paused": is_paused });
    put_link(client, SOURCE, &source).await;
    while !is_paused && client.retry("GET", SOURCE, &Value::Null).await["connected"].is_null() {
        client.pause(200).await;
    }
}

/// The trial of a link waits a second between its connections, which can exceed the patience of the client.
async fn put_link(client: &mut Client<'_>, path: &str, settings: &Value) {
    if client.send("PUT", path, settings).await.is_none() {
        client.retry("PUT", &format!("{path}?try=false"), settings).await;
    }
}
