//! The conditions of an alert, and the value that it writes.

use banyan_api::alert::VALUES_BYTES_MAX;
use banyan_api::timestamp::format_utc_seconds;

use super::Verdict;
use crate::condition::{Binding, Findings, Scope};
use crate::document::alone_if_large;
use crate::input::{Parsed, Reading, Source};
use crate::pruning::Paths;
use crate::query::{Goal, Query, Selection};
use crate::{Children, Condition, Fit, Folded, Input, Object, Parameters};

/// See the module.
pub struct Rule {
    /// `where` and `until`.
    raises: (Condition, Binding),
    clears: Option<(Condition, Binding)>,
    /// The inputs of both conditions.
    inputs: Vec<Input>,
    /// Selects the values; `None` if the alert has none.
    values: Option<Query>,
    copied_paths: Vec<Vec<String>>,
}

/// A verdict, which is never [`Expired`](Verdict::Expired): only the caller can find the cause of a missing value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Judgement {
    /// The verdict.
    pub verdict: Verdict,
    /// Whether a query would count the object as mismatched.
    pub is_mismatched: bool,
    /// The clock alone changes nothing before this time, microseconds; `None`: never.
    pub review_at_us: Option<u64>,
}

/// Parses an object once for several rules.
pub struct Parser {
    children: Children,
    paths: Paths,
}

impl Parser {
    /// Parses what the conditions of `rules` read.
    pub fn of<'a>(rules: impl Iterator<Item = &'a Rule>) -> Self {
        let inputs = Vec::from_iter(rules.flat_map(|rule| &rule.inputs));
        Self {
            children: Children::of(inputs.iter().copied()),
            paths: Paths::of(inputs),
        }
    }

    /// The children that it reads.
    pub const fn children(&self) -> &Children {
        &self.children
    }

    /// Parses those children of `object`.
    pub fn parse(&self, object: Object<'_>) -> Folded {
        let _alone = alone_if_large(object.bytes());
        object.parse_pruned(&self.children, &self.paths)
    }
}

impl Rule {
    /// # Errors
    /// The remedy for a parameter, or for a text in `select` that is neither a path nor a function. It begins with the name of the setting.
    pub fn new(raises: Condition, clears: Option<Condition>, select: &[String]) -> Result<Self, String> {
        let mut inputs = Vec::new();
        let mut selection = Selection::default();
        let none = Parameters::default();
        let without_parameters = |setting| format!("{setting}: an alert has no parameters; write the value itself");
        let mut bind = |condition: Condition, setting| match condition.bind(&none, &mut inputs) {
            Ok(binding) => Ok((condition, binding)),
            Err(_) => Err(without_parameters(setting)),
        };
        let raises = bind(raises, "where")?;
        let clears = clears.map(|until| bind(until, "until")).transpose()?;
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
            inputs,
            values: (!select.is_empty()).then_some(values?),
            copied_paths,
        })
    }

    /// Judges `object`, which has all inputs of this rule, at `now_us`.
    ///
    /// Unless the alert `is_raised`, `where` must also hold if each age counts from `ages_from_us` at the earliest.
    pub fn judge(&self, object: &Folded, is_raised: bool, now_us: u64, ages_from_us: u64) -> Judgement {
        object.with_source(|source| {
            let findings = Findings::default();
            let is_met = |bound, ages_from_us| is_met(bound, source, &findings, [ages_from_us, now_us]);
            let verdict = match &self.clears {
                _ if object.fit == Fit::Nothing => Verdict::Doubt,
                _ if is_met(&self.raises, 0)
                    && (is_raised || !self.raises.0.has_age() || is_met(&self.raises, ages_from_us)) =>
                {
                    Verdict::Holds
                }
                Some(until) if is_raised && !is_met(until, 0) => Verdict::Lingers,
                _ => Verdict::Ends,
            };
            Judgement {
                // Whatever a query with the same condition finds is raised.
                verdict: match verdict != Verdict::Holds && findings.has_unreadable() {
                    true => Verdict::Doubt,
                    false => verdict,
                },
                is_mismatched: findings.mismatch.get().is_some(),
                review_at_us: findings.review_at_us.get(),
            }
        })
    }

    /// The paths that it reads and `object` lacks, or `only_ages` among them. Each consists of the names before its first index.
    pub fn missing_paths(&self, object: &Folded, only_ages: bool) -> Vec<Vec<&str>> {
        let is_missing = |input: &&Input| {
            (input.reading == Reading::Time || !only_ages && input.reading != Reading::HoldsDate)
                && object.with_source(|source| source.get(input, 0).is_absent())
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

    /// The children that [`payload`](Self::payload) needs; `None` if it needs no object.
    pub fn selected(&self) -> Option<&Children> {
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

fn is_met<'a>(
    (condition, binding): &'a (Condition, Binding),
    source: &Parsed<'a>,
    findings: &Findings<'a>,
    [ages_from_us, now_us]: [u64; 2],
) -> bool {
    condition.is_met_in(&Scope {
        source,
        binding,
        now_us,
        ages_from_us,
        findings,
    })
}
