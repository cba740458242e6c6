//! Checks values, writes them in batches, and counts the results. A dry run differs only in not sending the writes.

use std::collections::BTreeSet;
use std::fmt::Display;

use banyan_api::problem::{Problem, ProblemKind};
use banyan_api::publish::{EVENTS_MAX, PublishAnswer};
use banyan_core::limits::TIMESTAMP_AHEAD_MAX_US;
use banyan_core::topic::TopicName;
use banyan_runtime::clock::{Clock, SystemClock};
use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_64;

use super::Import;
use super::changed::ChangedRows;
use super::revisions::Revisions;
use super::source::ItemLocation;
use super::summary::Summary;
use super::target::{Target, publish_call};
use super::value::{Condition, Value};
use crate::client::Retrying;
use crate::complain;
use crate::error::CliError;
use crate::output::{count_text, printable, shorten};
use crate::pace::Pace;

/// Largest request with several values, bytes.
const BATCH_BYTES_MAX: usize = 512 * 1024;
/// Bytes of a packet that a node reserves for the headers of a PUBLISH.
const PUBLISH_OVERHEAD_BYTES: usize = 128;
/// Bytes by which `if_revision` can exceed `if_absent` in a request.
const CONDITION_BYTES: usize = 20;
/// Number of topics that are remembered for the warning about a repeated one.
const SEEN_TOPICS_MAX: usize = 50_000;
/// Maximum characters of a topic or a reason in a report.
const REPORT_CHARACTERS: usize = 500;

/// A value that waits for its result.
struct Pending {
    /// `None` for a broker.
    place: Option<ItemLocation>,
    value: Value,
    condition: Condition,
    /// Whether the import fails if this value is skipped although it differs.
    is_required: bool,
}

/// The result of one write.
#[derive(Deserialize)]
#[serde(untagged)]
enum WriteResult {
    // First, because all members of an answer are optional.
    Problem(Problem),
    Answer(PublishAnswer),
}

/// Writes the values of one import.
pub(super) struct Writer<'a> {
    pub(super) target: Target<'a>,
    pub(super) summary: Summary,
    pub(super) written: Revisions,
    pub(super) changed: ChangedRows,
    /// Hashes of the first topics; `None` after the warning about a repeated one.
    seen: Option<BTreeSet<u64>>,
    options: &'a Import,
    pace: Pace,
    /// Invariant: its topics differ, so repeating a part of it cannot reorder the writes of a topic.
    batch: Vec<Pending>,
    /// Upper bound of the size of its request.
    batch_bytes: usize,
}

impl<'a> Writer<'a> {
    pub(super) fn new(target: Target<'a>, options: &'a Import) -> Self {
        Self {
            target,
            summary: Summary {
                dry_run: options.dry_run,
                ..Summary::default()
            },
            written: Revisions::default(),
            changed: ChangedRows::default(),
            seen: Some(BTreeSet::new()),
            options,
            pace: Pace::new(options.rate),
            batch: Vec::new(),
            batch_bytes: 0,
        }
    }

    /// Adds a value. It is written by the next [`Self::flush`] at the latest.
    pub(super) fn add(&mut self, place: Option<ItemLocation>, mut value: Value) -> Result<(), CliError> {
        let now_us = SystemClock.now_us();
        if self
            .options
            .filter
            .as_ref()
            .is_some_and(|filter| !filter.matches(&value.topic))
        {
            self.summary.filtered += 1;
            return Ok(());
        }
        if value.expiry_s(now_us) == Some(0) {
            self.summary.expired += 1;
            return Ok(());
        }
        value.timestamp_us = value.timestamp_us.filter(|_| !self.options.overwrite);
        if let Some(reason) = self.reason_to_reject(&value, now_us)? {
            reject_value(&mut self.summary, place, &value.topic, &reason);
            return Ok(());
        }
        let if_absent = self.options.if_absent || (value.timestamp_us.is_none() && !self.options.overwrite);
        let condition = if if_absent { Condition::Absent } else { Condition::None };
        let reserve = if if_absent { CONDITION_BYTES } else { 0 };
        let bytes = serde_json::to_vec(&[value.to_publish(condition, now_us)])?.len() + reserve;
        self.summary.preview(&value);
        self.warn_if_repeated(place, &value);
        let total = self.batch_bytes + bytes;
        let is_repeated = self.batch.iter().any(|pending| pending.value.topic == value.topic);
        if is_repeated || total > BATCH_BYTES_MAX || !self.target.accepts(total)? {
            self.flush()?;
        }
        let pending = Pending {
            is_required: value.timestamp_us.is_none() && !self.options.if_absent,
            place,
            value,
            condition,
        };
        if !self.target.accepts(bytes)? {
            return self.put(pending);
        }
        self.batch.push(pending);
        self.batch_bytes += bytes;
        if self.batch.len() >= self.pace.batch_size(EVENTS_MAX) {
            self.flush()?;
        }
        Ok(())
    }

    /// Reports that the source contains something invalid at `place`.
    pub(super) fn reject(&mut self, place: &dyn Display, reason: &str) {
        reject(&mut self.summary, place, reason);
    }

    /// Returns once every added value is counted in the summary.
    pub(super) fn flush(&mut self) -> Result<(), CliError> {
        let mut batch = std::mem::take(&mut self.batch);
        self.batch_bytes = 0;
        if self.options.dry_run || batch.is_empty() {
            for pending in &batch {
                pending.count_imported(&mut self.summary);
            }
            return Ok(());
        }
        self.pace.wait(batch.len());
        while !batch.is_empty() {
            self.target.nodes.repeat(|nodes| {
                publish(
                    nodes,
                    &mut batch,
                    &mut self.summary,
                    &mut self.written,
                    &mut self.changed,
                )
            })?;
        }
        self.changed.compare(&mut self.target.nodes, &mut self.summary)
    }

    /// A template that lacks a column gives many rows the same topic.
    fn warn_if_repeated(&mut self, place: Option<ItemLocation>, value: &Value) {
        let (Some(place), Some(seen), None) = (place, &mut self.seen, value.timestamp_us) else {
            return;
        };
        let hash = xxh3_64(value.topic.as_bytes());
        if seen.contains(&hash) {
            complain(&format_args!(
                "warning: {place} repeats the topic {}; the later value wins, here and below",
                value.topic
            ));
            self.seen = None;
        } else if seen.len() < SEEN_TOPICS_MAX {
            seen.insert(hash);
        }
    }

    fn reason_to_reject(&mut self, value: &Value, now_us: u64) -> Result<Option<String>, CliError> {
        let packet_bytes = value.size() + PUBLISH_OVERHEAD_BYTES;
        // In a real run the clock and the setting of the cluster decide.
        let is_ahead = self.options.dry_run && value.timestamp_us > Some(now_us + TIMESTAMP_AHEAD_MAX_US);
        Ok(if value.topic.is_system() {
            Some("topics that begin with $ are reserved: rename it, or omit it with --filter '#'".to_owned())
        } else if value.payload.is_empty() {
            Some("the payload is empty, and a value needs at least one byte: remove it".to_owned())
        } else if is_ahead {
            Some("the timestamp is in the future: correct it, or use the current time with --overwrite".to_owned())
        } else if !self.target.accepts(packet_bytes)? {
            let bytes = count_text(packet_bytes as u64);
            Some(format!(
                "it needs a packet of {bytes} bytes: shorten it, or raise packet_bytes_max on all nodes and the limit of a proxy"
            ))
        } else {
            None
        })
    }

    /// Writes a value that exceeds the packet size only as JSON.
    fn put(&mut self, mut pending: Pending) -> Result<(), CliError> {
        let Some(call) = pending.value.to_put(pending.condition, SystemClock.now_us()) else {
            let reason = "its properties need a request in JSON, which exceeds the packet size: raise \
                          packet_bytes_max on all nodes by half, or publish this value over MQTT";
            reject_value(&mut self.summary, pending.place, &pending.value.topic, reason);
            return Ok(());
        };
        if self.options.dry_run {
            pending.count_imported(&mut self.summary);
            return Ok(());
        }
        self.pace.wait(1);
        let result = match self.target.nodes.send(&call)? {
            Ok(body) => WriteResult::Answer(serde_json::from_slice(&body)?),
            Err(problem) => WriteResult::Problem(problem),
        };
        if pending.replaces_earlier(&result, &self.written) {
            return self.put(pending);
        }
        pending.count(result, &mut self.summary, &mut self.written, &mut self.changed)?;
        self.changed.compare(&mut self.target.nodes, &mut self.summary)
    }
}

/// Sends `batch` once, and leaves in it the values that must be sent again.
fn publish(
    nodes: &mut Retrying<'_>,
    batch: &mut Vec<Pending>,
    summary: &mut Summary,
    written: &mut Revisions,
    changed: &mut ChangedRows,
) -> Result<(), CliError> {
    let now_us = SystemClock.now_us();
    summary.expired += batch
        .extract_if(.., |pending| pending.value.expiry_s(now_us) == Some(0))
        .count() as u64;
    let messages: Vec<_> = batch
        .iter()
        .map(|pending| pending.value.to_publish(pending.condition, now_us))
        .collect();
    let body = nodes.send_once(&publish_call(serde_json::to_vec(&messages)?))??;
    let results: Vec<WriteResult> = serde_json::from_slice(&body)?;
    if results.len() != batch.len() {
        return Err(CliError::Failed(format!(
            "the node returned {} results for {} values",
            results.len(),
            batch.len()
        )));
    }
    let mut outcome = Ok(());
    for (mut pending, result) in std::mem::take(batch).into_iter().zip(results) {
        match result {
            WriteResult::Problem(problem) if Retrying::is_transient(&problem) => {
                outcome = Err(CliError::Unavailable(problem.title));
                batch.push(pending);
            }
            result if pending.replaces_earlier(&result, written) => batch.push(pending),
            result => pending.count(result, summary, written, changed)?,
        }
    }
    outcome
}

impl Pending {
    /// Whether the write has failed only because of an earlier value of this import. If so, makes that value its condition.
    fn replaces_earlier(&mut self, result: &WriteResult, written: &Revisions) -> bool {
        let (WriteResult::Problem(problem), Condition::Absent) = (result, self.condition) else {
            return false;
        };
        let earlier = problem.current_revision.filter(|revision| written.contains(*revision));
        self.condition = earlier.map_or(self.condition, Condition::Revision);
        earlier.is_some()
    }

    /// Counts a final result. Fails if later values would have the same problem.
    fn count(
        self,
        result: WriteResult,
        summary: &mut Summary,
        written: &mut Revisions,
        changed: &mut ChangedRows,
    ) -> Result<(), CliError> {
        match result {
            WriteResult::Answer(answer) if answer.superseded_by.is_none() => {
                if let Some(revision) = answer.revision {
                    written.insert(revision);
                }
                self.count_imported(summary);
            }
            WriteResult::Answer(_) => summary.skipped += 1,
            WriteResult::Problem(problem) => match problem.status {
                412 => {
                    summary.skipped += 1;
                    if self.is_required
                        && let Some(place) = self.place
                    {
                        changed.add_skipped(place, self.value);
                    }
                }
                // Never `Unavailable`, which would repeat the batch without this value.
                401 | 500.. => return Err(CliError::Failed(CliError::from(problem).to_string())),
                _ => {
                    let mut reason = format!("{}: {}", problem.title, problem.detail);
                    if self.condition != Condition::None && problem.kind() == Some(ProblemKind::Forbidden) {
                        reason.push_str(" This value needs the rights put and read; with --overwrite only put.");
                    }
                    reject_value(summary, self.place, &self.value.topic, &reason);
                }
            },
        }
        Ok(())
    }

    fn count_imported(&self, summary: &mut Summary) {
        summary.imported += 1;
        summary.payload_bytes += self.value.payload.len() as u64;
    }
}

fn reject_value(summary: &mut Summary, place: Option<ItemLocation>, topic: &TopicName, reason: &str) {
    match place {
        Some(place) => reject(summary, &format_args!("{place}: {topic}"), reason),
        None => reject(summary, topic, reason),
    }
}

fn reject(summary: &mut Summary, place: &dyn Display, reason: &str) {
    summary.rejected += 1;
    let shown = |text: &str| printable(&shorten(text, REPORT_CHARACTERS));
    complain(&format_args!("{}: {}", shown(&place.to_string()), shown(reason)));
}
