//! `banyanctl keep clean`, and the advice that names it: the values that a former keep rule has left.

use banyan_api::keep::{CleanRequest, Cleaned, LeftValues};
use banyan_api::url::encode;
use clap::Args;
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, counted, printable};
use crate::{ask, complain};

/// Arguments of `keep clean`.
#[derive(Debug, Args)]
pub(crate) struct Clean {
    /// The filter of the former rule
    filter: String,
    /// A filter that the former rule has skipped; can be repeated
    #[arg(long, value_name = "FILTER")]
    skip: Vec<String>,
    /// The topic of the former rule's copies
    #[arg(long, value_name = "TEMPLATE")]
    to: Option<String>,
    /// Also delete values of QoS 1 or 2 up to this revision, from before version 0.6, although a client may have retained them
    #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
    unmarked_through: u64,
    /// The filters and the template are percent-encoded
    #[arg(long)]
    encoded: bool,
    /// Only list the topics
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
}

impl Clean {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if !self.yes && !self.dry_run {
            let count = self.send(true, client, |_| Ok(()))?;
            if count > 0 {
                ask::before_loss(&format!("this deletes {}", counted(count, "value")))?;
            }
        }
        let count = self.send(self.dry_run, client, |part| match output.is_json() {
            true => output.json(part),
            false if self.dry_run => part.topics.iter().try_for_each(|topic| output.line(&printable(topic))),
            false => Ok(()),
        })?;
        if output.is_json() {
            return Ok(());
        }
        let what = if self.dry_run { "would be deleted" } else { "deleted" };
        output.line(&format!("{} {what}", counted(count, "value")))
    }

    /// Sends the request for each part, passes the answers to `show`, and returns the number of values.
    fn send(
        &self,
        dry_run: bool,
        client: &Client,
        mut show: impl FnMut(&Cleaned) -> Result<(), CliError>,
    ) -> Result<u64, CliError> {
        let text = |text: &String| match self.encoded {
            true => banyan_api::url::decode(text),
            false => text.clone(),
        };
        let mut request = CleanRequest {
            filter: text(&self.filter),
            skip: self.skip.iter().map(text).collect(),
            to: self.to.as_ref().map(text),
            unmarked_through: self.unmarked_through,
            after: None,
            dry_run,
        };
        let mut count = 0;
        loop {
            let mut call = Call::get("/v1/leftovers");
            (call.method, call.body) = (Method::POST, serde_json::to_vec(&request)?);
            call.headers.push(("Content-Type", Some("application/json".to_owned())));
            let part: Cleaned = client.fetch(&call)?;
            count += if dry_run {
                part.topics.len() as u64
            } else {
                part.deleted
            };
            show(&part)?;
            request.after = part.next;
            if request.after.is_none() {
                return Ok(count);
            }
        }
    }
}

/// `text` as one word of a shell.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The command that deletes the values. Texts that a terminal would not show as they are get percent-encoded.
fn command(request: &CleanRequest) -> String {
    let mut texts = request.skip.iter().chain(&request.to).chain([&request.filter]);
    let is_encoded = texts.any(|text| printable(text) != *text || text.contains('\\'));
    let word = |text: &String| quoted(&if is_encoded { encode(text) } else { text.clone() });
    let mut words = vec!["banyanctl keep clean".to_owned()];
    words.extend(request.skip.iter().map(|skip| format!("--skip={}", word(skip))));
    words.extend(request.to.iter().map(|to| format!("--to={}", word(to))));
    words.extend((request.unmarked_through > 0).then(|| format!("--unmarked-through={}", request.unmarked_through)));
    words.extend(is_encoded.then(|| "--encoded".to_owned()));
    words.extend(request.filter.starts_with('-').then(|| "--".to_owned()));
    words.push(word(&request.filter));
    words.join(" ")
}

/// Names the values that the former rule `name` has left. Standard output stays as scripts know it.
pub(super) fn report(name: &str, left: &LeftValues) {
    let at_least = if left.is_partial { "at least " } else { "" };
    let mut text = format!(
        "warning: the former rule {name} has left {at_least}{}, which new subscribers still get:",
        counted(left.count, "value")
    );
    left.topics
        .iter()
        .for_each(|topic| text += &format!("\n  {}", printable(topic)));
    if left.is_partial || left.count > left.topics.len() as u64 {
        text += "\n  … To list all of them, add --dry-run to the command below.";
    }
    text +=
        "\nTheir deletion reaches no device at this cluster. A sink passes it on to its broker, as an empty message.";
    if left.uncertain == 0 {
        return complain(&format_args!("{text}\nTo delete them:\n  {}", command(&left.clean)));
    }
    if left.count > left.uncertain {
        let marked = CleanRequest {
            unmarked_through: 0,
            ..left.clean.clone()
        };
        text += &format!(
            "\nTo delete those that the rule has certainly written:\n  {}",
            command(&marked)
        );
    }
    complain(&format_args!(
        "{text}\nA client may have written {} itself: versions before 0.6 do not record that. This command also deletes \
         the clients' values, so try it with --dry-run first:\n  {}",
        counted(left.uncertain, "such value"),
        command(&left.clean)
    ));
}
