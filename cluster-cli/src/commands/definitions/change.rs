//! Shows a step.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;

use super::kind::{Id, Kind};
use super::plan::Step;
use super::render;
use crate::error::CliError;
use crate::output::{Output, count_text, printable, shorten};

/// Widenings that are printed of each step.
const WIDENINGS_MAX: usize = 5;

/// A step as it is shown.
#[derive(Serialize)]
pub(super) struct Change {
    kind: &'static str,
    name: String,
    action: &'static str,
    /// One line for each member that changes.
    differences: Vec<String>,
    /// Why it needs a confirmation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) risk: Option<&'static str>,
    /// The access that it adds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) widens: Vec<String>,
}

impl Change {
    pub(super) fn of(step: &Step<'_>, risk: Option<&'static str>, widens: Vec<String>) -> Self {
        let (action, mut differences) = match (step.before, &step.after) {
            (Some(before), Some(after)) => {
                let action = if step.replaces { "replace" } else { "change" };
                (action, differences(step.id.kind, [before, after]))
            }
            (None, _) => ("create", Vec::new()),
            (_, None) => ("delete", Vec::new()),
        };
        let secrets = step.secrets.iter().filter(|_| step.before.is_some());
        differences.extend(secrets.map(|(member, _)| format!("{}: set", member.join("."))));
        Self {
            kind: step.id.kind.table(),
            name: step.id.name.clone(),
            action,
            differences,
            risk,
            widens,
        }
    }

    pub(super) fn is_marked(&self) -> bool {
        self.risk.is_some() || !self.widens.is_empty()
    }

    pub(super) fn print(&self, id: &Id, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut marks = self.risk.map(|risk| format!("  ! {risk}")).unwrap_or_default();
        let widens = Vec::from_iter(self.widens.iter().filter(|text| Some(text.as_str()) != self.risk));
        if !widens.is_empty() {
            let texts = widens.iter().map(|text| shorten(text, 200));
            marks += &format!("  ! widens access: {}", first_of(texts, WIDENINGS_MAX, "; "));
        }
        output.line(&printable(&format!("{:<8}{id}{marks}", self.action)))?;
        let mut lines = self.differences.iter();
        lines.try_for_each(|line| output.line(&printable(&format!("{:10}{line}", ""))))
    }
}

/// A change that is not made. The run continues without it.
#[derive(Serialize)]
pub(super) struct Skipped {
    #[serde(flatten)]
    pub(super) id: Id,
    pub(super) reason: String,
}

impl Skipped {
    pub(super) fn print(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        output.line(&printable(&format!("{:<8}{}  ! {}", "skip", self.id, self.reason)))
    }
}

/// At most `count_max` of `texts`, and the number of the others.
pub(super) fn first_of(texts: impl ExactSizeIterator<Item = String>, count_max: usize, separator: &str) -> String {
    let more = texts.len().saturating_sub(count_max) as u64;
    let rest = (more > 0).then(|| format!("and {} more", count_text(more)));
    Vec::from_iter(texts.take(count_max).chain(rest)).join(separator)
}

fn differences(kind: Kind, both: [&Value; 2]) -> Vec<String> {
    let [before, after] = both;
    let keys = BTreeSet::from_iter(
        both.into_iter()
            .filter_map(Value::as_object)
            .flat_map(|members| members.keys()),
    );
    let written = both.map(|settings| render::without_defaults(kind, settings));
    let mut lines = Vec::new();
    for key in keys.into_iter().filter(|key| before[key] != after[key]) {
        let elements = |settings: &Value| settings[key].as_array().cloned().unwrap_or_default();
        let count = lines.len();
        for (sign, own, other) in [
            ('-', elements(before), elements(after)),
            ('+', elements(after), elements(before)),
        ] {
            let changed = own.iter().filter(|element| !other.contains(element));
            lines.extend(changed.map(|element| format!("{key}: {sign} {}", render::text(element))));
        }
        if lines.len() == count {
            let text = |at: usize| match (&both[at][key], written[at].get(key)) {
                (Value::Null, None) => "none".to_owned(),
                (Value::Object(headers), _) if key == "headers" => Vec::from_iter(headers.keys().cloned()).join(", "),
                (value, _) => shorten(&render::text(value), 200),
            };
            lines.push(format!("{key}: {} -> {}", text(0), text(1)));
        }
    }
    lines
}
