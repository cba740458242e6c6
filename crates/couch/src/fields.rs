//! `fields` beside a selector: the members of documents that a feed shows.

use std::collections::BTreeSet;

use serde_json::json;
use serde_json::value::RawValue;

use crate::selector::{PARSED_BYTES_PER_BYTE, TEXT_BYTES_MAX, path_of};
use crate::{Invalid, members};

/// Paths of members.
#[derive(Debug)]
pub struct Fields(BTreeSet<Vec<String>>);

impl Fields {
    /// `None` if the JSON `text` selects all members.
    ///
    /// # Errors
    /// It is not a list of fields.
    pub fn parse(text: &str) -> Result<Option<Self>, Invalid> {
        let invalid = || {
            Invalid::form(format_args!(
                "fields: write an array of names, {TEXT_BYTES_MAX} bytes at most"
            ))
        };
        let names: Vec<String> = match text {
            r#""all_fields""# => Vec::new(),
            _ if text.len() > TEXT_BYTES_MAX => return Err(invalid()),
            _ => serde_json::from_str(text).map_err(|_| invalid())?,
        };
        let paths: BTreeSet<_> = names.iter().map(|name| path_of(name)).collect::<Result<_, _>>()?;
        Ok((!paths.is_empty()).then_some(Self(paths)))
    }

    /// Their approximate memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let names = self.0.iter().flatten();
        names.map(|name| name.len() + 2).sum::<usize>() * PARSED_BYTES_PER_BYTE
    }

    /// The JSON `document` without its other members.
    #[must_use]
    pub fn extract(&self, document: &str) -> String {
        self.pick(document, &mut Vec::new()).unwrap_or_else(|| "{}".to_owned())
    }

    /// The selected part of `value`, which lies at `path`. Elements of arrays become members that are named by their index.
    fn pick(&self, value: &str, path: &mut Vec<String>) -> Option<String> {
        match self.0.range::<Vec<_>, _>(&*path..).next()? {
            selected if selected == path => return Some(value.to_owned()),
            selected if selected.starts_with(path) => {}
            _ => return None,
        }
        let children: Vec<(String, &str)> = match serde_json::from_str::<Vec<&RawValue>>(value) {
            Ok(elements) => (0_usize..)
                .zip(elements)
                .map(|(index, one)| (index.to_string(), one.get()))
                .collect(),
            Err(_) => {
                let pairs = members::pairs(value).ok()?.into_iter();
                pairs
                    .filter_map(|(name, one)| Some((serde_json::from_str(name).ok()?, one)))
                    .collect()
            }
        };
        let mut object = None;
        for (name, child) in children {
            path.push(name);
            if let (Some(picked), name) = (self.pick(child, path), path.pop()) {
                members::append(
                    object.get_or_insert_with(|| "{}".to_owned()),
                    &json!(name).to_string(),
                    &picked,
                );
            }
        }
        object
    }
}
