//! Compares the places to which the cluster itself copies messages. No rule of a client limits these copies.

use banyan_core::dead_letter::DEFAULT_ROOT;
use banyan_core::security::{is_covered, meet};
use banyan_core::topic::TopicFilter;
use serde_json::{Value, json};

use super::super::kind::Kind;
use super::super::plan::{Step, texts};
use super::{Comparison, Definitions};

/// The messages of one filter, and the place that gets them.
struct Flow {
    filter: TopicFilter,
    skip: Vec<TopicFilter>,
    /// Equal for flows in the same direction between the same places.
    route: Value,
    text: String,
}

impl Flow {
    fn includes(&self, other: &Self) -> bool {
        let mut skipped = self.skip.iter().filter_map(|skip| meet(skip, &other.filter));
        self.route == other.route
            && is_covered(&other.filter, std::slice::from_ref(&self.filter))
            && skipped.all(|filter| is_covered(&filter, &other.skip))
    }
}

impl Comparison<'_> {
    pub(super) fn of_flows(&self, step: &Step<'_>) -> Vec<String> {
        let Some(after) = &step.after else {
            return Vec::new();
        };
        let before = step.before.unwrap_or(&Value::Null);
        let is_switched_on = |key| after[key] == true && before[key] != true;
        let (kind, mut found) = (step.id.kind, Vec::new());
        let (kind, definitions) = match kind {
            // Its jobs copy the topics that it does not skip.
            Kind::Databases => {
                let jobs = self
                    .before
                    .of(Kind::Jobs)
                    .filter(|(_, job)| job["database"] == step.id.name);
                let jobs = jobs.filter(|(id, job)| self.after.get(id.kind, &id.name) == Some(job));
                (Kind::Jobs, Vec::from_iter(jobs.map(|(_, job)| job)))
            }
            _ => (kind, vec![after]),
        };
        // A definition may only have been renamed or split.
        let former = self.before.of(kind).map(|(_, settings)| settings);
        let former = Vec::from_iter(former.flat_map(|settings| self.before.flows(kind, settings)));
        let flows = definitions.iter().flat_map(|settings| self.after.flows(kind, settings));
        let flows = flows.filter(|flow| !former.iter().any(|wide| wide.includes(flow)));
        found.extend(flows.map(|flow| flow.text));
        let [former_root, root] = [before, after].map(|own| own["dead_letters"].as_str().unwrap_or(DEFAULT_ROOT));
        if root != former_root {
            found.push(format!("writes dead letters to {root}"));
        }
        if is_switched_on("proxy") {
            found.push("sends plain HTTP through the proxy".to_owned());
        }
        if is_switched_on("shared") {
            found.push("lets the dead letters of several users share a subtree".to_owned());
        }
        if is_switched_on("shared_local") {
            found.push("shares the _local documents between all users".to_owned());
        }
        if kind == Kind::Presence && before["topic"] != after["topic"] {
            found.extend(texts(&after["topic"]).map(|topic| format!("writes the presence of clients to {topic}")));
        }
        found
    }
}

impl Definitions<'_> {
    fn flows(&self, kind: Kind, settings: &Value) -> Vec<Flow> {
        let text = |key: &str| settings[key].as_str().unwrap_or_default();
        let parsed = |json| Vec::from_iter(texts(json).filter_map(|filter| TopicFilter::parse(filter).ok()));
        let mut flows = Vec::new();
        let mut add = |verb: &str, filters: Vec<TopicFilter>, skip: &[TopicFilter], place: &str, details: Value| {
            flows.extend(filters.into_iter().map(|filter| Flow {
                text: format!("{verb} {filter} {place}"),
                filter,
                skip: skip.to_vec(),
                route: json!([verb, place, details]),
            }));
        };
        let link = |url| {
            json!([
                url,
                settings["table"],
                settings["mqtt"]["strip"],
                settings["mqtt"]["prefix"]
            ])
        };
        match kind {
            Kind::Keeps => {
                let (filters, skip) = (parsed(&settings["filter"]), parsed(&settings["skip"]));
                match settings["to"].as_str() {
                    Some(to) => add("copies", filters, &skip, &format!("to {to}"), Value::Null),
                    // A client that may only publish events then writes values.
                    None if settings["events"] != true => {
                        add("stores the events of", filters, &skip, "as values", Value::Null);
                    }
                    None => {}
                }
            }
            Kind::Alerts => {
                let topic = settings["topic"].as_str().unwrap_or("alerts/NAME");
                for path in texts(&settings["select"]) {
                    let (verb, place) = (format!("copies {path} of"), format!("to their topic {topic}"));
                    add(&verb, parsed(&settings["filter"]), &[], &place, Value::Null);
                }
            }
            Kind::Sinks => {
                let place = format!("to {}", origin(text("to")));
                add("sends", parsed(&settings["filters"]), &[], &place, link(text("to")));
            }
            Kind::Sources => {
                let place = format!("from {}", origin(text("from")));
                add(
                    "receives",
                    parsed(&settings["filters"]),
                    &[],
                    &place,
                    link(text("from")),
                );
            }
            Kind::Jobs => {
                let filter = format!("{}/{}", text("database"), settings["filter"].as_str().unwrap_or("#"));
                let database = self.get(Kind::Databases, text("database"));
                let skip = database.map(|database| parsed(&database["skip"])).unwrap_or_default();
                for (verb, preposition, opposite) in [("sends", "to", "pull"), ("receives", "from", "push")] {
                    if text("direction") != opposite {
                        let place = format!("{preposition} {}", origin(text("remote")));
                        add(
                            verb,
                            Vec::from_iter(TopicFilter::parse(&filter)),
                            &skip,
                            &place,
                            link(text("remote")),
                        );
                    }
                }
            }
            _ => {}
        }
        flows
    }
}

/// `url` without its path, which is the only credential of some webhooks.
fn origin(url: &str) -> &str {
    let host = url.find("://").map_or(0, |at| at + "://".len());
    &url[..url[host..].find(['/', '?']).map_or(url.len(), |end| host + end)]
}
