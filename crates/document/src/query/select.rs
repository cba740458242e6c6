//! `select`: some paths of an object, in its own shape, and functions of it. It works on text, so numbers keep their digits.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{Field, Query};
use crate::condition::{Findings, Scope};
use crate::object::{Children, OWN_VALUE, push_quoted};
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

impl Query {
    /// The fields `json` and `computed` of `object` in the result.
    pub(crate) fn select(&self, object: Object<'_>) -> (String, Option<String>) {
        let folded = object.parse(&self.returned);
        let Selection { names, functions, .. } = &self.selection;
        let json = if self.selection.is_whole() {
            Some(folded.json().to_owned())
        } else if names.0.is_empty() {
            None
        } else {
            names.of(&[folded.json()])
        };
        let computed = || {
            folded.with_source(|source| {
                let findings = &Findings::default();
                let values = functions.iter().zip(&self.of_computed).filter_map(|(field, binding)| {
                    let scope = Scope {
                        source,
                        binding,
                        now_us: 0,
                        ages_from_us: 0,
                        findings,
                    };
                    Some((field.as_str().to_owned(), field.value(&scope).to_value()?))
                });
                Value::Object(values.collect()).to_string()
            })
        };
        (
            json.unwrap_or_else(|| "{}".to_owned()),
            (!functions.is_empty()).then(computed),
        )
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

    fn is_whole(&self) -> bool {
        self.has_whole || self.names.0.is_empty() && self.functions.is_empty()
    }

    pub(crate) fn functions(&self) -> &[Field] {
        &self.functions
    }

    /// The selected paths, each as its names. The path of the whole object has none.
    pub(crate) fn paths(&self) -> Vec<Vec<String>> {
        if self.is_whole() {
            vec![Vec::new()]
        } else {
            self.names.paths()
        }
    }

    /// `inputs` are those of its functions.
    pub(super) fn children(&self, inputs: &[Input]) -> Children {
        let mut children = Children::of(inputs);
        if self.is_whole() {
            children.add_all();
        }
        for (name, _) in &self.names.0 {
            children.add_name(name);
        }
        children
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

    /// The selected fields; `None` if there are none. `candidates` are the texts of a child and of a field with the same name, among
    /// which it chooses as a [path](crate::lookup) does.
    fn of(&self, candidates: &[&str]) -> Option<String> {
        if self.0.is_empty() {
            let is_simple = |json: &str| layers(json).last().is_none_or(|fields| fields.contains_key(OWN_VALUE));
            let simple = candidates.iter().find(|json| candidates.len() == 1 || is_simple(json));
            return simple.or(candidates.first()).map(|json| (*json).to_owned());
        }
        let layers = Vec::from_iter(candidates.iter().flat_map(|json| layers(json)));
        let mut text = String::new();
        for (name, within) in &self.0 {
            let found = Vec::from_iter(layers.iter().filter_map(|fields| Some(fields.get(name)?.get())));
            if let Some(value) = within.of(&found) {
                text.push(if text.is_empty() { '{' } else { ',' });
                push_quoted(name, &mut text);
                text.extend([":", &value]);
            }
        }
        (!text.is_empty()).then(|| text + "}")
    }
}

/// The fields of `json`, and then those of its own value.
fn layers(json: &str) -> impl Iterator<Item = BTreeMap<String, &RawValue>> {
    let fields_of = |json| serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok();
    std::iter::successors(fields_of(json), move |fields| fields_of(fields.get(OWN_VALUE)?.get()))
}
