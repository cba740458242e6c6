//! `--secrets`: selects the secrets that are sent although the cluster has them.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::file::Wanted;
use super::kind::{Id, Kind, Member};
use super::settings::unknown;

/// The value of `--secrets` without a name.
const ALL: &str = "all";
/// Names that the text for an unknown one offers.
const OFFERED_MAX: usize = 20;

/// The selected secrets.
#[derive(Debug, Default, Args)]
pub(super) struct Resent {
    /// Also set the secrets that the cluster has already: all, or those of one definition, as in --secrets=sinks.pager; can be repeated.
    /// The cluster does not show them, so they cannot be compared
    #[arg(
        long = "secrets",
        value_name = "NAME",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = ALL,
        value_delimiter = ',',
        value_parser = NonEmptyStringValueParser::new()
    )]
    names: Vec<String>,
}

impl Resent {
    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(super) fn has(&self, id: &Id, member: &Member) -> bool {
        self.names.iter().any(|name| selects(name, id, member))
    }

    /// One text for each name of a definition or key that selects no secret of `wanted`.
    pub(super) fn mistakes(&self, wanted: &Wanted) -> Vec<String> {
        let secrets = || {
            let definitions = wanted.definitions.iter();
            definitions.flat_map(|(id, definition)| definition.secrets.keys().map(move |member| (id, member)))
        };
        let is_general = |name: &str| name == ALL || Kind::of_table(name).is_some();
        let is_unknown = |name: &&String| !is_general(name) && !secrets().any(|(id, member)| selects(name, id, member));
        let mistakes = self.names.iter().filter(is_unknown).map(|name| {
            let mut known = Vec::from_iter(secrets().map(|(id, _)| id.to_string()));
            known.dedup();
            let advice = match known.len() {
                1..=OFFERED_MAX => unknown("secret", name, known.iter().map(String::as_str)),
                _ => format!(
                    "{} has no secret `{name}`; write the header of a table that has one",
                    wanted.origin.0
                ),
            };
            format!("--secrets: {advice}")
        });
        mistakes.collect()
    }
}

/// Whether `name` is that of the kind, the definition or the member. A shell removes the quotes of a header such as `users."a b"`.
fn selects(name: &str, id: &Id, member: &Member) -> bool {
    let headers = [id.to_string(), format!("{}.{}", id.kind.table(), id.name)];
    let is_named = |header: &String| name == header || name == format!("{header}.{}", member.join("."));
    name == ALL || name == id.kind.table() || headers.iter().any(is_named)
}
