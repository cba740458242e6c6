//! First levels that begin with `$`. Some are the cluster's own; an operator can leave the others to clients.

use std::sync::Arc;

use super::LEVEL_SEPARATOR;

/// The roots whose topics the cluster serves itself, or keeps free for that. They are never stored values of clients.
const SYSTEM_ROOTS: [&str; 5] = ["$SYS", "$db", "$query", "$share", "$view"];
/// In the setting, stands for all other roots.
const ALL: &str = "*";

fn root_of(text: &str) -> &str {
    text.split_once(LEVEL_SEPARATOR).map_or(text, |(root, _)| root)
}

/// Whether the topic or filter `text` belongs to the cluster, whatever the settings.
#[must_use]
pub fn is_system(text: &str) -> bool {
    text.starts_with('$') && SYSTEM_ROOTS.contains(&root_of(text))
}

/// The roots with `$` whose topics clients use like any other. A leading wildcard still does not match them [MQTT-4.7.2-1].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OrdinaryRoots(Arc<[String]>);

/// A topic or filter that clients cannot write, or keep in a definition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reserved {
    /// Its root is that of the cluster.
    #[error("topics that begin with $ are read-only for clients")]
    System,
    /// The setting lacks its root.
    #[error("topics that begin with $ are read-only for clients, unless the setting ordinary_roots lists {0}")]
    Unlisted(String),
}

impl OrdinaryRoots {
    /// # Errors
    /// The first of `roots` that is neither `*` nor a level that begins with `$`, or that belongs to the cluster.
    pub fn parse(roots: &[String]) -> Result<Self, &str> {
        let is_root = |root: &str| root.starts_with('$') && !root.contains(['/', '+', '#', '*']) && !is_system(root);
        match roots.iter().find(|root| *root != ALL && !is_root(root)) {
            Some(wrong) => Err(wrong),
            None => Ok(Self(roots.into())),
        }
    }

    /// # Errors
    /// The topic or filter `text` is not an ordinary one.
    pub fn check(&self, text: &str) -> Result<(), Reserved> {
        if !text.starts_with('$') {
            Ok(())
        } else if is_system(text) {
            Err(Reserved::System)
        } else if self.0.iter().any(|root| root == ALL || root == root_of(text)) {
            Ok(())
        } else {
            Err(Reserved::Unlisted(root_of(text).to_owned()))
        }
    }
}
