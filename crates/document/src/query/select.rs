//! `select`: some paths of an object, in its own shape, and functions of it. It works on text, so numbers keep their digits.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{Field, Query};
use crate::columns::Row;
use crate::condition::{Findings, Scope};
use crate::datum::Datum;
use crate::input::{Reading, Source};
use crate::object::{OWN_VALUE, push_quoted};
use crate::path::{Selector, SingularPath};
use crate::{Input, Object, Path, Value};

/// Each name of a path costs another pass over its value.
const NAMES_MAX: usize = 32;

/// The default selects the whole object.
#[derive(Debug, Default)]
pub struct Selection {
    names: Names,
    /// Whether `$` is selected.
    has_whole: bool,
    functions: Vec<Field>,
}

/// A tree of names. An empty one selects everything.
#[derive(Debug, Default)]
struct Names(Vec<(String, Names)>);

/// The fields `json` and `computed` of an object in a result.
pub(crate) type Selected = (String, Option<String>);

impl Query {
    pub(crate) fn select(&self, object: Object<'_>) -> Selected {
        let folded = object.parse(&self.returned);
        folded.with_source(|source| match self.selection.is_whole() {
            true => (folded.json().to_owned(), self.computed(source)),
            false => self.select_from(source, |input, _| source.json(input)),
        })
    }

    /// `row` has the columns of [all inputs](Self::inputs_with_selected). `None` if one of them lacks its value.
    pub(super) fn select_row<'a>(&'a self, row: Row<'_, 'a>) -> Option<Selected> {
        row.knows(0..self.inputs.len()).then(|| {
            self.select_from(&row, |input, column| match row.get(input, column) {
                Datum::String(json) => Some(Cow::Borrowed(json)),
                _ => None,
            })
        })
    }

    fn select_from<'a>(
        &'a self,
        source: &impl Source<'a>,
        json_of: impl Fn(&Input, usize) -> Option<Cow<'a, str>>,
    ) -> Selected {
        let inputs = self.inputs.iter().enumerate().skip(self.deciding_count);
        let mut values =
            (inputs.filter(|(_, input)| input.reading == Reading::Json)).map(|(column, input)| json_of(input, column));
        let mut json = String::with_capacity(64);
        if !self.selection.names.push_fields(&mut values, &mut json) {
            json.push_str("{}");
        }
        (json, self.computed(source))
    }

    fn computed<'a>(&'a self, source: &impl Source<'a>) -> Option<String> {
        let (functions, findings) = (&self.selection.functions, &Findings::default());
        let values = functions.iter().zip(&self.of_computed).filter_map(|(field, binding)| {
            let scope = Scope {
                source,
                binding,
                now_us: 0,
                lapses: &[],
                findings,
            };
            Some((field.as_str().to_owned(), field.value(&scope).to_value()?))
        });
        (!functions.is_empty()).then(|| Value::Object(values.collect()).to_string())
    }
}

impl Selection {
    /// Also selects the path or function `text`.
    ///
    /// # Errors
    /// The remedy for a text that is neither a path of names nor a function.
    pub fn add(&mut self, text: &str) -> Result<(), String> {
        if text == "$" {
            self.has_whole = true;
            return Ok(());
        }
        if !text.starts_with('$')
            && let Some(function) = Some(Field::parse(text)?).filter(Field::is_function)
        {
            self.functions.retain(|other| other.as_str() != text);
            self.functions.push(function);
            return Ok(());
        }
        let advice = format!(
            "write a path of 1 to {NAMES_MAX} names, such as `$.state.battery`, or a function; an array is returned whole"
        );
        let selectors = match Path::parse(text).map_err(|error| error.message)?.into_singular() {
            Some(SingularPath::Payload(selectors)) if (1..=NAMES_MAX).contains(&selectors.len()) => selectors,
            _ => return Err(advice),
        };
        let names = selectors.into_iter().map(|selector| match selector {
            Selector::Name(name) => Some(name),
            Selector::Index(_) => None,
        });
        self.names.insert(&names.collect::<Option<Vec<_>>>().ok_or(advice)?);
        Ok(())
    }

    pub(super) fn is_whole(&self) -> bool {
        self.has_whole || self.names.0.is_empty() && self.functions.is_empty()
    }

    /// The selected functions.
    pub fn functions(&self) -> &[Field] {
        &self.functions
    }

    /// The selected paths, each as its names. The path of the whole object has none.
    pub fn paths(&self) -> Vec<Vec<String>> {
        if self.is_whole() {
            vec![Vec::new()]
        } else {
            self.names.paths()
        }
    }

    /// One for each of its [`paths`](Self::paths).
    pub(super) fn inputs(&self) -> impl Iterator<Item = Input> {
        self.paths().into_iter().map(|names| Input {
            // The whole object is returned as it is folded.
            reading: if names.is_empty() {
                Reading::Whole
            } else {
                Reading::Json
            },
            path: SingularPath::Payload(names.into_iter().map(Selector::Name).collect()),
        })
    }
}

impl Names {
    fn paths(&self) -> Vec<Vec<String>> {
        let of_name = |(name, within): &(String, Self)| {
            let mut paths = if within.0.is_empty() {
                vec![Vec::new()]
            } else {
                within.paths()
            };
            for path in &mut paths {
                path.insert(0, name.clone());
            }
            paths
        };
        self.0.iter().flat_map(of_name).collect()
    }

    fn insert(&mut self, names: &[String]) {
        let Some((first, rest)) = names.split_first() else {
            return self.0.clear();
        };
        match self.0.iter_mut().find(|(name, _)| name == first) {
            Some((_, whole)) if whole.0.is_empty() => {}
            Some((_, within)) => within.insert(rest),
            None => {
                let mut within = Self::default();
                within.insert(rest);
                self.0.push((first.clone(), within));
            }
        }
    }

    /// Appends the object of these names, which takes one of the `values` for each path. Returns `false` if it would be empty.
    fn push_fields<'a>(&self, values: &mut impl Iterator<Item = Option<Cow<'a, str>>>, text: &mut String) -> bool {
        let start = text.len();
        for (name, within) in &self.0 {
            let end = text.len();
            text.push(if end == start { '{' } else { ',' });
            push_quoted(name, text);
            text.push(':');
            let has_value = match within.0.is_empty() {
                true => values.next().flatten().map(|json| text.push_str(&json)).is_some(),
                false => within.push_fields(values, text),
            };
            if !has_value {
                text.truncate(end);
            }
        }
        let has_fields = text.len() > start;
        if has_fields {
            text.push('}');
        }
        has_fields
    }
}

/// The text at the path `names` in `json`, which is that of an object. Between a child and a field with the same name, it chooses as
/// a [path](crate::lookup) does.
pub(crate) fn selected_at(names: &[&str], json: &str) -> Option<String> {
    let candidates = names.iter().fold(vec![json], |candidates, name| {
        let layers = candidates.into_iter().flat_map(layers);
        layers
            .filter_map(|fields| Some(fields.get(*name).copied()?.get()))
            .collect()
    });
    let is_simple = |json: &str| layers(json).last().is_none_or(|fields| fields.contains_key(OWN_VALUE));
    let simple = candidates.iter().find(|json| candidates.len() == 1 || is_simple(json));
    simple.or(candidates.first()).map(|json| (*json).to_owned())
}

/// The fields of `json`, and then those of its own value.
fn layers(json: &str) -> impl Iterator<Item = BTreeMap<String, &RawValue>> {
    let fields_of = |json| serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok();
    std::iter::successors(fields_of(json), move |fields| fields_of(fields.get(OWN_VALUE)?.get()))
}
