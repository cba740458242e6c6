//! The key `login_default`, which a table may omit, and which only one service may have.

use serde_json::Value;

use super::file::{Wanted, refuse};
use super::kind::{Id, Kind};
use super::plan::Step;
use crate::complain;
use crate::error::CliError;
use crate::output::printable;

const KEY: &str = "login_default";

fn is_service(id: &Id, settings: &Value) -> bool {
    id.kind == Kind::Issuers && settings["login_url"].is_string()
}

/// The services of the files whose `login_default` has `value`.
fn services_with(wanted: &Wanted, value: Option<bool>) -> impl Iterator<Item = &Id> {
    let all = wanted.definitions.iter();
    all.filter(move |(id, issuer)| is_service(id, &issuer.settings) && issuer.settings[KEY].as_bool() == value)
        .map(|(id, _)| id)
}

/// Refuses a second default, and names the prefix that the users of each new service need.
pub(super) fn check(wanted: &Wanted, steps: &[Step<'_>]) -> Result<(), CliError> {
    let defaults = Vec::from_iter(services_with(wanted, Some(true)));
    if let [first, second, ..] = defaults[..] {
        let advice = format!("{first} is the default too: choose one of them");
        return refuse(&[wanted.at(second, &[KEY.to_owned()], advice)]);
    }
    let is_new = |id: &&Id| steps.iter().any(|step| step.id == *id && step.before.is_none());
    for id in services_with(wanted, None).filter(is_new) {
        let remedy = match wanted.definitions[id].settings["tenant"] == "" && defaults.is_empty() {
            true => format!("; to check names without a prefix too, add `{KEY} = true`"),
            false => String::new(),
        };
        let name = printable(&id.name);
        complain(&format_args!(
            "note: the users of the issuer {name} log in as {name}/USER{remedy}"
        ));
    }
    Ok(())
}
