//! Unknown names in a write. One that was meant to be a known one is refused, because ignoring it would write something else
//! than the client wants. Any other is named in the answer.

use std::collections::BTreeSet;

use banyan_api::publish::{MEMBERS, Publish};
use banyan_core::spelling;

/// Most unknown names of a request that are compared with the known ones, and of a message that its answer lists.
pub(crate) const EXAMINED_MAX: usize = 64;
/// Longest name that an answer repeats, bytes.
const NAME_BYTES_MAX: usize = 64;

/// Words of other routes and other programs, with the member of a message that has their meaning.
const SYNONYMS: [(&str, &str); 21] = [
    ("retained", "retain"),
    ("timestamp_s", "timestamp"),
    ("timestamp_ms", "timestamp"),
    ("timestamp_ns", "timestamp"),
    ("if_match", "if_revision"),
    ("if_rev", "if_revision"),
    ("if_none_match", "if_absent"),
    ("if_not_exists", "if_absent"),
    ("absent", "if_absent"),
    ("if_exists", "if_present"),
    ("present", "if_present"),
    ("idempotency_key", "write_id"),
    ("ttl", "expiry_s"),
    ("ttl_s", "expiry_s"),
    ("expires", "expiry_s"),
    ("expires_s", "expiry_s"),
    ("expires_in", "expiry_s"),
    ("message_expiry_s", "expiry_s"),
    ("message_expiry_interval", "expiry_s"),
    ("correlation_data", "correlation_data_base64"),
    ("payload_encoding", "payload_base64"),
];

/// The conditions that only transactions have.
const OF_TRANSACTIONS: [&str; 5] = ["if", "equals", "timestamp_before", "timestamp_after", "unchanged_since"];

/// The member of a message that `name` was meant to be, with or without `banyan` in front.
pub(crate) fn meant_member(name: &str) -> Option<&'static str> {
    let name = match name.split_at_checked("banyan".len()) {
        Some((prefix, rest)) if prefix.eq_ignore_ascii_case("banyan") => rest,
        _ => name,
    };
    let meant = spelling::meant(name, MEMBERS.into_iter().chain(SYNONYMS.map(|(word, _)| word)))?;
    let synonym = SYNONYMS.into_iter().find(|(word, _)| *word == meant);
    match synonym {
        // Ordinary words are near the short ones: `percent` and `presence` near `present`.
        Some((word, member)) if word.contains('_') || spelling::is_same(name, word) => Some(member),
        Some(_) => spelling::meant(name, MEMBERS),
        None => Some(meant),
    }
}

/// Whether `name` requests that a write takes effect only under a condition, or not at all.
pub(crate) fn is_restriction(name: &str) -> bool {
    let begins_with_if = name
        .strip_prefix("if")
        .is_some_and(|rest| rest.starts_with(|next: char| next == '_' || next == '-' || next.is_ascii_uppercase()));
    begins_with_if
        || spelling::is_same(name, "dry_run")
        || OF_TRANSACTIONS.iter().any(|known| spelling::is_same(name, known))
}

/// The first of `messages` with a member that must not be ignored: its index, and the reason.
pub(crate) fn first_refusal(messages: &[Publish]) -> Option<(usize, String)> {
    let mut seen = BTreeSet::new();
    for (index, message) in messages.iter().enumerate() {
        if !message.is_record() {
            let Some(name) = message.unknown.first() else { continue };
            let unknown = || {
                format!(
                    "The member `{}` is unknown. Remove it, or move it into the payload or user_properties.",
                    shortened(name)
                )
            };
            return Some((index, refusal_of_member(name).unwrap_or_else(unknown)));
        }
        // A record has members that cannot be written, so only mistakes are refused.
        for name in message.unknown.iter().filter(|name| *name != "revision") {
            if seen.len() < EXAMINED_MAX
                && seen.insert(name)
                && let Some(reason) = refusal_of_member(name)
            {
                return Some((index, reason));
            }
        }
    }
    None
}

/// The advice for a name that is recognisable as a mistake.
fn refusal_of_member(name: &str) -> Option<String> {
    let shown = shortened(name);
    match meant_member(name) {
        Some(member) => Some(format!("The member `{shown}` is unknown. Write `{member}`.")),
        None if spelling::is_same(name, "dry_run") => Some(format!("A message has no dry run. Remove `{shown}`.")),
        None => is_restriction(name).then(|| {
            format!(
                "The condition `{shown}` is unknown. Write if_revision, if_absent or if_present, or send a transaction."
            )
        }),
    }
}

/// The beginning of a name that a client has sent.
pub(crate) fn shortened(name: &str) -> &str {
    name.get(..name.floor_char_boundary(NAME_BYTES_MAX)).unwrap_or_default()
}

/// The names that an answer lists as ignored, of bounded size.
pub(crate) fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let first = names.into_iter().take(EXAMINED_MAX);
    first.map(|name| shortened(name).to_owned()).collect()
}
