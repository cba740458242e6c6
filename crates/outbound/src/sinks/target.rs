//! The target of a sink, of any kind.

use std::time::Duration;

use banyan_api::sink::SinkCredential;
use banyan_api::url::BrokerUrl;
use banyan_runtime::net::tls::remotes::Trust;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::{Content, Item, ItemKey, Secrets, SinkDefinition, SinkReport, TableMark};
use tokio::time::{Instant, sleep};

use super::Outlets;
use super::broker::{Broker, LeftOut};
use super::postgres::{PostgresUrl, Table};
use super::webhook::Webhook;
use crate::connection::{Ca, ConnectError, excerpt};
use crate::link::End;

/// Time for the answer to a batch, apart from its transfer.
pub(super) const ANSWER_TIME: Duration = Duration::from_secs(30);
/// Time for a batch with `complete`, at which a target removes all outdated topics.
const SWEEP_TIME: Duration = Duration::from_secs(600);
/// Time for a trial, for which a client waits.
const TRIAL_TIME: Duration = Duration::from_secs(8);

/// Why a target has not confirmed a batch.
#[derive(Debug, Default)]
pub(super) struct TargetError {
    /// The explanation for operators, with the remedy.
    pub(super) text: String,
    pub(super) blame: Blame,
    /// The wait that the target demands.
    pub(super) retry_after: Duration,
}

/// The part of an attempt that may have caused its failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Blame {
    /// The items have not reached the target.
    #[default]
    Connection,
    /// The items have reached the target, which has not reported why it failed.
    Unknown,
    /// The target objects to an item, so others may pass.
    Content,
    /// The target objects to an item, because a column needs a value that the item lacks. Gaps lack most values.
    MissingValue,
    /// A broker refuses an item, but it may refuse all.
    Unproven,
}

/// The answer to a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sent {
    Confirmed,
    /// The table has written nothing, because its last item is this one, and not the one before the batch.
    Elsewhere(ItemKey),
}

enum Kind {
    Webhook(Box<Webhook>),
    Table(Box<Table>),
    Broker(Box<Broker>),
}

/// A webhook, a table or a broker. It connects when it is used.
pub struct Target {
    kind: Kind,
    /// The secrets to remove from errors, which may quote the request.
    secrets: Secrets,
}

impl Target {
    /// The target of the sink `name`, with its `definition` and the `secrets` that it names.
    ///
    /// # Errors
    /// A setting is invalid; the text says what to write.
    pub fn new(
        node: &NodeHandle,
        outlets: &Outlets,
        name: &str,
        definition: &SinkDefinition,
        secrets: Secrets,
    ) -> Result<Self, String> {
        if !secrets.are_complete(definition) {
            return Err("its credential and headers are not in backups; add the sink again, with these".to_owned());
        }
        if let Some(pem) = &definition.settings.ca
            && let Err(ConnectError::Tls(error)) = Ca::Pem(pem).trust(Trust::Host)
        {
            return Err(error);
        }
        let credential = definition.credential.zip(secrets.credential.as_deref());
        let is_broker = BrokerUrl::is_meant(&definition.settings.to);
        let kind = match (PostgresUrl::is_meant(&definition.settings.to), credential) {
            (_, None | Some((SinkCredential::Password, _))) if is_broker => {
                Kind::Broker(Broker::new(node, outlets, name, definition, secrets.clone())?.into())
            }
            _ if is_broker => return Err("a broker takes a password, not a secret or token".to_owned()),
            _ if definition.settings.mqtt.is_some() => {
                return Err("mqtt: these options need a URL that begins with mqtt:// or mqtts://".to_owned());
            }
            (true, None | Some((SinkCredential::Password, _))) => {
                let password = credential.map(|(_, password)| password);
                Kind::Table(Table::new(node, &outlets.permitted, name, definition, password)?.into())
            }
            (true, _) => return Err("PostgreSQL takes a password, not a secret or token".to_owned()),
            (false, _) => Kind::Webhook(Webhook::new(node, &outlets.permitted, name, definition, &secrets)?.into()),
        };
        Ok(Self { kind, secrets })
    }

    /// Sends an empty batch.
    ///
    /// # Errors
    /// The target has not accepted it; the text says what to do.
    pub async fn try_once(mut self) -> Result<(), String> {
        if let Kind::Broker(broker) = &mut self.kind {
            let tried = tokio::time::timeout(TRIAL_TIME, Box::pin(broker.try_once())).await;
            let tried = tried.unwrap_or_else(|_| Err(TargetError::silent(TRIAL_TIME).text));
            return tried.map_err(|error| self.secrets.hide_in(error));
        }
        let sent = self.send_until(sleep(TRIAL_TIME), ItemKey::default(), &[]).await;
        sent.map(drop).map_err(|error| error.text)
    }

    /// Whether the target stores the key of its last item, which an empty batch compares.
    pub(super) const fn has_cursor(&self) -> bool {
        matches!(self.kind, Kind::Table(_))
    }

    /// Whether the target needs an empty batch: a table from `probe_at` on, to compare its cursor, and a broker to connect.
    pub(super) fn needs_probe(&self, probe_at: Instant) -> bool {
        match &self.kind {
            Kind::Table(_) => Instant::now() >= probe_at,
            Kind::Broker(broker) => !broker.is_connected(),
            Kind::Webhook(_) => false,
        }
    }

    /// Restores the facts that `report` has stored about the target.
    pub(super) fn after(mut self, report: &SinkReport) -> Self {
        match &mut self.kind {
            Kind::Table(table) => table.mark = report.table,
            Kind::Broker(broker) => broker.refused_through = report.refused_through,
            Kind::Webhook(_) => {}
        }
        self
    }

    pub(super) fn broker(&mut self) -> Option<&mut Broker> {
        match &mut self.kind {
            Kind::Broker(broker) => Some(broker),
            Kind::Table(_) | Kind::Webhook(_) => None,
        }
    }

    pub(super) const fn is_broker(&self) -> bool {
        matches!(self.kind, Kind::Broker(_))
    }

    /// How a broker has ended the connection of the last request, if another client may be the cause.
    pub(super) const fn take_end(&mut self) -> Option<End> {
        match &mut self.kind {
            Kind::Broker(broker) => broker.end.take(),
            Kind::Table(_) | Kind::Webhook(_) => None,
        }
    }

    /// The messages of the last request that were not sent to a broker.
    pub(super) fn left_out(&self) -> Option<&LeftOut> {
        match &self.kind {
            Kind::Broker(broker) => Some(&broker.left_out),
            Kind::Table(_) | Kind::Webhook(_) => None,
        }
    }

    /// See [`SinkProgress::loop_at`](banyan_api::sink::SinkProgress::loop_at).
    pub(super) fn loop_at_us(&self) -> Option<u64> {
        match &self.kind {
            Kind::Broker(broker) => broker.loops.found_at_us,
            Kind::Table(_) | Kind::Webhook(_) => None,
        }
    }

    /// See [`SinkReport::refused_through`].
    pub(super) fn refused_through(&self) -> Option<ItemKey> {
        match &self.kind {
            Kind::Broker(broker) => broker.refused_through,
            Kind::Table(_) | Kind::Webhook(_) => None,
        }
    }

    /// The table as it was last seen, and whether others have emptied or replaced it since the last call.
    pub(super) fn take_mark(&mut self) -> (Option<TableMark>, bool) {
        match &mut self.kind {
            Kind::Table(table) => (table.mark, std::mem::take(&mut table.has_lost_rows)),
            Kind::Webhook(_) | Kind::Broker(_) => (None, false),
        }
    }

    /// Sends the `items` that follow `previous`.
    pub(super) async fn send(&mut self, previous: ItemKey, items: &[Item]) -> Result<Sent, TargetError> {
        let traffic = match &self.kind {
            Kind::Webhook(webhook) => webhook.traffic.clone(),
            Kind::Table(table) => table.traffic().clone(),
            // It times each answer.
            Kind::Broker(_) => return self.send_until(std::future::pending(), previous, items).await,
        };
        let patience = match items.last().map(|item| &item.content) {
            Some(Content::Complete) if self.has_cursor() => SWEEP_TIME,
            _ => ANSWER_TIME,
        };
        traffic.restart();
        self.send_until(traffic.stalled(patience), previous, items).await
    }

    async fn send_until(
        &mut self,
        time_out: impl Future<Output = ()>,
        previous: ItemKey,
        items: &[Item],
    ) -> Result<Sent, TargetError> {
        let begun = Instant::now();
        let sending = async {
            match &mut self.kind {
                Kind::Webhook(webhook) => webhook.send(items).await.map(|()| Sent::Confirmed),
                Kind::Table(table) => table.send(previous, items).await,
                Kind::Broker(broker) => broker.send(previous, items).await.map(|()| Sent::Confirmed),
            }
        };
        let sent = tokio::select! {
            biased;
            sent = Box::pin(sending) => sent,
            () = time_out => Err(TargetError::silent(begun.elapsed())),
        };
        sent.map_err(|error| TargetError {
            text: self.secrets.hide_in(error.text),
            ..error
        })
    }
}

impl TargetError {
    pub(super) fn new(text: impl std::fmt::Display) -> Self {
        Self {
            text: format!("{text}"),
            ..Self::default()
        }
    }

    /// The error of a target that has not answered in `time`.
    pub(super) fn silent(time: Duration) -> Self {
        let seconds = time.as_secs();
        Self::new(format!(
            "no answer within {seconds} s; check the address, the firewall and the load of the target"
        ))
        .blaming(Blame::Unknown)
    }

    /// Whether the target objects to an item.
    pub(super) const fn is_refusal(&self) -> bool {
        matches!(self.blame, Blame::Content | Blame::MissingValue | Blame::Unproven)
    }

    /// Replaces the blame of the error.
    pub(super) fn blaming(self, blame: Blame) -> Self {
        Self { blame, ..self }
    }

    /// The error of a connection that was open. The libraries' own texts leave the cause out.
    pub(super) fn broken(error: &dyn std::error::Error) -> Self {
        let cause = excerpt(&error.source().unwrap_or(error).to_string());
        Self::new(format!(
            "the connection has failed: {cause}; check the log of the target"
        ))
        .blaming(Blame::Unknown)
    }
}

impl From<ConnectError> for TargetError {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::Other(error) => Self::new(format!(
                "cannot connect: {error}; check host and port, and that the target runs"
            )),
            ConnectError::Tls(_) => Self::new(format!(
                "{error}; --ca-file names the trusted authorities of this sink, and the setting `sync_ca` those of all"
            )),
            other => Self::new(other),
        }
    }
}
