//! Requests that are safe to repeat: after a failure they are sent to the next node, also if the outcome is unknown.

use std::time::{Duration, Instant};

use banyan_api::problem::{Problem, ProblemKind};
use serde::de::DeserializeOwned;

use super::{Call, Client, answer, not_answered};
use crate::complain;
use crate::error::CliError;

/// Time for which one request is repeated: longer than an election or a restart, shorter than an idempotency key lives.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause before a request is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Longest pause for the rate of the user, whose limit may be raised meanwhile.
const RATE_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The body of a successful answer, or a problem that a repetition would not change.
type Reply = Result<Vec<u8>, Problem>;

/// A client that uses one node until it fails.
pub(crate) struct Retrying<'a> {
    client: &'a Client,
    /// Number of failed attempts, which selects the endpoint.
    failures: usize,
    /// Whether any node was reached. Until then each endpoint is tried only once: the addresses may be wrong.
    has_connected: bool,
    was_slowed: bool,
    /// Whether a failed attempt may have taken effect.
    pub(crate) is_outcome_unknown: bool,
}

impl<'a> Retrying<'a> {
    /// Begins with the first endpoint of `client`.
    pub(crate) fn new(client: &'a Client) -> Self {
        Self {
            client,
            failures: 0,
            has_connected: false,
            was_slowed: false,
            is_outcome_unknown: false,
        }
    }

    /// Whether a repetition may succeed.
    pub(crate) fn is_transient(problem: &Problem) -> bool {
        use ProblemKind::{OutcomeUnknown, RequestTimeout, TooManyRequests, Unavailable};
        matches!(
            problem.kind(),
            Some(Unavailable | OutcomeUnknown | TooManyRequests | RequestTimeout)
        )
    }

    /// Sends `call` until a node gives a final answer.
    pub(crate) fn send(&mut self, call: &Call<'_>) -> Result<Reply, CliError> {
        self.repeat(|nodes| nodes.send_once(call))
    }

    /// As [`send`](Self::send), and parses the answer as JSON.
    pub(crate) fn fetch<T: DeserializeOwned>(&mut self, call: &Call<'_>) -> Result<T, CliError> {
        let body = self.send(call)??;
        Ok(serde_json::from_slice(&body)?)
    }

    /// Calls `attempt` with one node after the other while it returns [`CliError::Unavailable`].
    pub(crate) fn repeat<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Self) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let mut first_failure = None;
        loop {
            let reason = match attempt(self) {
                Err(CliError::Unavailable(reason)) => format!("{}: {reason}", self.endpoint()),
                other => return other,
            };
            self.failures += 1;
            if !self.has_connected {
                if self.failures >= self.client.endpoints.len() {
                    return Err(CliError::Unavailable(reason));
                }
                continue;
            }
            let since = first_failure.get_or_insert_with(|| {
                complain(&format_args!("{}; retrying", reason.trim_end_matches('.')));
                Instant::now()
            });
            if since.elapsed() >= RETRY_TIMEOUT {
                return Err(CliError::Unavailable(reason));
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }

    /// Sends `call` to the current node, as soon as the rate of the user permits. Every transient failure is [`CliError::Unavailable`].
    pub(crate) fn send_once(&mut self, call: &Call<'_>) -> Result<Reply, CliError> {
        loop {
            let reply = self.attempt(call)?;
            // Another node would permit more than the roles are meant to.
            let Some(wait_s) = reply.as_ref().err().and_then(|problem| problem.retry_after_s) else {
                return Ok(reply);
            };
            if !std::mem::replace(&mut self.was_slowed, true) {
                complain(&"the roles of this user limit its rate of writes; going on at that rate");
            }
            std::thread::sleep(Duration::from_secs(wait_s).min(RATE_PAUSE_MAX));
        }
    }

    fn attempt(&mut self, call: &Call<'_>) -> Result<Reply, CliError> {
        let response = match self.client.request(&self.client.agent, self.endpoint(), call)? {
            Ok(response) => response,
            Err(error) => {
                return Err(match not_answered(&error, &call.method) {
                    CliError::Failed(_) => self.outcome_unknown(error.to_string()),
                    other => other,
                });
            }
        };
        self.has_connected = true;
        let status = response.status();
        match answer(response) {
            Ok(Ok(answer)) => answer
                .into_bytes()
                .map(Ok)
                .map_err(|error| self.outcome_unknown(error.to_string())),
            Ok(Err(problem)) if Self::is_transient(&problem) && problem.retry_after_s.is_none() => {
                self.is_outcome_unknown |= problem.kind() == Some(ProblemKind::OutcomeUnknown);
                Err(CliError::Unavailable(CliError::from(problem).to_string()))
            }
            Ok(Err(problem)) => Ok(Err(problem)),
            // The answer of a load balancer that has lost its node.
            Err(_) if status.is_server_error() => Err(self.outcome_unknown(format!("answered {status}"))),
            Err(error) => Err(error),
        }
    }

    fn outcome_unknown(&mut self, reason: String) -> CliError {
        (self.has_connected, self.is_outcome_unknown) = (true, true);
        CliError::Unavailable(reason)
    }

    fn endpoint(&self) -> &str {
        &self.client.endpoints[self.failures % self.client.endpoints.len()]
    }
}
