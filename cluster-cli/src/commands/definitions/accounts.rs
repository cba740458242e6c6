//! The [comparison](super::widening) for a command that changes users and roles without a plan of steps.

use super::kind::Kind;
use super::plan::Step;
use super::session::Session;
use super::stored::{self, Stored};
use super::widening::Comparison;
use crate::client::Client;
use crate::error::CliError;

/// The users and roles of a cluster at one moment.
pub(in crate::commands) struct Accounts(Stored);

impl Accounts {
    pub(in crate::commands) fn read(client: &Client) -> Result<Self, CliError> {
        stored::read(&Session::new(client), [Kind::Roles, Kind::Users].into_iter()).map(Self)
    }

    /// Each thing that is permitted in `later` and was not before, with the definition that permits it.
    pub(in crate::commands) fn widenings(&self, later: &Self) -> Vec<(String, String)> {
        let steps = later.0.iter().map(|(id, definition)| Step {
            id,
            before: self.0.get(id).map(|former| &former.settings),
            after: Some(definition.settings.clone()),
            replaces: false,
            drops_secrets: false,
            secrets: Vec::new(),
        });
        let steps = Vec::from_iter(steps.filter(|step| step.before != step.after.as_ref()));
        let comparison = Comparison::new(&self.0, &steps);
        let of_step = |step: &Step<'_>| {
            let id = step.id.to_string();
            comparison
                .widenings(step)
                .into_iter()
                .map(move |text| (text, id.clone()))
        };
        steps.iter().flat_map(of_step).collect()
    }
}
