//! The options that form the definition of a view.

use std::path::{Path, PathBuf};

use banyan_api::view::ViewDefinition;
use clap::Args;
use serde_json::Value;

use crate::ask;
use crate::error::CliError;

#[derive(Debug, Args)]
pub(super) struct DefinitionOptions {
    /// The topics to index, as a topic filter
    #[arg(long, required_unless_present = "database")]
    filter: Option<String>,
    /// Index the documents of a database, with the ids that they have there
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Index only records that meet a condition such as '$.temp > 30'
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// The key of a row, such as `$.name` or `topic[1]`; for an array, repeat the option or write the paths as JSON
    #[arg(long, value_name = "PATH", value_parser = parse_paths, required_unless_present = "map")]
    key: Vec<Value>,
    /// The value of a row, written like --key or as a JSON object of paths
    #[arg(long, value_name = "PATH", value_parser = parse_paths)]
    value: Vec<Value>,
    /// File with a JavaScript function (doc, meta) that calls emit(key, value); - is standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["key", "value"])]
    map: Option<PathBuf>,
}

impl DefinitionOptions {
    pub(super) fn read(&self) -> Result<ViewDefinition, CliError> {
        Ok(ViewDefinition {
            database: self.database.clone(),
            filter: self.filter.clone().unwrap_or_default(),
            condition: self.condition.clone(),
            key: combine(&self.key),
            value: combine(&self.value),
            map: self.map.as_deref().map(read_function).transpose()?,
        })
    }
}

/// No path begins with a bracket or a quote, so such a text is JSON.
fn parse_paths(text: &str) -> Result<Value, String> {
    if !text.trim_start().starts_with(['[', '{', '"']) {
        return Ok(text.into());
    }
    serde_json::from_str(text).map_err(|error| format!(r#"{error}: write a path, or JSON such as ["$.a","$.b"]"#))
}

fn combine(paths: &[Value]) -> Option<Value> {
    match paths {
        [] | [_] => paths.first().cloned(),
        _ => Some(paths.into()),
    }
}

/// Removes the differences between editors, because every change of the text rebuilds the view.
fn read_function(path: &Path) -> Result<String, CliError> {
    Ok(ask::text(Some(path))?.trim_end().to_owned())
}
