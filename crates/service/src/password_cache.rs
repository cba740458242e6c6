//! The exchange of verdicts on passwords between nodes.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use banyan_peer::Lane;
use banyan_peer::kinds::VERDICTS_REQUEST;
use banyan_security::PasswordCacheCursor;
use bytes::Bytes;
use tokio::time::MissedTickBehavior;

use crate::{Inner, Service};

const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    pub(crate) fn answer_verdicts(&self, mut body: Bytes) -> Result<Bytes, String> {
        let cursor = PasswordCacheCursor::decode(&mut body).ok_or("the request has no cursor")?;
        Ok(self.authenticator().verdicts_after(cursor).unwrap_or_default())
    }

    /// Learns what the member has found out since `cursor`.
    async fn learn_verdicts(&self, node_id: u64, cursor: &mut PasswordCacheCursor) {
        loop {
            let request = (self.0.peers).request(node_id, Lane::Control, VERDICTS_REQUEST, cursor.encode(), TIMEOUT);
            // A member that does not answer is asked again.
            let Ok(page) = request.await else { return };
            let Some((next, has_more)) = self.authenticator().learn_verdicts(page) else {
                return;
            };
            *cursor = next;
            if !has_more {
                return;
            }
        }
    }
}

/// Asks the other members each second, while there are users.
pub(crate) async fn learn_from_members(service: Weak<Inner>) {
    let mut cursors: BTreeMap<u64, PasswordCacheCursor> = BTreeMap::new();
    let mut tick = tokio::time::interval(INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let Some(service) = service.upgrade().map(Service) else {
            return;
        };
        if !service.authenticator().shares_verdicts() {
            continue;
        }
        let members = service.0.replica.members();
        let others = members.iter().map(|member| member.node_id);
        cursors = others
            .filter(|id| *id != service.node_id())
            .map(|id| (id, cursors.get(&id).copied().unwrap_or_default()))
            .collect();
        let asked = cursors
            .iter_mut()
            .map(|(id, cursor)| service.learn_verdicts(*id, cursor));
        futures_util::future::join_all(asked).await;
    }
}
