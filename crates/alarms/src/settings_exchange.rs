//! The task that requests the [common settings](crate::common_settings) of the other members.

use std::time::Duration;

use banyan_peer::{Peers, SecretMatch};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::common_settings::{COMMON_SETTINGS, Reported, difference, discard_limits};
use crate::monitor::{INTERVAL, Watched};
use crate::{AlarmKind, Alarms};

/// Pause between two rounds once a majority has answered. Settings change only at a restart.
const PAUSE: Duration = Duration::from_secs(5);
/// Time limit for an answer, also of a distant member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn run(alarms: Alarms, Watched { replica, peers, .. }: Watched) {
    let (node_id, peers) = (replica.node_id(), &peers);
    let mut reported = Reported::from([(node_id, alarms.common_settings())]);
    let mut changes = replica.follow_members();
    loop {
        let members = changes.borrow_and_update().clone();
        reported.retain(|id, _| *id == node_id || members.iter().any(|member| member.node_id == *id));
        let voters = Vec::from_iter(
            members
                .iter()
                .filter(|member| member.voter)
                .map(|member| member.node_id),
        );
        let others = members.iter().map(|member| member.node_id).filter(|id| *id != node_id);
        let request = |id| async move { (id, COMMON_SETTINGS.send(peers, id, &(), REQUEST_TIMEOUT).await) };
        let mut answers = FuturesUnordered::from_iter(others.map(request));
        loop {
            replica.set_discard_limits(discard_limits(&reported, &voters));
            let Some((id, answer)) = answers.next().await else {
                break;
            };
            if let Ok(settings) = answer {
                reported.insert(id, settings);
            }
        }
        let ids = Vec::from_iter(members.iter().map(|member| member.node_id));
        let differences = [difference(&reported, node_id), secret_difference(peers, &ids)];
        let detail = differences
            .into_iter()
            .flatten()
            .reduce(|one, other| format!("{one}; {other}"));
        alarms.set(AlarmKind::SettingsDiffer, node_id, detail);
        let pause = discard_limits(&reported, &voters).map_or(INTERVAL / 4, |_| PAUSE);
        tokio::select! {
            biased;
            Ok(()) = changes.changed() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Names the `members` whose secret differs from that of this node, unless it has a majority on its side.
fn secret_difference(peers: &Peers, members: &[u64]) -> Option<String> {
    let others = members.iter().filter(|id| **id != peers.local());
    let compared = Vec::from_iter(others.filter_map(|id| Some((id, peers.secret_match(*id)?))));
    let differing = compared.iter().filter(|(_, secret)| *secret != SecretMatch::Same);
    let names = Vec::from_iter(differing.map(|(id, _)| format!("node {id}")));
    (2 * names.len() > compared.len()).then(|| {
        format!(
            "join_secret differs from that of {}, which prevents feature level 8, and from then on their connections",
            names.join(" and ")
        )
    })
}
