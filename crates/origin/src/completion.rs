//! Returns results to waiting clients.

use std::sync::Arc;

use banyan_core::state::Outcome;
use banyan_runtime::trace::SpanContext;
use banyan_security::Refused;
use tokio::sync::oneshot;

use crate::Answers;

/// Why a command has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command had no effect and will have none: a retry is safe. HTTP 503, MQTT DISCONNECT 0x89.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The command had no effect, since there is no free space. A retry is safe, but succeeds only once there is space.
    /// HTTP 507, MQTT 0x97.
    #[error("refused: {0}")]
    Full(Arc<str>),
    /// The client lacks a right. HTTP 403, MQTT 0x87.
    #[error("{0}")]
    Refused(Refused),
    /// The command may have taken effect, or may still do so. HTTP 504; MQTT closes without an acknowledgement.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

/// The request of a connection that a result belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestId {
    /// A packet of the client, by the token of its effect.
    Packet(u64),
    /// A request of the connection itself, about its session.
    Session(u64),
}

/// The result for a waiting client.
pub type Reply = Result<Outcome, ProposeError>;

/// Destination of a result. If dropped without one, the client gets *unknown*.
#[derive(Debug)]
pub struct Completion {
    target: Option<Target>,
    /// The span that the command belongs to.
    span: Option<Box<SpanContext>>,
}

#[derive(Debug)]
enum Target {
    Oneshot(oneshot::Sender<Reply>),
    Connection { answers: Arc<Answers>, id: RequestId },
}

impl Completion {
    fn new(target: Target) -> Self {
        Self {
            target: Some(target),
            span: None,
        }
    }

    /// The same destination, for a command that belongs to `span`.
    #[must_use]
    pub fn beneath(mut self, span: Option<SpanContext>) -> Self {
        self.span = span.map(Box::new);
        self
    }

    /// The span that the command belongs to.
    pub(crate) fn span(&self) -> Option<SpanContext> {
        self.span.as_deref().copied()
    }

    /// Sends the result to a single waiting client.
    #[must_use]
    pub fn oneshot() -> (Self, oneshot::Receiver<Reply>) {
        let (sender, receiver) = oneshot::channel();
        (Self::new(Target::Oneshot(sender)), receiver)
    }

    /// Adds the result, marked with `id`, to those of a connection.
    #[must_use]
    pub fn connection(answers: &Arc<Answers>, id: RequestId) -> Self {
        let answers = Arc::clone(answers);
        Self::new(Target::Connection { answers, id })
    }

    /// Whether the result is for a connection.
    pub(crate) fn is_for_connection(&self) -> bool {
        matches!(self.target, Some(Target::Connection { .. }))
    }

    /// Sends the result.
    pub fn complete(mut self, reply: Reply) {
        self.send(reply);
    }

    fn send(&mut self, reply: Reply) {
        // The receiver may have been dropped.
        match self.target.take() {
            Some(Target::Oneshot(sender)) => drop(sender.send(reply)),
            Some(Target::Connection { answers, id }) => answers.add(id, reply),
            None => {}
        }
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        if self.target.is_some() {
            self.send(Err(ProposeError::Unknown("the node is stopping".to_owned())));
        }
    }
}
