//! Lets a node compare the secrets of the files with those of the cluster, which never shows them.
//!
//! A secret whose file or variable is missing is not compared, so the cluster keeps its own. A password that the cluster has replaced is
//! not sent, even with `--yes`: it may have been stolen, and the file is applied again at any time.

use banyan_api::compare::{CompareSecrets, ComparedSecrets, GivenSecret, SECRETS_MAX, SecretState};
use ureq::http::Method;

use super::change::{Skipped, first_of};
use super::check::with_body;
use super::execute::NAMED_MAX;
use super::file::{Wanted, refuse};
use super::session::Session;
use super::stored::Stored;
use crate::client::Call;
use crate::complain;
use crate::error::CliError;
use crate::output::printable;
use crate::progress::ProgressLine;

/// Adds the results to `stored`, and returns the users whose password was replaced.
pub(super) fn run(session: &Session<'_>, wanted: &Wanted, stored: &mut Stored) -> Result<Vec<Skipped>, CliError> {
    let (mut given, mut absent, mut mistakes) = (Vec::new(), Vec::new(), Vec::new());
    for (id, definition) in &wanted.definitions {
        let Some(former) = stored.get(id) else { continue };
        for (member, secret) in &definition.secrets {
            if secret.is_absent() {
                if former.has_secret(id, member) {
                    absent.push(format!("{id}.{}", member.join(".")));
                }
                continue;
            }
            match secret.read(&member[member.len() - 1]) {
                Ok(value) => given.push((id, member, value)),
                Err(error) => mistakes.push(wanted.at(id, member, error)),
            }
        }
    }
    refuse(&mistakes)?;
    if !absent.is_empty() {
        let names = printable(&first_of(absent.into_iter(), NAMED_MAX, ", "));
        complain(&format_args!(
            "these secrets are not compared, because their files or variables are missing: {names}"
        ));
    }
    let (mut progress, mut skipped) = (ProgressLine::new("secrets"), Vec::new());
    for (part, done) in given.chunks(SECRETS_MAX).zip((0_u64..).step_by(SECRETS_MAX)) {
        progress.show(done, Some(given.len() as u64), 0);
        let secrets = Vec::from_iter(part.iter().map(|&(id, member, ref value)| GivenSecret {
            kind: id.kind.table().to_owned(),
            name: id.name.clone(),
            member: member.clone(),
            value: value.clone(),
        }));
        let call = Call::get("/v1/definitions/compare");
        let results = match session.send(&with_body(call, Method::POST, &CompareSecrets { secrets })?)? {
            Err(problem) if problem.status == 404 => {
                let text =
                    "a node of 0.6 cannot compare secrets, so changed ones are not set; repeat this after the upgrade";
                crate::warnings::print([text.to_owned()]);
                break;
            }
            answer => serde_json::from_value::<ComparedSecrets>(answer?)?.results,
        };
        for (&(id, member, _), state) in part.iter().zip(results) {
            if let Some(former) = stored.get_mut(id) {
                former.compared.insert(member.clone(), state);
            }
            if state == SecretState::Replaced {
                let reason = "its password was replaced in the cluster: write the present one, or a new one";
                skipped.push(Skipped {
                    id: id.clone(),
                    reason: reason.to_owned(),
                });
            }
        }
    }
    Ok(skipped)
}
