//! Login services whose table omits `login_default`: the order of the requests must not decide which one is the default.

use serde_json::Value;

use super::file::{Wanted, refuse};
use super::kind::{Id, Kind};
use super::plan::Step;
use super::stored::Stored;
use crate::complain;
use crate::error::CliError;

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

/// An existing service stays what it is, so the key is not compared.
pub(super) fn skip_omitted(wanted: &Wanted, stored: &mut Stored) {
    for id in services_with(wanted, None) {
        if let Some(settings) = stored.get_mut(id).and_then(|former| former.settings.as_object_mut()) {
            settings.remove(KEY);
        }
    }
}

/// The first service of a cluster becomes the default. If `steps` create several, none does unless the files name it.
pub(super) fn decide(wanted: &Wanted, stored: &Stored, steps: &mut [Step<'_>]) -> Result<(), CliError> {
    let defaults = Vec::from_iter(services_with(wanted, Some(true)));
    if let [first, second, ..] = defaults[..] {
        let advice = format!("{first} is the default too: choose one of them");
        return refuse(&[wanted.at(second, &[KEY.to_owned()], advice)]);
    }
    let created = steps
        .iter_mut()
        .filter_map(|step| Some((step.id, step.after.as_mut()?)));
    let mut created = Vec::from_iter(created.filter(|(id, settings)| is_service(id, settings)));
    let has_services = stored.iter().any(|(id, former)| is_service(id, &former.settings));
    if has_services || created.len() < 2 || services_with(wanted, None).next().is_none() {
        return Ok(());
    }
    for (_, settings) in &mut created {
        settings[KEY] = (settings[KEY] == true).into();
    }
    if defaults.is_empty() {
        complain(&format_args!(
            "warning: no login service is the default, so user names without an issuer's prefix cannot log in; \
             add `{KEY} = true` to one issuer"
        ));
    }
    Ok(())
}
