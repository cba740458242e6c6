//! The owners and causes of dead letters: values that hold a message which a sink or a group has given up.

use bytes::Bytes;

use crate::tenant::{Qualified, qualify};
use crate::topic::SHARED_PREFIX;

/// The first level of dead letters, unless a policy or a sink names another topic.
pub const DEFAULT_ROOT: &str = "dead-letters";

/// The start of the publisher of a sink's letters.
pub(crate) const SINK_PREFIX: &str = "$sink/";

/// The consumer that has given up a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LetterOwner {
    /// The groups with this [qualified](crate::tenant) name.
    Group(String),
    /// The sink with this name.
    Sink(String),
}

/// The reason why a message was given up. The numbers are those in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LetterCause {
    /// An operator has skipped it.
    Skipped = 1,
    /// The target of a sink has refused it.
    Refused = 2,
    /// A worker has reported that it failed.
    Failed = 3,
    /// Its workers were lost, or exceeded their timeout.
    Unacknowledged = 4,
}

/// The end of the deliveries of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Its cause.
    pub cause: LetterCause,
    /// The receiver's last error, as [`failure_text`](crate::command::failure_text) returns it; may be empty.
    pub error: String,
    /// The number of deliveries.
    pub deliveries: u32,
}

impl LetterOwner {
    /// The topic beneath which its letters lie, below `root` or the default.
    #[must_use]
    pub fn subtree(&self, root: Option<&str>) -> String {
        match (self, root) {
            (Self::Sink(name), _) => format!("{}/sink:{name}", root.unwrap_or(DEFAULT_ROOT)),
            (Self::Group(name), Some(root)) => format!("{root}/{}", Qualified::of(name).name),
            (Self::Group(name), None) => match Qualified::of(name) {
                Qualified { tenant: None, name } => format!("{DEFAULT_ROOT}/{name}"),
                Qualified {
                    tenant: Some(tenant),
                    name,
                } => format!("{DEFAULT_ROOT}/tenants/{tenant}/{name}"),
            },
        }
    }

    /// The topic beneath which a group writes the letters that the members of another group must not read.
    #[must_use]
    pub fn private_subtree(name: &str) -> String {
        let usual = Self::Group(name.to_owned()).subtree(None);
        format!("{DEFAULT_ROOT}/private{}", &usual[DEFAULT_ROOT.len()..])
    }

    /// The topics beneath which the groups of `tenant` write their letters, unless a policy names another.
    #[must_use]
    pub fn subtrees_of_tenant(tenant: &str) -> [String; 2] {
        ["tenants", "private/tenants"].map(|levels| format!("{DEFAULT_ROOT}/{levels}/{tenant}"))
    }

    /// The publisher of its letters.
    pub(crate) fn publisher(&self) -> Bytes {
        match self {
            Self::Group(name) => {
                let Qualified { tenant, name } = Qualified::of(name);
                qualify(tenant, &format!("{SHARED_PREFIX}{name}")).into()
            }
            Self::Sink(name) => format!("{SINK_PREFIX}{name}").into(),
        }
    }
}

impl LetterCause {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Skipped => "skipped",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unacknowledged => "unacknowledged",
        }
    }
}
