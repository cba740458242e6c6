//! Restore and recovery in the directories that packages and containers provide, and after an interruption.
//!
//! As root, the programs run as another user, and also on a mount point if the machine permits one. Otherwise they run as the user of
//! the test, beneath a directory without write permission.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use banyan_testing::cluster::Cluster;
use banyan_testing::{OnDrop, banyanctl, programs, wait};
use rustix::process::geteuid;
use tempfile::TempDir;

use super::{TIMEOUT, snapshot_of_one_topic};

const NOBODY: u32 = 65_534;

/// A machine with a node's user, a snapshot, and the ports of one node.
struct Machine {
    root: TempDir,
    user: u32,
    cluster: Cluster,
    /// Run through their descriptors, because the user may have no access to the build directory.
    banyan: File,
    banyanctl: File,
}

impl Machine {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        set_mode(root.path(), 0o755);
        fs::write(root.path().join("snapshot"), snapshot_of_one_topic()).unwrap();
        set_mode(&root.path().join("snapshot"), 0o644);
        let own = geteuid().as_raw();
        // A user namespace may contain no other user.
        let can_switch = own == 0 && chown(root.path().join("snapshot"), None, Some(NOBODY)).is_ok();
        Self {
            root,
            user: if can_switch { NOBODY } else { own },
            cluster: Cluster::new(1, &[]),
            banyan: File::open(programs::banyan()).unwrap(),
            banyanctl: File::open(banyanctl::program()).unwrap(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Creates a directory of the node's user that everybody may read, as `mkdir` does.
    fn directory(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(&path).unwrap();
        set_mode(&path, 0o755);
        chown(&path, Some(self.user), None).unwrap();
        path
    }

    fn command(&self, program: &File, user: u32) -> Command {
        if user == geteuid().as_raw() {
            let is_node = std::ptr::eq(program, &self.banyan);
            return Command::new(if is_node {
                programs::banyan()
            } else {
                banyanctl::program().into()
            });
        }
        let mut command = Command::new(format!("/proc/self/fd/{}", program.as_raw_fd()));
        command.uid(user).gid(user).current_dir("/");
        command
    }

    fn restore(&self, user: u32, dir: &Path, file: &Path) -> Command {
        let mut command = self.command(&self.banyanctl, user);
        let member = format!("--member={}@{}", self.cluster.id(0), self.cluster.peer(0));
        command.args([
            "snapshot",
            "restore",
            &member,
            &format!("--node-id={}", self.cluster.id(0)),
        ]);
        command.arg("--data-dir").arg(dir).arg(file);
        command
    }

    fn recover(&self, user: u32, dir: &Path, flag: &str) -> Command {
        let mut command = self.command(&self.banyanctl, user);
        command.args(["recover", flag, "--data-dir"]).arg(dir);
        command
    }

    fn node(&self, dir: &Path) -> Command {
        let (usual, usual_dir) = (self.cluster.command(0), self.cluster.data_dir(0));
        let mut command = self.command(&self.banyan, self.user);
        command.args(
            usual
                .get_args()
                .map(|word| if word == usual_dir { dir.as_os_str() } else { word }),
        );
        command
    }

    /// Runs the node on `dir`, checks the value of the topic `kept`, writes `next` to it, and kills the node.
    fn serve(&self, dir: &Path, expected: &str, next: &str) {
        let mut node = self
            .node(dir)
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let value = wait::until("the node serves", TIMEOUT, || {
            assert_eq!(node.try_wait().unwrap(), None, "the node has ended");
            self.cluster
                .get(0, "/v1/topics/kept")
                .filter(|(status, _)| *status < 500)
        });
        assert_eq!(value, (200, expected.to_owned()));
        ureq::put(self.cluster.url(0, "/v1/topics/kept")).send(next).unwrap();
        node.kill().unwrap();
        node.wait().unwrap();
    }

    /// Restores and recovers `dir` as `operator`, with a dry run before each, and runs the node after each.
    fn restore_and_recover(&self, operator: u32, dir: &Path) {
        let (snapshot, before) = (self.path("snapshot"), names(dir));
        run(self.restore(operator, dir, &snapshot).arg("--dry-run"), 0);
        assert_eq!(names(dir), before);
        run(&mut self.restore(operator, dir, &snapshot), 0);
        self.assert_private(dir);
        self.serve(dir, "saved", "written");
        fs::write(dir.join("of-a-later-version"), "").unwrap();
        chown(dir.join("of-a-later-version"), Some(self.user), None).unwrap();
        set_mode(&dir.join("of-a-later-version"), 0o600);
        run(&mut self.recover(operator, dir, "--dry-run"), 0);
        run(&mut self.recover(operator, dir, "--yes"), 0);
        assert!(former_data(dir).join("of-a-later-version").exists() && !dir.join("of-a-later-version").exists());
        self.serve(dir, "written", "again");
        self.assert_private(dir);
        assert!(before.iter().all(|name| dir.join(name).exists()));
    }

    fn assert_private(&self, path: &Path) {
        let metadata = fs::metadata(path).unwrap();
        assert_eq!((metadata.uid(), metadata.mode() & 0o077), (self.user, 0), "{path:?}");
        if metadata.is_dir() {
            let own = names(path).into_iter().filter(|name| name != "lost+found");
            own.for_each(|name| self.assert_private(&path.join(name)));
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        set_mode(self.root.path(), 0o755);
    }
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn names(dir: &Path) -> Vec<OsString> {
    let mut names: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    names.sort();
    names
}

fn former_data(dir: &Path) -> PathBuf {
    let mut names = names(dir);
    names.retain(|name| name.to_string_lossy().starts_with("before-recovery-"));
    assert_eq!(names.len(), 1, "{names:?}");
    dir.join(&names[0])
}

/// Checks the exit code, and returns the output.
#[track_caller]
fn run(command: &mut Command, code: i32) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {text}");
    text
}

#[test]
fn node_user_restores_and_recovers_through_a_link_in_a_directory_of_root() {
    let machine = Machine::new();
    let (disk, link) = (machine.directory("disk"), machine.path("link"));
    symlink("disk", &link).unwrap();
    set_mode(machine.root.path(), 0o555);
    machine.restore_and_recover(machine.user, &link);
    assert!(link.is_symlink() && disk.join("state").is_dir());
}

#[test]
fn node_user_restores_and_recovers_on_a_mount_point() {
    let machine = Machine::new();
    let dir = machine.directory("volume");
    let options = format!("mode=755,uid={}", machine.user);
    let mount = Command::new("mount")
        .args(["-t", "tmpfs", "-o", &options, "tmpfs"])
        .arg(&dir)
        .output();
    if !mount.is_ok_and(|mount| mount.status.success()) {
        println!("this machine permits no mount: testing a plain directory");
    }
    let _unmount = OnDrop(|| drop(Command::new("umount").arg("-l").arg(&dir).output()));
    fs::create_dir(dir.join("lost+found")).unwrap();
    set_mode(&dir.join("lost+found"), 0o700);
    set_mode(machine.root.path(), 0o555);
    machine.restore_and_recover(machine.user, &dir);
}

#[test]
fn recover_warns_of_a_diverged_state() {
    let machine = Machine::new();
    let (user, dir) = (machine.user, machine.directory("data"));
    run(&mut machine.restore(user, &dir, &machine.path("snapshot")), 0);
    assert!(!run(&mut machine.recover(user, &dir, "--dry-run"), 0).contains("differed"));
    fs::write(dir.join("diverged"), "another digest at index 7\n").unwrap();
    let text = run(&mut machine.recover(user, &dir, "--dry-run"), 0);
    assert!(text.contains("differed") && text.contains("at index 7"), "{text}");
}

#[test]
fn root_leaves_only_files_of_the_node_user() {
    let machine = Machine::new();
    set_mode(&machine.path("snapshot"), 0o600);
    machine.restore_and_recover(geteuid().as_raw(), &machine.directory("data"));
}

#[test]
fn dry_run_refuses_the_places_in_which_the_command_fails() {
    let machine = Machine::new();
    let (user, snapshot) = (machine.user, machine.path("snapshot"));
    let (used, locked) = (machine.directory("used"), machine.directory("locked"));
    run(&mut machine.restore(user, &used, &snapshot), 0);
    symlink("unmounted/disk", machine.path("link")).unwrap();
    let mut cases = vec![
        ("used", "is not empty"),
        ("link", "does not exist"),
        ("snapshot", "is a file"),
    ];
    // Permissions do not bind root.
    if user != 0 {
        cases.extend([("missing", "install -d"), ("locked", "cannot write")]);
        for dir in [machine.root.path(), &locked, &used] {
            set_mode(dir, 0o555);
        }
        let refusal = run(&mut machine.recover(user, &used, "--dry-run"), 2);
        assert!(refusal.contains("cannot write"), "{refusal}");
        set_mode(&used, 0o700);
    }
    for (name, reason) in cases {
        let refusal = run(
            machine.restore(user, &machine.path(name), &snapshot).arg("--dry-run"),
            2,
        );
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn node_refuses_a_killed_restore_until_it_is_repeated() {
    let machine = Machine::new();
    let (user, dir) = (geteuid().as_raw(), machine.directory("data"));
    let mut restore = machine.restore(user, &dir, Path::new("/dev/stdin"));
    let mut restore = restore.stdin(Stdio::piped()).spawn().unwrap();
    let (snapshot, mut input) = (snapshot_of_one_topic(), restore.stdin.take().unwrap());
    input.write_all(&snapshot[..snapshot.len() - 1]).unwrap();
    wait::until("the restore writes", TIMEOUT, || {
        assert_eq!(restore.try_wait().unwrap(), None, "the restore has ended");
        dir.join("unfinished/state/version").exists().then_some(())
    });
    restore.kill().unwrap();
    restore.wait().unwrap();
    let refusal = run(&mut machine.node(&dir), 3);
    assert!(refusal.contains("repeat `banyanctl snapshot restore`"), "{refusal}");
    // The volume of a container may be the only place for the snapshot.
    fs::write(dir.join("backup"), snapshot).unwrap();
    run(&mut machine.restore(user, &dir, &dir.join("backup")), 0);
    machine.serve(&dir, "saved", "written");
}

/// Takes a recovery back to each of its renames, and repeats the command.
#[test]
fn recovery_continues_after_each_rename() {
    let machine = Machine::new();
    let (user, dir) = (machine.user, machine.directory("data"));
    run(&mut machine.restore(user, &dir, &machine.path("snapshot")), 0);
    machine.serve(&dir, "saved", "written");
    run(&mut machine.recover(user, &dir, "--yes"), 0);
    let former = former_data(&dir);
    let name = former.file_name().unwrap().to_str().unwrap();
    let contents = || [&dir, &former].map(|dir| (names(dir), fs::read(dir.join("cluster-id")).unwrap()));
    let complete = contents();
    let (mut new, mut old) = (names(&dir), names(&former));
    new.retain(|file| file != "node-id" && file != "lock" && file != name);
    old.retain(|file| file != "node-id");
    for undone in 0..=new.len() + old.len() {
        let unfinished = machine.directory("data/unfinished");
        let new_moves = new.iter().rev().map(|file| (dir.join(file), unfinished.join(file)));
        let old_moves = old.iter().rev().map(|file| (former.join(file), dir.join(file)));
        fs::rename(dir.join("node-id"), unfinished.join("node-id")).unwrap();
        for (from, to) in new_moves.chain(old_moves).take(undone) {
            fs::rename(from, to).unwrap();
        }
        let direction = if undone > new.len() { "out" } else { "in" };
        fs::write(dir.join("node-id"), format!("unfinished recovery {direction} {name}\n")).unwrap();
        chown(dir.join("node-id"), Some(user), None).unwrap();
        let refusal = run(&mut machine.node(&dir), 3);
        assert!(refusal.contains("complete it with `banyanctl recover"), "{refusal}");
        assert!(run(&mut machine.recover(user, &dir, "--dry-run"), 0).contains("interrupted"));
        run(&mut machine.recover(user, &dir, "--yes"), 0);
        assert_eq!(contents(), complete, "{undone} renames undone");
    }
    machine.serve(&dir, "written", "again");
    assert!(run(&mut machine.recover(user, &former, "--dry-run"), 0).contains("topics 1"));
}
