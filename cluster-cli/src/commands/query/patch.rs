//! `query --patch`: merges the same JSON into one topic of each matching object.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use banyan_api::transaction::OPERATIONS_MAX;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use ureq::http::Method;

use super::{Matches, Query};
use crate::client::{Call, Client, Retrying};
use crate::error::CliError;
use crate::output::{Output, counted, printable};
use crate::{ask, complain};

/// Approximate size of the patches of one transaction, bytes.
const BATCH_BYTES: usize = 128 * 1024;
/// Topics that are named before the question, and failures that are named afterwards.
const EXAMPLES: usize = 3;
/// How often a batch is tried while others delete topics of its objects.
const ATTEMPTS_MAX: usize = 5;

/// The topic to patch, and the root of its object.
struct Target {
    topic: String,
    root: String,
}

impl Query {
    pub(super) fn patch_all(
        &self,
        subtopic: &str,
        changes: &str,
        client: &Client,
        output: &mut Output<'_>,
    ) -> Result<(), CliError> {
        let changes = serde_json::from_str::<&RawValue>(changes)
            .ok()
            .filter(|json| json.get().starts_with('{'));
        let advice = r#"--patch: write a JSON object with the members to change, such as '{"interval":5}'"#;
        let changes = changes.ok_or_else(|| CliError::Usage(advice.to_owned()))?;
        if subtopic.is_empty() || subtopic.starts_with('$') || subtopic.contains(['+', '#']) {
            let advice =
                "--patch: write a topic below the root of each object, such as desired, and not a path or a filter";
            return Err(CliError::Usage(advice.to_owned()));
        }
        let mut call = self.call()?;
        // No object has this member, so only the roots are returned.
        call.query.push(("select", Some("$['#']".to_owned())));
        if self.limit.is_none() && self.after.is_none() {
            // The order selects nothing here, and without it all pages show one revision.
            call.query.retain(|(name, _)| !matches!(*name, "order_by" | "order"));
        }
        let matches = Matches::fetch(call, self.limit, client)?;
        self.warnings(&matches.result)
            .iter()
            .for_each(|warning| complain(warning));
        let targets = Vec::from_iter(matches.result.items.iter().map(|item| Target {
            topic: match subtopic {
                "." => item.topic.clone(),
                _ => format!("{}/{subtopic}", item.topic),
            },
            root: item.topic.clone(),
        }));
        if !targets.is_empty() {
            let examples =
                Vec::from_iter(targets.iter().take(EXAMPLES).map(|target| printable(&target.topic))).join(", ");
            let others = if targets.len() > EXAMPLES { ", …" } else { "" };
            complain(&format_args!(
                "{} selected: {examples}{others}",
                counted(targets.len() as u64, "topic")
            ));
            if !self.yes {
                ask::to_confirm("Type yes to patch them:", "yes")?;
            }
        }
        let (mut nodes, mut failed, progress) = (Retrying::new(client), 0, Progress::start()?);
        let batch_max = (BATCH_BYTES / (changes.get().len() + 256)).clamp(1, OPERATIONS_MAX);
        for batch in targets.chunks(batch_max) {
            let mut send = |targets| {
                let sent = patch(&mut nodes, targets, changes).inspect_err(|_| progress.complain())?;
                Ok::<_, CliError>(sent.map(|count| progress.0.fetch_add(count, Ordering::Relaxed)).err())
            };
            // One topic that cannot be patched fails its whole transaction.
            let singles = send(batch)?.map(|_| batch.chunks(1));
            for single in singles.into_iter().flatten() {
                let Some(refusal) = send(single)? else { continue };
                failed += 1;
                if failed <= EXAMPLES {
                    complain(&printable(&format!("{}: {refusal}", single[0].topic)));
                }
            }
        }
        let patched = progress.0.load(Ordering::Relaxed);
        let deleted = targets.len() - patched - failed;
        if deleted > 0 {
            complain(&format_args!(
                "left out {}, deleted in the meantime",
                counted(deleted as u64, "object")
            ));
        }
        match output.is_json() {
            true => output.json(&json!({ "patched": patched, "failed": failed, "deleted": deleted }))?,
            false => output.line(&format!("patched {}", counted(patched as u64, "topic")))?,
        }
        match failed {
            0 => matches.fail_unless_exact(),
            _ => Err(CliError::Failed(format!(
                "could not patch {}",
                counted(failed as u64, "topic")
            ))),
        }
    }
}

/// The number of patched topics, which is also printed if a signal ends the command.
#[derive(Clone, Default)]
struct Progress(Arc<AtomicUsize>);

impl Progress {
    fn start() -> Result<Self, CliError> {
        let (progress, mut signals) = (Self::default(), Signals::new([SIGINT, SIGTERM])?);
        let watched = progress.clone();
        std::thread::spawn(move || {
            for signal in &mut signals {
                watched.complain();
                let _ = signal_hook::low_level::emulate_default_handler(signal);
            }
        });
        Ok(progress)
    }

    fn complain(&self) {
        let patched = counted(self.0.load(Ordering::Relaxed) as u64, "topic");
        complain(&format_args!(
            "stopped after {patched}; the last transaction may have patched more"
        ));
    }
}

/// Patches those `targets` whose objects still exist, in one transaction. Returns their number, or the reason for a refusal. A merge patch
/// can be repeated.
fn patch(
    nodes: &mut Retrying<'_>,
    targets: &[Target],
    changes: &RawValue,
) -> Result<Result<usize, CliError>, CliError> {
    for _ in 0..ATTEMPTS_MAX {
        // One topic of each object stands for it.
        let list = |target: &Target| json!({ "list": { "filter": format!("{}/#", target.root), "limit": 1, "values": false } });
        let found = match transact(
            nodes,
            json!({ "then": Vec::from_iter(targets.iter().map(list)) }).to_string(),
        )? {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let (mut conditions, mut steps) = (Vec::new(), Vec::new());
        for (at, target) in targets.iter().enumerate() {
            if let Some(topic) = found["results"][at]["items"][0].get("topic") {
                conditions.push(json!({ "topic": topic, "present": true }));
                steps.push(format!(
                    r#"{{"patch":{{"topic":{},"json":{changes},"create":true}}}}"#,
                    json!(target.topic)
                ));
            }
        }
        if steps.is_empty() {
            return Ok(Ok(0));
        }
        match transact(
            nodes,
            format!(r#"{{"if":{},"then":[{}]}}"#, json!(conditions), steps.join(",")),
        )? {
            Ok(answer) if answer["succeeded"] == false => {}
            answer => return Ok(answer.map(|_| steps.len())),
        }
    }
    Ok(Err(CliError::Failed(
        "its topics are deleted again and again".to_owned(),
    )))
}

/// The inner error is a refusal.
fn transact(nodes: &mut Retrying<'_>, body: String) -> Result<Result<Value, CliError>, CliError> {
    let reply = nodes.send(&Call {
        method: Method::POST,
        path: "/v1/transactions",
        headers: vec![("Content-Type", Some("application/json".to_owned()))],
        body: body.into_bytes(),
        ..Call::default()
    })?;
    Ok(match reply {
        Ok(answer) => Ok(serde_json::from_slice(&answer)?),
        Err(problem) => Err(problem.into()),
    })
}
