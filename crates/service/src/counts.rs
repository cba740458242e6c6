//! The parts that sinks, groups and sessions share when they show the delivery outcomes of their messages.

use banyan_api::counts::Counts;
use banyan_core::delivery_outcome::{DeliveryCounters, DeliveryOutcome};
use banyan_core::tenant::Qualified;

/// Characters of a name in an alarm.
const NAME_CHARS_MAX: usize = 64;

/// `counters` as the API shows it.
#[must_use]
pub fn counts(counters: &DeliveryCounters) -> Counts {
    Counts {
        delivered: counters.of(DeliveryOutcome::Delivered),
        dead_letters: counters.of(DeliveryOutcome::DeadLetter),
        dropped: counters
            .dropped()
            .map(|(cause, count)| (cause.name().to_owned(), count))
            .collect(),
    }
}

/// A qualified `name` as a part of an alarm.
pub(crate) fn quoted(name: &str) -> String {
    let Qualified { tenant, name } = Qualified::of(name);
    let name = &format!("{:?}", String::from_iter(name.chars().take(NAME_CHARS_MAX)));
    Qualified { tenant, name }.to_string()
}

/// The detail of an alarm that applies to each of `details`.
pub(crate) fn summary(details: &[String]) -> Option<String> {
    details.first().map(|first| match details.len() - 1 {
        0 => first.clone(),
        others => format!("{first}; the same applies to {others} more"),
    })
}
