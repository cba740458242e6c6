//! Messages of the playground on the terminal.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use super::plan::PlaygroundPlan;

/// The address of the console, and a line about the demo.
pub(super) fn console(plan: &PlaygroundPlan, has_demo: bool) -> String {
    let Some(node) = plan.nodes.first() else {
        return String::new();
    };
    let demo = if has_demo {
        "A simulated fleet is running; the topic `about` suggests what to try."
    } else {
        "With a simulated fleet to watch there: the same command with --demo."
    };
    // Plain HTTP on loopback also with --secure, because browsers do not trust the playground's CA.
    format!("\nConsole: http://127.0.0.1:{}/console/\n{demo}", node.http_port)
}

/// The table of nodes with their pids, and example commands.
pub(super) fn table(plan: &PlaygroundPlan, pids: &[u32], banyanctl: &str) -> String {
    let mut text = format!("\n{:>4}  {:>8}  {:<16}  {}\n", "node", "pid", "MQTT", "HTTP");
    for (node, pid) in plan.nodes.iter().zip(pids) {
        let mqtt = format!("127.0.0.1:{}", node.mqtt_port);
        text += &format!(
            "{:>4}  {pid:>8}  {mqtt:<16}  http://127.0.0.1:{}\n",
            node.id, node.http_port
        );
    }
    text += "\nWrite and read at any node:\n";
    for node in &plan.nodes {
        text += &format!(
            "\n  mosquitto_pub -V 5 -h 127.0.0.1 -p {} -q 1 -r -t hello/from-node-{} -m 'hello from node {}'\n  \
             curl -i http://127.0.0.1:{}/v1/topics/hello/from-node-{}\n",
            node.mqtt_port, node.id, node.id, node.http_port, node.id
        );
    }
    if let Some(node) = plan.nodes.first() {
        let url = format!("http://127.0.0.1:{}", node.http_port);
        text += &format!(
            "\nMembers, leader and problems:\n\n  {banyanctl} status --endpoint={url}\n\n\
             The reference of the HTTP API: {url}/docs\n"
        );
    }
    text
}

/// The command that runs `banyanctl` for a playground that runs as `program`.
pub(super) fn banyanctl(program: &Path) -> String {
    let beside = program.with_file_name("banyanctl");
    let folder = program.parent().unwrap_or(program);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_in_path = std::env::split_paths(&path).any(|listed| listed == folder);
    // `cargo run` builds only the program that it runs, and sets this variable. With `-p`, it would compile the dependencies again.
    let is_run_by_cargo = std::env::var_os("CARGO").is_some();
    match folder.file_name().and_then(|name| name.to_str()) {
        Some("release") if is_run_by_cargo => "cargo run --release --bin banyanctl --".to_owned(),
        _ if beside.exists() && !is_in_path => command_line(&beside, &[]),
        Some("debug") if is_run_by_cargo => "cargo run --bin banyanctl --".to_owned(),
        _ => "banyanctl".to_owned(),
    }
}

/// As [`table`], for a playground whose rules apply.
pub(super) fn secured(plan: &PlaygroundPlan, pids: &[u32], password: &str, banyanctl: &str) -> String {
    let Some(tls) = &plan.tls else { return String::new() };
    let (ca, user) = (quoted(&tls.files.ca.display().to_string()), super::secure::ADMIN);
    let mut text = format!("\n{:>4}  {:>8}  {:<16}  {}\n", "node", "pid", "MQTT over TLS", "HTTPS");
    for (offset, (node, pid)) in (0..).zip(plan.nodes.iter().zip(pids)) {
        let mqtts = format!("localhost:{}", tls.mqtts + offset);
        text += &format!(
            "{:>4}  {pid:>8}  {mqtts:<16}  https://localhost:{}\n",
            node.id,
            tls.https + offset
        );
    }
    text += &format!(
        "\nSign in to the console as {user} with the password {password}\n\n\
         Reads and writes require credentials. Write, read, and manage users:\n\n  \
         mosquitto_pub -V 5 --cafile {ca} -h localhost -p {mqtts} -u {user} -P {password} -q 1 -r -t hello -m world\n  \
         curl --cacert {ca} -u {user}:{password} https://localhost:{https}/v1/topics/hello\n  \
         {banyanctl} --endpoint https://localhost:{https} --ca {ca} --login {user} status\n  \
         {banyanctl} --endpoint https://localhost:{https} --ca {ca} --login {user} user set app --generate --role everyone\n\n\
         The reference of the HTTP API: https://localhost:{https}/docs\n",
        mqtts = tls.mqtts,
        https = tls.https,
    );
    text
}

/// Describes how a process ended.
pub(super) fn ending(status: &io::Result<ExitStatus>) -> String {
    match status {
        Ok(status) => match (status.code(), status.signal()) {
            (Some(code), _) => format!("ended with exit code {code}"),
            (None, Some(signal)) => format!("was killed by signal {signal}"),
            (None, None) => "ended".to_owned(),
        },
        Err(error) => format!("has an unknown status: {error}"),
    }
}

/// A shell command line for `program` with `arguments`, quoted where necessary.
pub(super) fn command_line(program: &Path, arguments: &[String]) -> String {
    let program = quoted(&program.display().to_string());
    let arguments = arguments.iter().map(|argument| quoted(argument));
    std::iter::once(program).chain(arguments).collect::<Vec<_>>().join(" ")
}

fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@,=+%".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// The last lines of a log, indented; empty if it cannot be read.
pub(super) fn last_lines(path: &Path) -> String {
    const TAIL_BYTES: u64 = 4096;
    const LINES: usize = 5;
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(path)?;
        let start = file.metadata()?.len().saturating_sub(TAIL_BYTES);
        file.seek(SeekFrom::Start(start))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let bytes = read().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<_> = text.lines().collect();
    let last = lines.iter().skip(lines.len().saturating_sub(LINES));
    last.map(|line| format!("    {line}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::playground::Options;

    #[test]
    fn every_node_has_a_row_and_two_lines_to_paste() {
        let options = Options {
            nodes: 2,
            data_dir: None,
            ephemeral: false,
            demo: false,
            apply: None,
            mqtt: 1883,
            http: 8080,
            peer: 7400,
            secure: false,
            mqtts: 8883,
            https: 8443,
        };
        let plan = PlaygroundPlan::new(&options, PathBuf::from("p")).unwrap();
        let expected = "
node       pid  MQTT              HTTP
   1        17  127.0.0.1:1883    http://127.0.0.1:8080
   2    123456  127.0.0.1:1884    http://127.0.0.1:8081

Write and read at any node:

  mosquitto_pub -V 5 -h 127.0.0.1 -p 1883 -q 1 -r -t hello/from-node-1 -m 'hello from node 1'
  curl -i http://127.0.0.1:8080/v1/topics/hello/from-node-1

  mosquitto_pub -V 5 -h 127.0.0.1 -p 1884 -q 1 -r -t hello/from-node-2 -m 'hello from node 2'
  curl -i http://127.0.0.1:8081/v1/topics/hello/from-node-2

Members, leader and problems:

  banyanctl status --endpoint=http://127.0.0.1:8080

The reference of the HTTP API: http://127.0.0.1:8080/docs
";
        assert_eq!(table(&plan, &[17, 123_456], "banyanctl"), expected);
    }

    #[test]
    fn command_lines_survive_a_shell() {
        let arguments = ["--data-dir".to_owned(), "my data/it's".to_owned(), String::new()];
        assert_eq!(
            command_line(Path::new("/bin/banyan"), &arguments),
            r"/bin/banyan --data-dir 'my data/it'\''s' ''"
        );
    }

    #[test]
    fn the_end_of_a_log_is_shown() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "1\n2\n3\n4\n5\n6\n").unwrap();
        assert_eq!(last_lines(file.path()), "    2\n    3\n    4\n    5\n    6");
        assert_eq!(last_lines(Path::new("/nonexistent")), "");
    }
}
