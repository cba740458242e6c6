//! `banyanctl delete`: deletes one topic, or all topics that match a filter.

use banyan_api::write::{DeleteAnswer, DeleteFilterAnswer};
use banyan_core::limits::DELETE_FILTER_TOPICS_MAX;
use clap::Args;
use ureq::http::Method;

use super::plural::plural;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::Output;
use crate::{ask, complain, times};

/// Arguments of `delete`.
#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The topic
    #[arg(required_unless_present = "filter", conflicts_with = "filter")]
    topic: Option<String>,
    /// Delete only if the topic is at this revision
    #[arg(long, value_name = "REVISION", conflicts_with = "filter")]
    if_revision: Option<u64>,
    /// Timestamp of the deletion, such as 1490347944.893, 2026-12-01T08:00Z or -10m; a deletion older than the stored value changes nothing
    #[arg(long, value_name = "TIME", value_parser = times::time, allow_hyphen_values = true, conflicts_with = "filter")]
    timestamp: Option<String>,
    /// Delete the topics that match this topic filter; many or large ones take several revisions
    #[arg(long)]
    filter: Option<String>,
    /// With --filter: maximum number of topics to delete [default: all]
    #[arg(long, requires = "filter", conflicts_with = "topic")]
    limit: Option<u32>,
    /// With --filter: keep topics that were written after this revision, such as that of a dry run or an export
    #[arg(long, value_name = "REVISION", requires = "filter", conflicts_with = "topic")]
    unchanged_since: Option<u64>,
    /// With --filter: only count the matching topics
    #[arg(long, requires = "filter", conflicts_with = "topic")]
    dry_run: bool,
    /// With --filter: do not ask
    #[arg(long, requires = "filter", conflicts_with = "topic")]
    yes: bool,
}

impl Delete {
    /// Deletes and prints the result.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if self.filter.is_none() {
            return print_one(&client.fetch(&self.call(None, false))?, output);
        }
        if self.dry_run {
            return print_many(&self.count(client)?, true, output);
        }
        if !self.yes {
            let matching = self.count(client)?;
            if matching.deleted == 0 {
                return print_many(&matching, false, output);
            }
            self.confirm(&matching)?;
        }
        print_many(&self.delete_many(client)?, false, output)
    }

    fn count(&self, client: &Client) -> Result<DeleteFilterAnswer, CliError> {
        client.fetch(&self.call(Some(self.limit_after(0)), true))
    }

    fn confirm(&self, matching: &DeleteFilterAnswer) -> Result<(), CliError> {
        let has_uncounted = matching.more && self.limit.is_none_or(|limit| u64::from(limit) > matching.deleted);
        let over = if has_uncounted { "more than " } else { "" };
        ask::before_loss(&format!("this deletes {over}{}", plural(matching.deleted, "topic")))
    }

    /// Repeats the request until the limit or the last topic. The answer has the sum, and the revision of the last part.
    fn delete_many(&self, client: &Client) -> Result<DeleteFilterAnswer, CliError> {
        let mut deleted = 0;
        loop {
            let part = client.fetch(&self.call(Some(self.limit_after(deleted)), false));
            let part: DeleteFilterAnswer = part.inspect_err(|_| {
                if deleted > 0 {
                    complain(&format_args!(
                        "{} deleted before this error; run it again",
                        plural(deleted, "topic")
                    ));
                }
            })?;
            deleted += part.deleted;
            if !part.more || self.limit_after(deleted) == 0 {
                return Ok(DeleteFilterAnswer { deleted, ..part });
            }
        }
    }

    /// The limit of the request that follows `deleted` topics.
    fn limit_after(&self, deleted: u64) -> u64 {
        let left = self
            .limit
            .map_or(u64::MAX, |limit| u64::from(limit).saturating_sub(deleted));
        left.min(DELETE_FILTER_TOPICS_MAX.into())
    }

    fn call(&self, limit: Option<u64>, is_dry_run: bool) -> Call<'static> {
        Call {
            method: Method::DELETE,
            path: "/v1/topics",
            query: vec![
                ("topic", self.topic.clone()),
                ("filter", self.filter.clone()),
                ("limit", limit.map(|limit| limit.to_string())),
                (
                    "unchanged_since",
                    self.unchanged_since.map(|revision| revision.to_string()),
                ),
                ("dry_run", is_dry_run.then(|| "true".to_owned())),
            ],
            headers: vec![
                ("If-Match", self.if_revision.map(|revision| format!("\"{revision}\""))),
                ("Banyan-Timestamp", self.timestamp.clone()),
            ],
            body: Vec::new(),
        }
    }
}

fn print_one(answer: &DeleteAnswer, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(answer);
    }
    match (answer.revision, answer.superseded_by) {
        (_, Some(winner)) => output.line(&format!("not deleted: revision {winner} has a newer timestamp")),
        (Some(revision), None) => output.line(&format!("deleted at revision {revision}")),
        (None, None) => output.line("done"),
    }
}

fn print_many(answer: &DeleteFilterAnswer, dry_run: bool, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(answer);
    }
    let DeleteFilterAnswer {
        revision,
        deleted,
        kept,
        more,
    } = answer;
    let kept = kept.map_or_else(String::new, |kept| format!("; {} kept", plural(kept, "changed topic")));
    let what = if dry_run {
        "would be deleted, as of"
    } else {
        "deleted at"
    };
    let more = match (more, dry_run) {
        (false, _) => "",
        (true, false) => "; more topics match, run it again",
        (true, true) => "; more topics match",
    };
    output.line(&format!(
        "{} {what} revision {revision}{kept}{more}",
        plural(deleted, "topic")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Format, printed};

    #[test]
    fn results_as_text() {
        let many = DeleteFilterAnswer {
            revision: 7,
            deleted: 3,
            kept: None,
            more: true,
        };
        let text = printed(Format::Table, |output| print_many(&many, false, output));
        assert_eq!(
            text,
            "3 topics deleted at revision 7; more topics match, run it again\n"
        );
        let some = DeleteFilterAnswer {
            kept: Some(2),
            more: false,
            ..many
        };
        let text = printed(Format::Table, |output| print_many(&some, false, output));
        assert_eq!(text, "3 topics deleted at revision 7; 2 changed topics kept\n");
        let one = DeleteAnswer {
            revision: Some(8),
            deleted: true,
            superseded_by: None,
        };
        assert_eq!(
            printed(Format::Table, |output| print_one(&one, output)),
            "deleted at revision 8\n"
        );
    }
}
