//! Exchanges refusals, the results of password checks and the answers of login services with the other members, and stores new hashes
//! and successful checks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_consensus::Replica;
use banyan_core::command::{Operation, SecurityChange};
use banyan_peer::wire::WireError;
use banyan_peer::{Codec, Peers, Request, kinds};
use banyan_runtime::blocking;
use banyan_runtime::log_limit::LogLimit;
use banyan_security::login_service::{AnswersCursor, AnswersPage, CallService};
use banyan_security::{
    Access, Authenticator, Occurrence, PasswordCache, PasswordCacheCursor, PasswordFile, PasswordKey, Refusal,
};
use bytes::Bytes;
use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

use crate::cluster::survey::survey;
use crate::layers::Layers;
use crate::write::writer::Writer;

/// Interval and time limit of the requests for password checks.
const PASSWORDS_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which new password checks are written to their file.
const SAVE_INTERVAL: Duration = Duration::from_millis(200);
/// Interval at which the checks of former passwords are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(300);
/// Pause after the file could not be written.
const SAVE_RETRY: Duration = Duration::from_secs(10);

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
    /// Until the task that writes it begins.
    password_file: Mutex<Option<PasswordFile>>,
}

impl Logins {
    pub(crate) fn new(
        layers: &Layers,
        authenticator: &Arc<Authenticator>,
        data_dir: &Path,
        key_file: Option<&Path>,
    ) -> Self {
        let key = key_file.and_then(|path| {
            let warn = |error: &std::io::Error| {
                tracing::warn!(
                    file = %path.display(), %error,
                    "password_cache_key_file cannot be used; password checks stay in memory until the next start"
                );
            };
            PasswordKey::read(path).inspect_err(warn).ok()
        });
        let disk = Arc::clone(&layers.components.disk);
        let cache = authenticator.passwords().cache();
        let password_file = key.map(|key| PasswordFile::load(disk, data_dir, key, cache));
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            alarms: layers.alarms.clone(),
            writer: Writer::new(layers),
            authenticator: Arc::clone(authenticator),
            password_file: Mutex::new(password_file),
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

    /// Replaces the outdated hashes of the users who log in at this node.
    pub(crate) async fn replace_outdated_hashes(self: Arc<Self>) -> ! {
        loop {
            let change = SecurityChange::Rehash(self.authenticator.next_rehashes().await);
            if let Err(error) = self.writer.write(&Access::free(), Operation::from(change)).await {
                tracing::info!(%error, "outdated password hashes stay until their next login");
            }
        }
    }

    fn cache(&self) -> &PasswordCache {
        self.authenticator.passwords().cache()
    }

    /// Removes the checks of former passwords, and writes the others to their file if there is a key.
    pub(crate) async fn maintain_password_cache(self: Arc<Self>) -> ! {
        let mut file = self.password_file.lock().take();
        let log = LogLimit::fading();
        let interval = if file.is_some() { SAVE_INTERVAL } else { SWEEP_INTERVAL };
        let mut swept = Instant::now();
        loop {
            tokio::time::sleep(interval).await;
            if swept.elapsed() >= SWEEP_INTERVAL {
                swept = Instant::now();
                let this = Arc::clone(&self);
                let directory = self.authenticator.rules().directory();
                let has_removed = blocking::run_in_background(move || this.cache().sweep(&directory)).await;
                if has_removed && let Some(file) = &mut file {
                    file.invalidate();
                }
            }
            if let Some(mut behind) = file.take_if(|file| !file.is_current(self.cache())) {
                let this = Arc::clone(&self);
                let (saved, written) = blocking::run(move || (behind.save(this.cache()), behind)).await;
                file = Some(written);
                if let Err(error) = saved {
                    if log.pass().is_some() {
                        tracing::warn!(%error, "password cache cannot be written; logins after a restart will be slow");
                    }
                    tokio::time::sleep(SAVE_RETRY).await;
                }
            }
        }
    }

    /// Lets logins use `call` from now on. The result raises the alarm while a service fails.
    pub fn call_services(&self, call: CallService) -> impl Future<Output = !> + use<> {
        let call = Arc::new(call);
        let services = self.authenticator.services().clone();
        let rules = self.authenticator.rules().clone();
        let alarms = self.alarms.clone();
        let node_id = self.replica.node_id();
        let replica = Arc::clone(&self.replica);
        services.call_with(&call);
        async move {
            let _call = call;
            loop {
                tokio::time::sleep(PASSWORDS_INTERVAL).await;
                let lacks_secret = |name: &str| matches!(replica.snapshot().login_secret(name), Ok(None));
                alarms.set(AlarmKind::LoginService, node_id, services.failures(lacks_secret));
                let directory = rules.directory();
                let of_tenant = directory.default_login_tenant().filter(|_| replica.is_leader());
                let detail = of_tenant
                    .map(|(name, _)| format!("the issuer {name} has a tenant, and is the default login service"));
                alarms.set(AlarmKind::LoginDefault, node_id, detail);
            }
        }
    }

    /// Copies the password checks and login answers of the other members, while there are users.
    pub(crate) async fn follow_password_checks(self: Arc<Self>) -> ! {
        let mut cursors: BTreeMap<u64, (PasswordCacheCursor, AnswersCursor)> = BTreeMap::new();
        let mut tick = tokio::time::interval(PASSWORDS_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            if !self.cache().is_shared() || self.authenticator.rules().directory().revision() == 0 {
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
        let mut has_more = services.are_in_use() && self.authenticator.shares_login_answers();
        while has_more
            && let Ok(Some(page)) = LOGIN_ANSWERS
                .send(&self.peers, node_id, cursor, PASSWORDS_INTERVAL)
                .await
        {
            *cursor = page.next;
            has_more = page.has_more;
            services.learn(page);
        }
    }

    async fn copy_password_checks(&self, node_id: u64, cursor: &mut PasswordCacheCursor) {
        // After an error, the next round continues at `cursor`.
        while let Ok(page) = PASSWORD_CHECKS
            .send(&self.peers, node_id, cursor, PASSWORDS_INTERVAL)
            .await
            && let Some((next, has_more)) = self.cache().learn(page)
        {
            *cursor = next;
            if !has_more {
                return;
            }
        }
    }
}
