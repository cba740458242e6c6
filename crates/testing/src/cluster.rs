//! Nodes as child processes that tests can start, stop, kill and query.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use banyan_api::cluster::{ClusterStatus, Member};
use rustix::process::Signal;
use tempfile::TempDir;

use super::launcher::{self, NodeSettings, Server};
use super::ports::ReservedPort;
use super::slow_link::SlowLink;
use super::{programs, wait};

/// Time for a node to become ready after its start, and for all nodes to reach the same state. Generous: debug builds
/// on busy machines.
pub const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for a node to end after SIGTERM.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for one HTTP answer.
const HTTP_TIMEOUT: Duration = Duration::from_secs(20);
/// Lines of each node's log that a failed test shows.
const LOG_LINES_SHOWN: usize = 60;

/// Settings that differ from the defaults: small files and a quick start, so that a cluster fits into a test.
const TEST_SETTINGS: &[(&str, &str)] = &[
    ("log_segment_bytes", "4 MiB"),
    ("log_keep_bytes", "16 MiB"),
    ("checkpoint_bytes", "2 MiB"),
    ("disk_reserve_bytes", "0"),
    ("bootstrap_wait_ms", "0"),
];

/// A cluster on this machine, in a directory of its own. Nodes are identified by index, from 0; their ids are index +
/// 1.
///
/// Its methods take `&self`, so that threads that write, subscribe and kill nodes can share it. When it is dropped, all
/// nodes are killed and the directory is removed; if a test failed, the end of every node's log is printed. With
/// `BANYAN_KEEP=1` the directory is kept.
#[derive(Debug)]
pub struct Cluster {
    dir: TempDir,
    nodes: Vec<Node>,
    /// Number of nodes that create the cluster; the others can join it.
    founders: usize,
    settings: BTreeMap<String, String>,
    /// The header `Authorization` of [`Self::get`].
    authorization: Mutex<Option<String>>,
}

#[derive(Debug)]
struct Node {
    mqtt: ReservedPort,
    http: ReservedPort,
    peer: ReservedPort,
    child: Mutex<Option<Server>>,
    /// The program, if it is not the one built with the test.
    program: Mutex<Option<PathBuf>>,
}

impl Cluster {
    /// `size` nodes, none started. `settings` are keys of the settings file and override those of the tests.
    pub fn new(size: usize, settings: &[(&str, &str)]) -> Self {
        Self::growing(size, size, settings)
    }

    /// `size` nodes, none started, of which the first `founders` create the cluster; the others are started with
    /// [`spawn_with`](Self::spawn_with) and the settings with which they join it.
    pub fn growing(size: usize, founders: usize, settings: &[(&str, &str)]) -> Self {
        let dir = tempfile::Builder::new()
            .prefix("cluster-")
            .tempdir_in(programs::temporary_folder())
            .expect("a directory for the cluster");
        let node = || Node {
            mqtt: ReservedPort::new(),
            http: ReservedPort::new(),
            peer: ReservedPort::new(),
            child: Mutex::new(None),
            program: Mutex::new(None),
        };
        let settings = TEST_SETTINGS
            .iter()
            .chain(settings)
            .map(|&(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        Self {
            dir,
            nodes: (0..size).map(|_| node()).collect(),
            founders,
            settings,
            authorization: Mutex::default(),
        }
    }

    /// `size` nodes, started and ready.
    pub fn start(size: usize, settings: &[(&str, &str)]) -> Self {
        let cluster = Self::new(size, settings);
        cluster.start_all();
        cluster
    }

    /// From now on, only the first `count` nodes start with `bootstrap` and `members`.
    pub fn set_founders(&mut self, count: usize) {
        self.founders = count;
    }

    /// Gives every node another peer address for its next start. Returns the former ports, which stay reserved.
    pub fn move_all(&mut self) -> Vec<ReservedPort> {
        self.nodes
            .iter_mut()
            .map(|node| std::mem::replace(&mut node.peer, ReservedPort::new()))
            .collect()
    }

    /// Number of nodes.
    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// The indexes of all nodes.
    pub fn indexes(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    /// Id of node `index`.
    pub fn id(&self, index: usize) -> u64 {
        index as u64 + 1
    }

    /// MQTT address of node `index`.
    pub fn mqtt(&self, index: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.nodes[index].mqtt.number()).into()
    }

    /// HTTP address of node `index`.
    pub fn http(&self, index: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.nodes[index].http.number()).into()
    }

    /// Peer address of node `index`.
    pub fn peer(&self, index: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.nodes[index].peer.number()).into()
    }

    /// The URL of `path` (with its leading slash) at node `index`.
    pub fn url(&self, index: usize, path: &str) -> String {
        format!("http://{}{path}", self.http(index))
    }

    /// Directory of node `index`'s data.
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.path().join(format!("node-{}", self.id(index)))
    }

    /// Log file of node `index`, shared by all its starts.
    fn log_file(&self, index: usize) -> PathBuf {
        self.dir.path().join(format!("node-{}.log", self.id(index)))
    }

    /// What node `index` has logged in all its starts.
    ///
    /// # Panics
    /// If it was never started, or has logged invalid UTF-8.
    pub fn log(&self, index: usize) -> String {
        fs::read_to_string(self.log_file(index)).expect("a log file")
    }

    /// Process id of node `index`, if it runs.
    pub fn pid(&self, index: usize) -> Option<u32> {
        self.child(index).as_ref().map(Server::id)
    }

    /// Starts node `index` and does not wait for it.
    ///
    /// # Panics
    /// If it runs already.
    pub fn spawn(&self, index: usize) {
        self.spawn_with(index, &[]);
    }

    /// Starts node `index` with variables in its environment, and does not wait for it.
    ///
    /// # Panics
    /// If it runs already.
    pub fn spawn_in(&self, index: usize, environment: &[(&str, &str)]) {
        let mut command = self.command(index);
        command.envs(environment.iter().copied());
        self.spawn_command(index, command);
    }

    /// Starts node `index` with more settings than the others, and does not wait for it.
    ///
    /// # Panics
    /// If it runs already.
    pub fn spawn_with(&self, index: usize, settings: &[(&str, &str)]) {
        self.spawn_command(index, self.command_with(index, settings));
    }

    /// As [`spawn_with`](Self::spawn_with), without the setting `node_id`. The node's id may then differ from [`id`](Self::id).
    ///
    /// # Panics
    /// If it runs already.
    pub fn spawn_without_id(&self, index: usize, settings: &[(&str, &str)]) {
        self.spawn_command(index, Self::without_id(&self.command_with(index, settings)));
    }

    /// Writes the file that lists the first `count` nodes.
    pub fn list_nodes(&self, count: usize) {
        let lines: Vec<_> = (0..count).map(|index| self.peer(index).to_string()).collect();
        fs::write(self.nodes_file(), lines.join("\n")).expect("the list is written");
    }

    /// The file of [`list_nodes`](Self::list_nodes).
    pub fn nodes_file(&self) -> PathBuf {
        self.dir.path().join("nodes")
    }

    /// Starts node `index` with that file and `join_secret` instead of an id and members, and does not wait for it.
    pub fn spawn_listed(&self, index: usize, join_secret: &str) {
        let mut command = Self::without_id(&self.command_at(index, &self.peer(index).to_string(), false));
        command
            .arg("--nodes-file")
            .arg(self.nodes_file())
            .env("BANYAN_JOIN_SECRET", join_secret);
        self.spawn_command(index, command);
    }

    fn without_id(usual: &Command) -> Command {
        let mut command = launcher::command(usual.get_program());
        command.args(
            usual
                .get_args()
                .filter(|word| !word.to_string_lossy().starts_with("--node-id=")),
        );

        command
    }

    fn command_with(&self, index: usize, settings: &[(&str, &str)]) -> Command {
        let mut command = self.command(index);
        for (key, value) in settings {
            command.arg(format!("--{}={value}", key.replace('_', "-")));
        }
        command
    }

    /// Starts node `index` with another standard error than its log file, and does not wait for it.
    pub fn spawn_logging_to(&self, index: usize, stderr: Stdio) {
        self.spawn_process(index, self.command(index), Some(stderr));
    }

    fn spawn_command(&self, index: usize, command: Command) {
        self.spawn_process(index, command, None);
    }

    fn spawn_process(&self, index: usize, mut command: Command, stderr: Option<Stdio>) {
        let mut child = self.child(index);
        assert!(child.is_none(), "node {} runs already", self.id(index));
        let spawned = Server::start(&mut command, &self.log_file(index), stderr);
        *child = Some(spawned.expect("the banyan program starts"));
    }

    /// Uses `program`, for example another version, for all later starts of node `index`.
    pub fn use_program(&self, index: usize, program: impl Into<PathBuf>) {
        let mut used = self.nodes[index].program.lock().unwrap_or_else(PoisonError::into_inner);
        *used = Some(program.into());
    }

    /// From its next start, the node has this hard limit of open files, and half of it as the soft limit.
    pub fn limit_open_files(&self, index: usize, limit: u32) {
        let program = self.data_dir(index).with_extension("sh");
        let (soft, banyan) = (limit / 2, programs::banyan());
        let script = format!(
            "#!/bin/sh\nulimit -Sn {soft}\nulimit -Hn {limit}\nexec '{}' \"$@\"\n",
            banyan.display()
        );
        fs::write(&program, script).expect("a script");
        fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).expect("a program");
        // A process that another test starts meanwhile may still have the file open for writing.
        wait::until("the script to run", READY_TIMEOUT, || {
            Command::new(&program).arg("-V").output().ok()
        });
        self.use_program(index, program);
    }

    /// Starts node `index` with a new peer address, and does not wait for it.
    ///
    /// # Panics
    /// If it runs already.
    pub fn spawn_moved(&self, index: usize, peer: &str) {
        self.spawn_command(index, self.command_at(index, peer, false));
    }

    /// Starts node `index`, one of the founders, behind a proxy that delays its peer connections by `delay` in each
    /// direction, and does not wait for it.
    ///
    /// # Panics
    /// If it runs already.
    pub fn spawn_behind_slow_link(&self, index: usize, delay: Duration) -> SlowLink {
        let advertised = self.peer(index);
        let listener: SocketAddr = (Ipv4Addr::new(127, 0, 0, 2), advertised.port()).into();
        let link = SlowLink::start(advertised, listener, delay);
        let mut command = self.command_at(index, &listener.to_string(), true);
        command.args(["--peer-advertise", &advertised.to_string()]);
        self.spawn_command(index, command);
        link
    }

    /// The command line of node `index`, without input and output set.
    pub fn command(&self, index: usize) -> Command {
        let peer = format!("127.0.0.1:{}", self.nodes[index].peer.number());
        self.command_at(index, &peer, index < self.founders)
    }

    fn command_at(&self, index: usize, peer: &str, is_founder: bool) -> Command {
        let node = &self.nodes[index];
        let program = node.program.lock().unwrap_or_else(PoisonError::into_inner).clone();
        // Another version may not support every setting of the tests.
        let help = program.as_ref().map(|program| {
            let help = Command::new(program).arg("--help").output();
            String::from_utf8_lossy(&help.expect("the program runs").stdout).into_owned()
        });
        let knows = |flag: &str| help.as_ref().is_none_or(|help| help.contains(flag));
        let settings = NodeSettings {
            id: self.id(index),
            data_dir: self.data_dir(index),
            mqtt: self.mqtt(index),
            http: self.http(index),
            peer: peer.to_owned(),
        };
        let founders = (0..self.founders).filter(|_| is_founder).map(|index| self.peer(index));
        let mut command = launcher::command(program.unwrap_or_else(programs::banyan));
        command.args(settings.arguments(founders));
        for (key, value) in &self.settings {
            let flag = format!("--{}", key.replace('_', "-"));
            if knows(&flag) {
                command.arg(format!("{flag}={value}"));
            }
        }
        command
    }

    /// Starts every node that does not run and waits until all are ready.
    pub fn start_all(&self) {
        for index in self.indexes() {
            if self.pid(index).is_none() {
                self.spawn(index);
            }
        }
        for index in self.indexes() {
            self.wait_until_ready(index);
        }
    }

    /// Starts node `index` and waits until it is ready.
    pub fn start_node(&self, index: usize) {
        self.spawn(index);
        self.wait_until_ready(index);
    }

    /// Sends SIGKILL and waits until the process has ended. Does nothing if it does not run.
    pub fn kill(&self, index: usize) {
        self.child(index).take();
    }

    /// Sends SIGKILL to all nodes at the same time.
    pub fn kill_all(&self) {
        let mut children: Vec<Server> = self.indexes().filter_map(|index| self.child(index).take()).collect();
        children.iter_mut().for_each(|child| child.signal(Signal::KILL));
    }

    /// Sends SIGTERM to node `index`, without waiting for its end.
    pub fn terminate(&self, index: usize) {
        self.signal(index, Signal::TERM);
    }

    /// Sends SIGSTOP: node `index` keeps its connections open but does nothing until [`resume`](Self::resume).
    pub fn pause(&self, index: usize) {
        self.signal(index, Signal::STOP);
        // Threads on other processors run on until the signal reaches them.
        let tasks = format!("/proc/{}/task", self.pid(index).expect("the node runs"));
        let stands = |task: &Path| {
            let stat = fs::read_to_string(task.join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_none_or(|(_, state)| state.starts_with('T'))
        };
        wait::until("all threads stopped", Duration::from_secs(10), || {
            let mut all = fs::read_dir(&tasks).ok()?.filter_map(Result::ok);
            all.all(|task| stands(&task.path())).then_some(())
        });
    }

    /// Sends SIGCONT.
    pub fn resume(&self, index: usize) {
        self.signal(index, Signal::CONT);
    }

    /// Sends a signal to node `index`.
    pub fn signal(&self, index: usize, signal: Signal) {
        self.child(index).as_mut().expect("the node runs").signal(signal);
    }

    /// Sends SIGTERM and waits until the process has ended by itself.
    ///
    /// # Panics
    /// If it does not end within [`STOP_TIMEOUT`].
    pub fn stop(&self, index: usize) -> ExitStatus {
        self.terminate(index);
        self.wait_for_end_within(index, STOP_TIMEOUT)
    }

    /// Waits until node `index` has ended by itself, including the time until it detects that it must.
    pub fn wait_for_end(&self, index: usize) -> ExitStatus {
        self.wait_for_end_within(index, READY_TIMEOUT)
    }

    /// Waits until node `index` has ended by itself.
    pub fn wait_for_end_within(&self, index: usize, timeout: Duration) -> ExitStatus {
        let status = wait::until(&format!("end of node {}", self.id(index)), timeout, || {
            self.child(index).as_mut().expect("the node was started").ended()
        });
        self.child(index).take();
        status
    }

    /// Stops node `index` with SIGTERM, starts it and waits until it is ready.
    pub fn restart(&self, index: usize) {
        let status = self.stop(index);
        assert!(status.success(), "node {} ended with {status}", self.id(index));
        self.start_node(index);
    }

    /// From now on, [`Self::get`] and the requests for the status log in as `user`.
    pub fn log_in(&self, user: &str, password: &str) {
        let credentials = banyan_api::record::encode_base64(format!("{user}:{password}").as_bytes());
        *self.authorization.lock().unwrap_or_else(PoisonError::into_inner) = Some(format!("Basic {credentials}"));
    }

    /// `GET path` at node `index`: status and body. `None` if there is no answer.
    pub fn get(&self, index: usize, path: &str) -> Option<(u16, String)> {
        let agent = crate::http_client(Some(HTTP_TIMEOUT));
        let mut request = agent.get(self.url(index, path));
        if let Some(authorization) = self
            .authorization
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
        {
            request = request.header("Authorization", authorization);
        }
        let mut answer = request.call().ok()?;
        let status = answer.status().as_u16();
        let body = answer.body_mut().with_config().limit(u64::MAX).read_to_string().ok()?;
        Some((status, body))
    }

    /// `GET /v1/cluster` at node `index`. `None` if it does not answer.
    pub fn status(&self, index: usize) -> Option<ClusterStatus> {
        let (status, body) = self.get(index, "/v1/cluster")?;
        assert_eq!(status, 200, "{body}");
        Some(serde_json::from_str(&body).expect("a cluster status"))
    }

    /// The status that node `index` reports about itself. `None` if it does not answer.
    pub fn member(&self, index: usize) -> Option<Member> {
        let status = self.status(index)?;
        status.members.into_iter().find(|member| member.id == self.id(index))
    }

    /// Waits until node `index` reports that it is ready.
    ///
    /// # Panics
    /// If it ends instead, or takes longer than [`READY_TIMEOUT`].
    pub fn wait_until_ready(&self, index: usize) {
        wait::until(&format!("ready node {}", self.id(index)), READY_TIMEOUT, || {
            self.assert_running(index);
            self.get(index, "/health/ready").filter(|(status, _)| *status == 200)
        });
    }

    /// # Panics
    /// If node `index` has ended by itself.
    pub fn assert_running(&self, index: usize) {
        if let Some(child) = self.child(index).as_mut()
            && let Some(status) = child.ended()
        {
            panic!("node {} ended by itself: {status}", self.id(index));
        }
    }

    /// Whether node `index` was started, and has ended by itself.
    pub fn has_ended(&self, index: usize) -> bool {
        self.child(index).as_mut().is_some_and(|child| child.ended().is_some())
    }

    /// The leader that a majority of the nodes reports, if there is one.
    pub fn leader(&self) -> Option<usize> {
        let mut votes: BTreeMap<(u64, u64), usize> = BTreeMap::new();
        for index in self.indexes().filter(|&index| self.pid(index).is_some()) {
            if let Some(ClusterStatus {
                term,
                leader: Some(leader),
                ..
            }) = self.status(index)
            {
                *votes.entry((term, leader)).or_default() += 1;
            }
        }
        let (&(_, leader), _) = votes.iter().find(|&(_, &count)| count > self.size() / 2)?;
        self.indexes()
            .find(|&index| self.id(index) == leader && self.pid(index).is_some())
    }

    /// Waits until there is a leader.
    pub fn wait_for_leader(&self) -> usize {
        wait::until("leader", READY_TIMEOUT, || self.leader())
    }

    /// Waits until all running nodes have the same digest at the same applied index, and returns the status that they
    /// then report. There must be no writes meanwhile.
    ///
    /// # Panics
    /// If digests differ at an equal applied index, or the indexes are not equal within [`READY_TIMEOUT`].
    pub fn wait_until_equal(&self) -> Vec<Member> {
        let running: Vec<usize> = self.indexes().filter(|&index| self.pid(index).is_some()).collect();
        wait::until("equal applied index on all nodes", READY_TIMEOUT, || {
            let members: Vec<Member> = running.iter().map(|&index| self.member(index)).collect::<Option<_>>()?;
            let first = members.first()?;
            if members.iter().any(|member| member.applied_index != first.applied_index) {
                return None;
            }
            for member in &members {
                assert_eq!(
                    (&member.digest, member.revision),
                    (&first.digest, first.revision),
                    "nodes {} and {} differ at applied index {:?}",
                    member.id,
                    first.id,
                    first.applied_index
                );
            }
            Some(members)
        })
    }

    fn child(&self, index: usize) -> MutexGuard<'_, Option<Server>> {
        // Kill the nodes also if a failed test has poisoned the lock.
        self.nodes[index].child.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn show_logs(&self) {
        for index in self.indexes() {
            let lines = launcher::last_lines(&self.log_file(index), LOG_LINES_SHOWN);
            eprintln!("---- the end of the log of node {}\n{lines}", self.id(index));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.kill_all();
        if std::thread::panicking() {
            self.show_logs();
        }
        if std::env::var_os("BANYAN_KEEP").is_some() {
            self.dir.disable_cleanup(true);
            eprintln!("kept: {}", self.dir.path().display());
        }
    }
}
