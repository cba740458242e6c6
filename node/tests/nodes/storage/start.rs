//! Starts on data directories in an unusual state: an interrupted first start is completed, and an unusable directory
//! is refused with the cause and the remedy.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use banyan_testing::cluster::Cluster;

/// Exit code of a node that cannot use its storage.
const STORAGE: i32 = 3;
/// An unprivileged user: `nobody`.
const NOBODY: u32 = 65534;

#[test]
fn partially_created_store_is_recreated() {
    let cluster = Cluster::new(1, &[]);
    let state = cluster.data_dir(0).join("state");
    fs::create_dir_all(&state).expect("a directory");
    let journal = File::create(state.join("0.jnl")).expect("a file");
    journal.set_len(64 * 1024 * 1024).expect("its length");
    cluster.start_all();
}

/// The node is killed as soon as one more file exists than before, and restarted, until it is ready.
#[test]
fn first_start_recovers_from_a_kill_at_any_file() {
    let cluster = Cluster::new(1, &[]);
    let data_dir = cluster.data_dir(0);
    let (mut starts, mut most) = (0, 0);
    loop {
        starts += 1;
        cluster.spawn(0);
        let mut asked_at = Instant::now();
        let is_ready = loop {
            cluster.assert_running(0);
            let files = files_in(&data_dir);
            if files > most {
                most = files;
                break false;
            }
            // Rarely: in between, the files are polled as often as possible.
            if asked_at.elapsed() > Duration::from_millis(50) {
                asked_at = Instant::now();
                if cluster.get(0, "/health/ready").is_some_and(|(status, _)| status == 200) {
                    break true;
                }
            }
        };
        cluster.kill(0);
        if is_ready {
            break;
        }
    }
    println!("ready after {starts} starts, with {most} files");
    assert!(starts > 1, "it was never killed");
    cluster.start_all();
}

/// Files and directories below `directory`, except those being written under a temporary name.
fn files_in(directory: &Path) -> usize {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let count = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => 1 + files_in(&entry.path()),
        Ok(_) if !entry.file_name().to_string_lossy().contains(".new") => 1,
        _ => 0,
    };
    entries.map(count).sum()
}

#[test]
fn data_directory_of_another_user_is_refused() {
    let cluster = Cluster::new(1, &[]);
    cluster.start_all();
    assert!(cluster.stop(0).success());
    let data_dir = cluster.data_dir(0);
    let mut command = cluster.command(0);
    // Root may write everywhere, so the node runs as another user then.
    let user = rustix::process::geteuid();
    let needed = match user.is_root() {
        true => {
            let parent = data_dir.parent().expect("a directory");
            fs::set_permissions(parent, fs::Permissions::from_mode(0o755)).expect("rights");
            command.uid(NOBODY).gid(NOBODY);
            NOBODY
        }
        false => {
            fs::set_permissions(data_dir.join("lock"), fs::Permissions::from_mode(0o400)).expect("rights");
            user.as_raw()
        }
    };
    let said = refused(&mut command);
    let remedy = format!("chown -R {needed} {}", data_dir.display());
    assert!(said.contains("Permission denied") && said.contains(&remedy), "{said}");

    if user.is_root() {
        // The command in the message solves the problem.
        let (program, arguments) = remedy.split_once(' ').expect("a command");
        let status = Command::new(program).args(arguments.split(' ')).status();
        assert!(status.expect("chown runs").success());
        // The node stops right after its start, because its standard input is closed.
        let started = cluster.command(0).uid(NOBODY).gid(NOBODY).stdin(Stdio::null()).output();
        let started = started.expect("the program runs");
        assert!(started.status.success(), "{}", last_line(&started));
    }
}

#[test]
fn low_open_file_limit_is_reported() {
    let cluster = Cluster::new(1, &[]);
    cluster.start_all();
    assert!(cluster.stop(0).success());
    let mut met_by_store = 0;
    for limit in 10..100 {
        let node = cluster.command(0);
        let output = Command::new("sh")
            .args(["-c", &format!("ulimit -n {limit}; exec \"$0\" \"$@\"")])
            .arg(node.get_program())
            .args(node.get_args())
            .stdin(Stdio::null()) // the node stops by itself, perhaps before it has started
            .output()
            .expect("a shell");
        match output.status.success() {
            true if met_by_store > 0 => break,
            true => continue,
            false => {}
        }
        let said = last_line(&output);
        assert!(!said.contains("damaged") && !said.contains("aside"), "{limit}: {said}");
        if said.contains("state store") {
            println!("{limit}: {said}");
            assert!(
                said.contains("Too many open files") && said.contains("LimitNOFILE="),
                "{said}"
            );
            met_by_store += 1;
        }
    }
    assert!(met_by_store > 0, "the store never reached the limit");
    cluster.start_all();
}

/// Runs the node, which exits by itself, and returns its last line.
fn refused(command: &mut Command) -> String {
    let output = command.output().expect("the program runs");
    let said = last_line(&output);
    println!("{said}");
    assert_eq!(output.status.code(), Some(STORAGE), "{said}");
    assert!(!said.contains("damaged") && !said.contains("aside"), "{said}");
    said
}

fn last_line(output: &Output) -> String {
    let said = String::from_utf8_lossy(&output.stderr);
    said.lines().last().unwrap_or_default().to_owned()
}
