//! Suggests a correction for a line that is not valid TOML, for common mistakes in settings files.

use std::borrow::Cow;

use toml::de::DeTable;

use super::super::keys::{self, Kind};
use super::super::value::{parse_bytes, parse_switch};

/// Quotation marks that word processors and web pages use instead of `"` and `'`.
const CURLY_QUOTES: &str = "“”„‟‘’‚‛«»″′";

/// Describes the mistake in `line` and its correction; `None` if it is not a common one.
pub(super) fn explain(line: &str) -> Option<String> {
    if DeTable::parse(line).is_ok() {
        return None; // the mistake is in another line, such as a list that does not end
    }
    if line.starts_with("```") {
        return Some("this line marks a Markdown code block: remove it".to_owned());
    }
    let line = line.split(" #").next().unwrap_or_default().trim();
    let secrets = [&keys::JOIN_TOKEN, &keys::JOIN_SECRET, &keys::FORMER_JOIN_SECRET];
    if let Some(key) = secrets.into_iter().find(|key| line.starts_with(key.name)) {
        // Do not repeat the secret: the message may be logged.
        return Some(format!("not TOML; for example: {}", key.example));
    }
    if let Some(quote) = line.chars().find(|&character| CURLY_QUOTES.contains(character)) {
        let straight = line.replace(|character| CURLY_QUOTES.contains(character), "\"");
        return Some(format!("{quote} is not a straight quotation mark: write {straight}"));
    }
    if let Some(blank) = line
        .chars()
        .find(|&character| character.is_whitespace() && !character.is_ascii())
    {
        let plain = line.replace(|character: char| character.is_whitespace(), " ");
        let code = u32::from(blank);
        return Some(format!(
            "the line contains a special space character (U+{code:04X}): write {plain}"
        ));
    }
    let end_of_name = line.find(|character: char| !character.is_ascii_alphanumeric() && character != '_')?;
    let (name, rest) = line.split_at(end_of_name);
    let key = keys::find(name)?;
    let value = rest.trim_start().strip_prefix(['=', ':'])?;
    let value = value.split(" #").next().unwrap_or_default().trim();
    let value = match &key.kind {
        Kind::Switch { .. } => parse_switch(value)?.to_string(),
        Kind::Text { .. } => quoted(value),
        Kind::Number { bytes: true, .. } if parse_bytes(value).is_some() => quoted(value),
        Kind::Number { .. } => value.parse::<u64>().ok()?.to_string(),
        Kind::List { .. } => {
            let items = value.trim_start_matches('[').trim_end_matches(']').split(',');
            let items = items.map(str::trim).filter(|item| !item.is_empty()).map(quoted);
            format!("[{}]", items.collect::<Vec<_>>().join(", "))
        }
    };
    Some(format!("`{line}` is not TOML: write {name} = {value}"))
}

/// `text` as a TOML string.
fn quoted(text: &str) -> String {
    let text = text.trim_matches(['"', '\'']);
    let text: Cow<'_, str> = if text.contains(['\\', '"']) {
        text.replace('\\', r"\\").replace('"', "\\\"").into()
    } else {
        text.into()
    };
    format!("\"{text}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_slips() {
        for (line, remedy) in [
            ("bootstrap = yes", "bootstrap = true"),
            ("bootstrap = False # later", "bootstrap = false"),
            ("bootstrap: true", "bootstrap = true"),
            ("data_dir = “/var/lib/banyan”", "data_dir = \"/var/lib/banyan\""),
            ("data_dir = /var/lib/banyan", "data_dir = \"/var/lib/banyan\""),
            ("data_dir\u{a0}= \"d\"", "data_dir = \"d\""),
            ("mqtt = 0.0.0.0:1883", "mqtt = [\"0.0.0.0:1883\"]"),
            ("mqtt = [127.0.0.1:1, [::1]:1]", "mqtt = [\"127.0.0.1:1\", \"[::1]:1\"]"),
            ("packet_bytes_max = 2 MiB", "packet_bytes_max = \"2 MiB\""),
            ("view_lease_s: 5", "view_lease_s = 5"),
        ] {
            let message = explain(line).unwrap_or_else(|| panic!("{line} is not explained"));
            assert!(message.ends_with(&format!("write {remedy}")), "{message}");
        }
        assert!(explain("```toml").unwrap().contains("remove it"));
        let token = explain("join_token = banyan-123").unwrap();
        assert!(
            !token.contains("banyan-123") && token.contains("join_token = \""),
            "{token}"
        );
        for line in [
            "",
            "colour = red",
            "bootstrap = maybe",
            "= 1",
            "view_lease_s = soon",
            "[mqtt",
            "mqtt = []",
        ] {
            assert_eq!(explain(line), None, "{line}");
        }
    }
}
