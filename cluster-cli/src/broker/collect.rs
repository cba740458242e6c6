//! Collects retained messages, and checks that none is missing.
//!
//! A broker drops messages beyond its queue limit without notice. Losses that depend on timing differ between
//! subscriptions, so these are repeated until two agree. A fixed limit shows only in a comparison with a count.

use std::io::{self, ErrorKind};

use banyan_mqtt::ProtocolVersion;

use super::Broker;
use super::connection::{Connection, End};
use super::spool::Spool;
use crate::complain;
use crate::error::CliError;
use crate::output::count_text;
use crate::progress::ProgressLine;

/// Maximum number of subscriptions to the filter.
const SUBSCRIPTIONS_MAX: usize = 5;
/// Mosquitto's number of retained messages, which includes those below `$SYS`.
const COUNT_TOPIC: &str = "$SYS/broker/retained messages/count";
/// Upper bound of Mosquitto's topics below `$SYS`. Some versions let them expire, and then count but do not send them.
const SYS_TOPICS_MAX: u64 = 64;
const REMEDY: &str =
    "raise its queue limit (Mosquitto: max_queued_messages 1000000), or import smaller parts with --filter";

/// The retained messages that match `filter`, and the evidence of missing ones, if any.
pub(crate) fn collect(broker: &Broker<'_>, filter: &str) -> Result<(Spool, Option<String>), CliError> {
    let mut collector = Collector {
        broker,
        version: broker.options.mqtt_version,
        spool: Spool::new()?,
    };
    let missing = collector.run(filter).map_err(|error| match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::Unsupported | ErrorKind::InvalidData => {
            CliError::Failed(broker.error_text(&error))
        }
        _ => CliError::Unavailable(broker.error_text(&error)),
    })?;
    Ok((collector.spool, missing))
}

struct Collector<'a> {
    broker: &'a Broker<'a>,
    /// `None` until it is negotiated.
    version: Option<ProtocolVersion>,
    spool: Spool,
}

impl Collector<'_> {
    fn run(&mut self, filter: &str) -> io::Result<Option<String>> {
        let end = self.subscribe_until_stable(filter)?;
        let count = self.spool.count();
        let sent = format!("the broker sent {} retained messages", count_text(count));
        if let Some(expected) = self.broker.options.expect {
            return Ok((count < expected).then(|| format!("{sent}, not {}: {REMEDY}", count_text(expected))));
        }
        let reported = match end {
            Some(End::Marker) => return Ok(None),
            Some(End::Idle) if filter == "#" => self.reported_count(),
            Some(End::Idle) => None,
            None => {
                return Ok(Some(format!(
                    "{sent}, but different ones in {SUBSCRIPTIONS_MAX} subscriptions, so some may be missing: {REMEDY}. \
                     If clients create or delete topics meanwhile, stop them or use --expect"
                )));
            }
        };
        match reported {
            Some(reported) if reported == count => {}
            Some(reported) if reported > count + SYS_TOPICS_MAX => {
                return Ok(Some(format!(
                    "{sent}, but reports {}: {REMEDY}. If the others have expired or this user may not read them, \
                     confirm with --expect {count}",
                    count_text(reported)
                )));
            }
            Some(reported) => complain(&format_args!(
                "warning: {sent} and reports {}, which can be out of date or include expired topics below $SYS; \
                 --expect checks an exact count",
                count_text(reported)
            )),
            None => complain(&format_args!(
                "warning: {sent} and no count of them. Brokers drop messages beyond their queue limits: \
                 compare this number with its statistics, or use --expect"
            )),
        }
        Ok(None)
    }

    /// Subscribes until two subscriptions have each delivered all known topics; `None` if that does not happen.
    fn subscribe_until_stable(&mut self, filter: &str) -> io::Result<Option<End>> {
        let mut counts = Vec::new();
        while counts.len() < SUBSCRIPTIONS_MAX {
            let what = if counts.is_empty() { "received" } else { "compared" };
            let mut progress = ProgressLine::new(what);
            let (mut count, mut bytes) = (0, 0);
            let end = self.connect()?.read_retained(filter, |message| {
                count += 1;
                bytes += message.payload.len() as u64;
                progress.show(count, counts.last().copied(), bytes);
                self.spool.add(message)
            })?;
            counts.push(count);
            if end == End::Marker || counts.iter().filter(|count| **count >= self.spool.count()).count() >= 2 {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    /// The broker's own count of its retained messages, if it publishes one that this user may read.
    fn reported_count(&mut self) -> Option<u64> {
        let (mut total, mut own) = (None::<u64>, 0);
        let read = self.connect().ok()?.read_retained("$SYS/#", |message| {
            own += 1;
            if message.topic == COUNT_TOPIC {
                total = String::from_utf8_lossy(&message.payload).parse().ok();
            }
            Ok(())
        });
        read.ok().and(total)?.checked_sub(own)
    }

    fn connect(&mut self) -> io::Result<Connection> {
        if let Some(version) = self.version {
            return Connection::open(self.broker, version);
        }
        self.version = Some(ProtocolVersion::V5);
        match self.connect() {
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                self.version = Some(ProtocolVersion::V3);
                self.connect().inspect(|_| {
                    complain(&"warning: the broker refused MQTT 5; using 3.1.1, which has no properties and no expiry");
                })
            }
            other => other,
        }
    }
}
