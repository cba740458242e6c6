//! Search for a text, ignoring case.

/// A text to search for. The empty one is found everywhere.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Needle(String);

impl Needle {
    /// Searches for `text`.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(lower_case(text))
    }

    /// The text in lower case.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether `bytes` contain the text. They need not be UTF-8 as a whole.
    #[must_use]
    pub fn is_in(&self, bytes: &[u8]) -> bool {
        self.0.is_empty() || lower_case(&String::from_utf8_lossy(bytes)).contains(&self.0)
    }
}

fn lower_case(text: &str) -> String {
    match text.is_ascii() {
        true => text.to_ascii_lowercase(),
        // The lower case of Σ depends on its position in the word.
        false => text.to_lowercase().replace('ς', "σ"),
    }
}
