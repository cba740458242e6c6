//! Merge patches (RFC 7396). Values that a patch does not name are copied as they are written, and members keep their order.

use std::collections::BTreeSet;

use super::{Content, Json, by_name, unescaped};

const EMPTY: Json<'static> = Json {
    text: "{}",
    content: Content::Object(Vec::new()),
};

impl Json<'_> {
    /// The text of this value after `patch`.
    #[must_use]
    pub fn merged(&self, patch: &Json<'_>) -> String {
        let mut merged = String::with_capacity(self.text.len() + patch.text.len());
        write_merged(Some(self), patch, &mut merged);
        merged
    }

    /// The text of `value` after this patch; `None` unless the patch is an object.
    #[must_use]
    pub fn merged_into(&self, value: Option<&Json<'_>>) -> Option<String> {
        matches!(self.content, Content::Object(_)).then(|| value.unwrap_or(&EMPTY).merged(self))
    }
}

fn write_merged(value: Option<&Json<'_>>, patch: &Json<'_>, out: &mut String) {
    let Content::Object(patched) = &patch.content else {
        return out.push_str(patch.text);
    };
    let former = match value.map(|value| &value.content) {
        Some(Content::Object(members)) => members.as_slice(),
        _ => &[],
    };
    out.push('{');
    let start = out.len();
    let begin_member = |name, out: &mut String| out.extend([if out.len() > start { "," } else { "" }, name, ":"]);
    let (changes, values, mut changed) = (by_name(patched), by_name(former), BTreeSet::new());
    let former = former.iter().map(|(name, value)| (*name, Some(value)));
    for (name, value) in former.chain(patched.iter().map(|(name, _)| (*name, None))) {
        match (changes.get_key_value(&*unescaped(name)), value) {
            (Some((key, change)), _) if change.text != "null" && changed.insert(key) => {
                begin_member(name, out);
                write_merged(values.get(key).copied(), change, out);
            }
            (None, Some(value)) => {
                begin_member(name, out);
                out.push_str(value.text);
            }
            _ => {}
        }
    }
    out.push('}');
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::JSON_DEPTH_MAX;

    fn merged(value: &str, patch: &str) -> String {
        let [value, patch] = [value, patch].map(|text| Json::parse(text.as_bytes()).expect("valid"));
        value.merged(&patch)
    }

    /// RFC 7396, appendix A.
    #[test]
    fn the_examples_of_the_standard() {
        for (value, patch, expected) in [
            (r#"{"a":"b"}"#, r#"{"a":"c"}"#, r#"{"a":"c"}"#),
            (r#"{"a":"b"}"#, r#"{"b":"c"}"#, r#"{"a":"b","b":"c"}"#),
            (r#"{"a":"b"}"#, r#"{"a":null}"#, "{}"),
            (r#"{"a":"b","b":"c"}"#, r#"{"a":null}"#, r#"{"b":"c"}"#),
            (r#"{"a":["b"]}"#, r#"{"a":"c"}"#, r#"{"a":"c"}"#),
            (r#"{"a":"c"}"#, r#"{"a":["b"]}"#, r#"{"a":["b"]}"#),
            (
                r#"{"a":{"b":"c"}}"#,
                r#"{"a":{"b":"d","c":null}}"#,
                r#"{"a":{"b":"d"}}"#,
            ),
            (r#"{"a":[{"b":"c"}]}"#, r#"{"a":[1]}"#, r#"{"a":[1]}"#),
            (r#"["a","b"]"#, r#"["c","d"]"#, r#"["c","d"]"#),
            (r#"{"a":"b"}"#, r#"["c"]"#, r#"["c"]"#),
            (r#"{"a":"foo"}"#, "null", "null"),
            (r#"{"a":"foo"}"#, r#""bar""#, r#""bar""#),
            (r#"{"e":null}"#, r#"{"a":1}"#, r#"{"e":null,"a":1}"#),
            ("[1,2]", r#"{"a":"b","c":null}"#, r#"{"a":"b"}"#),
            ("{}", r#"{"a":{"bb":{"ccc":null}}}"#, r#"{"a":{"bb":{}}}"#),
        ] {
            assert_eq!(merged(value, patch), expected, "{value} {patch}");
        }
    }

    #[test]
    fn what_is_not_named_keeps_its_digits_and_order() {
        let value = r#"{"z":1.0,"big":12345678901234567890123,"tiny":1e-400,"a":{"x":0.10,"y":[1.50]},"é\"":"\u00e9"}"#;
        assert_eq!(
            merged(value, r#"{"a":{"x":2.00}}"#),
            r#"{"z":1.0,"big":12345678901234567890123,"tiny":1e-400,"a":{"x":2.00,"y":[1.50]},"é\"":"\u00e9"}"#
        );
        assert_eq!(merged(" { \"a\" : [ 1 ] } ", r#"{"b":1}"#), r#"{"a":[ 1 ],"b":1}"#);
    }

    #[test]
    fn of_equal_names_the_last_patch_counts_and_one_member_remains() {
        assert_eq!(merged(r#"{"a":1,"a":2,"b":3}"#, r#"{"a":4,"a":5}"#), r#"{"a":5,"b":3}"#);
        assert_eq!(merged(r#"{"a":1,"a":2}"#, r#"{"a":null}"#), "{}");
        assert_eq!(merged("1", r#"{"a":1,"a":null}"#), "{}");
        assert_eq!(
            merged(r#"{"a":{"x":1},"a":{"y":2}}"#, r#"{"a":{"z":3}}"#),
            r#"{"a":{"y":2,"z":3}}"#
        );
    }

    #[test]
    fn names_match_in_any_spelling() {
        let value = r#"{"\u0061":1,"\ud800":2,"\ud801":3}"#;
        assert_eq!(merged(value, r#"{"a":4,"\uD801":null}"#), r#"{"\u0061":4,"\ud800":2}"#);
    }

    #[test]
    fn invalid_and_too_deep_texts_are_not_json() {
        let nested = |levels: usize| format!("{}1{}", "{\"a\":".repeat(levels), "}".repeat(levels));
        assert_eq!(merged("{}", &nested(JSON_DEPTH_MAX)), nested(JSON_DEPTH_MAX));
        let (deep, deeper) = (nested(JSON_DEPTH_MAX + 1), nested(100_000));
        for text in [
            &b"21.5 C"[..],
            b"\"\xff\"",
            b"{\"a\":}",
            deep.as_bytes(),
            deeper.as_bytes(),
        ] {
            assert_eq!(Json::parse(text), None);
        }
    }
}
