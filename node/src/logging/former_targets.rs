//! Translates the `log_filter` of versions 0.1 and 0.2, in which every target began with `banyan_node`.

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

/// `filter` with today's targets in place of the former ones.
pub(super) fn translate(filter: &str) -> String {
    let translated = |directive: &str| translate_directive(directive.trim()).unwrap_or_else(|| directive.to_owned());
    filter.split(',').map(translated).collect::<Vec<_>>().join(",")
}

fn translate_directive(directive: &str) -> Option<String> {
    let rest = directive.strip_prefix("banyan_node")?;
    let Some(path) = rest.strip_prefix("::") else {
        // A directive applies to all targets that begin with its own.
        return Some(format!("banyan_{rest}"));
    };
    let parent = match path.split([':', '=', '[']).next()? {
        module if CRATES.contains(&module) => "",
        "http" | "jobs" | "mqtt" | "request" => "transport::",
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
    fn former_targets_select_the_same_code() {
        for (former, today) in [
            (
                "warn,banyan_node=debug,openraft=error",
                "warn,banyan_=debug,openraft=error",
            ),
            ("banyan_node::storage::log=trace", "banyan_storage::log=trace"),
            ("info, banyan_node::mqtt=off", "info,banyan_transport::mqtt=off"),
            ("banyan_node::server,banyan_peer", "banyan_node::server,banyan_peer"),
        ] {
            assert_eq!(translate(former), today);
        }
    }
}
