//! Recognises names that were meant to be another one.

/// Longer names are never compared, which bounds the work, bytes.
const NAME_BYTES_MAX: usize = 64;

/// The candidate that `name` is, apart from case, separators, and a typing error in every four letters.
pub fn meant<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let name = letters(name);
    let near = candidates.into_iter().filter_map(|candidate| {
        let letters = letters(candidate);
        let distance = strsim::osa_distance(&name, &letters);
        (distance <= letters.len() / 4).then_some((distance, candidate))
    });
    near.min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// Whether two names differ at most in case and separators.
#[must_use]
pub fn is_same(one: &str, other: &str) -> bool {
    one.len().max(other.len()) <= NAME_BYTES_MAX && letters(one) == letters(other)
}

fn letters(name: &str) -> String {
    name.to_ascii_lowercase().replace(['-', '_', '.', ' '], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_spellings_and_typing_errors_are_near_and_other_words_are_not() {
        for (name, expected) in [
            ("ifAbsent", Some("if_absent")),
            ("If-Absent", Some("if_absent")),
            ("retian", Some("retain")),
            ("QoS", Some("qos")),
            ("pos", None),
            ("detail", None),
        ] {
            assert_eq!(meant(name, ["if_absent", "retain", "qos"]), expected, "{name}");
        }
    }
}
