//! Translates the `log_filter` of earlier versions. In 0.1 and 0.2 every target began with `banyan_node`, and in 0.3
//! jobs were a part of `banyan_transport`.

/// Former modules that are crates of the same name.
const CRATES: [&str; 12] = [
    "alarms",
    "backup",
    "broker",
    "consensus",
    "delivery",
    "origin",
    "peer",
    "security",
    "service",
    "settings",
    "storage",
    "views",
];

/// Former modules whose log lines have moved elsewhere, with their present paths after `banyan_`.
const MOVED: &[(&str, &str)] = &[
    ("alarms::asking", "alarms::status_exchange"),
    ("alarms::looking", "alarms::self_check"),
    ("consensus::checkpoint", "consensus::apply::checkpoint"),
    ("consensus::housekeeping", "consensus::leader::housekeeping"),
    ("consensus::intake", "consensus::leader::proposal_queue"),
    ("consensus::lost_leader", "consensus::timing::lost_leader"),
    ("consensus::state_machine", "consensus::apply::state_machine"),
    ("consensus::timings", "consensus::timing::timings"),
    ("consensus::topic_cache", "consensus::apply::topic_cache"),
    ("http::changes", "transport::http::feeds::changes"),
    ("http::page", "service::lists::remote"),
    ("http::problem", "transport::request::failure"),
    ("http::serve", "transport::http::connection::serve"),
    ("http::snapshot", "transport::http::cluster::snapshot"),
    ("http::websocket", "transport::http::connection::websocket"),
    ("security::first", "node::server::first_administrator"),
    ("service::clients", "service::enforcer"),
    ("service::drain::hand_over", "service::drainer::hand_over"),
    ("service::drain::orders", "service::drainer"),
];

/// Modules that were renamed within their crate since 0.5, with their present paths. Both paths follow `banyan_`.
const RENAMED: &[(&str, &str)] = &[
    ("consensus::leader::intake", "consensus::leader::proposal_queue"),
    ("service::currency", "service::freshness"),
];

/// `filter` with today's targets in place of the former ones.
pub(super) fn translate(filter: &str) -> String {
    let translated = |directive: &str| {
        let moved = translate_directive(directive.trim()).unwrap_or_else(|| directive.to_owned());
        renamed(moved.trim()).unwrap_or(moved)
    };
    filter.split(',').map(translated).collect::<Vec<_>>().join(",")
}

fn renamed(directive: &str) -> Option<String> {
    let path = directive.strip_prefix("banyan_")?;
    let rename = |(former, present): &(&str, &str)| Some(format!("banyan_{present}{}", path.strip_prefix(former)?));
    RENAMED.iter().find_map(rename)
}

fn translate_directive(directive: &str) -> Option<String> {
    if let Some(rest) = directive.strip_prefix("banyan_transport") {
        let includes_jobs = !rest.starts_with("::") || rest.starts_with("::jobs");
        return includes_jobs.then(|| format!("{directive},banyan_outbound{rest}"));
    }
    let rest = directive.strip_prefix("banyan_node")?;
    let Some(path) = rest.strip_prefix("::") else {
        // A directive applies to all targets that begin with its own.
        return Some(format!("banyan_{rest}"));
    };
    let (module, condition) = path.split_at(path.find(['=', '[']).unwrap_or(path.len()));
    if let Some((_, present)) = MOVED.iter().find(|(former, _)| *former == module) {
        return Some(format!("banyan_{present}{condition}"));
    }
    let parent = match module.split(':').next()? {
        module if CRATES.contains(&module) => "",
        "jobs" => "outbound::",
        "http" | "mqtt" | "request" => "transport::",
        "blocking" | "metrics" | "net" | "trace" => "runtime::",
        "fatal" => "storage::",
        "session" => "delivery::",
        _ => return None,
    };
    Some(format!("banyan_{parent}{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moved_targets_exist() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for (_, present) in MOVED.iter().chain(RENAMED) {
            let folder = if present.starts_with("node") { "" } else { "crates" };
            let module = root
                .join(folder)
                .join(present.replacen("::", "/src/", 1).replace("::", "/"));
            assert!(module.is_dir() || module.with_extension("rs").is_file(), "{present}");
        }
    }

    #[test]
    fn former_targets_select_the_same_code() {
        for (former, today) in [
            (
                "warn,banyan_node=debug,openraft=error",
                "warn,banyan_=debug,openraft=error",
            ),
            ("banyan_node::jobs=off", "banyan_outbound::jobs=off"),
            ("banyan_transport=off", "banyan_transport=off,banyan_outbound=off"),
            ("banyan_transport::jobs", "banyan_transport::jobs,banyan_outbound::jobs"),
            ("banyan_node::storage::log=trace", "banyan_storage::log=trace"),
            (
                "banyan_node::consensus::intake=debug",
                "banyan_consensus::leader::proposal_queue=debug",
            ),
            (
                "info, banyan_service::currency=off",
                "info,banyan_service::freshness=off",
            ),
            ("banyan_node::service::currency", "banyan_service::freshness"),
            ("info, banyan_node::mqtt=off", "info,banyan_transport::mqtt=off"),
            ("banyan_node::server,banyan_peer", "banyan_node::server,banyan_peer"),
        ] {
            assert_eq!(translate(former), today);
        }
    }
}
