//! Web pages that the settings do not list. A browser reaches nodes that the page's author cannot, so such a page must prove a user.

use std::fmt;

use banyan_core::security::{Action, Directory, EVERYONE, Effect, Mode, Rule};

/// A web page of another origin than the node's, or one that has reached the node under an unknown name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnlistedPage {
    /// The name that the settings lack.
    pub name: UnlistedName,
    /// Whether `cors_origins` contains `*`.
    pub is_any_listed: bool,
}

/// The header of a request that shows an [`UnlistedPage`], with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnlistedName {
    /// The origin of the page.
    Origin(String),
    /// The name of the node, which may be the page's own after DNS rebinding.
    Host(String),
}

impl UnlistedPage {
    /// Whether the page is let in although it has proved no user.
    pub(crate) fn may_be_anonymous(&self, directory: &Directory) -> bool {
        // Otherwise, an anonymous client may change all data.
        if directory.mode() != Mode::Enforce {
            return false;
        }
        let may_write = || {
            directory
                .role(EVERYONE)
                .is_some_and(|role| role.rules.iter().any(allows_write))
        };
        self.is_any_listed || matches!(self.name, UnlistedName::Host(_)) && !may_write()
    }
}

fn allows_write(rule: &Rule) -> bool {
    let mut writes = [Action::Put, Action::Delete, Action::Event].into_iter();
    matches!(rule, Rule::Topics { effect: Effect::Allow, actions, .. } if writes.any(|write| actions.contains(write)))
}

/// The reason of its refusal, for the client.
impl fmt::Display for UnlistedPage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            UnlistedName::Origin(origin) if origin == "null" || origin.starts_with("file:") => write!(
                f,
                "a web page without a host (origin {origin}) has sent no valid credentials; serve it over HTTP, and list its \
                 origin in the setting cors_origins"
            ),
            UnlistedName::Origin(origin) => write!(
                f,
                "a web page of another origin ({origin}) has sent no valid credentials; to allow it, list the origin in the \
                 setting cors_origins"
            ),
            UnlistedName::Host(host) => write!(
                f,
                "a browser without valid credentials has used the unknown name {host}; if that is your name for this node, \
                 list http://{host} in the setting cors_origins"
            ),
        }
    }
}
