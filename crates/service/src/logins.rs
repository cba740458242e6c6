//! Exchanges refusals, the results of password checks and the answers of login services with the other members, and stores new hashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_consensus::Replica;
use banyan_core::command::{Operation, SecurityChange};
use banyan_peer::wire::WireError;
use banyan_peer::{Codec, Peers, Request, kinds};
use banyan_security::login_service::{AnswersCursor, AnswersPage, CallService};
use banyan_security::{Access, Authenticator, Occurrence, PasswordCacheCursor, Refusal};
use bytes::Bytes;
use futures_util::future::{join, join_all};
use tokio::time::MissedTickBehavior;

use crate::layers::Layers;
use crate::survey::survey;
use crate::writer::Writer;

/// Interval and time limit of the requests for password checks.
const PASSWORDS_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) const REFUSALS: Request<(), Refusals> = Request::new(kinds::REFUSALS, Codec::EMPTY, Codec::JSON);

/// The response is a page of the receiver's password cache, after the cursor.
pub(crate) const PASSWORD_CHECKS: Request<PasswordCacheCursor, Bytes> = Request::new(
    kinds::PASSWORD_CHECKS,
    Codec {
        encode: |cursor| cursor.encode(),
        decode: |body| PasswordCacheCursor::decode(body).ok_or_else(|| WireError::new("no cursor")),
    },
    Codec::RAW,
);

/// The response is `None` if the receiver shares no answers.
pub(crate) const LOGIN_ANSWERS: Request<AnswersCursor, Option<AnswersPage>> =
    Request::new(kinds::LOGIN_ANSWERS, Codec::JSON, Codec::JSON);

type Refusals = Vec<(Refusal, Occurrence)>;

/// The logins at all members.
pub struct Logins {
    replica: Arc<Replica>,
    peers: Peers,
    alarms: Alarms,
    writer: Writer,
    authenticator: Arc<Authenticator>,
}

impl Logins {
    pub(crate) fn new(layers: &Layers, authenticator: &Arc<Authenticator>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            alarms: layers.alarms.clone(),
            writer: Writer::new(layers),
            authenticator: Arc::clone(authenticator),
        }
    }

    /// The refusals of all members in the last hour, and the members that do not answer.
    pub async fn refusals(&self) -> (BTreeMap<Refusal, Occurrence>, Vec<u64>) {
        let here = || std::future::ready(self.authenticator.rules().refusals().recent());
        let survey = survey(&self.replica, &self.peers, || REFUSALS, &(), |_| true, here).await;
        let mut all = BTreeMap::new();
        for (refusal, occurrence) in survey.answers.into_iter().flatten() {
            let sum: &mut Occurrence = all.entry(refusal).or_default();
            sum.count += occurrence.count;
            sum.last = sum.last.max(occurrence.last);
        }
        (all, survey.silent)
    }

    /// Replaces the imported hashes of the users who log in at this node; never returns.
    pub(crate) async fn replace_imported_hashes(self: Arc<Self>) {
        loop {
            let change =
                SecurityChange::Rehash(self.authenticator.next_rehashes(|| self.replica.feature_level()).await);
            if let Err(error) = self.writer.write(&Access::free(), Operation::from(change)).await {
                tracing::info!(%error, "imported password hashes stay until their next login");
            }
        }
    }

    /// Lets logins use `call` from now on. The result raises the alarm while a service fails; it never returns.
    pub fn call_services(&self, call: CallService) -> impl Future<Output = ()> + use<> {
        let (call, services) = (Arc::new(call), self.authenticator.services().clone());
        let (alarms, node_id) = (self.alarms.clone(), self.replica.node_id());
        services.call_with(&call);
        async move {
            let _call = call;
            loop {
                tokio::time::sleep(PASSWORDS_INTERVAL).await;
                alarms.set(AlarmKind::LoginService, node_id, services.failures());
            }
        }
    }

    /// Copies the password checks and login answers of the other members, while there are users; never returns.
    pub(crate) async fn follow_password_checks(self: Arc<Self>) {
        let mut cursors: BTreeMap<u64, (PasswordCacheCursor, AnswersCursor)> = BTreeMap::new();
        let mut tick = tokio::time::interval(PASSWORDS_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            if !self.authenticator.shares_login_answers() {
                continue;
            }
            let members = self.replica.members();
            let others = members.iter().map(|member| member.node_id);
            cursors = others
                .filter(|id| *id != self.replica.node_id())
                .map(|id| (id, cursors.get(&id).copied().unwrap_or_default()))
                .collect();
            let copies = cursors.iter_mut().map(|(id, (checks, answers))| {
                join(self.copy_password_checks(*id, checks), self.copy_answers(*id, answers))
            });
            join_all(copies).await;
        }
    }

    async fn copy_answers(&self, node_id: u64, cursor: &mut AnswersCursor) {
        let services = self.authenticator.services();
        let mut has_more = services.are_in_use();
        while has_more
            && let Ok(Some(page)) = LOGIN_ANSWERS
                .send(&self.peers, node_id, cursor, PASSWORDS_INTERVAL)
                .await
        {
            (*cursor, has_more) = (page.next, page.has_more);
            services.learn(page);
        }
    }

    async fn copy_password_checks(&self, node_id: u64, cursor: &mut PasswordCacheCursor) {
        // After an error, the next round continues at `cursor`.
        while let Ok(page) = PASSWORD_CHECKS
            .send(&self.peers, node_id, cursor, PASSWORDS_INTERVAL)
            .await
            && let Some((next, has_more)) = self.authenticator.passwords().cache().learn(page)
        {
            *cursor = next;
            if !has_more {
                return;
            }
        }
    }
}
