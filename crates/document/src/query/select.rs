//! `select`: some paths of an object, in its own shape. It works on text, so numbers keep their digits.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::Path;
use crate::object::{Members, push_quoted};
use crate::path::{Selector, SingularPath};

/// Each name of a path costs another pass over its value.
const NAMES_MAX: usize = 32;

/// A tree of names. The default selects everything.
#[derive(Debug, Default)]
pub struct Selection(Vec<(String, Selection)>);

impl Selection {
    /// Also selects the path `text`.
    ///
    /// # Errors
    /// The remedy for a text that is no path of names.
    pub fn add(&mut self, text: &str) -> Result<(), String> {
        let advice =
            format!("write a path of 1 to {NAMES_MAX} names, such as `$.state.battery`; an array is returned whole");
        let selectors = match Path::parse(text).map_err(|error| error.message)?.into_singular() {
            Some(SingularPath::Payload(selectors)) if (1..=NAMES_MAX).contains(&selectors.len()) => selectors,
            _ => return Err(advice),
        };
        let names = selectors.into_iter().map(|selector| match selector {
            Selector::Name(name) => Some(name),
            Selector::Index(_) => None,
        });
        self.insert(&names.collect::<Option<Vec<_>>>().ok_or(advice)?);
        Ok(())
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

    pub(super) fn members(&self) -> Members {
        let mut members = if self.0.is_empty() {
            Members::ALL
        } else {
            Members::default()
        };
        self.0.iter().for_each(|(name, _)| members.add_name(name));
        members
    }

    /// The selected members of `json`; `None` if it has none of them.
    pub(super) fn of(&self, json: &str) -> Option<String> {
        if self.0.is_empty() {
            return Some(json.to_owned());
        }
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
        let mut text = String::new();
        for (name, within) in &self.0 {
            if let Some(value) = members.get(name).and_then(|member| within.of(member.get())) {
                text.push(if text.is_empty() { '{' } else { ',' });
                push_quoted(name, &mut text);
                text.extend([":", &value]);
            }
        }
        (!text.is_empty()).then(|| text + "}")
    }
}
