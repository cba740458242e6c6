//! What the rules have refused in the last hour, on all nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_peer::Lane;
use banyan_peer::kinds::REFUSALS_REQUEST;
use banyan_security::{Occurrence, Refusal};
use bytes::Bytes;

use crate::Service;

const TIMEOUT: Duration = Duration::from_secs(2);

type Refusals = Vec<(Refusal, Occurrence)>;

impl Service {
    /// The refusals of all members, and the members that do not answer.
    pub async fn refusals(&self) -> (BTreeMap<Refusal, Occurrence>, Vec<u64>) {
        let members = self.0.replica.members();
        let ask = |node_id| async move { (node_id, self.refusals_of(node_id).await) };
        let answers = futures_util::future::join_all(members.iter().map(|member| ask(member.node_id))).await;
        let (mut all, mut silent) = (BTreeMap::new(), Vec::new());
        for (node_id, refusals) in answers {
            let Some(refusals) = refusals else {
                silent.push(node_id);
                continue;
            };
            for (refusal, occurrence) in refusals {
                let sum: &mut Occurrence = all.entry(refusal).or_default();
                sum.count += occurrence.count;
                sum.last = sum.last.max(occurrence.last);
            }
        }
        (all, silent)
    }

    async fn refusals_of(&self, node_id: u64) -> Option<Refusals> {
        if node_id == self.node_id() {
            return Some(self.authenticator().rules().refusals().recent());
        }
        let peers = &self.0.peers;
        let request = peers.request(node_id, Lane::Control, REFUSALS_REQUEST, Bytes::new(), TIMEOUT);
        serde_json::from_slice(&request.await.ok()?).ok()
    }

    pub(crate) fn answer_refusals(&self) -> Result<Bytes, String> {
        let refusals = serde_json::to_vec(&self.authenticator().rules().refusals().recent());
        refusals.map(Bytes::from).map_err(|error| error.to_string())
    }
}
