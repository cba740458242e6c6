//! Settings from the command line.

use clap::{Arg, ArgAction, ArgMatches};

use crate::error::Problem;
use crate::keys::{self, KEYS, Key, Kind};
use crate::value::{ValueSource, Values};

/// The settings that a usual production cluster needs. `-h` shows only these.
pub static COMMON: [&Key; 20] = [
    &keys::DATA_DIR,
    &keys::MEMORY_BYTES,
    &keys::MQTT,
    &keys::MQTTS,
    &keys::HTTP,
    &keys::HTTPS,
    &keys::TLS_CERTIFICATE,
    &keys::TLS_KEY,
    &keys::TRUSTED_PROXIES,
    &keys::DRAIN_ON_STOP_S,
    &keys::ALLOW_ANONYMOUS,
    &keys::ADMIN_PASSWORD_FILE,
    &keys::CORS_ORIGINS,
    &keys::NODES,
    &keys::PEER,
    &keys::PEER_ADVERTISE,
    &keys::PEER_CERTIFICATE,
    &keys::PEER_KEY,
    &keys::PEER_CA,
    &keys::LOG_FORMAT,
];

/// One flag per setting. Values are read as text and validated in [`crate::load`] like those of all other sources.
#[must_use]
pub fn arguments() -> Vec<Arg> {
    KEYS.iter().copied().map(argument).collect()
}

fn argument(key: &'static Key) -> Arg {
    // clap needs names that live as long as the process; there are few, and each is created once.
    let flag: &'static str = key.flag().leak();
    let argument = Arg::new(key.name).long(flag).help(help(key)).help_heading(key.group);
    let argument = argument.hide_short_help(!COMMON.iter().any(|common| common.name == key.name));
    match &key.kind {
        Kind::Text { choices, .. } if !choices.is_empty() => argument.value_name("WORD"),
        Kind::Text { .. } if key.example.contains("= \"/") => argument.value_name("PATH"),
        Kind::Text { .. } => argument.value_name("TEXT"),
        Kind::Switch { .. } => argument
            .value_name("true|false")
            .num_args(0..=1)
            .default_missing_value("true")
            .require_equals(true),
        Kind::Number { bytes: true, .. } => argument.value_name("BYTES"),
        Kind::Number { .. } => argument.value_name("NUMBER"),
        Kind::List { .. } => argument.value_name("LIST").action(ArgAction::Append),
    }
}

fn help(key: &Key) -> String {
    let default = key.kind.default_text().map(|default| format!(" [default: {default}]"));
    format!("{}{} [env: {}]", key.help, default.unwrap_or_default(), key.variable())
}

/// Reads the settings given on the command line.
pub(crate) fn read(matches: &ArgMatches, values: &mut Values, problems: &mut Vec<Problem>) {
    for key in KEYS {
        let Ok(Some(texts)) = matches.try_get_many::<String>(key.name) else {
            continue; // not given
        };
        let text = texts.map(String::as_str).collect::<Vec<_>>().join(",");
        problems.extend(values.put_text(key, &text, ValueSource::Flag).err());
    }
}
