//! `banyan playground` with real processes: it serves, reports a killed node, stops cleanly, and keeps its data.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use banyan_testing::ports::ReservedPort;
use banyan_testing::{banyanctl, wait};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::{Value, json};

const DEMO_TIMEOUT: Duration = Duration::from_secs(300);

/// A running playground; it and its nodes are killed when a test fails.
struct Playground {
    process: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
    pids: Vec<Pid>,
    http: Vec<String>,
}

impl Playground {
    /// Starts three nodes and reads their table.
    fn start(dir: &Path, [mqtt, http, peer]: [u16; 3], flags: &[&str]) -> Self {
        let mut process = Command::new(env!("CARGO_BIN_EXE_banyan"))
            .args([
                "playground",
                "--mqtt",
                &mqtt.to_string(),
                "--http",
                &http.to_string(),
                "--peer",
                &peer.to_string(),
            ])
            .arg("--data-dir")
            .arg(dir)
            .args(flags)
            .env_clear()
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut playground = Self {
            process,
            lines,
            pids: Vec::new(),
            http: Vec::new(),
        };
        let mut text = String::new();
        loop {
            let line = playground.line();
            text += &line;
            let columns: Vec<_> = line.split_whitespace().collect();
            match columns[..] {
                [_, pid, _, http] if http.starts_with("http://") => {
                    playground.pids.push(Pid::from_raw(pid.parse().unwrap()).unwrap());
                    playground.http.push(http.to_owned());
                }
                ["Ctrl-C", ..] => break,
                _ => {}
            }
        }
        assert_eq!(playground.pids.len(), 3);
        let first = &playground.http[0];
        for hint in [
            format!("Console: {first}/console/"),
            format!("{first}/docs"),
            format!("banyanctl status --endpoint={first}"),
        ] {
            assert!(text.contains(&hint), "{text}");
        }
        assert_ne!(text.contains("--demo"), flags.contains(&"--demo"), "{text}");
        playground
    }

    fn line(&mut self) -> String {
        self.lines.next().expect("the playground ended early").unwrap()
    }

    fn url(&self, node: usize) -> String {
        format!("{}/v1/topics/playground/test", self.http[node])
    }

    fn put(&self, node: usize, payload: &str) {
        let response = ureq::put(self.url(node)).send(payload).unwrap();
        assert!(response.status().is_success(), "{response:?}");
    }

    fn get(&self, node: usize) -> String {
        ureq::get(self.url(node))
            .call()
            .unwrap()
            .body_mut()
            .read_to_string()
            .unwrap()
    }

    /// Polls `/v1/{path}` at the last node until the answer meets `condition`, and returns that answer.
    #[track_caller]
    fn wait_for(&self, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait::until(&format!("expected answer from {path}"), DEMO_TIMEOUT, || {
            let mut response = ureq::get(format!("{}/v1/{path}", self.http[2])).call().ok()?;
            response.body_mut().read_json().ok().filter(&condition)
        })
    }

    #[track_caller]
    fn wait_for_change(&self, path: &str) {
        let before = self.wait_for(path, |_| true);
        self.wait_for(path, |now| *now != before);
    }

    /// Sends SIGTERM: the playground exits with 0, and leaves no process behind.
    fn stop(mut self) {
        let pid = Pid::from_child(&self.process);
        kill_process(pid, Signal::TERM).unwrap();
        assert_eq!(self.process.wait().unwrap().code(), Some(0));
        for pid in &self.pids {
            test_kill_process(*pid).expect_err("a node outlives its playground");
        }
    }
}

impl Drop for Playground {
    fn drop(&mut self) {
        let _already_ended = self.process.kill(); // the nodes stop when their standard input closes
        let _ = self.process.wait();
    }
}

#[test]
fn playground_reports_killed_node_and_keeps_data() {
    let dir = tempfile::tempdir().unwrap();
    let reserved: [[ReservedPort; 3]; 3] = std::array::from_fn(|_| ReservedPort::neighbours());
    let ports = reserved.each_ref().map(|of_a_service| of_a_service[0].number());
    let mut playground = Playground::start(dir.path(), ports, &[]);
    playground.put(0, "one");
    assert_eq!(playground.get(2), "one");
    // Pages of local development servers may read and write.
    let page = "http://localhost:5173";
    let read = ureq::get(playground.url(0)).header("Origin", page).call().unwrap();
    assert_eq!(read.headers()["access-control-allow-origin"], page);

    kill_process(playground.pids[1], Signal::KILL).unwrap();
    let report = loop {
        let line = playground.line();
        if line.starts_with("node 2 ") {
            break line;
        }
    };
    assert!(report.starts_with("node 2 was killed by signal 9"), "{report}");
    playground.stop();

    let playground = Playground::start(dir.path(), ports, &[]);
    for node in 0..3 {
        assert_eq!(playground.get(node), "one");
    }
    playground.put(1, "two");
    drop(playground); // SIGKILL: nobody tells the nodes to stop, and the next start waits until they have

    let playground = Playground::start(dir.path(), ports, &[]);
    assert_eq!(playground.get(0), "two");
    playground.stop();
}

#[test]
fn demo_survives_a_killed_node_and_a_restart() {
    const STATE: &str = "topics/sites/lisbon/pump-1/state";
    let dir = tempfile::tempdir().unwrap();
    let reserved: [[ReservedPort; 3]; 3] = std::array::from_fn(|_| ReservedPort::neighbours());
    let ports = reserved.each_ref().map(|of_a_service| of_a_service[0].number());
    let playground = Playground::start(dir.path(), ports, &["--demo"]);
    playground.wait_for_change(STATE);
    let rows = playground.wait_for("views/power/rows", |rows| rows["items"][11]["value"].is_number());
    assert_eq!(rows["items"][0]["key"], json!(["lisbon", "boiler-1"]));
    playground.wait_for("groups", |groups| groups["items"][0]["member_count"] == 3);
    playground.wait_for("topics/presence/lisbon-pump-1", |presence| presence["online"] == true);
    playground.wait_for("history?topic=sites/lisbon/pump-1/state", |page| {
        page["items"][0]["replaced_by"].is_number()
    });

    let config = format!("{}/v1/topics/sites/lisbon/pump-1/config", playground.http[2]);
    ureq::put(&config).send("{not JSON").unwrap();
    playground.wait_for(STATE, |state| state["error"].is_string());
    ureq::put(&config).send(r#"{"target_flow":400}"#).unwrap();
    playground.wait_for(STATE, |state| {
        state["flow"].as_f64() > Some(200.0) && state["error"].is_null()
    });

    // These clients start at node 1.
    kill_process(playground.pids[0], Signal::KILL).unwrap();
    for client in ["lisbon-pump-1", "scheduler", "worker-1"] {
        playground.wait_for(&format!("sessions/{client}"), |session| {
            session["node"].as_u64() > Some(1)
        });
    }
    playground.wait_for_change(STATE);
    // An assessment needs the scheduler, the device and a worker.
    playground.wait_for_change("topics/maintenance/lisbon/pump-1");
    // The next start keeps the user's settings, although the history of the demo overlaps and is refused.
    let url = |path| format!("{}/v1/{path}", playground.http[2]);
    ureq::delete(url("histories/sites")).call().unwrap();
    let own = r#"{"filter":"sites/lisbon/#","keep_bytes":1000000}"#;
    ureq::put(url("histories/own")).send(own).unwrap();
    ureq::put(url("presence")).send(r#"{"topic":"clients/%c"}"#).unwrap();
    playground.stop();

    let playground = Playground::start(dir.path(), ports, &["--demo"]);
    playground.wait_for_change(STATE);
    playground.wait_for("topics/sites/lisbon/pump-1/config", |config| {
        config["target_flow"] == 400
    });
    playground.wait_for("topics/clients/lisbon-pump-1", |presence| presence["online"] == true);
    // This device has the first outage.
    playground.wait_for("sessions/nairobi-compressor-1", |session| {
        session["connected"] == false && session["lag_messages"].as_u64() > Some(0)
    });
    playground.wait_for("topics/sites/nairobi/compressor-1/online", |online| *online == false);
    playground.stop();
}

#[test]
fn refuses_a_directory_made_for_another_cluster_or_in_use() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("playground.toml"), "nodes = 5\npeer = 9000\n").unwrap();
    let playground = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_banyan"));
        let output = command
            .arg("playground")
            .arg("--data-dir")
            .arg(dir.path())
            .args(arguments)
            .output()
            .unwrap();
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };
    let (code, said) = playground(&[]);
    assert_eq!(code, Some(2), "{said}");
    assert!(said.contains("--nodes 5 --peer 9000"), "{said}");

    let _lock = banyan_storage::data_dir::lock(dir.path()).unwrap();
    let (code, said) = playground(&["--nodes", "5", "--peer", "9000"]);
    assert_eq!(code, Some(3), "{said}");
    assert!(said.contains("in use by process"), "{said}");
}

/// TLS, certificates, the administrator, the demo and `banyanctl` fit together.
#[test]
fn secure_playground_requires_credentials() {
    let dir = tempfile::tempdir().unwrap();
    let ports: [ReservedPort; 5] = std::array::from_fn(|_| ReservedPort::new());
    let mut command = Command::new(env!("CARGO_BIN_EXE_banyan"));
    command
        .args(["playground", "--secure", "--demo", "--nodes", "1", "--data-dir"])
        .arg(dir.path());
    for (flag, port) in ["--mqtt", "--http", "--peer", "--mqtts", "--https"].iter().zip(&ports) {
        command.arg(flag).arg(port.number().to_string());
    }
    let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let mut playground = Playground {
        process,
        lines,
        pids: Vec::new(),
        http: Vec::new(),
    };
    while !playground.line().starts_with("Ctrl-C") {}
    let endpoint = format!("https://localhost:{}", ports[4].number());
    let ca = dir.path().join("certificates/ca.crt");
    let run = |words: &[&str], input: &str| {
        let trusting = ["--ca", ca.to_str().unwrap()];
        banyanctl::run_with_input(&endpoint, trusting.into_iter().chain(words.iter().copied()), input)
    };
    let password = std::fs::read_to_string(dir.path().join("admin-password")).unwrap();
    let status = run(&["--login", "admin", "security", "status"], &password);
    assert!(status.stdout.starts_with("enforce"), "{status:?}");
    wait::until("assessment by a worker of the demo", DEMO_TIMEOUT, || {
        let read = run(&["--login", "admin", "get", "maintenance/lisbon/pump-1"], &password);
        read.stdout.contains("vibration").then_some(())
    });
    let refused = run(&["get", "a"], "");
    assert_eq!(
        refused.stderr.matches("Credentials are required").count(),
        1,
        "{refused:?}"
    );
    playground.stop();
}

#[test]
fn definitions_of_a_file_apply_from_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let reserved: [[ReservedPort; 3]; 3] = std::array::from_fn(|_| ReservedPort::neighbours());
    let ports = reserved.each_ref().map(|of_a_service| of_a_service[0].number());
    let file = dir.path().join("f.toml");
    let definitions = "security.mode = 'enforce'\nroles.everyone.rules = ['allow read,write playground/#']\n\
                       users.root = { roles = ['admin'], password = { file = 'root', generate = true } }";
    std::fs::write(&file, definitions).unwrap();
    assert!(banyanctl::program().exists());
    for _start in 0..2 {
        let playground = Playground::start(dir.path(), ports, &["--apply", file.to_str().unwrap()]);
        playground.put(0, "one");
        let refused = ureq::put(format!("{}/v1/topics/other", playground.http[0])).send("one");
        assert!(matches!(refused, Err(ureq::Error::StatusCode(401))), "{refused:?}");
        playground.stop();
    }
}
