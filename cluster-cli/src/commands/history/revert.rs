//! `history revert` and `history undo`: a preview, a question, and then exactly the previewed change.

use banyan_api::past::{RevertAnswer, RevertRequest, RevertedTopic};
use clap::Args;
use ureq::http::Method;

use super::fail_if_partial;
use crate::client::{Call, Client, Retrying};
use crate::error::CliError;
use crate::output::{Output, count_text, or_dash, shorten};
use crate::times::Moment;
use crate::{ask, complain};

/// Maximum characters of each value in the preview.
const VALUE_CHARACTERS: usize = 40;

/// The arguments that both commands have.
#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct Revert {
    /// A topic, or a topic filter
    filter: String,
    /// Only show the changes
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
}

impl Revert {
    pub(super) fn run(
        &self,
        to: &Moment,
        unchanged_since: Option<u64>,
        client: &Client,
        output: &mut Output<'_>,
    ) -> Result<(), CliError> {
        let mut request = RevertRequest {
            filter: self.filter.clone(),
            unchanged_since,
            dry_run: true,
            ..RevertRequest::default()
        };
        match to {
            Moment::Revision(revision) => request.to = Some(*revision),
            Moment::Time(time) => request.to_time = Some(time.as_str().into()),
        }
        let mut nodes = Retrying::new(client);
        let preview = send_all(&mut nodes, &mut request)?;
        if self.dry_run || preview.topics.is_empty() {
            print(&preview, output)?;
            return fail_if_partial(preview.partial);
        }
        if !self.yes {
            print(&preview, output)?;
            if preview.partial {
                complain(&"topics without a history stay as they are");
            }
            ask::to_confirm("Subscribers will receive these changes. Type yes to continue:", "yes")?;
        }
        request.dry_run = false;
        let done = send_all(&mut nodes, &mut request).inspect_err(|_| {
            complain(&format_args!(
                "some topics may be reverted; `history revert --to {} --unchanged-since {}` continues",
                preview.to, preview.revision
            ));
        })?;
        print(&done, output)?;
        fail_if_partial(done.partial)
    }
}

/// Sends `request` until nothing is left, and adds up the answers. Fixes both of its revisions at those of the first answer.
fn send_all(nodes: &mut Retrying<'_>, request: &mut RevertRequest) -> Result<RevertAnswer, CliError> {
    let mut total = RevertAnswer {
        more: true,
        ..RevertAnswer::default()
    };
    while total.more {
        let call = Call {
            method: Method::POST,
            headers: vec![("Content-Type", Some("application/json".to_owned()))],
            body: serde_json::to_vec(request)?,
            ..Call::get("/v1/history/revert")
        };
        let mut answer: RevertAnswer = serde_json::from_slice(&nodes.send(&call)??)?;
        (request.to, request.to_time, request.after) = (Some(answer.to), None, answer.after.take());
        request.unchanged_since.get_or_insert(answer.revision);
        total = RevertAnswer {
            written: total.written + answer.written,
            deleted: total.deleted + answer.deleted,
            kept: total.kept + answer.kept,
            expired: total.expired + answer.expired,
            topics: if total.topics.is_empty() {
                answer.topics
            } else {
                total.topics
            },
            ..answer
        };
    }
    Ok(total)
}

fn print(answer: &RevertAnswer, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(answer);
    }
    let [written, deleted, kept, expired] =
        [answer.written, answer.deleted, answer.kept, answer.expired].map(count_text);
    let rest = format!("{kept} kept because of later changes, {expired} expired");
    if answer.topics.is_empty() {
        return output.line(&format!(
            "{written} written, {deleted} deleted, {rest}; revision {}",
            answer.revision
        ));
    }
    let cell = |value: &Option<String>| or_dash(value.as_ref().map(|text| shorten(text, VALUE_CHARACTERS)));
    let row = |change: &RevertedTopic| [change.topic.clone(), cell(&change.now), cell(&change.then)];
    output.table(
        ["TOPIC", "NOW", &format!("AT REVISION {}", answer.to)],
        answer.topics.iter().map(row).collect(),
    )?;
    output.line(&format!("{written} to write, {deleted} to delete, {rest}"))
}
