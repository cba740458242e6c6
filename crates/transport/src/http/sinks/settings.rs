//! Checks the body of `PUT /v1/sinks/{name}`, and combines it with the former settings.

use banyan_api::sink::{Route, SinkCredential, SinkMode, SinkSettings};
use banyan_api::url::{BrokerUrl, PROXY_NEEDS_PLAIN_HTTP};
use banyan_core::command::{ChangeJob, ChangeSink, JobChange, SinkHold};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::keyspace::DefinitionKind;
use banyan_core::limits::{SINK_FILTERS_MAX, SINK_FORMER_FILTERS_MAX, SINKS_MAX};
use banyan_core::position::MessagePosition;
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_outbound::sinks::Target;
use banyan_runtime::blocking;
use banyan_service::definitions::spelling;
use banyan_service::jobs::links::KEEP_ALIVE_S;
use banyan_service::jobs::sinks::{BATCH_ITEMS_MAX, Secrets, SinkDefinition, SinkKind};
use banyan_service::jobs::{JobKind, encode};

use super::refused;
use crate::http::access::Caller;
use crate::http::extract::json;
use crate::http::links::{refuse_key_in, take_key};
use crate::http::respond::problem::Failure;
use crate::request::message::refuse_reserved;
use crate::request::refuse_misspelled;

/// Largest body, bytes.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// Most headers of a webhook.
const HEADERS_MAX: usize = 32;

/// A sink that is about to be set.
pub(in crate::http) struct Proposal {
    pub(in crate::http) change: ChangeSink,
    target: Target,
    pub(super) is_paused: bool,
}

impl Proposal {
    /// The sink that a `PUT` requests in `snapshot`. Its target is not contacted yet.
    pub(in crate::http) fn new(
        http: &Caller,
        name: &str,
        body: &[u8],
        snapshot: &StateSnapshot,
    ) -> Result<Self, Failure> {
        let mut settings: SinkSettings = json::parse_up_to(body, BODY_BYTES_MAX)?;
        let filters = filters_of(http, &settings)?;
        refuse_misspelled(spelling::of_sink(&settings))?;
        check_options(http, name, &settings)?;
        let sink = snapshot.sinks().get(name);
        let former = match sink {
            Some(sink) => SinkKind::definition(sink).map_err(refused)?,
            None if snapshot.sinks().len() >= SINKS_MAX => {
                return Err(Failure::of_outcome(&Outcome::TooMany(DefinitionKind::Sink)));
            }
            None => SinkDefinition {
                settings: settings.clone(),
                id: format!("{:016x}{:016x}", http.service.random(), http.service.random()),
                default_keep_alive_s: BrokerUrl::is_meant(&settings.to).then_some(KEEP_ALIVE_S),
                ..SinkDefinition::default()
            },
        };
        if former.settings.mode != settings.mode {
            return Err(refused(
                "The mode of a sink cannot be changed. Choose another name, or remove this sink first.",
            ));
        }
        let stored = blocking::read(true, || snapshot.sink_secret(name));
        let stored = stored.map_err(|error| Failure::unavailable(&error.to_string()))?;
        let (credential, secrets) = take_secrets(&mut settings, &former, Secrets::decode(stored.as_deref(), &former))?;
        let is_state = settings.mode == SinkMode::State;
        let selection = |one: &SinkSettings| {
            let link = one.mqtt.clone().unwrap_or_default();
            (
                one.filters.clone(),
                one.to.clone(),
                one.table.clone(),
                link.strip,
                link.prefix,
            )
        };
        let starts_over = is_state && selection(&former.settings) != selection(&settings);
        let is_paused = settings.paused;
        settings.paused = SinkKind::stored_pause(sink, is_paused);
        // The unchanged file of a sink must not take away the route on which it works.
        let keeps_proxy = former.has_unnamed_proxy() && former.settings.to == settings.to;
        let route = match settings.proxy.unwrap_or(keeps_proxy) {
            true => Some(Route::Proxy),
            false => settings.is_plain_webhook().then_some(Route::Direct),
        };
        let deletions_after = match sink.filter(|_| former.settings.to == settings.to) {
            Some(sink) if starts_over => former.unsent_deletions(sink),
            sink => sink.and(former.deletions_after),
        };
        let definition = SinkDefinition {
            settings,
            deletions_after,
            route,
            credential,
            skip: None,
            ..former
        };
        let target = Target::new(
            &http.service.handle_at(snapshot),
            &http.settings.sink_targets,
            name,
            &definition,
            secrets.clone(),
        );
        let job = ChangeJob {
            name: name.to_owned(),
            revision: sink.map_or(0, |sink| sink.revision),
            change: JobChange::Put {
                definition: encode(&definition),
                secret: Some(secrets.encode()),
                is_paused,
                starts_over,
            },
        };
        if sink.is_some_and(|sink| sink.input.former.len() >= SINK_FORMER_FILTERS_MAX && sink.input.filters != filters)
        {
            return Err(refused(format!(
                "Messages of {SINK_FORMER_FILTERS_MAX} former sets of filters wait. Let the sink send them, or remove it."
            )));
        }
        let hold = SinkHold {
            filters: if is_state { Vec::new() } else { filters },
            ..SinkHold::default()
        };
        Ok(Self {
            change: ChangeSink {
                sends_late: definition.settings.sends_late(),
                ..ChangeSink::new(job, hold)
            },
            target: target.map_err(|advice| Failure::body(format!("{advice}.")))?,
            is_paused,
        })
    }

    /// Tries the target, and returns the change.
    pub(super) async fn after_trial(self) -> Result<ChangeSink, String> {
        self.target.try_once().await?;
        Ok(self.change)
    }
}

fn check_options(http: &Caller, name: &str, settings: &SinkSettings) -> Result<(), Failure> {
    if settings
        .batch_items
        .is_some_and(|items| usize::from(items.get()) > BATCH_ITEMS_MAX)
    {
        return Err(Failure::body(format!("batch_items: write 1 to {BATCH_ITEMS_MAX}.")));
    }
    if settings.single && settings.batch_items.is_some() {
        return Err(Failure::body(
            "batch_items: with single, each request has one item; omit one of them.",
        ));
    }
    if settings.headers.len() > HEADERS_MAX {
        return Err(Failure::body(format!("headers: write at most {HEADERS_MAX}.")));
    }
    if settings.proxy.is_some() && !settings.is_plain_webhook() {
        return Err(Failure::body(PROXY_NEEDS_PLAIN_HTTP));
    }
    refuse_key_in("ca", settings.ca.as_ref())?;
    if settings.send_late == Some(true) && settings.mode == SinkMode::State {
        return Err(Failure::body(
            "send_late: a late write is never the state of its topic; omit it, or use the mode messages.",
        ));
    }
    if settings
        .mqtt
        .as_ref()
        .is_some_and(|link| link.resend_values && link.clear_retain)
    {
        return Err(Failure::body(
            "resend_values: with clear_retain, each connect would repeat old values as new events; omit one of them.",
        ));
    }
    if let Some(root) = &settings.dead_letters {
        refuse_reserved(&http.service, &TopicName::parse(root)?)?;
        let subtree = LetterOwner::Sink(name.to_owned()).subtree(Some(root));
        let longest = TopicName::parse(&format!("{subtree}/{}", MessagePosition::END));
        longest.map_err(|_| {
            Failure::body("dead_letters: the topics beneath it would be too long or too deep; shorten it.")
        })?;
    }
    Ok(())
}

fn filters_of(http: &Caller, settings: &SinkSettings) -> Result<Vec<TopicFilter>, Failure> {
    if !(1..=SINK_FILTERS_MAX).contains(&settings.filters.len()) {
        return Err(Failure::body(format!("filters: write 1 to {SINK_FILTERS_MAX}.")));
    }
    if settings
        .filters
        .iter()
        .any(|text| http.service.ordinary_roots().check(text).is_err())
    {
        return Err(Failure::body(
            "filters: topics that begin with $ are not in the log, except those of the setting ordinary_roots. Write plain filters, such as plant/#.",
        ));
    }
    settings
        .filters
        .iter()
        .map(|text| Ok(TopicFilter::parse(text)?))
        .collect()
}

/// Removes the secrets from `settings`. Those that it omits are `stored` with the `former` definition.
fn take_secrets(
    settings: &mut SinkSettings,
    former: &SinkDefinition,
    mut stored: Secrets,
) -> Result<(Option<SinkCredential>, Secrets), Failure> {
    // A secret never goes to another server than the one it was given for.
    let has_moved = former.settings.to != settings.to;
    let (kind, credential) = match (take_credential(settings)?, former.credential) {
        (Some((kind, secret)), _) if !secret.is_empty() => (Some(kind), Some(secret)),
        (Some(_), _) | (None, None) => (None, None),
        (None, Some(_)) if has_moved => {
            return Err(Failure::body(
                "Give the secret, token or password again with a new URL; an empty one stands for none.",
            ));
        }
        (None, kind) => (kind, stored.credential),
    };
    let headers = settings.headers.iter_mut().map(|(name, given)| {
        let value = given
            .take()
            .or_else(|| stored.headers.remove(name).filter(|_| !has_moved));
        let value = value.ok_or_else(|| {
            Failure::body("headers: null keeps a stored value, for the same URL only; write the value.")
        })?;
        Ok((name.clone(), value))
    });
    let headers = headers.collect::<Result<_, Failure>>()?;
    let key = settings
        .mqtt
        .as_mut()
        .map(|link| take_key(link, former.settings.mqtt.as_ref(), stored.key));
    let key = key.transpose()?.flatten();
    Ok((
        kind,
        Secrets {
            credential,
            headers,
            key,
        },
    ))
}

fn take_credential(settings: &mut SinkSettings) -> Result<Option<(SinkCredential, String)>, Failure> {
    match (settings.secret.take(), settings.token.take(), settings.password.take()) {
        (None, None, None) => Ok(None),
        (Some(secret), None, None) => Ok(Some((SinkCredential::Secret, secret))),
        (None, Some(token), None) => Ok(Some((SinkCredential::Token, token))),
        (None, None, Some(password)) => Ok(Some((SinkCredential::Password, password))),
        _ => Err(Failure::body("Give only one of secret, token and password.")),
    }
}
