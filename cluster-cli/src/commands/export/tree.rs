//! Writes values as one JSON object, nested by topic levels.

use std::io::{self, Write};

use super::format::Entry;
use crate::cell::is_json;
use crate::complain;
use crate::error::CliError;
use crate::output::counted;

/// The key for the value of a topic that also has children.
pub(crate) const OWN_VALUE_KEY: &str = ".value";

/// Writes `values`, in which each topic is followed by its descendants. With `depth`, an import at that depth finds the same topics.
pub(super) fn write(
    values: impl Iterator<Item = Entry>,
    depth: Option<u8>,
    mut target: impl Write,
) -> Result<(), CliError> {
    target.write_all(b"{")?;
    let mut tree = Tree {
        target,
        path: Vec::new(),
        separator: "",
    };
    let mut texts = 0;
    let mut values = values.peekable();
    while let Some((topic, payload)) = values.next().transpose()? {
        let refused = |reason| {
            CliError::Failed(format!(
                "{topic}: a tree cannot contain {reason}: use another --format or --filter"
            ))
        };
        let mut json = String::from_utf8(payload).map_err(|_| refused("a binary payload"))?;
        if !is_json(&json) {
            json = serde_json::to_string(&json)?;
            texts += 1;
        }
        let json = json.trim();
        let mut keys = Vec::from_iter(topic.split('/'));
        if keys.contains(&OWN_VALUE_KEY) {
            return Err(refused("the level `.value`"));
        }
        if depth.is_some_and(|depth| keys.len() > depth.into()) {
            return Err(refused("more levels than its --depth"));
        }
        let has_children = matches!(values.peek(), Some(Ok((next, _))) if next.starts_with(&format!("{topic}/")));
        // An import would read the members of this payload as levels.
        if has_children || depth.is_some_and(|depth| keys.len() < depth.into()) && json.starts_with(['{', '[']) {
            keys.push(OWN_VALUE_KEY);
        }
        tree.add(&keys, json)?;
    }
    tree.close_to(0)?;
    if texts > 0 {
        complain(&format_args!(
            "warning: wrote {} as JSON strings; an import keeps their quotes",
            counted(texts, "text payload")
        ));
    }
    Ok(tree.target.write_all(b"\n}\n")?)
}

struct Tree<W> {
    target: W,
    /// The keys of the open objects below the root.
    path: Vec<String>,
    /// Precedes the next member.
    separator: &'static str,
}

impl<W: Write> Tree<W> {
    fn add(&mut self, keys: &[&str], json: &str) -> io::Result<()> {
        let (last, parents) = keys.split_last().expect("a topic has a level");
        let shared = self
            .path
            .iter()
            .zip(parents)
            .take_while(|(open, key)| open == *key)
            .count();
        self.close_to(shared)?;
        for key in &parents[shared..] {
            self.member(key, "{")?;
            self.path.push((*key).to_owned());
            self.separator = "";
        }
        self.member(last, json)?;
        self.separator = ",";
        Ok(())
    }

    fn member(&mut self, key: &str, json: &str) -> io::Result<()> {
        let (indent, key) = ("  ".repeat(self.path.len() + 1), serde_json::to_string(key)?);
        write!(self.target, "{}\n{indent}{key}: {json}", self.separator)
    }

    fn close_to(&mut self, depth: usize) -> io::Result<()> {
        while self.path.len() > depth {
            write!(self.target, "\n{}}}", "  ".repeat(self.path.len()))?;
            self.path.pop();
        }
        Ok(())
    }
}
