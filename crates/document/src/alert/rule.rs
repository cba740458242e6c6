//! The conditions of an alert, and the value that it writes.

use banyan_api::alert::VALUES_BYTES_MAX;
use banyan_api::timestamp::format_utc_seconds;
use banyan_core::command::{AlertState, Causes};
use banyan_core::keyspace::job::lapse::Lapse;
use banyan_core::limits::TIMESTAMP_AHEAD_MAX_US;

use super::Verdict;
use crate::columns::Row;
use crate::condition::{Binding, Findings, PathSet, Scope, Truth, Watched};
use crate::datum::{Datum, Kind};
use crate::document::alone_if_large;
use crate::input::{Reading, Source};
use crate::query::{Goal, Query, Selection};
use crate::{Condition, Fit, Folded, Input, Object, Parameters, Reach};

/// See the module.
pub struct Rule {
    /// `where` and `until`.
    raises: (Condition, Binding),
    clears: Option<(Condition, Binding)>,
    /// The inputs of both conditions.
    inputs: Vec<Input>,
    /// For each input, its path among those of `where`, if it is one of them.
    bits: Vec<PathSet>,
    /// The hash of each of those paths.
    hashes: Vec<u32>,
    /// Selects the values; `None` if the alert has none.
    values: Option<Query>,
    copied_paths: Vec<Vec<String>>,
}

/// The time of a judgement.
#[derive(Clone, Copy)]
pub struct Moment<'a> {
    /// Log time, microseconds.
    pub now_us: u64,
    /// Unless an alert is raised already, `where` must also hold if these are no part of an age.
    pub lapses: &'a [Lapse],
}

/// Why a path has no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// A client has deleted a topic that can have had it.
    Deleted,
    /// Such a topic has expired.
    Expired,
    /// No deletion is known.
    Unexplained,
}

/// The finding of a rule about one object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Judgement {
    /// The verdict.
    pub verdict: Verdict,
    /// The values that have made `where` true since the alert began, and that no client has deleted.
    pub causes: Option<Causes>,
    /// Whether a query would count the object as mismatched.
    pub is_mismatched: bool,
    /// The clock alone changes nothing before this time, microseconds; `None`: never.
    pub review_at_us: Option<u64>,
}

/// An object without topics.
struct Gone<'a>(&'a str);

impl Rule {
    /// # Errors
    /// The remedy for a parameter, or for a text in `select` that is neither a path nor a function. It begins with the name of the setting.
    pub fn new(raises: Condition, clears: Option<Condition>, select: &[String]) -> Result<Self, String> {
        let mut inputs = Vec::new();
        let mut selection = Selection::default();
        let none = Parameters::default();
        let without_parameters = |setting| format!("{setting}: an alert has no parameters; write the value itself");
        let bind = |condition: Condition, setting, inputs: &mut _| match condition.bind(&none, inputs) {
            Ok(binding) => Ok((condition, binding)),
            Err(_) => Err(without_parameters(setting)),
        };
        let raises = bind(raises, "where", &mut inputs)?;
        let mut keys = Vec::from_iter(inputs.iter().map(Input::key));
        keys.sort_unstable();
        keys.dedup();
        let clears = clears.map(|until| bind(until, "until", &mut inputs)).transpose()?;
        let bit_of = |input: &Input| 1_u64.checked_shl(keys.binary_search(&input.key()).ok()? as u32);
        for text in select {
            selection.add(text).map_err(|advice| format!("select: {advice}"))?;
        }
        let mut of_functions = Vec::new();
        for function in selection.functions() {
            (function.bind(&none, &mut of_functions)).map_err(|_| without_parameters("select"))?;
        }
        let mut copied_paths = if select.is_empty() {
            Vec::new()
        } else {
            selection.paths()
        };
        let names = of_functions.iter().filter_map(Input::names);
        copied_paths.extend(names.map(|names| names.into_iter().map(str::to_owned).collect()));
        let values = Query::new(None, selection, Goal::Page { limit: 1 }, &none);
        Ok(Self {
            raises,
            clears,
            bits: inputs.iter().map(|input| bit_of(input).unwrap_or(0)).collect(),
            hashes: keys.iter().map(|key| *key as u32).collect(),
            inputs,
            values: (!select.is_empty()).then_some(values?),
            copied_paths,
        })
    }

    /// The inputs of its conditions.
    pub fn inputs(&self) -> &[Input] {
        &self.inputs
    }

    /// Judges the object at `root`, which has the inputs of this rule, or no topics. `loss` explains a missing path, given by its names.
    ///
    /// # Errors
    /// Those of `loss`.
    pub fn judge<E>(
        &self,
        (root, object): (&str, Option<&Folded>),
        state: Option<AlertState>,
        moment: Moment<'_>,
        loss: impl FnMut(&[&str]) -> Result<Loss, E>,
    ) -> Result<Judgement, E> {
        match object {
            Some(object) if object.fit == Fit::Nothing => Ok(Judgement {
                verdict: Verdict::Unknown,
                causes: state.and_then(|state| state.causes),
                is_mismatched: true,
                review_at_us: None,
            }),
            Some(object) => object.with_source(|source| self.judge_source((source, true), state, moment, loss)),
            None => self.judge_source((&Gone(root), false), state, moment, loss),
        }
    }

    /// As [`judge`](Self::judge), for a `row` with the columns of its inputs. `None` if those do not suffice.
    pub fn judge_row<'a>(
        &'a self,
        row: Row<'_, 'a>,
        state: Option<AlertState>,
        moment: Moment<'_>,
    ) -> Option<Judgement> {
        let judged = || self.judge_source((&row, true), state, moment, |_| Err(())).ok();
        self.can_read(row, moment).then(judged)?
    }

    /// Whether a change from `before` to `after` can alter neither the verdict about the object, whatever its state, nor its causes.
    /// If so, returns when the clock may, unless that is as before.
    pub fn is_unaffected<'a>(&'a self, [before, after]: [Row<'_, 'a>; 2], moment: Moment<'_>) -> Option<Option<u64>> {
        let is_equal = before.equals_without_alerts(after, 0..self.inputs.len())?;
        if self.has_lapses(moment) && [before, after].iter().any(|row| self.is_ahead(*row, moment)) {
            return None;
        }
        if is_equal {
            return Some(None);
        }
        let (unused, findings) = (&Findings::default(), &Findings::default());
        let is_alike = |(condition, binding): &'a (Condition, Binding), lapses| {
            let scope = |source, findings| Scope {
                source,
                binding,
                now_us: moment.now_us,
                lapses,
                findings,
            };
            // Only the ages that the evaluation reaches need a review.
            if condition.has_age() {
                condition.is_met_in(&scope(&after, findings));
            }
            condition.is_alike([&scope(&before, unused), &scope(&after, unused)], &self.bits)
        };
        let are_alike = std::iter::once(&self.raises)
            .chain(&self.clears)
            .all(|bound| is_alike(bound, &[]))
            && (!self.has_lapses(moment) || is_alike(&self.raises, moment.lapses));
        are_alike.then(|| findings.review_at_us.get())
    }

    fn can_read(&self, row: Row<'_, '_>, moment: Moment<'_>) -> bool {
        row.knows_without_alerts(0..self.inputs.len()) && !(self.has_lapses(moment) && self.is_ahead(row, moment))
    }

    /// A timestamp in the future may be from before the cluster's time was set back. Only its record shows that.
    fn is_ahead(&self, row: Row<'_, '_>, moment: Moment<'_>) -> bool {
        let latest_us = moment.now_us + 2 * TIMESTAMP_AHEAD_MAX_US;
        let is_ahead = |(column, input): (usize, &Input)| {
            input.is_time() && matches!(row.get(input, column), Datum::Number(time_us) if time_us > latest_us as f64)
        };
        self.inputs.iter().enumerate().any(is_ahead)
    }

    fn has_lapses(&self, moment: Moment<'_>) -> bool {
        !moment.lapses.is_empty() && self.raises.0.has_age()
    }

    fn judge_source<'a, E>(
        &'a self,
        (source, exists): (&impl Source<'a>, bool),
        state: Option<AlertState>,
        moment: Moment<'_>,
        loss: impl FnMut(&[&str]) -> Result<Loss, E>,
    ) -> Result<Judgement, E> {
        let findings = &Findings::default();
        let scope = |binding, lapses| Scope {
            source,
            binding,
            now_us: moment.now_us,
            lapses,
            findings,
        };
        let (raises, of_raises) = (&self.raises.0, scope(&self.raises.1, &[]));
        let is_raised = state.is_some_and(|state| state.is_raised);
        // Whatever a query with the same condition finds is raised.
        let holds = exists
            && raises.is_met_in(&of_raises)
            && (is_raised || !self.has_lapses(moment) || raises.is_met_in(&scope(&self.raises.1, moment.lapses)));
        let mut causes = state.and_then(|state| state.causes).map(|causes| self.paths_of(causes));
        let has_doubt = !holds && findings.has_unreadable();
        let (watched, deleted) = match state {
            Some(state) => self.watched((source, has_doubt), causes, state.is_unknown, loss)?,
            None => Default::default(),
        };
        let verdict = if holds {
            *causes.get_or_insert(0) |= raises.weigh(&of_raises, &self.bits, Watched::default()).paths;
            Verdict::Holds
        } else if state.is_none() || !exists && !is_raised {
            Verdict::Ends
        } else {
            let until = self.clears.as_ref().filter(|_| is_raised && exists && deleted == 0);
            let weigh_until = |(until, binding): &'a (Condition, Binding)| {
                let scope = scope(binding, &[]);
                // This notes a value of another type.
                until.is_met_in(&scope);
                until.weigh(&scope, &self.bits, watched).truth
            };
            match raises.weigh(&of_raises, &self.bits, watched).truth {
                Truth::Unknown => Verdict::Unknown,
                // No query finds it, but its last value has expired.
                Truth::True if !exists && watched.if_missing != 0 => Verdict::Unknown,
                _ => match until.map_or(Truth::True, weigh_until) {
                    Truth::True => Verdict::Ends,
                    Truth::Unknown => Verdict::Unknown,
                    Truth::False => Verdict::Lingers,
                },
            }
        };
        Ok(Judgement {
            verdict,
            causes: causes.map(|paths| self.causes_of(paths & !deleted)),
            is_mismatched: findings.mismatch.get().is_some(),
            review_at_us: findings.review_at_us.get(),
        })
    }

    fn paths_of(&self, causes: Causes) -> PathSet {
        let bits = (0..PathSet::BITS).zip(&self.hashes);
        bits.fold(0, |paths, (bit, hash)| {
            paths | PathSet::from(causes.hashes().contains(hash)) << bit
        })
    }

    fn causes_of(&self, paths: PathSet) -> Causes {
        let bits = (0..PathSet::BITS).zip(&self.hashes);
        bits.filter(|(bit, _)| paths >> bit & 1 == 1)
            .map(|(_, hash)| *hash)
            .collect()
    }

    /// The paths whose loss keeps an alert, and those among its `causes` that a client has deleted.
    ///
    /// A state from below feature level 8 has no causes. Each value then counts that is unreadable, or known to have expired.
    fn watched<'a, E>(
        &self,
        (source, has_doubt): (&impl Source<'a>, bool),
        causes: Option<PathSet>,
        was_unknown: bool,
        mut loss: impl FnMut(&[&str]) -> Result<Loss, E>,
    ) -> Result<(Watched, PathSet), E> {
        let candidates = causes.unwrap_or(PathSet::MAX);
        let (mut expired, mut deleted) = (0, 0);
        for (column, (input, bit)) in self.inputs.iter().zip(&self.bits).enumerate() {
            let is_lost = || match source.get(input, column) {
                Datum::Absent => input.reading != Reading::HoldsDate,
                // A topic that has lost its own value stands for its children.
                value => has_doubt && value.kind() == Some(Kind::Object),
            };
            if bit & candidates != 0 && is_lost() {
                match loss(&input.names().unwrap_or_default())? {
                    Loss::Deleted => deleted |= bit,
                    Loss::Expired => expired |= bit,
                    Loss::Unexplained if was_unknown && input.is_time() => expired |= bit,
                    Loss::Unexplained => {}
                }
            }
        }
        let watched = Watched {
            if_missing: causes.map_or(expired, |causes| causes & !deleted),
            if_unreadable: candidates & !deleted,
        };
        Ok((watched, deleted))
    }

    /// The paths that it reads and `object` lacks. Each consists of the names before its first index.
    pub fn missing_paths(&self, object: &Folded) -> Vec<Vec<&str>> {
        let is_missing = |input: &&Input| {
            input.reading != Reading::HoldsDate && object.with_source(|source| source.get(input, 0).is_absent())
        };
        self.inputs.iter().filter(is_missing).filter_map(Input::names).collect()
    }

    /// Whether a condition reads the topic `below` the root, or a value in it.
    pub fn reads(&self, below: &str) -> bool {
        let levels = Vec::from_iter(below.split('/'));
        (self.inputs.iter().filter_map(Input::names)).any(|names| names.starts_with(&levels))
    }

    /// The paths from which it copies values, each as its names.
    pub fn copied_paths(&self) -> &[Vec<String>] {
        &self.copied_paths
    }

    /// What [`payload`](Self::payload) reads; `None` if it needs no object.
    pub fn selected(&self) -> Option<&Reach> {
        self.values.as_ref().map(Query::returned)
    }

    /// The value of the alert topic. `object` is `None` if it is too large to be read.
    pub fn payload(&self, since_us: u64, object: Option<Object<'_>>) -> String {
        let selected = self.values.as_ref().map(|query| {
            let object = object.filter(|object| object.fit() == Fit::Needed)?;
            let _alone = alone_if_large(object.bytes());
            let (json, computed) = query.select(object);
            let text = computed
                .into_iter()
                .fold(json, |json, computed| format!(r#"{json},"computed":{computed}"#));
            Some(text).filter(|text| text.len() <= VALUES_BYTES_MAX)
        });
        let values = selected.as_ref().map_or("{}", |text| text.as_deref().unwrap_or("null"));
        format!(r#"{{"since":"{}","values":{values}}}"#, format_utc_seconds(since_us))
    }
}

impl<'a> Source<'a> for Gone<'a> {
    fn is_object(&self) -> bool {
        true
    }

    fn topic(&self) -> &'a str {
        self.0
    }

    fn get(&self, _: &Input, _: usize) -> Datum<'a> {
        Datum::Absent
    }

    fn spelled(&self, _: &Input, _: usize) -> Option<&'a crate::Value> {
        None
    }
}
