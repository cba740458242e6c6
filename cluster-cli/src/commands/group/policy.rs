//! The options of `banyanctl group set`.

use std::num::{NonZeroU8, NonZeroU32};

use banyan_api::duration::parse_seconds;
use banyan_api::group::GroupPolicy;
use banyan_core::limits::TOPIC_LEVELS_MAX;
use clap::Args;

use crate::output::duration;
use crate::times;

const ALL_LEVELS: Option<NonZeroU8> = NonZeroU8::new(TOPIC_LEVELS_MAX as u8);

/// The options of `group set`.
#[derive(Debug, Args)]
#[group(required = true)]
pub(crate) struct PolicyChanges {
    /// Keep the order of the messages whose topics begin with the same levels: their number, `all`, or `none`
    #[arg(long, value_name = "LEVELS", value_parser = key_levels)]
    key_levels: Option<Setting<NonZeroU8>>,
    /// Disconnect a worker that has messages and acknowledges none for this time; or `none`. With a key, 60s unless set
    #[arg(long, value_name = "TIME", value_parser = timeout)]
    ack_timeout: Option<Setting<NonZeroU32>>,
    /// Make a dead letter of a message that has failed this often, after crashes at least three times; or `none`
    #[arg(long, value_name = "COUNT", value_parser = count)]
    max_deliveries: Option<Setting<NonZeroU32>>,
    /// Write dead letters to TOPIC/GROUP/CURSOR [default: dead-letters]
    #[arg(long, value_name = "TOPIC")]
    dead_letters: Option<String>,
    /// Keep the messages for this time after the last worker has left; 0s ends the group at once [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = parse_seconds::<u32>)]
    idle_timeout: Option<u32>,
}

/// `None` removes a setting.
#[derive(Debug, Clone, Copy)]
struct Setting<T>(Option<T>);

impl<T> Setting<T> {
    fn parse(text: &str, value: Option<T>, example: &str) -> Result<Self, String> {
        match value {
            None if text != "none" => Err(format!("write {example}; or none")),
            value => Ok(Self(value)),
        }
    }
}

fn key_levels(text: &str) -> Result<Setting<NonZeroU8>, String> {
    let levels = if text == "all" { ALL_LEVELS } else { text.parse().ok() };
    let levels = levels.filter(|levels| Some(*levels) <= ALL_LEVELS);
    Setting::parse(text, levels, &format!("1 to {TOPIC_LEVELS_MAX}, or all"))
}

fn timeout(text: &str) -> Result<Setting<NonZeroU32>, String> {
    Setting::parse(text, times::nonzero_seconds(text).ok(), "a time such as 60s or 10m")
}

fn count(text: &str) -> Result<Setting<NonZeroU32>, String> {
    Setting::parse(text, text.parse().ok(), "a whole number such as 5")
}

impl PolicyChanges {
    pub(super) fn applied_to(&self, former: GroupPolicy) -> GroupPolicy {
        GroupPolicy {
            // The confirmation was for the readers of the former topic.
            shared: former.shared && (self.dead_letters.is_none() || self.dead_letters == former.dead_letters),
            key_levels: self.key_levels.map_or(former.key_levels, |setting| setting.0),
            ack_timeout_s: self.ack_timeout.map_or(former.ack_timeout_s, |setting| setting.0),
            max_deliveries: self.max_deliveries.map_or(former.max_deliveries, |setting| setting.0),
            dead_letters: self.dead_letters.clone().or(former.dead_letters),
            idle_timeout_s: self.idle_timeout.or(former.idle_timeout_s),
        }
    }
}

/// The settings of `policy` by the names of their options; `None` if it has none.
pub(super) fn options(policy: &GroupPolicy) -> Option<String> {
    let levels = |levels: NonZeroU8| {
        if Some(levels) == ALL_LEVELS {
            "all".to_owned()
        } else {
            levels.to_string()
        }
    };
    let values = [
        ("key-levels", policy.key_levels.map(levels)),
        (
            "ack-timeout",
            policy.ack_timeout_s.map(|seconds| duration(seconds.get().into())),
        ),
        ("max-deliveries", policy.max_deliveries.map(|count| count.to_string())),
        ("dead-letters", policy.dead_letters.clone()),
        (
            "idle-timeout",
            policy.idle_timeout_s.map(|seconds| duration(seconds.into())),
        ),
    ];
    let options = Vec::from_iter(
        values
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name} {}", value?)))
            .chain(policy.shared.then(|| "shared".to_owned())),
    );
    (!options.is_empty()).then(|| options.join(", "))
}
