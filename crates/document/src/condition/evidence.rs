//! Evaluates a condition with three values, for an alert that it has raised.
//!
//! The *causes* of an alert are the values that have made its condition true. A test is unknown if a cause that it reads has become
//! unreadable. A comparison of sizes or ages is also unknown if such a cause has become missing or `null`.

use std::cmp::{max, min};

use super::expression::{Expression, Test};
use super::scope::{Findings, Scope};
use crate::datum::Datum;
use crate::input::{Input, Source};

/// In the order in which `&&` is the minimum, and `||` the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    False,
    Unknown,
    True,
}

/// A set of the paths of a condition, as bits.
pub(crate) type PathSet = u64;

/// The paths whose loss makes a test unknown.
#[derive(Clone, Copy, Default)]
pub(crate) struct Watched {
    pub if_missing: PathSet,
    pub if_unreadable: PathSet,
}

/// The result of a condition, and the paths whose values have decided it.
#[derive(Clone, Copy)]
pub(crate) struct Evidence {
    pub truth: Truth,
    pub paths: PathSet,
}

/// All that one test finds, whatever the state of an alert.
#[derive(PartialEq, Eq)]
struct Outcome {
    is_met: bool,
    is_mismatched: bool,
    is_unreadable: bool,
    present: PathSet,
    nulls: PathSet,
    absent: PathSet,
}

impl Truth {
    const fn negated(self) -> Self {
        match self {
            Self::False => Self::True,
            Self::Unknown => Self::Unknown,
            Self::True => Self::False,
        }
    }
}

impl Expression {
    /// `bits` has the path of each input, by its column.
    pub(super) fn weigh<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        bits: &[PathSet],
        watched: Watched,
    ) -> Evidence {
        let combine = |parts: &'a [Self], pick: fn(Truth, Truth) -> Truth, neutral| {
            let weighed = parts.iter().map(|part| part.weigh(scope, bits, watched));
            weighed.fold(
                Evidence {
                    truth: neutral,
                    paths: 0,
                },
                |all, one| {
                    let truth = pick(all.truth, one.truth);
                    let deciding = |part: Evidence| if part.truth == truth { part.paths } else { 0 };
                    let paths = deciding(all) | deciding(one);
                    Evidence { truth, paths }
                },
            )
        };
        match self {
            Self::Any(parts) => combine(parts, max, Truth::False),
            Self::All(parts) => combine(parts, min, Truth::True),
            Self::Not(part) => {
                let Evidence { truth, paths } = part.weigh(scope, bits, watched);
                let truth = truth.negated();
                Evidence { truth, paths }
            }
            test => {
                let outcome = test.outcome(scope, bits);
                Evidence {
                    truth: test.truth(&outcome, watched),
                    paths: if outcome.is_unreadable { 0 } else { outcome.present },
                }
            }
        }
    }

    /// `None` unless each test that can matter finds the same in both `scopes`. Otherwise returns the result, which is unknown if a loss
    /// could make it so. The paths of a part that is not `wanted` are no causes.
    pub(super) fn alike<'a, S: Source<'a>>(
        &'a self,
        scopes: [&Scope<'_, 'a, S>; 2],
        bits: &[PathSet],
        wanted: Truth,
    ) -> Option<Truth> {
        let combine = |parts: &'a [Self], pick: fn(Truth, Truth) -> Truth, neutral: Truth| {
            let mut all = neutral;
            for part in parts {
                all = pick(all, part.alike(scopes, bits, wanted)?);
                // As in `$.tilted == true && age($) > 2`, where each write changes the second test in vain.
                if all == neutral.negated() && neutral == wanted {
                    break;
                }
            }
            Some(all)
        };
        match self {
            Self::Any(parts) => combine(parts, max, Truth::False),
            Self::All(parts) => combine(parts, min, Truth::True),
            Self::Not(part) => part.alike(scopes, bits, wanted.negated()).map(Truth::negated),
            // Most changes move a reading that stays on its side of a limit.
            Self::Compare(comparison) if let Some([before, after]) = comparison.plain_results(scopes) => {
                (before == after).then_some(if before { Truth::True } else { Truth::False })
            }
            test => {
                let outcome = test.outcome(scopes[0], bits);
                let all = Watched {
                    if_missing: PathSet::MAX,
                    if_unreadable: PathSet::MAX,
                };
                (outcome == test.outcome(scopes[1], bits)).then(|| test.truth(&outcome, all))
            }
        }
    }

    fn truth(&self, outcome: &Outcome, watched: Watched) -> Truth {
        let is_order = matches!(self, Self::Compare(comparison) if comparison.is_order());
        let is_unknown = outcome.is_unreadable && outcome.present & watched.if_unreadable != 0
            || is_order && (outcome.nulls | outcome.absent) & watched.if_missing != 0;
        match outcome.is_met {
            _ if is_unknown => Truth::Unknown,
            true => Truth::True,
            false => Truth::False,
        }
    }

    /// Of the findings of this test, `scope` gets only the time of a review.
    fn outcome<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, bits: &[PathSet]) -> Outcome {
        let findings = &Findings::default();
        let mut outcome = Outcome {
            is_met: self.is_met(&Scope { findings, ..*scope }, None),
            is_mismatched: findings.mismatch.get().is_some(),
            is_unreadable: findings.has_unreadable(),
            present: 0,
            nulls: 0,
            absent: 0,
        };
        if let Some(at_us) = findings.review_at_us.get() {
            scope.findings.review_at(at_us);
        }
        let each = &mut |input: &Input, place: usize| {
            let column = scope.binding.first_column + place;
            let paths = match scope.source.get(input, column) {
                Datum::Absent => &mut outcome.absent,
                Datum::Null => &mut outcome.nulls,
                _ => &mut outcome.present,
            };
            *paths |= bits.get(column).copied().unwrap_or(0);
        };
        match self {
            Self::Exists(operand) => operand.for_each_input(each),
            Self::Compare(comparison) => comparison
                .operands()
                .iter()
                .for_each(|operand| operand.for_each_input(each)),
            Self::Test(subject, test, _) => {
                subject.for_each_input(each);
                if let Test::In(other) | Test::Includes(other) = &**test {
                    other.for_each_input(each);
                }
            }
            Self::Any(_) | Self::All(_) | Self::Not(_) => {}
        }
        outcome
    }
}
