//! The end of a connection: finds its one cause, and reports it to the cluster and to operators.

use std::io;

use banyan_core::cause::Cause;
use banyan_core::command::{ASSIGNED_CLIENT_ID_PREFIX, Disconnect, Operation};
use banyan_mqtt::connection::Ending;
use banyan_mqtt::reason::ReasonCode;
use banyan_service::clients::disconnects::End;
use banyan_service::clients::{Closing, Driver};

use super::session_requests::SessionRequest;
use super::task::Task;

/// Facts about the end of a connection that its reason code and reason string lack.
#[derive(Debug, Default)]
pub(super) struct Insight {
    pub(super) cause: Option<Cause>,
    pub(super) detail: Option<String>,
    /// The user that a refused client has claimed to be.
    pub(super) user: Option<String>,
    /// Whether the connection ends in place of an acknowledgement, so that no later one may be sent.
    is_cut: bool,
}

impl Task {
    /// The insight into the end that follows.
    pub(super) fn insight(&mut self) -> &mut Insight {
        self.insight.get_or_insert_default()
    }

    /// Whether the client must get no further packet.
    pub(super) fn is_cut(&self) -> bool {
        self.insight.as_ref().is_some_and(|insight| insight.is_cut)
    }

    /// Ends a connection of MQTT 3.1.1 whose message was refused for `reason`, or else reports that the message is dropped.
    ///
    /// A bridge stays connected, because it carries the messages of many clients, which would all wait behind the refused one.
    pub(super) fn on_unreported(&mut self, reason: &str) {
        let (disconnects, client_id) = (self.service.disconnects(), self.connection.qualified_client_id());
        // A client that lets the node choose its identifier gets another one with each connection.
        let identity = match self
            .connection
            .client_id()
            .starts_with(ASSIGNED_CLIENT_ID_PREFIX.as_bytes())
        {
            true => format!("{:?} {}", self.access.user(), self.peer.canonical_address().ip()),
            false => client_id.clone(),
        };
        if self.connection.is_bridge() || !disconnects.begin_closing(&identity) {
            return disconnects.recorder().record_dropped(&client_id, reason);
        }
        *self.insight() = Insight {
            cause: Some(Cause::Refused),
            detail: Some(format!(
                "a message was refused, which MQTT 3.1.1 cannot report: {reason}"
            )),
            user: None,
            is_cut: true,
        };
        self.connection
            .on_shutdown(ReasonCode::NotAuthorized, "", &mut self.effects);
    }

    /// The reason string for `closing`. Records its cause, if the reason code suggests another.
    pub(super) fn explain_closing(&mut self, closing: Closing) -> &'static str {
        match closing {
            Closing::Unproven => {
                self.insight().cause = Some(Cause::AccessEnded);
                "the cluster has begun to check credentials; connect again with valid ones"
            }
            Closing::AckTimeout => "no message of a group was acknowledged within its ack timeout",
            Closing::Skipped => "an operator has skipped a message of a group that the client had",
            Closing::Shed => {
                "its unacknowledged messages exceed message_keep_bytes and were dropped; acknowledge each message"
            }
            Closing::Outdated => {
                self.insight().cause = Some(Cause::Unavailable);
                "this node no longer gets the changes of the cluster; connect to another"
            }
        }
    }

    /// Ends the connection with `disconnect`, which the state records after the last acknowledgements. `error` is that of
    /// the socket or the node, if any. Only the first call records a cause.
    pub(super) fn leave(&mut self, disconnect: Disconnect, error: Option<&io::Error>) {
        self.count();
        let end = if self.closing { None } else { self.take_end(error) };
        let cause = end.as_ref().map(|end| end.cause);
        if let Some(end) = end {
            self.service.disconnects().recorder().record(end);
        }
        self.release_progress(None);
        if let Some(progress) = self.driver.get_mut().and_then(Driver::final_progress) {
            self.request(Operation::from(progress), SessionRequest::Progress(None));
        }
        if let Some(driver) = self.driver.detach() {
            let disconnect = Disconnect {
                cause,
                sent_through: driver.sent_through(),
                ..disconnect
            };
            self.service.clients().depart(driver.outbox().id(), disconnect);
        }
    }

    /// `None` if the peer has left without a CONNECT, as checks of the port do.
    fn take_end(&mut self, error: Option<&io::Error>) -> Option<End> {
        let insight = self.insight.take().unwrap_or_default();
        let was_accepted = self.driver.is_attached();
        let client_id = self.connection.qualified_client_id();
        let (cause, detail) = match (self.connection.take_ending(), error) {
            (Some(ending), _) => explain(*ending, was_accepted),
            (None, _) if client_id.is_empty() && insight.cause.is_none() => return None,
            (None, Some(error)) if error.kind() != io::ErrorKind::UnexpectedEof => (Cause::Network, error.to_string()),
            (None, _) if was_accepted => (Cause::Network, "closed without DISCONNECT".to_owned()),
            (None, _) => (Cause::Network, "closed before CONNACK".to_owned()),
        };
        if client_id.is_empty() && cause == Cause::Drained {
            return None;
        }
        Some(End {
            client_id: Some(client_id).filter(|client_id| !client_id.is_empty()),
            user: self.access.user().as_deref().map(str::to_owned).or(insight.user),
            address: Some(self.peer.canonical_address()),
            node_id: self.service.node_id(),
            cause: insight.cause.unwrap_or(cause),
            detail: insight.detail.unwrap_or(detail),
            was_accepted,
        })
    }
}

fn explain(Ending { reason, detail }: Ending, was_accepted: bool) -> (Cause, String) {
    let cause = match reason {
        ReasonCode::Success => Cause::Closed,
        ReasonCode::ServerShuttingDown | ReasonCode::UseAnotherServer | ReasonCode::ServerMoved => Cause::Drained,
        _ if !was_accepted => Cause::Refused,
        ReasonCode::KeepAliveTimeout => Cause::KeepAlive,
        ReasonCode::SessionTakenOver => Cause::TakenOver,
        ReasonCode::QuotaExceeded | ReasonCode::PacketTooLarge => Cause::Limit,
        ReasonCode::NotAuthorized | ReasonCode::MaximumConnectTime => Cause::AccessEnded,
        ReasonCode::AdministrativeAction => Cause::Kicked,
        ReasonCode::ServerBusy | ReasonCode::UnspecifiedError => Cause::Unavailable,
        _ => Cause::ProtocolError,
    };
    // The client gets no reason string for these.
    let detail = match cause {
        _ if !detail.is_empty() => return (cause, detail),
        Cause::TakenOver => "another connection has used this client identifier",
        Cause::Drained => "the node is shutting down",
        Cause::Unavailable => "the node could not carry out a request",
        _ => "",
    };
    (cause, detail.to_owned())
}
