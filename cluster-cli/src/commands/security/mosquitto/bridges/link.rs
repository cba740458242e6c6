//! A link that stands for a part of a section, and its creation.

use banyan_api::link::LinkSettings;
use banyan_api::sink::{Sink, SinkSettings};
use banyan_api::source::{Source, SourceSettings};
use banyan_api::url::encode;
use serde::Serialize;
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::error::CliError;

/// A sink or a source.
#[derive(Debug, Clone, Serialize)]
pub(in super::super) struct Link {
    /// `sink` or `source`.
    pub(in super::super) kind: &'static str,
    pub(in super::super) name: String,
    pub(in super::super) url: String,
    pub(in super::super) filters: Vec<String>,
    /// Without the key.
    pub(in super::super) mqtt: LinkSettings,
    pub(in super::super) paused: bool,
    #[serde(skip)]
    pub(super) ca: Option<String>,
    #[serde(skip)]
    pub(super) key: Option<String>,
    #[serde(skip)]
    pub(super) password: Option<String>,
    /// Whether other links have its client identifier.
    #[serde(skip)]
    pub(super) shares_connection: bool,
}

impl Link {
    /// Sets the link without trying its broker, which this machine's Mosquitto may reach although the cluster does not yet. A link that
    /// exists keeps running, or stays paused.
    pub(in super::super) fn put(&self, client: &Client) -> Result<(), CliError> {
        let path = format!("/v1/{}s/{}", self.kind, encode(&self.name));
        let former = match self.kind {
            "sink" => client.fetch::<Sink>(&Call::get(&path)).map(|sink| {
                (
                    sink.settings.to,
                    sink.settings.paused,
                    sink.settings.mqtt.unwrap_or_default(),
                )
            }),
            _ => client
                .fetch::<Source>(&Call::get(&path))
                .map(|source| (source.settings.from, source.settings.paused, source.settings.mqtt)),
        };
        let mut mqtt = LinkSettings {
            key: self.key.clone(),
            ..self.mqtt.clone()
        };
        let paused = match former {
            Ok((url, paused, former)) if url == self.url => {
                // An earlier import has given it a session of its own, in which messages may wait.
                mqtt.client_id
                    .take_if(|_| self.shares_connection && former.client_id.is_none());
                paused
            }
            Ok(_) => return Err(CliError::Failed("the cluster has another one of this name".to_owned())),
            Err(CliError::NotFound(_)) => self.paused,
            Err(error) => return Err(error),
        };
        let Self {
            url,
            filters,
            ca,
            password,
            ..
        } = self.clone();
        let body = match self.kind {
            "sink" => serde_json::to_vec(&SinkSettings {
                filters,
                to: url,
                mqtt: Some(mqtt),
                ca,
                paused,
                password,
                // A bridge continues after a message that the broker refuses.
                skip_refused: true,
                ..SinkSettings::default()
            }),
            _ => serde_json::to_vec(&SourceSettings {
                filters,
                from: url,
                mqtt,
                ca,
                paused,
                password,
            }),
        };
        let call = Call {
            method: Method::PUT,
            path: &path,
            query: vec![("try", Some("false".to_owned()))],
            body: body?,
            ..Call::default()
        };
        client.fetch::<serde_json::Value>(&call).map(drop)
    }
}
