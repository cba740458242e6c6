//! `GET /v1/cluster/history`.

use std::time::Duration;

use banyan_api::history::ClusterHistory;
use banyan_testing::wait::until;

use super::support::Node;

#[test]
fn history_of_a_member_outlives_it() {
    let [first, _second, third] = Node::cluster();
    let samples_of = |id| {
        let history: ClusterHistory = serde_json::from_value(first.get("/v1/cluster/history").json()).unwrap();
        history
            .members
            .into_iter()
            .find(|member| member.id == id)
            .unwrap_or_default()
            .samples
    };
    let busy = until("a sample with writes", Duration::from_secs(60), || {
        third.put("t", "x");
        samples_of(3).pop().filter(|sample| sample.writes_per_s > Some(0.0))
    });
    assert!(
        busy.write_p99_us.is_some() && busy.log_fsync_p99_us.is_some(),
        "{busy:?}"
    );
    drop(third);
    until("a step without the member", Duration::from_secs(60), || {
        (samples_of(1).pop()?.at > samples_of(3).pop()?.at).then_some(())
    });
    assert!(samples_of(3).contains(&busy));
    first.get("/v1/cluster/nothing").is_problem(404, "route-not-found");
}
