//! CouchDB's design documents, and the parts of them that views can take over.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// Members with functions that never run, and their alternatives.
const FUNCTIONS: [(&str, &str); 7] = [
    ("filters", "use filter=_selector"),
    ("indexes", "use _find or a view"),
    ("lists", "render rows in the client"),
    ("rewrites", "use a proxy"),
    ("shows", "render documents in the client"),
    ("updates", "use PATCH /v1/topics"),
    ("validate_doc_update", "limit writes with the rules of roles"),
];
/// Members of CouchDB's documents that the function of a view does not receive.
const ABSENT_MEMBERS: [&str; 4] = ["_rev", "_attachments", "_conflicts", "_local_seq"];

#[derive(Deserialize)]
pub(super) struct Design {
    #[serde(rename = "_id")]
    id: Option<String>,
    language: Option<String>,
    #[serde(default)]
    views: BTreeMap<String, Value>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

/// A function that can be imported.
pub(super) struct Map<'a> {
    pub(super) source: &'a str,
    /// How the view differs from CouchDB's.
    pub(super) notes: Vec<String>,
}

impl Design {
    /// Its id without `_design/`.
    pub(super) fn name(&self) -> &str {
        self.id.as_deref().unwrap_or_default().trim_start_matches("_design/")
    }

    /// The name of each view, with its function or the reason why it cannot be imported.
    pub(super) fn views(&self) -> impl Iterator<Item = (&String, Result<Map<'_>, String>)> {
        // `lib` contains the modules for `require`.
        let views = self
            .views
            .iter()
            .filter(|(name, _)| *name != "lib" && !self.is_for_find());
        views.map(|(name, view)| (name, self.map_of(view)))
    }

    /// One line for each part that is not a view.
    pub(super) fn notes(&self) -> Vec<String> {
        let present = FUNCTIONS.iter().filter(|(member, _)| self.others.contains_key(*member));
        let notes = present.map(|(member, advice)| format!("`{member}` is not imported; {advice}"));
        let of_find = self
            .is_for_find()
            .then(|| "its indexes are not imported; _find scans without them".to_owned());
        notes.chain(of_find).collect()
    }

    fn is_for_find(&self) -> bool {
        self.language.as_deref() == Some("query")
    }

    fn map_of<'a>(&self, view: &'a Value) -> Result<Map<'a>, String> {
        if let Some(language) = self
            .language
            .as_ref()
            .filter(|language| !language.eq_ignore_ascii_case("javascript"))
        {
            return Err(format!("its language is {language}; rewrite it in JavaScript"));
        }
        let source = view["map"].as_str().ok_or("`map` is not a text; write a function")?;
        if source.contains("require(") {
            return Err("it calls require(); declare the helpers inside the function".to_owned());
        }
        let words = || source.split(|character: char| !character.is_alphanumeric() && character != '_');
        let absent = ABSENT_MEMBERS
            .iter()
            .filter(|member| words().any(|word| word == **member));
        let absent = absent.map(|member| format!("doc.{member} is always undefined; rewrite the function without it"));
        let reduce = view["reduce"].as_str().map(|reduce| match reduce.trim() {
            built_in @ ("_count" | "_sum" | "_stats") => format!("for {built_in}, query with group_level"),
            _ => "reduce is not imported; group_level gives count, sum, min and max".to_owned(),
        });
        Ok(Map {
            source: source.trim(),
            notes: absent.chain(reduce).collect(),
        })
    }
}
