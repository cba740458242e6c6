//! A definition, checked and parsed.

use banyan_api::view::ViewDefinition;
use banyan_core::topic::{TopicFilter, TopicName, is_system};
use banyan_document::{Condition, Document, Path, SyntaxError, Value};
use banyan_function::Fault;
use serde_json::Value as Json;

/// Largest definition as compact JSON, bytes.
const DEFINITION_BYTES_MAX: usize = 64 * 1024;

/// Most paths of a key, and of a value. Each can copy a whole document.
const PATHS_MAX: usize = 32;

/// A definition that can work, except that only an engine can check its function.
#[derive(Debug, Clone)]
pub struct Definition {
    /// The topics to index.
    pub filter: TopicFilter,
    /// The subtree as whose documents the records are mapped.
    pub database: Option<TopicName>,
    /// The definition as JSON. Equal for all spellings of it.
    pub text: String,
    pub(crate) condition: Option<Condition>,
    pub(crate) mapping: Mapping,
}

#[derive(Debug, Clone)]
pub(crate) enum Mapping {
    Declared { key: Template, value: Option<Template> },
    Function(String),
}

/// A value that is made of paths.
#[derive(Debug, Clone)]
pub(crate) enum Template {
    Path(Path),
    Array(Vec<Path>),
    Object(Vec<String>, Vec<Path>),
}

/// Why a definition cannot work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}{}: {}", place(.fault), .fault.message)]
pub struct InvalidDefinition {
    /// The member of the definition, such as `map` or `key[1]`.
    pub field: String,
    /// The mistake, and its place in that member.
    pub fault: Fault,
}

fn place(fault: &Fault) -> String {
    let place = fault.line.zip(fault.column);
    place
        .map(|(line, column)| format!(", line {line}, column {column}"))
        .unwrap_or_default()
}

impl InvalidDefinition {
    /// A mistake that concerns the whole of `field`.
    pub fn new(field: &str, message: impl std::fmt::Display) -> Self {
        Self {
            field: field.to_owned(),
            fault: fault(message),
        }
    }

    fn of_syntax(field: &str, SyntaxError { message, line, column }: SyntaxError) -> Self {
        Self {
            field: field.to_owned(),
            fault: Fault {
                message,
                line: Some(line),
                column: Some(column),
            },
        }
    }
}

/// A fault without a place.
pub(crate) fn fault(message: impl std::fmt::Display) -> Fault {
    Fault {
        message: message.to_string(),
        line: None,
        column: None,
    }
}

impl Definition {
    /// Parses the JSON of a definition.
    ///
    /// # Errors
    /// The first mistake.
    pub fn parse(json: &[u8]) -> Result<Self, InvalidDefinition> {
        let invalid = |error| InvalidDefinition::new("definition", error);
        let mut given: ViewDefinition = serde_json::from_slice(json).map_err(invalid)?;
        let database = given.database.as_deref().map(TopicName::parse).transpose();
        let database = database.map_err(|error| InvalidDefinition::new("database", error))?;
        given.filter = filter_in(database.as_ref(), given.filter)?;
        let text = serde_json::to_string(&given).map_err(invalid)?;
        if text.len() > DEFINITION_BYTES_MAX {
            let message = format!("it has {} bytes; shorten it to {DEFINITION_BYTES_MAX}", text.len());
            return Err(InvalidDefinition::new("definition", message));
        }
        if is_system(&given.filter) {
            return Err(InvalidDefinition::new(
                "filter",
                "the cluster's own topics, which begin with $, cannot be indexed",
            ));
        }
        let condition = given.condition.as_deref().map(Condition::parse).transpose();
        Ok(Self {
            filter: TopicFilter::parse(&given.filter).map_err(|error| InvalidDefinition::new("filter", error))?,
            condition: condition.map_err(|error| InvalidDefinition::of_syntax("where", error))?,
            mapping: Mapping::of(given)?,
            database,
            text,
        })
    }

    /// Whether it has a `map`.
    #[must_use]
    pub const fn has_function(&self) -> bool {
        matches!(self.mapping, Mapping::Function(_))
    }
}

/// The filter of a definition, which is by default all of its database.
fn filter_in(database: Option<&TopicName>, given: String) -> Result<String, InvalidDefinition> {
    match database {
        None if given.is_empty() => Err(InvalidDefinition::new(
            "definition",
            "missing field `filter`; write the topics to index, or give a `database`",
        )),
        Some(database) if given.is_empty() => Ok(format!("{database}/#")),
        Some(database) if !given.starts_with(&format!("{database}/")) => Err(InvalidDefinition::new(
            "filter",
            format_args!("begin it with {database}/, or omit it"),
        )),
        _ => Ok(given),
    }
}

impl Mapping {
    fn of(given: ViewDefinition) -> Result<Self, InvalidDefinition> {
        let (key, value) = match (given.key, given.value, given.map) {
            (None, None, Some(source)) => return Ok(Self::Function(source)),
            (_, _, Some(_)) => {
                return Err(InvalidDefinition::new(
                    "map",
                    "cannot be combined with key or value; use either",
                ));
            }
            (None | Some(Json::Object(_)), _, None) => {
                return Err(InvalidDefinition::new(
                    "key",
                    r#"write a path such as "$.name" or an array of paths, or give a function as map"#,
                ));
            }
            (Some(key), value, None) => (
                Template::parse("key", &key)?,
                value.map(|value| Template::parse("value", &value)).transpose()?,
            ),
        };
        if key.paths().iter().filter(|path| path.has_wildcard()).count() > 1 {
            return Err(InvalidDefinition::new(
                "key",
                "only one path may contain [*]; for more, use a function",
            ));
        }
        if value.iter().flat_map(Template::paths).any(Path::has_wildcard) {
            return Err(InvalidDefinition::new(
                "value",
                "only a key may contain [*]; omit it, or use a function",
            ));
        }
        Ok(Self::Declared { key, value })
    }
}

impl Template {
    fn parse(field: &str, given: &Json) -> Result<Self, InvalidDefinition> {
        let template = match given {
            Json::Array(elements) => {
                let paths = elements
                    .iter()
                    .enumerate()
                    .map(|(at, text)| path(&format!("{field}[{at}]"), text));
                Self::Array(paths.collect::<Result<_, _>>()?)
            }
            Json::Object(members) => {
                let paths = members
                    .iter()
                    .map(|(name, text)| path(&format!("{field}.{name}"), text));
                Self::Object(members.keys().cloned().collect(), paths.collect::<Result<_, _>>()?)
            }
            text => Self::Path(path(field, text)?),
        };
        match template.paths().len() {
            1..=PATHS_MAX => Ok(template),
            _ => Err(InvalidDefinition::new(
                field,
                format_args!("write 1 to {PATHS_MAX} paths"),
            )),
        }
    }

    fn paths(&self) -> &[Path] {
        match self {
            Self::Path(path) => std::slice::from_ref(path),
            Self::Array(paths) | Self::Object(_, paths) => paths,
        }
    }

    /// The keys of `document`: none if a path is absent, one for each element that a wildcard selects.
    pub(crate) fn keys<'a>(&'a self, document: &'a Document<'_>) -> impl Iterator<Item = Value> + use<'a> {
        let selected: Vec<_> = self.paths().iter().map(|path| path.select(document)).collect();
        // At most one path selects several values.
        let count = selected.iter().map(Vec::len).product();
        (0..count).map(move |at| self.fill(selected.iter().map(|values| values[at % values.len()].as_ref().clone())))
    }

    /// The value of `document`, with null for absent paths.
    pub(crate) fn value(&self, document: &Document<'_>) -> Value {
        let selected = self.paths().iter().map(|path| path.select(document).pop());
        self.fill(selected.map(|value| value.map_or(Value::Null, std::borrow::Cow::into_owned)))
    }

    fn fill(&self, mut values: impl Iterator<Item = Value>) -> Value {
        match self {
            Self::Path(_) => values.next().unwrap_or(Value::Null),
            Self::Array(_) => Value::Array(values.collect()),
            Self::Object(names, _) => Value::Object(names.iter().cloned().zip(values).collect()),
        }
    }
}

fn path(field: &str, given: &Json) -> Result<Path, InvalidDefinition> {
    let text = given
        .as_str()
        .ok_or_else(|| InvalidDefinition::new(field, r#"write a path as a string, such as "$.name""#))?;
    Path::parse(text).map_err(|error| InvalidDefinition::of_syntax(field, error))
}
