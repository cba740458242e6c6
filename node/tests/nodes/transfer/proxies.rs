//! The proxies of the environment, with a mock that refuses every tunnel.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use banyan_testing::banyanctl::{self, Ran};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

use super::support::assert_contains;

/// A server that answers with 403. Returns its address, and the first line of each request.
fn mock() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let _ = sender.send(head.into_iter().next().unwrap_or_default());
            let _ = stream.write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n");
        }
    });
    (address, requests)
}

fn put(endpoint: &str, environment: &[(&str, &str)]) -> Ran {
    let mut command = Command::new(banyanctl::program());
    command.env_clear().envs(environment.iter().copied());
    command
        .args(["--endpoint", endpoint, "put", "a", "1"])
        .output()
        .unwrap()
        .into()
}

#[test]
fn requests_to_this_machine_use_no_proxy() {
    let ((proxy, tunnels), (collector, spans)) = (mock(), mock());
    let mut environment = Vec::from(["https_proxy", "http_proxy", "ALL_PROXY"].map(|name| (name, proxy.as_str())));
    environment.extend([("no_proxy", "other.invalid"), ("NO_PROXY", "other.invalid")]);
    let cluster = Cluster::new(
        1,
        &[("otlp_endpoint", &format!("http://{collector}")), ("trace_one_in", "1")],
    );
    cluster.spawn_in(0, &environment);
    cluster.wait_until_ready(0);
    for host in ["127.0.0.1", "localhost"] {
        let ran = put(&format!("{host}:{}", cluster.http(0).port()), &environment);
        assert_eq!(ran.code, 0, "{ran:?}");
    }
    let request = wait::until("spans", READY_TIMEOUT, || spans.try_recv().or(tunnels.try_recv()).ok());
    assert_contains(&request, "POST /v1/traces");
    assert_eq!(tunnels.try_recv().ok(), None);
}

/// Only the mock receives the name of the node.
#[test]
fn other_requests_use_the_proxy_of_their_scheme_and_errors_name_it() {
    let ((right, tunnels), (wrong, _)) = (mock(), mock());
    let with_password = format!("http://ann:secret@{right}");
    for (endpoint, variable, other) in [
        ("http://node.invalid:8080", "http_proxy", "https_proxy"),
        ("https://node.invalid:8080", "HTTPS_PROXY", "ALL_PROXY"),
        ("http://node.invalid:8080", "all_proxy", "https_proxy"),
    ] {
        let ran = put(
            endpoint,
            &[(variable, &with_password), (other, &wrong), ("no_proxy", "de.invalid")],
        );
        assert_contains(&ran.stderr, &format!("through the proxy {right} of `{variable}`"));
        assert!(ran.code == 4 && !ran.stderr.contains("secret"), "{ran:?}");
        assert_contains(&tunnels.try_recv().unwrap(), "CONNECT node.invalid:8080");
    }
}
