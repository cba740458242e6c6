//! Plain HTTP goes through a proxy only if its definition says so. With TLS, the environment decides. Nothing falls back.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, channel};

use banyan_api::sink::Sink;
use banyan_testing::banyanctl::{ok, run};
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::PATIENCE;
use super::hook::Hook;
use super::servers::{HOST, Tunnels, behind};
use crate::listeners::certificates::Authority;
use crate::security::login_service::service::SECRET;
use crate::security::{ADMIN, By, PASSWORD, ask_at};

fn start(proxy: &str) -> Cluster {
    let cluster = Cluster::new(1, &[]);
    cluster.spawn_in(0, &behind(proxy));
    cluster.wait_until_ready(0);
    cluster
}

fn restart(cluster: &Cluster, environment: &[(&str, &str)]) {
    cluster.kill(0);
    cluster.spawn_in(0, environment);
    cluster.wait_until_ready(0);
}

#[track_caller]
fn sink_once(cluster: &Cluster, name: &str, as_awaited: impl Fn(&Sink) -> bool) -> Sink {
    until("the sink as awaited", PATIENCE, || {
        let (_, body) = cluster.get(0, &format!("/v1/sinks/{name}"))?;
        serde_json::from_str(&body).ok().filter(&as_awaited)
    })
}

/// Lets the sink try its waiting items again. Returns the error, or `None` if they have left it.
fn next_error(cluster: &Cluster, name: &str) -> Option<String> {
    ok(cluster, &[0], &format!("sink run {name}"));
    let sink = sink_once(cluster, name, |sink| sink.progress.error.is_some() || sink.waiting == 0);
    sink.progress.error
}

/// A server that answers with 404. Returns its port, and the first line of each request.
fn recorder() -> (u16, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, (sender, requests)) = (listener.local_addr().unwrap().port(), channel());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let _ = sender.send(head.into_iter().next().unwrap_or_default());
            let _ = stream.write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n");
        }
    });
    (port, requests)
}

#[test]
fn a_webhook_that_is_down_when_it_is_set_sends_nothing_to_the_proxy() {
    let (port, proxy) = (ReservedPort::new(), Hook::start());
    let cluster = start(proxy.as_proxy());
    let set = format!("sink set s a/# --to http://{HOST}:{}/hook", port.number());
    assert_ne!(run(&cluster, &[0], &set).code, 0);
    ok(&cluster, &[0], &format!("{set} --no-try"));
    ok(&cluster, &[0], "put a/1 waits");
    let error = next_error(&cluster, "s");
    assert_eq!(proxy.request_count(), 0);
    assert!(error.unwrap().contains("only with the setting `proxy`"));
    let hook = Hook::at(port.number());
    ok(&cluster, &[0], "sink run s");
    hook.take_through("payload", "waits");
    assert_eq!(proxy.request_count(), 0);
}

#[test]
fn a_webhook_uses_the_proxy_as_long_as_it_names_it() {
    let (port, proxy) = (ReservedPort::new(), Hook::start());
    let (cluster, hook) = (start(proxy.as_proxy()), Hook::at(port.number()));
    let set = format!("sink set s a/# --to http://{HOST}:{}/hook", port.number());
    ok(&cluster, &[0], &format!("{set} --proxy"));
    ok(&cluster, &[0], "put a/1 named");
    proxy.take_through("payload", "named");
    assert!(ok(&cluster, &[0], "sink show s").contains("through the proxy"));
    assert!(ok(&cluster, &[0], "dump").contains("proxy = true"));

    restart(&cluster, &[("no_proxy", "*")]);
    ok(&cluster, &[0], "put a/1 waits");
    assert!(next_error(&cluster, "s").is_some_and(|error| error.contains("has no proxy for this host")));
    assert_eq!(hook.request_count(), 0);

    ok(&cluster, &[0], &set);
    hook.take_through("payload", "waits");
}

#[test]
fn the_environment_decides_for_https_and_a_proxy_that_refuses_is_not_bypassed() {
    let (port, authority, folder) = (
        ReservedPort::new(),
        Authority::new("ours"),
        tempfile::tempdir().unwrap(),
    );
    let hook = Hook::at(port.number());
    let tunnels = Tunnels::start(&authority, port.number());
    let (cluster, ca) = (start(&tunnels.proxy), authority.write(folder.path(), "ca.pem"));
    let set = format!("sink set s a/# --to {}/hook --ca-file {}", tunnels.server, ca.display());
    tunnels.refuses.store(true, Ordering::SeqCst);
    let refused = run(&cluster, &[0], &set).stderr;
    assert!(refused.contains("403") && refused.contains("no_proxy"));
    assert_eq!(hook.request_count(), 0);
    assert!(
        run(&cluster, &[0], &format!("{set} --proxy=false"))
            .stderr
            .contains("only a URL with http://")
    );

    tunnels.refuses.store(false, Ordering::SeqCst);
    ok(&cluster, &[0], &set);
    assert!(tunnels.opened_count() > 0);

    restart(&cluster, &[("https_proxy", &tunnels.proxy), ("no_proxy", "*")]);
    let opened_count = tunnels.opened_count();
    ok(&cluster, &[0], "put a/1 direct");
    hook.take_through("payload", "direct");
    assert_eq!(tunnels.opened_count(), opened_count);
}

#[test]
fn sync_jobs_login_services_and_keys_use_the_proxy_only_if_they_name_it() {
    let (port, (proxy, proxied)) = (ReservedPort::new(), recorder());
    let cluster = start(&format!("http://127.0.0.1:{proxy}"));
    let ask =
        |by, method, path: &str, body: &Value| ask_at(cluster.http(0), by, method, &format!("/v1/{path}"), &[], body);
    let admin = json!({"password": PASSWORD, "roles": ["admin"]});
    ask(By::Nobody, "PUT", "security/users/admin", &admin).ok();
    ask(ADMIN, "PUT", "security", &json!({"mode": "enforce"})).ok();
    ask(ADMIN, "PUT", "sync/databases/home", &json!({})).ok();
    let definitions = |scheme: &str| {
        let url = |path| format!("{scheme}://{HOST}:{}/{path}", port.number());
        let login = json!({"login_url": url("login"), "login_secret": SECRET, "login_insecure": true});
        let keys = json!({"issuer": "i", "audience": "a", "keys_url": url("keys")});
        let job = json!({"database": "home", "remote": url("home")});
        [
            ("security/issuers/", "login", login),
            ("security/issuers/", "keys", keys),
            ("sync/jobs/", "home", job),
        ]
    };
    for (list, name, settings) in definitions("http") {
        let path = format!("{list}{name}");
        let answer = ask(ADMIN, "PUT", &path, &settings).ok().text;
        until("a failed attempt", PATIENCE, || {
            assert_eq!(proxied.try_recv().ok(), None);
            let shown = ask(ADMIN, "GET", &path, &Value::Null).text + &answer;
            shown.contains("only with the setting `proxy`").then_some(())
        });
    }
    for (list, name, mut settings) in definitions("http") {
        settings["proxy"] = true.into();
        let path = format!("{list}{name}");
        ask(ADMIN, "PUT", &path, &settings).ok();
        assert_eq!(ask(ADMIN, "GET", &path, &Value::Null).json()["proxy"], true);
        let target = format!(" http://{HOST}:{}/{name}", port.number());
        until(&target, PATIENCE, || {
            proxied.try_iter().find(|line| line.contains(&target))
        });
    }
    for (list, name, mut settings) in definitions("https") {
        settings["proxy"] = true.into();
        let refused = ask(ADMIN, "PUT", &format!("{list}{name}"), &settings);
        assert!(
            refused.status == 400 && refused.text.contains("only a URL with http://"),
            "{refused:?}"
        );
    }
}

#[test]
fn traces_go_directly() {
    let ((proxy, proxied), (collector, spans)) = (recorder(), recorder());
    let endpoint = format!("http://{HOST}:{collector}");
    let cluster = Cluster::new(1, &[("otlp_endpoint", &endpoint), ("trace_one_in", "1")]);
    cluster.spawn_in(0, &behind(&format!("http://127.0.0.1:{proxy}")));
    cluster.wait_until_ready(0);
    ok(&cluster, &[0], "put a 1");
    let request = until("spans", PATIENCE, || spans.try_recv().or(proxied.try_recv()).ok());
    assert!(request.starts_with("POST /v1/traces"), "{request}");
}
