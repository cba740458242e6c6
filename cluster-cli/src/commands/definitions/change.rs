//! Shows a step.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;

use super::kind::{Id, Kind};
use super::plan::Step;
use super::render;
use crate::error::CliError;
use crate::output::{Output, printable, shorten};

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
}

impl Change {
    pub(super) fn of(step: &Step<'_>, risk: Option<&'static str>) -> Self {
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
        }
    }

    pub(super) fn print(&self, id: &Id, output: &mut Output<'_>) -> Result<(), CliError> {
        let risk = self.risk.map(|risk| format!("  ! {risk}")).unwrap_or_default();
        output.line(&printable(&format!("{:<8}{id}{risk}", self.action)))?;
        let mut lines = self.differences.iter();
        lines.try_for_each(|line| output.line(&printable(&format!("{:10}{line}", ""))))
    }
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
