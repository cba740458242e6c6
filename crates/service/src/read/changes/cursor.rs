//! The cursor of a change feed.

use banyan_core::position::MessagePosition;
use banyan_core::state::{HistoryError, Past, StateSnapshot};

/// The place of a reader in the order of changes, as text `SHARD.REVISION[.ORDINAL[.BASE]][~RULES]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedCursor {
    /// The position up to which everything was read.
    pub after: MessagePosition,
    /// The revision up to which the reader needs no deletions, even if they are no longer stored: it started
    /// without data.
    pub base: u64,
    /// The [mark](banyan_security::Readable::mark) of the topics that the reader could read; 0: everything.
    pub rules: u32,
}

impl FeedCursor {
    /// Before everything in `snapshot`: the position of a reader without data.
    pub fn start(snapshot: &StateSnapshot) -> Self {
        Self {
            after: MessagePosition::end_of(0),
            base: snapshot.compacted_revision,
            rules: 0,
        }
    }

    /// After everything in `revision`.
    pub const fn behind(revision: u64) -> Self {
        Self {
            after: MessagePosition::end_of(revision),
            base: 0,
            rules: 0,
        }
    }

    /// Parses `since`: a cursor, a plain revision, `0` for everything, or `now`.
    pub fn parse(text: &str, snapshot: &StateSnapshot) -> Option<Self> {
        if text == "now" {
            return Some(Self::behind(snapshot.revision));
        }
        let (text, rules) = match text.split_once('~') {
            Some((text, rules)) => (text, u32::from_str_radix(rules, 16).ok()?),
            None => (text, 0),
        };
        let mut numbers = text.split('.').map(|part| {
            let plain = !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
            if plain { part.parse::<u64>().ok() } else { None }
        });
        let mut fields = [None; 4];
        for field in &mut fields {
            match numbers.next() {
                Some(number) => *field = Some(number?),
                None => break,
            }
        }
        if numbers.next().is_some() {
            return None;
        }
        match fields {
            [Some(0), None, ..] => Some(Self::start(snapshot)),
            [Some(revision), None, ..] => Some(Self::behind(revision)),
            [Some(0), Some(revision), ordinal, base] => {
                let ordinal = u32::try_from(ordinal.unwrap_or(u64::from(u32::MAX))).ok()?;
                Some(Self {
                    after: MessagePosition { revision, ordinal },
                    base: base.unwrap_or(0),
                    rules,
                })
            }
            _ => None,
        }
    }

    /// Whether `snapshot` still contains all changes after this position, including deletions.
    pub fn is_complete_in(&self, snapshot: &StateSnapshot) -> bool {
        self.base >= snapshot.compacted_revision || snapshot.has_deletions_after(self.after)
    }

    /// The position after which `past` is read: for a reader without data, the horizon.
    pub fn in_history(&self, past: &Past) -> Result<MessagePosition, HistoryError> {
        let position = match self.after.revision {
            0 => MessagePosition::end_of(past.horizon().revision),
            _ => self.after,
        };
        past.check(position).map(|()| position)
    }

    /// Whether a reader who now has the mark `rules` could read as much before this position. Otherwise it begins again.
    pub const fn is_of(&self, rules: u32) -> bool {
        self.rules == 0 || self.rules == rules
    }

    /// Whether the position is after the latest revision of `snapshot`.
    pub fn is_ahead_of(&self, snapshot: &StateSnapshot) -> bool {
        self.after.revision.max(self.base) > snapshot.revision
    }
}

impl std::fmt::Display for FeedCursor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { after, base, rules } = *self;
        let MessagePosition { revision, ordinal } = after;
        match (ordinal, base > revision) {
            (u32::MAX, false) => write!(f, "0.{revision}")?,
            (_, false) => write!(f, "0.{revision}.{ordinal}")?,
            (_, true) => write!(f, "0.{revision}.{ordinal}.{base}")?,
        }
        match rules {
            0 => Ok(()),
            rules => write!(f, "~{rules:x}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use banyan_core::keyspace::meta;
    use banyan_core::state::State;
    use banyan_core::store::{MemoryStore, Store};
    use bytes::Bytes;

    use super::*;

    #[test]
    fn positions_read_back() {
        for text in [
            "0.42",
            "0.42.7",
            "0.42.7.99",
            "0.42.4294967295.99",
            "0.42~1f",
            "0.42.7.99~1",
        ] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }
        assert_eq!(parse("42").unwrap(), FeedCursor::behind(42));
        assert_eq!(
            parse("0").unwrap().to_string(),
            "0.0.4294967295.5",
            "a new reader does not need old deletions"
        );
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            ".",
            "1.2",
            "0.1.2.3.4",
            "-1",
            "0.x",
            "0.1.4294967296",
            "99999999999999999999",
            "later",
            "0.42~",
            "0.42~x",
        ] {
            assert!(parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn position_within_the_compacted_revision_has_missed_deletions() {
        let is_complete = |text| parse(text).unwrap().is_complete_in(&snapshot());
        assert_eq!(
            ["0.5.2", "0.5", "0.6.0", "0.5.2.5"].map(is_complete),
            [false, true, true, true]
        );
    }

    fn parse(text: &str) -> Option<FeedCursor> {
        FeedCursor::parse(text, &snapshot())
    }

    fn snapshot() -> StateSnapshot {
        let position = meta::StatePosition {
            revision: 5,
            compacted_revision: 5,
            ..meta::StatePosition::default()
        };
        let store = Arc::new(MemoryStore::new());
        store
            .write(vec![(Bytes::from_static(&meta::POSITION_KEY), Some(position.encode()))])
            .unwrap();
        State::open(store).unwrap().snapshot()
    }
}
