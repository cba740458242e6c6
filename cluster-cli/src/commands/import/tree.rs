//! Reads one nested JSON value, as Firebase exports it: keys become topic levels. Only one payload is in memory at a time.

use std::io::BufRead;

use banyan_core::limits::TOPIC_LEVELS_MAX;
use banyan_core::topic::TopicName;
use clap::Args;
use serde::de::IgnoredAny;

use super::input::TEXT_BYTES_MAX;
use super::source::{FormatReader, Item, Position};
use super::stream::Scan;
use super::value::Value;
use crate::commands::export::OWN_VALUE_KEY;
use crate::commands::json_mistake::json_mistake;
use crate::error::CliError;
use crate::output::{printable, shorten};

/// Options for a tree.
#[derive(Debug, Args)]
#[command(next_help_heading = "Trees")]
#[group(conflicts_with = "TableOptions")]
pub(super) struct TreeOptions {
    /// Read one nested JSON value, such as an export of Firebase: its first N levels of keys become the topic
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=TOPIC_LEVELS_MAX as i64))]
    pub(super) depth: Option<u8>,
    /// Import the tree beneath this topic
    #[arg(long, value_name = "TOPIC", requires = "depth")]
    pub(super) prefix: Option<TopicName>,
}

/// An open object or array above the payloads.
struct Branch {
    /// The byte that closes it.
    end: u8,
    /// Number of children that have begun.
    count: u64,
    /// Key or index of the last of them.
    key: String,
}

/// The values of a tree.
pub(super) struct Tree<R> {
    reader: R,
    depth: usize,
    prefix: Option<String>,
    /// From the root down.
    path: Vec<Branch>,
    /// Line of the next byte.
    line: u64,
    position: Position,
}

impl<R: BufRead> Tree<R> {
    pub(super) fn open(reader: R, depth: u8, prefix: Option<&TopicName>) -> Result<Self, CliError> {
        let mut tree = Self {
            reader,
            depth: depth.into(),
            prefix: prefix.map(|prefix| prefix.as_str().trim_end_matches('/').to_owned()),
            path: Vec::new(),
            line: 1,
            position: Position::default(),
        };
        match tree.open_branch()? {
            true => Ok(tree),
            false => Err(tree.expected("a JSON object")),
        }
    }

    fn peek(&mut self) -> Result<Option<u8>, CliError> {
        Ok(self.reader.fill_buf()?.first().copied())
    }

    fn consume(&mut self, byte: u8) {
        self.reader.consume(1);
        self.position.bytes += 1;
        self.line += u64::from(byte == b'\n');
    }

    /// Skips white space, and returns the byte after it.
    fn peek_token(&mut self) -> Result<Option<u8>, CliError> {
        while let Some(space) = self.peek()?.filter(u8::is_ascii_whitespace) {
            self.consume(space);
        }
        self.peek()
    }

    /// Consumes `token` if it is next.
    fn accept(&mut self, token: u8) -> Result<bool, CliError> {
        let is_next = self.peek_token()? == Some(token);
        if is_next {
            self.consume(token);
        }
        Ok(is_next)
    }

    fn expected(&mut self, token: &str) -> CliError {
        let rest = String::from_utf8_lossy(self.reader.fill_buf().unwrap_or_default());
        let found = match rest.lines().next() {
            Some(rest) => format!("`{}`: correct the JSON", printable(&shorten(rest, 30))),
            None => "the end: the input is empty or truncated; export it again".to_owned(),
        };
        CliError::Failed(format!("line {}: expected {token}, found {found}", self.line))
    }

    fn open_branch(&mut self) -> Result<bool, CliError> {
        for (beginning, end) in [(b'{', b'}'), (b'[', b']')] {
            if self.accept(beginning)? {
                self.path.push(Branch {
                    end,
                    count: 0,
                    key: String::new(),
                });
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads a key or a payload, without the white space between its tokens. Invalid JSON ends the import: the topics of all later
    /// values would be in doubt.
    fn read_json(&mut self) -> Result<String, CliError> {
        self.peek_token()?;
        let line = self.line;
        let invalid = |reason: &str| CliError::Failed(format!("line {line}: {}", printable(reason)));
        let mut scan = Scan::default();
        loop {
            let byte = self.peek()?.ok_or_else(|| self.expected("more JSON"))?;
            if scan.is_outside() && b",:}]".contains(&byte) {
                break;
            }
            self.consume(byte);
            if scan.ends_with(byte) {
                break;
            }
            if scan.tokens.len() as u64 > TEXT_BYTES_MAX {
                return Err(invalid("this part is larger than any value can be: raise --depth"));
            }
        }
        let json =
            String::from_utf8(scan.tokens).map_err(|_| invalid("this value is not UTF-8: save the file as UTF-8"))?;
        serde_json::from_str::<IgnoredAny>(&json).map_err(|error| {
            let mistake = json_mistake(&json).unwrap_or_else(|| error.to_string());
            invalid(&format!("`{}` is not JSON: {mistake}", shorten(&json, 60)))
        })?;
        Ok(json)
    }

    fn read_key(&mut self) -> Result<String, CliError> {
        if self.peek_token()? != Some(b'"') {
            return Err(self.expected("a key in double quotes"));
        }
        match serde_json::from_str(&self.read_json()?) {
            Ok(key) if self.accept(b':')? => Ok(key),
            _ => Err(self.expected("a valid key and a colon")),
        }
    }

    /// The item for `json` at the current path.
    fn item(&mut self, json: &str) -> Item {
        self.position.count += 1;
        // Firebase writes it for the gaps between numeric keys.
        if json == "null" {
            return Item::Omitted("members that are null");
        }
        let keys = self
            .path
            .iter()
            .map(|branch| &*branch.key)
            .filter(|key| *key != OWN_VALUE_KEY);
        if let Some(key) = keys.clone().find(|key| key.contains('/')) {
            return Err(format!("the key `{key}` contains a slash: rename it, or lower --depth")).into();
        }
        let topic = Vec::from_iter(self.prefix.as_deref().into_iter().chain(keys)).join("/");
        Value::json(&topic, json.into()).into()
    }
}

impl<R: BufRead> FormatReader for Tree<R> {
    fn next(&mut self) -> Result<Option<Item>, CliError> {
        while let Some(Branch { end, count, .. }) = self.path.pop() {
            let is_object = end == b'}';
            if self.accept(end)? {
                if count == 0 && !self.path.is_empty() {
                    return Ok(Some(self.item(if is_object { "{}" } else { "[]" })));
                }
                continue;
            }
            if count > 0 && !self.accept(b',')? {
                return Err(self.expected("a comma or a closing bracket"));
            }
            let key = if is_object { self.read_key()? } else { count.to_string() };
            let is_payload = key == OWN_VALUE_KEY || self.path.len() + 1 == self.depth;
            self.path.push(Branch {
                end,
                count: count + 1,
                key,
            });
            self.peek_token()?;
            self.position.number = self.line;
            if is_payload || !self.open_branch()? {
                let json = self.read_json()?;
                return Ok(Some(self.item(&json)));
            }
        }
        match self.peek_token()? {
            Some(_) => Err(self.expected("the end, because --depth reads one JSON value")),
            None => Ok(None),
        }
    }

    fn position(&self) -> Position {
        self.position
    }

    fn unit(&self) -> &'static str {
        "value"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::import::source::transcript;

    fn read(json: &str, depth: u8) -> String {
        transcript(Tree::open(json.as_bytes(), depth, Some(&"p/".parse().unwrap())))
    }

    #[test]
    fn keys_down_to_the_depth_become_levels() {
        let json = r#"{"n": 12345678901234567890.10
            , "a": {".value": [1], "\u00e4": {"z": "}, \"", "b": [1, null]}}, "list": [null, "x"], "e": {}}"#;
        let expected = r#"p/n 12345678901234567890.10
p/a [1]
p/a/ä {"z":"}, \"","b":[1,null]}
omitted
p/list/1 "x"
p/e {}"#;
        assert_eq!(read(json, 2), expected);
        assert!(read(json, 3).contains("p/a/ä/b [1,null]"));
    }

    #[test]
    fn mistakes_are_named() {
        for (json, cause) in [
            ("{\"a\":12", "truncated"),
            ("{\"a\":{\"b\":1}", "truncated"),
            ("{\"a\":1\n\"b\":2}", "line 2: expected a comma"),
            ("{\"a\":1 2}", "not JSON"),
            ("{\"a\":1}\n{\"a\":2}", "one JSON value"),
            ("{\"a/b\":1}", "contains a slash"),
            ("{\"+49\":1}", "rejected: p/+49"),
        ] {
            assert!(read(json, 2).contains(cause), "{}", read(json, 2));
        }
    }
}
