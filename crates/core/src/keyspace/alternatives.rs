//! The [skip-scan](super::plan) for several filters at once.

use std::sync::Arc;

use bytes::Bytes;

use super::plan::{FilterPlan, Judgement, Next};
use crate::store::Direction;
use crate::topic::TopicFilter;

/// One of several filters.
#[derive(Debug, Clone)]
pub(super) struct Alternative {
    pub(super) plan: Arc<FilterPlan>,
    /// The keys that can match: `lower <= key < upper`.
    pub(super) lower: Bytes,
    pub(super) upper: Bytes,
}

impl Alternative {
    pub(super) fn new(filter: &TopicFilter) -> Self {
        let plan = Arc::new(FilterPlan::new(filter));
        let (lower, upper) = plan.range();
        Self { plan, lower, upper }
    }

    /// As [`FilterPlan::judge`], also for keys outside of the bounds.
    fn judge(&self, key: &[u8], direction: Direction, target: &mut Vec<u8>) -> Judgement {
        let (is_before, is_behind) = match direction {
            Direction::Ascending => (*key < *self.lower, *key >= *self.upper),
            Direction::Descending => (*key >= *self.upper, *key < *self.lower),
        };
        if !is_before && !is_behind {
            return self.plan.judge(key, direction, target);
        }
        target.clear();
        target.extend_from_slice(match direction {
            Direction::Ascending => &self.lower,
            Direction::Descending => &self.upper,
        });
        Judgement {
            matches: false,
            next: if is_before { Next::Target } else { Next::End },
        }
    }
}

/// Judges `key` by all `alternatives`: it matches if one matches, and the next key is the nearest that one of them names.
pub(super) fn judge_any(
    alternatives: &[Alternative],
    key: &[u8],
    direction: Direction,
    target: &mut Vec<u8>,
) -> Judgement {
    let mut judgement = Judgement {
        matches: false,
        next: Next::End,
    };
    let mut candidate = Vec::new();
    for alternative in alternatives {
        let Judgement { matches, next } = alternative.judge(key, direction, &mut candidate);
        judgement.matches |= matches;
        judgement.next = match (judgement.next, next) {
            (Next::Row, _) | (_, Next::Row) => Next::Row,
            (former, Next::End) => former,
            (Next::End, Next::Target) => {
                std::mem::swap(target, &mut candidate);
                Next::Target
            }
            (Next::Target, Next::Target) => {
                let is_nearer = match direction {
                    Direction::Ascending => candidate < *target,
                    Direction::Descending => candidate > *target,
                };
                if is_nearer {
                    std::mem::swap(target, &mut candidate);
                }
                Next::Target
            }
        };
    }
    judgement
}
