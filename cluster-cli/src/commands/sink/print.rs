//! Sinks as text.

use banyan_api::job::JobState;
use banyan_api::sink::{GapReason, RefusedItem, Route, Sink, SinkList, SinkMode};

use crate::commands::counts::dropped;
use crate::commands::link;
use crate::error::CliError;
use crate::output::{self, Output, count_text, duration, or_dash, printable, shorten};

/// The size of a batch unless a sink has its own.
const BATCH_ITEMS: u64 = 500;

pub(super) fn list(sinks: &SinkList, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(sinks);
    }
    let rows = sinks.items.iter().map(|sink| {
        let progress = &sink.progress;
        let gap = progress.gap.map(|_| "has a gap".to_owned());
        let letters = (sink.stored_letters > 0).then(|| "has dead letters".to_owned());
        let lost = (sink.counts.dropped_sum() > 0).then(|| format!("has dropped {}", dropped(&sink.counts)));
        [
            sink.name.clone(),
            state(sink).to_owned(),
            or_dash(sink.node),
            count_text(progress.sent),
            waiting(sink),
            or_dash(progress.oldest_at.map(|_| duration(progress.oldest_s(sinks.now)))),
            or_dash(
                progress
                    .error
                    .as_ref()
                    .map(|error| shorten(error, 80))
                    .or(gap)
                    .or(letters)
                    .or(lost),
            ),
        ]
    });
    output.table(
        ["SINK", "STATE", "NODE", "SENT", "WAITING", "OLDEST", "ERROR"],
        rows.collect(),
    )
}

pub(super) fn show(sink: &Sink, now: u64, output: &mut Output<'_>) -> Result<(), CliError> {
    let (settings, progress) = (&sink.settings, &sink.progress);
    let counted = |count: u64| (count > 0).then(|| count_text(count));
    let sends = match settings.mode {
        SinkMode::Messages => "every message",
        SinkMode::State => "the latest values",
    };
    let gap = progress.gap.map(|gap| {
        let cause = match gap.reason {
            GapReason::Target if settings.table.is_none() => "the other cluster was replaced, and may have lost them",
            GapReason::Retention if settings.mode == SinkMode::State => {
                "their deletions waited too long, so the broker may keep deleted values"
            }
            GapReason::Target => "the table has lost them",
            GapReason::Refused => "they were skipped, and the target has not accepted their gap",
            GapReason::Retention => "they waited too long",
        };
        format!(
            "revisions {} to {}: {cause}; `sink run` clears the alarm",
            gap.from, gap.through
        )
    });
    let is_reduced = !settings.single
        && (1..settings.batch_items.map_or(BATCH_ITEMS, |items| items.get().into())).contains(&sink.next_batch_items);
    let letters = format!(
        "{} at {}/#; `sink retry` sends them again",
        count_text(sink.stored_letters),
        sink.letters_topic
    );
    let lines = [
        ("sends", Some(format!("{sends} of {}", settings.filters.join(" ")))),
        ("to", Some(settings.to.clone())),
        ("route", progress.route.map(|route| route_text(route).to_owned())),
        ("table", settings.table.clone()),
        ("with", settings.mqtt.as_ref().and_then(link::summary)),
        ("connection", link::shared(&sink.shares_connection_with)),
        (
            "headers",
            (!settings.headers.is_empty())
                .then(|| Vec::from_iter(settings.headers.keys().map(String::as_str)).join(", ")),
        ),
        (
            "trusts",
            settings
                .ca
                .as_ref()
                .map(|pem| output::counted(pem.matches("-----BEGIN").count() as u64, "certificate")),
        ),
        ("state", Some(state(sink).to_owned())),
        ("node", sink.node.map(|node| node.to_string())),
        ("restored", link::restored(sink.restored, "sink")),
        ("error", progress.error.clone()),
        ("displaced", link::displaced(progress.displaced, now)),
        (
            if progress.refused.is_some() {
                "refused"
            } else {
                "failing"
            },
            progress
                .failing
                .as_ref()
                .or(progress.refused.as_ref())
                .map(|item| refused(item) + "; `sink skip` gives it up"),
        ),
        (
            "batch",
            is_reduced.then(|| {
                format!(
                    "up to {} after failures",
                    output::counted(sink.next_batch_items, "item")
                )
            }),
        ),
        (
            "next try in",
            progress
                .next_try_at
                .map(|at| duration(at.saturating_sub(now).div_ceil(1_000_000))),
        ),
        ("waiting", Some(waiting(sink))),
        ("oldest", progress.oldest_at.map(|_| duration(progress.oldest_s(now)))),
        (
            "time left",
            sink.left_s
                .map(|left_s| format!("about {} until messages are dropped", duration(left_s))),
        ),
        ("gap", gap),
        ("delivered", Some(count_text(sink.counts.delivered))),
        ("left out", counted(progress.left_out)),
        (
            "loop",
            progress
                .has_loop(now)
                .then(|| "messages come back, and are sent again".to_owned()),
        ),
        ("given up", Some(count_text(sink.counts.dead_letters))),
        ("dropped", Some(dropped(&sink.counts))),
        ("dead letters", (sink.stored_letters > 0).then_some(letters)),
        ("sent", Some(count_text(progress.sent))),
        ("resent", counted(progress.resent)),
        ("skipped", counted(progress.skipped)),
        ("QoS 0 sent", counted(progress.qos0_sent)),
        ("QoS 0 dropped", counted(progress.qos0_dropped)),
    ];
    let mut lines = lines
        .into_iter()
        .filter_map(|(label, text)| Some(format!("{label:<14} {}", printable(&text?))));
    crate::warnings::print(&sink.warnings);
    lines.try_for_each(|line| output.line(&line))
}

const fn route_text(route: Route) -> &'static str {
    match route {
        Route::Direct => "direct",
        Route::Proxy => "through the proxy",
    }
}

pub(super) fn refused(item: &RefusedItem) -> String {
    let topic = item
        .topic
        .as_deref()
        .unwrap_or("a gap, or a topic that you may not read");
    format!("{topic}, cursor {}", item.cursor)
}

const fn state(sink: &Sink) -> &'static str {
    match sink.progress.state {
        JobState::Running | JobState::Done => "running",
        JobState::Waiting => "waiting",
        JobState::Paused => "paused",
    }
}

fn waiting(sink: &Sink) -> String {
    let at_least = if sink.waiting_is_partial { "≥ " } else { "" };
    format!("{at_least}{}", count_text(sink.waiting))
}
