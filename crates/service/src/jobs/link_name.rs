//! The name of a sink or a source among all links.

use std::fmt;

use banyan_alarms::AlarmKind;
use banyan_api::link::Displacement;

/// A link by its kind and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the kinds of links")]
pub enum LinkName {
    Source(String),
    Sink(String),
}

impl fmt::Display for LinkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(name) => write!(f, "source {name}"),
            Self::Sink(name) => write!(f, "sink {name}"),
        }
    }
}

impl LinkName {
    /// Whether the link is a source.
    #[must_use]
    pub const fn is_source(&self) -> bool {
        matches!(self, Self::Source(_))
    }

    /// The alarm of a link that another client displaces at `now_us`.
    pub(crate) fn displaced(&self, series: Option<Displacement>, now_us: u64) -> Option<(AlarmKind, String)> {
        let text = series?.explain(now_us)?;
        Some((AlarmKind::LinkDisplaced, format!("the {self} is displaced: {text}")))
    }
}
