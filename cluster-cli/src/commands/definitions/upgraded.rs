//! Refuses the steps by which a file would undo the settings that an upgrade writes.
//!
//! A chart applies the same file after each upgrade, and nobody reads its output unless it fails. The cluster does not record who has
//! written a setting, so the refusal depends only on the change.

use banyan_core::keyspace::job::marks::with_full_verification;
use banyan_core::security::{FilterPattern, Rule, with_doubled_marks};
use serde_json::Value;

use super::file::Wanted;
use super::kind::Kind;
use super::plan::{Step, texts};

/// The mistakes of `step`, each with the line to write.
pub(super) fn mistakes(step: &Step<'_>, wanted: &Wanted) -> Vec<String> {
    let (Some(before), Some(after), Some(written)) = (step.before, &step.after, wanted.definitions.get(step.id)) else {
        return Vec::new();
    };
    let omits = |key: &str| !written.lines.contains_key(&[key.to_owned()][..]);
    let mut found = Vec::new();
    let mut refuse = |key: &str, advice: &str| found.push(wanted.at(step.id, &[key.to_owned()], advice));
    match step.id.kind {
        Kind::Policies => {
            if before["idle_timeout_s"] == 0 && omits("idle_timeout_s") {
                refuse(
                    "idle_timeout_s",
                    "its groups end with their last member: add `idle_timeout_s = 0`, or `idle_timeout_s = \"24h\"` for the default",
                );
            }
            if before["shared"] == true && omits("shared") {
                refuse(
                    "shared",
                    "its dead letters always go to its topic: add `shared = true`, or `shared = false` for the default",
                );
            }
        }
        Kind::Sinks => {
            let verifying = after["to"].as_str().and_then(with_full_verification);
            if verifying.is_some_and(|verifying| before["to"] == verifying) {
                refuse(
                    "to",
                    "the sink verifies its server: write `sslmode=verify-full`. To verify less, change the URL with `sink set` first",
                );
            }
        }
        Kind::Roles => {
            let former = filters_of(before);
            for filter in filters_of(after).iter().filter(|filter| !former.contains(filter)) {
                if let Some(doubled) = with_doubled_marks(filter).filter(|doubled| former.contains(doubled)) {
                    let advice = format!(
                        "the backslash in `{filter}` is no part of its level: write `{doubled}`, or leave it out"
                    );
                    refuse("rules", &advice);
                }
            }
        }
        _ => {}
    }
    found
}

/// The filters in the rules of a role.
fn filters_of(role: &Value) -> Vec<FilterPattern> {
    let filter = |text: &str| match text.parse() {
        Ok(Rule::Topics { filter, .. }) => Some(filter),
        _ => None,
    };
    texts(&role["rules"]).filter_map(filter).collect()
}

/// The advice for the key `meaning` with `value` in a definition of version 0.6. `instead` equals the meaning 0.4.
pub(super) fn without_meaning(value: &Value, instead: &str) -> String {
    match value.as_str() {
        Some("0.4") => format!("remove this key, and {instead}"),
        _ => "remove this key; the definition does the same without it".to_owned(),
    }
}
