//! The options that select keys and groups.

use clap::Args;
use serde::de::IgnoredAny;

#[derive(Debug, Args)]
pub(super) struct Selection {
    /// Only this key; can be repeated
    #[arg(long, value_name = "JSON", value_parser = parse_json, allow_negative_numbers = true)]
    key: Vec<String>,
    /// Only arrays that begin with these elements, or strings that begin with this string
    #[arg(long, value_name = "JSON", value_parser = parse_json)]
    prefix: Option<String>,
    /// The lowest key
    #[arg(long, value_name = "JSON", value_parser = parse_json, allow_negative_numbers = true)]
    startkey: Option<String>,
    /// The highest key
    #[arg(long, value_name = "JSON", value_parser = parse_json, allow_negative_numbers = true)]
    endkey: Option<String>,
    /// Omit the rows of --endkey itself
    #[arg(long, requires = "endkey")]
    exclude_end: bool,
    /// Count and sum the rows whose keys agree in their first N elements; 0: all rows together, all: equal keys
    #[arg(long, value_name = "N")]
    group_level: Option<String>,
}

impl Selection {
    pub(super) const fn is_grouped(&self) -> bool {
        self.group_level.is_some()
    }

    pub(super) fn query(&self) -> Vec<(&'static str, Option<String>)> {
        vec![
            (
                "keys",
                (!self.key.is_empty()).then(|| format!("[{}]", self.key.join(","))),
            ),
            ("prefix", self.prefix.clone()),
            ("startkey", self.startkey.clone()),
            ("endkey", self.endkey.clone()),
            ("inclusive_end", self.exclude_end.then(|| "false".to_owned())),
            ("group_level", self.group_level.clone()),
        ]
    }
}

/// Keeps the text, because the order of an object's members is part of a key.
fn parse_json(text: &str) -> Result<String, &'static str> {
    match serde_json::from_str(text) {
        Ok(IgnoredAny) => Ok(text.to_owned()),
        Err(_) => Err(r#"write JSON, quoted for the shell: 7, '"text"' or '["text",7]'"#),
    }
}
