//! The whole objects that queries have returned, as JSON. A later query takes one from here if its table shows that it has not changed.
//!
//! Unlike a column, this costs nothing when an object changes: its entry is merely of no use any more.

use std::ops::RangeInclusive;

use quick_cache::Weighter;
use quick_cache::unsync::Cache;
use tokio::time::Instant;

use super::sets::IDLE_MAX;

/// A larger object is always read from the store. Bytes.
const OBJECT_BYTES_MAX: usize = 64 * 1024;
/// The memory of an entry without its texts, bytes.
const ENTRY_BYTES: usize = 160;
/// The room until it is first [trimmed](Returned::trim), bytes.
const FIRST_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// See the module.
pub(in crate::objects) struct Returned {
    cache: Cache<Box<str>, Entry, Size>,
    used_at: Instant,
}

/// An object, by its root. Under the [key of a page](page_key), the text is the last root of that page.
struct Entry {
    revision: u64,
    text: Box<str>,
}

#[derive(Clone)]
struct Size;

impl Weighter<Box<str>, Entry> for Size {
    fn weight(&self, key: &Box<str>, entry: &Entry) -> u64 {
        (ENTRY_BYTES + key.len() + entry.text.len()) as u64
    }
}

/// The key of the page that these `texts` select. No root has U+0000.
pub(in crate::objects) fn page_key(texts: [&str; 3]) -> String {
    texts.join("\0")
}

impl Default for Returned {
    fn default() -> Self {
        Self {
            cache: Cache::with_weighter(FIRST_BYTES_MAX, Size),
            used_at: Instant::now(),
        }
    }
}

impl Returned {
    /// The object at `root`, which is the same at all these `revisions`.
    pub fn get(&self, root: &str, revisions: RangeInclusive<u64>) -> Option<String> {
        let entry = self.cache.get(root)?;
        revisions.contains(&entry.revision).then(|| entry.text.to_string())
    }

    /// Keeps the `objects` of a result at `revision`, each as its root and its JSON. `page` is the key of a page by topic.
    pub fn insert<'a>(&mut self, objects: impl Iterator<Item = (&'a str, &'a str)>, revision: u64, page: Option<&str>) {
        self.used_at = Instant::now();
        let mut last_root = None;
        for (root, json) in objects.filter(|(_, json)| json.len() <= OBJECT_BYTES_MAX) {
            last_root = Some(root);
            if let Some(mut entry) = self.cache.peek_mut(root).filter(|entry| *entry.text == *json) {
                entry.revision = revision;
                continue;
            }
            let text = json.into();
            self.cache.insert(root.into(), Entry { revision, text });
        }
        if let Some((page, root)) = page.zip(last_root) {
            let text = root.into();
            self.cache.insert(page.into(), Entry { revision, text });
        }
    }

    /// Whether the objects of `page` are likely to be here.
    pub fn has_page(&self, page: &str) -> bool {
        let entry = self.cache.get(page);
        entry.is_some_and(|entry| self.cache.contains_key(&*entry.text))
    }

    /// Its approximate memory, bytes.
    pub fn bytes(&self) -> usize {
        self.cache.weight() as usize
    }

    /// Keeps it within `bytes_max` from now on, and empties it if no query has used it for long.
    pub fn trim(&mut self, bytes_max: usize) {
        self.cache.set_capacity(bytes_max as u64);
        if self.cache.is_empty() || self.used_at.elapsed() >= IDLE_MAX {
            // This also frees the room of the map.
            self.cache = Cache::with_weighter(bytes_max as u64, Size);
        }
    }
}
