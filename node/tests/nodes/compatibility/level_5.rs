//! What data directories hold from feature level 5 on: a sink with a waiting message, the policy of a group, and limits of a role.

use banyan_testing::cluster::Cluster;

use super::level_3::read;
use super::level_4::wait_for_names;
use super::releases::Release;

pub(super) fn write(release: &Release, cluster: &Cluster) {
    // It is paused, so it never connects.
    let sink = r#"{"filters":["meters/#"],"to":"http://127.0.0.1:1/hook","paused":true}"#;
    ureq::put(cluster.url(0, "/v1/sinks/archive"))
        .send(sink)
        .expect("a sink");
    let role = r#"{"rules":["allow write meters/#"]}"#;
    ureq::put(cluster.url(0, "/v1/security/roles/meter"))
        .send(role)
        .expect("a role");
    for line in [
        "put meters/1 17",
        "group set fitters --key-levels 2 --max-deliveries 5",
        "role limit meter --sessions 7",
    ] {
        release.ok(cluster, line);
    }
    wait_for_names(cluster);
}

pub(super) fn check(cluster: &Cluster, level: u16) {
    let sink = read(cluster, "/v1/sinks/archive");
    assert_eq!(sink["filters"][0], "meters/#");
    assert_eq!(sink["state"], "paused");
    assert_eq!(sink["waiting"], 1);
    // The settings that equal the defaults of version 0.4.
    let policy = &read(cluster, "/v1/groups/fitters")["policy"];
    assert_eq!(
        [policy["idle_timeout_s"] == 0, policy["shared"] == true],
        [level == 5; 2]
    );
    assert_eq!(read(cluster, "/v1/groups")["policies"]["fitters"]["max_deliveries"], 5);
    assert_eq!(read(cluster, "/v1/security/roles/meter")["limits"]["sessions"], 7);
}
