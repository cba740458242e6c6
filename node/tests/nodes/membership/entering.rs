//! Joining: which nodes are accepted, and address changes.

use banyan_testing::banyanctl;

use super::*;
use crate::listeners::certificates::{Authority, CLIENT, SERVER};

/// The state that it has meanwhile lacks the access rules too.
#[test]
fn a_joining_node_shows_only_its_status_until_it_has_the_state() {
    let cluster = Cluster::growing(2, 1, &[SMALL_FILES, &[("catch_up_rate_max", "1 MiB")]].concat());
    cluster.start_node(0);
    let mut topics = 0;
    wait::until("purged log", READY_TIMEOUT, || {
        topics += 1;
        ureq::put(cluster.url(0, &format!("/v1/topics/{topics}")))
            .send("x".repeat(500_000))
            .unwrap();
        // The snapshot takes several seconds.
        cluster.member(0)?.purged_index.filter(|index| *index >= 16)
    });
    start_new(
        &cluster,
        1,
        &banyanctl::ok(&cluster, &[0], "member add --learner --no-wait"),
    );
    let status = wait::until("answer of the new node", READY_TIMEOUT, || {
        assert_eq!(cluster.get(1, "/metrics")?.0, 200);
        let (status, _) = cluster.get(1, &format!("/v1/topics/{topics}?consistency=local"))?;
        (status != 503).then_some(status)
    });
    assert_eq!(status, 200);
}

#[test]
fn refused_join_reports_the_reason() {
    let cluster = Cluster::growing(4, 1, &[]);
    cluster.start_node(0);
    let other = Cluster::start(1, &[]);
    let asked = &[0];

    println!("# a token is good for one node\n");
    let added = banyanctl::ok(&cluster, asked, "member add --learner --no-wait");
    start_new(&cluster, 1, &added);
    wait_for_role(&cluster, 0, 1, "learner");
    start_new(&cluster, 2, &added);
    let (code, said) = end_of(&cluster, 2);
    println!("{said}\n");
    assert_eq!(code, Some(REFUSED));
    assert!(said.contains("node 2 has already used this join token"), "{said}");

    println!("# a token of another cluster, and one that has expired\n");
    let foreign = banyanctl::ok(&other, &[0], "member add --no-wait");
    let mut settings = entry(&foreign);
    settings[0].1 = cluster.peer(0).to_string();
    let settings: Vec<(&str, &str)> = settings
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    cluster.spawn_with(2, &settings);
    let (code, said) = end_of(&cluster, 2);
    println!("{said}\n");
    assert_eq!(code, Some(REFUSED));
    assert!(said.contains("the node belongs to another cluster"), "{said}");
    let short = banyanctl::ok(&cluster, asked, "member add --expires 1 --no-wait");
    wait::until("expired token", READY_TIMEOUT, || {
        let list = banyanctl::run_quietly(&cluster, asked, "member list -o json");
        list.stdout.contains("\"tokens\": []").then_some(())
    });
    start_new(&cluster, 2, &short);
    let (code, said) = end_of(&cluster, 2);
    println!("{said}\n");
    assert_eq!(code, Some(REFUSED));
    assert!(said.contains("expired"), "{said}");

    println!("# a second start ignores how the node entered, with the token of another cluster it is refused\n");
    cluster.stop(1);
    cluster.spawn(1);
    cluster.wait_until_ready(1);
    cluster.stop(1);
    cluster.spawn_with(1, &settings);
    let (code, said) = end_of(&cluster, 1);
    println!("{said}\n");
    assert_eq!(code, Some(2));
    assert!(said.contains("give this node an empty data directory"), "{said}");

    println!("# a node that lost its data does not come back under its id\n");
    std::fs::remove_dir_all(cluster.data_dir(1)).expect("its data");
    let again = banyanctl::ok(&cluster, asked, "member add --no-wait");
    start_new(&cluster, 1, &again);
    let (code, said) = end_of(&cluster, 1);
    println!("{said}\n");
    assert_eq!(code, Some(REFUSED));
    assert!(
        said.contains("node 2 is a member already, with another data directory"),
        "{said}"
    );

    println!("# nor does one that was removed\n");
    banyanctl::ok(&cluster, asked, "member remove 2");
    start_new(&cluster, 1, &again);
    let (code, said) = end_of(&cluster, 1);
    println!("{said}\n");
    assert_eq!(code, Some(REFUSED));
    assert!(said.contains("ids are never reused"), "{said}");

    println!("# the last voter stays\n");
    // The removal is recorded as complete shortly after the node has left.
    wait::until("the previous change done", READY_TIMEOUT, || {
        let ran = banyanctl::run_quietly(&cluster, asked, "member remove 1 --dry-run");
        (!ran.stderr.contains("one change at a time")).then_some(())
    });
    let ran = banyanctl::run(&cluster, asked, "member remove 1");
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("the last voter"), "{}", ran.stderr);
    let ran = banyanctl::run(&cluster, asked, "member promote 9");
    assert_eq!(ran.code, 3);
}

/// A founding node without its data would not remember its vote.
#[test]
fn founding_node_with_lost_data_does_not_found_a_new_cluster() {
    let cluster = Cluster::start(3, &[]);
    let lost = (0..3)
        .find(|index| *index != cluster.wait_for_leader())
        .expect("a follower");
    cluster.kill(lost);
    std::fs::remove_dir_all(cluster.data_dir(lost)).expect("its data");
    // A member that does not answer the founding node within a second is ignored.
    let others = cluster.indexes().filter(|index| *index != lost);
    others.for_each(|index| cluster.wait_until_ready(index));
    cluster.spawn(lost);
    let (code, said) = end_of(&cluster, lost);
    println!("{said}");
    assert_eq!(code, Some(REFUSED));
    assert!(said.contains("was a member, but its data directory is empty"), "{said}");
}

/// With one token the new node replaces the dead one as a voter, under mutual TLS, where connections without a node
/// certificate are refused.
#[test]
fn dead_node_is_replaced_using_token_with_peer_tls() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new("nodes");
    let files = authority.issue("node", &[SERVER, CLIENT]).write(dir.path());
    let text = |path: &std::path::Path| path.display().to_string();
    let certificates = [
        ("peer_certificate", text(&files.certificate)),
        ("peer_key", text(&files.key)),
        ("peer_ca", text(&authority.write(dir.path(), "ca.pem"))),
    ];
    let settings = certificates.each_ref().map(|(key, value)| (*key, value.as_str()));
    let cluster = Cluster::growing(4, 3, &settings);
    (0..3).for_each(|index| cluster.spawn(index));
    (0..3).for_each(|index| cluster.wait_until_ready(index));
    let dies = leader(&cluster, 0);
    let asked: Vec<usize> = (0..3).filter(|index| *index != dies).collect();
    cluster.kill(dies);

    let added = banyanctl::ok(
        &cluster,
        &asked,
        &format!("member add --replace {} --no-wait", cluster.id(dies)),
    );
    start_new(&cluster, 3, &added);
    wait_for_role(&cluster, asked[0], 3, "voter");
    wait::until("members without the dead one", READY_TIMEOUT, || {
        let members = members(&cluster, asked[0]);
        (members.len() == 3 && members.iter().all(|member| member.id != cluster.id(dies))).then_some(())
    });
    println!("# the dead node comes back\n");
    cluster.spawn(dies);
    assert_removed(&cluster, dies);
    cluster.wait_until_ready(3);
}

/// A node that restarts with another address updates it in the membership.
#[test]
fn node_can_change_its_address() {
    let cluster = Cluster::start(3, &[]);
    let new_port = banyan_testing::ports::ReservedPort::new();
    let address = format!("127.0.0.1:{}", new_port.number());
    let moving = (0..3)
        .find(|index| *index != cluster.wait_for_leader())
        .expect("a follower");
    cluster.stop(moving);
    cluster.spawn_moved(moving, &address);
    cluster.wait_until_ready(moving);
    wait::until("new address in the membership", READY_TIMEOUT, || {
        let members = members(&cluster, (moving + 1) % 3);
        members
            .iter()
            .any(|member| member.peer_address == address)
            .then_some(())
    });
    cluster.wait_until_equal();
}

#[test]
fn nodes_without_an_id_get_the_lowest_that_was_never_used() {
    let cluster = Cluster::growing(4, 1, &[]);
    cluster.start_node(0);
    let add = || entry(&banyanctl::ok(&cluster, &[0], "member add --learner --no-wait"));
    let join = |index: usize, entry: &[(String, String)]| {
        let settings: Vec<_> = entry
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .collect();
        cluster.spawn_without_id(index, &settings);
    };
    let id_of = |index: usize| {
        cluster.wait_until_ready(index);
        cluster.status(index).expect("a status").node_id
    };
    join(1, &add());
    assert_eq!(id_of(1), 2);
    banyanctl::ok(&cluster, &[0], "member remove 2");

    // Two at the same time.
    let entries = [add(), add()];
    (2..4).for_each(|index| join(index, &entries[index - 2]));
    let ids = [id_of(2), id_of(3)];
    assert!(ids == [3, 4] || ids == [4, 3], "{ids:?}");
    cluster.kill(2);
    join(2, &[]);
    assert_eq!(id_of(2), ids[0]);
}

/// The settings of the Debian package: one node founds the cluster, and `members` never lists the others.
#[test]
fn only_founder_of_a_grown_cluster_founds_no_second_one() {
    let cluster = Cluster::growing(2, 1, &[("bootstrap_wait_ms", "3000")]);
    cluster.start_node(0);
    start_new(&cluster, 1, &banyanctl::ok(&cluster, &[0], "member add --no-wait"));
    // The new node contacts the founder only if it has received the membership itself.
    wait_for_role(&cluster, 1, 1, "voter");
    wait::until("the advice to the founder", READY_TIMEOUT, || {
        cluster
            .log(0)
            .contains("remove `bootstrap` and `members`")
            .then_some(())
    });
    cluster.kill(0);
    std::fs::remove_dir_all(cluster.data_dir(0)).expect("its data");
    cluster.spawn(0);
    wait_for_claim(&cluster);
    // As for a recovery.
    cluster.kill_all();
    cluster.spawn(0);
    wait_for_claim(&cluster);
}

fn wait_for_claim(cluster: &Cluster) {
    wait::until("the reason to wait", READY_TIMEOUT, || {
        let (status, body) = cluster.get(0, "/health/ready")?;
        assert_eq!(status, 503, "a second cluster is ready");
        body.contains("node 2, which `members` does not list").then_some(())
    });
}
