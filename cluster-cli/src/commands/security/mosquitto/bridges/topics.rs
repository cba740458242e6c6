//! The `topic` lines of a section.

use std::collections::BTreeMap;

use banyan_core::security::meet;
use banyan_core::topic::TopicFilter;

use super::super::config::Line;

/// The filters of a section, by the kind of their link and the levels that it strips and adds.
pub(super) type Routes = BTreeMap<(&'static str, String, String), Vec<String>>;

/// Reads `topic PATTERN [DIRECTION [QOS [LOCAL_PREFIX [REMOTE_PREFIX]]]]`, in which `""` is empty. Returns whether it has QoS 2.
pub(super) fn add_route(line: &Line, routes: &mut Routes) -> Result<bool, &'static str> {
    let words = Vec::from_iter(
        line.value()
            .split_ascii_whitespace()
            .map(|word| if word == "\"\"" { "" } else { word }),
    );
    if words.len() > 5 || words.iter().any(|word| word.contains('"')) {
        return Err("left out: it has quotes or too many words; add a link for these topics");
    }
    let word = |index| words.get(index).copied().unwrap_or_default();
    let (pattern, local, remote) = (word(0), word(3), word(4));
    let [Some(local_levels), Some(remote_levels)] = [local, remote].map(|prefix| match prefix.strip_suffix('/') {
        _ if prefix.is_empty() || pattern.is_empty() => Some(prefix),
        levels => levels.filter(|levels| !levels.is_empty()),
    }) else {
        return Err("left out: a link replaces only whole levels, so a prefix must be a topic with a / at its end");
    };
    let (is_out, is_in) = match word(1).to_ascii_lowercase().as_str() {
        "" | "out" => (true, false),
        "in" => (false, true),
        "both" => (true, true),
        _ => return Err("left out: the direction must be out, in or both"),
    };
    for (is_wanted, kind, start, strip, prefix) in [
        (is_out, "sink", local, local_levels, remote_levels),
        (is_in, "source", remote, remote_levels, local_levels),
    ] {
        if is_wanted {
            routes
                .entry((kind, strip.to_owned(), prefix.to_owned()))
                .or_default()
                .push(format!("{start}{pattern}"));
        }
    }
    Ok(word(2) == "2")
}

/// Whether a source subscribes to a topic to which a sink publishes.
pub(super) fn go_both_ways(routes: &Routes) -> bool {
    let (mut sent, mut received) = (Vec::new(), Vec::new());
    for ((kind, strip, prefix), filters) in routes {
        for filter in filters {
            let rest = match filter.strip_prefix(strip.as_str()) {
                Some(rest) if !strip.is_empty() => rest.strip_prefix('/'),
                _ => Some(filter.as_str()),
            };
            let levels = Vec::from_iter(
                Some(prefix.as_str())
                    .filter(|levels| !levels.is_empty())
                    .into_iter()
                    .chain(rest),
            );
            match *kind {
                "sink" => sent.extend(TopicFilter::parse(&levels.join("/"))),
                _ => received.extend(TopicFilter::parse(filter)),
            }
        }
    }
    sent.iter()
        .any(|one| received.iter().any(|other| meet(one, other).is_some()))
}
