//! A finished result, whose objects are still text. A [`RawValue`](serde_json::value::RawValue) would check each of them again, which
//! takes longer than all else for a large answer.

use std::sync::Arc;

use banyan_api::object::ObjectPage;

use super::evaluation::Row;
use crate::object::push_quoted;

/// See the module.
pub struct Answer {
    /// All but its `items`.
    pub page: ObjectPage,
    pub(super) rows: Vec<Arc<Row>>,
}

impl Answer {
    /// The number of its objects and groups, and the size of the former.
    pub fn size(&self) -> (usize, usize) {
        let count = self.rows.len() + self.page.groups.as_ref().map_or(0, Vec::len);
        (count, self.rows.iter().map(|row| row.bytes(&[])).sum())
    }

    /// The page with its items.
    pub fn into_page(self) -> ObjectPage {
        let items = self.rows.iter().map(|row| row.render(None)).collect();
        ObjectPage { items, ..self.page }
    }

    /// The JSON of [that page](Self::into_page).
    ///
    /// # Errors
    /// Those of `serde_json`.
    pub fn to_json(&self) -> Result<String, serde_json::Error> {
        /// Within a string, its quotes would be escaped. Only `groups` could have it too, and they follow.
        const ITEMS: &str = r#""items":["#;
        let frame = serde_json::to_string(&self.page)?;
        let (before, after) = frame.split_at(frame.find(ITEMS).map_or(0, |at| at + ITEMS.len()));
        let (count, bytes) = self.size();
        let mut json = String::with_capacity(frame.len() + bytes + 32 * count);
        json.push_str(before);
        for (at, row) in self.rows.iter().enumerate() {
            let Some((selected, computed)) = &row.selected else {
                continue;
            };
            json.push_str(if at == 0 { r#"{"topic":"# } else { r#",{"topic":"# });
            push_quoted(&row.topic, &mut json);
            json.extend([r#","json":"#, selected]);
            if let Some(computed) = computed {
                json.extend([r#","computed":"#, computed]);
            }
            json.push('}');
        }
        json.push_str(after);
        Ok(json)
    }
}
