//! One subtree of a backup returns into a running cluster.

use banyan_testing::banyanctl;
use banyan_testing::cluster::Cluster;

#[test]
fn a_subtree_returns_and_nothing_else_changes() {
    let cluster = Cluster::start(1, &[]);
    let run = |line: &str| banyanctl::ok(&cluster, &[0], line);
    let file = cluster.nodes_file().with_extension("snapshot");
    let path = file.display();
    for line in [
        "put a/deleted 1 --content-type text/plain",
        "put a/changed 1",
        "put b 1",
        &format!("snapshot save {path}"),
    ] {
        run(line);
    }
    for line in ["delete a/deleted", "put a/changed 2", "put a/new 2", "put b 2"] {
        run(line);
    }
    let values = || {
        ["a/deleted", "a/changed", "a/new", "b"].map(|topic| cluster.get(0, &format!("/v1/topics/{topic}")).unwrap().1)
    };
    let refused = banyanctl::run(&cluster, &[0], &format!("import {path}"));
    assert!(refused.code == 2 && refused.stderr.contains("--filter"), "{refused:?}");
    run(&format!("import {path} --filter a/# --overwrite"));
    assert_eq!(values(), ["1", "1", "2", "2"]);
    assert!(
        cluster
            .get(0, "/v1/topics/a/deleted?view=record")
            .unwrap()
            .1
            .contains("text/plain")
    );

    let bytes = std::fs::read(&file).unwrap();
    std::fs::write(&file, &bytes[..bytes.len() - 9]).unwrap();
    let cut = banyanctl::run(&cluster, &[0], &format!("import {path} --filter a/#"));
    assert!(cut.code == 1 && cut.stderr.contains("is truncated"), "{cut:?}");
}
