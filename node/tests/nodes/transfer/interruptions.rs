//! Export and import continue after the loss of the program or of a node.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use banyan_testing::cluster::Cluster;
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait;

use super::support::{Running, assert_contains, numbered, records, run};

fn wait_for_file(path: &str) {
    wait::until(path, READY_TIMEOUT, || Path::new(path).exists().then_some(()));
}

#[test]
fn killed_import_resumes() {
    let (cluster, folder) = (Cluster::start(1, &[]), tempfile::tempdir().unwrap());
    let file = folder.path().join("values").display().to_string();
    fs::write(&file, numbered(1_000)).unwrap();
    let import = Running::start(&cluster, &format!("import {file} --overwrite --rate 20"));
    wait_for_file(&format!("{file}.import-progress"));
    drop(import);
    run(&cluster, "put n/0000/a later", "", 0);
    assert_contains(
        &run(&cluster, &format!("import {file} --resume"), "", 2).stderr,
        "differs",
    );
    let resumed = run(&cluster, &format!("import {file} --overwrite --resume"), "", 0);
    assert_contains(&resumed.stdout, "1,000 imported");
    let records = records(&cluster, 0);
    assert_eq!((records.len(), records[0]["payload"].as_str()), (1_000, Some("later")));
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
}

#[test]
fn killed_export_resumes_without_its_cursor() {
    let (cluster, folder) = (Cluster::start(1, &[]), tempfile::tempdir().unwrap());
    let file = folder.path().join("values").display().to_string();
    run(&cluster, "import", &numbered(1_000), 0);
    let expected = run(&cluster, "export --filter n/+/a", "", 0).stdout;
    assert_eq!(expected.lines().count(), 501);
    let export = Running::start(&cluster, &format!("export {file} --filter n/+/a --rate 10"));
    wait_for_file(&format!("{file}.export-progress"));
    drop(export);
    let partial = format!("{file}.partial");
    for private in [&partial, &format!("{file}.export-progress")] {
        assert_eq!(fs::metadata(private).unwrap().mode() & 0o077, 0, "{private}");
    }
    fs::write(&partial, fs::read_to_string(&partial).unwrap() + "{\"topic\":\"torn").unwrap();
    cluster.restart(0);
    run(&cluster, "put n/0000/a later", "", 0);
    run(&cluster, &format!("export {file} --resume"), "", 2);
    let resume = format!("export {file} --filter n/+/a --resume");
    assert_contains(&run(&Cluster::start(1, &[]), &resume, "", 2).stderr, "differs");
    let resumed = run(&cluster, &resume, "", 0);
    assert_contains(&resumed.stderr, "watch --since");
    assert_eq!(fs::read_to_string(&file).unwrap(), expected);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    assert_contains(&run(&cluster, &format!("export {file}"), "", 2).stderr, "--overwrite");
}

#[test]
fn import_and_export_survive_the_loss_of_their_node() {
    let (cluster, folder) = (Cluster::start(3, &[]), tempfile::tempdir().unwrap());
    let file = folder.path().join("values").display().to_string();
    fs::write(&file, numbered(2_000)).unwrap();
    for verb in ["import", "export"] {
        cluster.start_all();
        let mut running = Running::start(&cluster, &format!("{verb} {file} --overwrite --rate 500"));
        wait_for_file(&format!("{file}.{verb}-progress"));
        cluster.kill(0);
        assert!(running.0.wait().unwrap().success(), "{verb}");
    }
    assert_eq!(records(&cluster, 1).len(), 2_000);
    assert_eq!(
        fs::read_to_string(&file).unwrap(),
        run(&cluster, "export", "", 0).stdout
    );
}
