//! Calls of login services: bounded, and equal ones joined.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use banyan_api::security::{LoginAnswer, LoginRequest};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::addressee::Addressee;
use super::answers::{Answer, Key};
use crate::LoginError;
use crate::keyed_semaphore::KeyedSemaphore;
use crate::password_cache::Fingerprint;

/// Number of calls that a node has under way for one issuer.
const CALLS_MAX: usize = 256;
/// Number of those for clients of one address.
const CALLS_PER_ADDRESS_MAX: usize = 64;
/// The longest wait for a turn.
const TURN_WAIT_MAX: Duration = Duration::from_secs(15);
/// After this time a call has failed, and no client waits for it.
const CALL_TIME_MAX: Duration = Duration::from_secs(5);
/// A call for a known client stays open for this long after that: a refusal still ends the client's access.
const LATE_TIME_MAX: Duration = Duration::from_secs(55);

/// The response of a login service: `None` if it refuses the login. The error is a text for operators, without the password.
pub type ServiceResponse = Result<Option<LoginAnswer>, String>;

/// Posts a login to a URL, with the setting `proxy` of its issuer. The caller limits the time.
pub type CallService = Box<dyn Fn(String, bool, LoginRequest) -> BoxFuture<'static, ServiceResponse> + Send + Sync>;

pub(super) type Outcome = Result<Arc<Answer>, LoginError>;
type Running = BTreeMap<(Key, Fingerprint, IpAddr), Shared<BoxFuture<'static, Outcome>>>;

pub(super) struct Calls {
    /// Weak, because the function holds the node's service.
    pub(super) call: OnceLock<Weak<CallService>>,
    by_address: KeyedSemaphore<(Arc<str>, IpAddr)>,
    by_issuer: KeyedSemaphore<Arc<str>>,
    late: Arc<LateTurns>,
    running: Arc<Mutex<Running>>,
}

/// Late calls may have half of the turns, so that a service that has recovered is called at once.
struct LateTurns {
    by_address: KeyedSemaphore<(Arc<str>, IpAddr)>,
    by_issuer: KeyedSemaphore<Arc<str>>,
}

impl Calls {
    pub(super) fn new() -> Self {
        Self {
            call: OnceLock::new(),
            by_address: KeyedSemaphore::new(CALLS_PER_ADDRESS_MAX),
            by_issuer: KeyedSemaphore::new(CALLS_MAX),
            late: Arc::new(LateTurns {
                by_address: KeyedSemaphore::new(CALLS_PER_ADDRESS_MAX / 2),
                by_issuer: KeyedSemaphore::new(CALLS_MAX / 2),
            }),
            running: Arc::default(),
        }
    }

    /// Calls the service at once.
    pub(super) async fn post(&self, addressee: Addressee<'_>) -> ServiceResponse {
        let response = timeout(CALL_TIME_MAX, self.begin(addressee)).await;
        response.unwrap_or_else(|_| Err(no_answer()))
    }

    fn begin(&self, addressee: Addressee<'_>) -> BoxFuture<'static, ServiceResponse> {
        match self.call.get().and_then(Weak::upgrade) {
            Some(call) => call(
                addressee.service.url.clone(),
                addressee.issuer.uses_proxy,
                addressee.request(),
            ),
            None => std::future::ready(Err("the node is starting or stopping".to_owned())).boxed(),
        }
    }

    /// Calls the service in its turn, or joins an equal call. `record` gets the response of a new call even if the client has left.
    /// If the client `is_known`, it also gets an answer that follows the failure by time. `None` if there was no turn.
    pub(super) async fn join(
        &self,
        addressee: Addressee<'_>,
        is_known: bool,
        record: impl Fn(ServiceResponse) -> Outcome + Send + 'static,
    ) -> Option<Outcome> {
        let (issuer, address) = (addressee.name, addressee.login.address.to_canonical());
        let id = (addressee.key(), addressee.fingerprint(), address);
        let equal = self.running.lock().get(&id).cloned();
        if let Some(call) = equal {
            return Some(call.await);
        }
        let turns = async {
            let of_address = self.by_address.take((Arc::clone(issuer), address)).await;
            (of_address, self.by_issuer.take(Arc::clone(issuer)).await)
        };
        let turns = timeout(TURN_WAIT_MAX, turns).await.ok()?;
        let start = || {
            let (mut response, running) = (self.begin(addressee), Arc::clone(&self.running));
            let (late, issuer) = (Arc::clone(&self.late), Arc::clone(issuer));
            let (sender, outcome) = oneshot::channel();
            tokio::spawn(async move {
                let in_time = timeout(CALL_TIME_MAX, &mut response).await;
                let is_awaited = in_time.is_err() && is_known;
                let outcome = record(in_time.unwrap_or_else(|_| Err(no_answer())));
                running.lock().remove(&id);
                let _ = sender.send(outcome);
                if is_awaited
                    && let Some(_of_address) = late.by_address.take((Arc::clone(&issuer), address)).now_or_never()
                    && let Some(_of_issuer) = late.by_issuer.take(issuer).now_or_never()
                    && let Ok(Ok(answer)) = timeout(LATE_TIME_MAX, response).await
                {
                    let _ = record(Ok(answer));
                }
                drop(turns);
            });
            outcome
                .map(|ended| ended.unwrap_or(Err(LoginError::Unavailable)))
                .boxed()
                .shared()
        };
        let call = self.running.lock().entry(id).or_insert_with(start).clone();
        Some(call.await)
    }
}

fn no_answer() -> String {
    format!("no answer within {CALL_TIME_MAX:?}")
}
