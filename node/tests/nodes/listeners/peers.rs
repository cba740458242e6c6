//! Mutual TLS between nodes.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use banyan_mqtt::packet::QoS;
use banyan_runtime::net::tls::TlsFiles;
use banyan_runtime::net::tls::peers::{PeerConfigs, SecuredNet};
use banyan_runtime::net::tls::reload::Reloading;
use banyan_runtime::net::{Net, Tcp};
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, programs, wait};
use rustls::version::{TLS12, TLS13};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::certificates::{Authority, CLIENT, Identity, SERVER};
use super::tunnel;

/// The start of a peer handshake: an incomplete frame is enough to see that the node does not read it.
const HELLO: &[u8] = b"\0\0\0\x40BNYN\0\x01";

fn files(dir: &Path, authority: &Authority, identity: &Identity) -> TlsFiles {
    TlsFiles {
        ca: Some(authority.write(dir, "ca.pem")),
        ..identity.write(dir)
    }
}

/// The settings that make a node use `files`.
fn settings(files: &TlsFiles) -> Vec<(&'static str, String)> {
    let text = |path: &Path| path.display().to_string();
    vec![
        ("peer_certificate", text(&files.certificate)),
        ("peer_key", text(&files.key)),
        ("peer_ca", files.ca.as_deref().map(text).expect("a CA")),
    ]
}

fn cluster(size: usize, files: &TlsFiles) -> Cluster {
    let settings = settings(files);
    let settings: Vec<_> = settings.iter().map(|(key, value)| (*key, value.as_str())).collect();
    Cluster::new(size, &settings)
}

fn write(cluster: &Cluster, index: usize, topic: &str) {
    let mut client = Client::connect_soon(cluster.mqtt(index), &ConnectOptions::v5("writer"));
    let ack = client
        .publish(message(topic, "1", QoS::AtLeastOnce, true))
        .expect("PUBACK");
    assert!(!ack.reason.is_failure(), "{:?}", ack.reason);
}

#[test]
fn nodes_of_one_ca_form_a_cluster_and_reload_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new("nodes");
    let files = files(dir.path(), &authority, &authority.issue("node", &[SERVER, CLIENT]));
    let cluster = cluster(3, &files);
    cluster.start_all();
    write(&cluster, 0, "first");

    // New certificates from a new CA for all nodes: open connections stay, and new connections use the new
    // certificates.
    let successor = Authority::new("successors");
    std::fs::write(dir.path().join("ca.pem"), format!("{}{}", authority.pem, successor.pem)).unwrap();
    successor.issue("node", &[SERVER, CLIENT]).write(dir.path());
    for index in cluster.indexes() {
        cluster.signal(index, rustix::process::Signal::HUP);
    }
    wait::until("new certificate on all nodes", Duration::from_secs(30), || {
        let took = |index| {
            let log = cluster.log(index);
            log.contains("certificate reloaded")
        };
        cluster.indexes().all(took).then_some(())
    });
    cluster.restart(1);
    write(&cluster, 1, "second");
    cluster.wait_until_equal();
}

#[test]
fn node_with_foreign_ca_cannot_join() {
    let (dir, foreign_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (authority, foreign) = (Authority::new("nodes"), Authority::new("foreign"));
    let good = files(dir.path(), &authority, &authority.issue("node", &[SERVER, CLIENT]));
    let bad = files(foreign_dir.path(), &foreign, &foreign.issue("node", &[SERVER, CLIENT]));
    let cluster = Cluster::new(3, &[]);
    for (index, files) in [(0, &good), (1, &good), (2, &bad)] {
        let settings = settings(files);
        let mut settings: Vec<_> = settings.iter().map(|(key, value)| (*key, value.as_str())).collect();
        settings.push(("bootstrap_majority", "true"));
        cluster.spawn_with(index, &settings);
    }
    cluster.wait_until_ready(0);
    cluster.wait_until_ready(1);
    write(&cluster, 0, "among-two");
    // The node has the right ids, addresses and cluster name, and two peers that respond. It must still not become
    // ready for some time after its certificates were refused.
    let assert_outside = || {
        let ready = cluster.get(2, "/health/ready").map(|(status, _)| status);
        assert_ne!(ready, Some(200), "a node with a foreign CA serves");
        let status = cluster.status(0).expect("a status");
        let member = status.members.iter().find(|member| member.id == 3).expect("a member");
        assert_eq!(member.applied_index, None, "the node with the foreign CA responded");
    };
    wait::until("refused certificate in the log", Duration::from_secs(60), || {
        assert_outside();
        let log = cluster.log(0);
        (log.contains("UnknownIssuer") || log.contains("UnknownCA")).then_some(())
    });
    let end = std::time::Instant::now() + Duration::from_secs(3);
    wait::until("end of the observation time", Duration::from_secs(60), || {
        assert_outside();
        (std::time::Instant::now() > end).then_some(())
    });
}

/// The response of a peer port to a client with this configuration.
async fn peer_port_says(address: std::net::SocketAddr, config: Arc<rustls::ClientConfig>) -> std::io::Result<Vec<u8>> {
    let mut stream = tunnel::tls(address, config).await?;
    tunnel::say(&mut stream, HELLO).await
}

#[test]
fn peer_port_refuses_unauthenticated_connections() {
    let dir = tempfile::tempdir().unwrap();
    let (authority, foreign) = (Authority::new("nodes"), Authority::new("foreign"));
    let node = authority.issue("node", &[SERVER, CLIENT]);
    let configs = Reloading::<PeerConfigs>::for_peers(files(dir.path(), &authority, &node)).unwrap();
    let net = SecuredNet::new(Arc::new(Tcp), configs);
    let expired = authority.issue_with("node", &[SERVER, CLIENT], |params| {
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(2021, 1, 1);
    });
    tunnel::run(async {
        let mut listener = net.bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let accepted = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut bytes = [0; HELLO.len()];
            stream.read_exact(&mut bytes).await.unwrap();
            bytes.to_vec()
        });
        let strangers = [
            ("no certificate", None),
            (
                "certificate of a foreign CA",
                Some(foreign.issue("node", &[SERVER, CLIENT])),
            ),
            ("expired certificate", Some(expired)),
            ("client certificate only", Some(authority.issue("client", &[CLIENT]))),
            ("server certificate only", Some(authority.issue("server", &[SERVER]))),
        ];
        for (what, identity) in &strangers {
            let config = authority.client(identity.as_ref(), &[&TLS13], &[]);
            assert!(peer_port_says(address, config).await.is_err(), "{what}");
        }
        let old = authority.client(Some(&node), &[&TLS12], &[]);
        assert!(peer_port_says(address, old).await.is_err(), "TLS 1.2");
        let mut plain = TcpStream::connect(address).await.unwrap();
        let said = tunnel::say(&mut plain, HELLO).await.unwrap_or_default();
        assert!(!said.windows(4).any(|bytes| bytes == b"BNYN"), "{said:x?}");
        assert!(!accepted.is_finished(), "an unauthenticated connection was accepted");

        use tokio::io::AsyncWriteExt;
        let mut stream = net.connect(&address.to_string()).await.unwrap();
        stream.write_all(HELLO).await.unwrap();
        assert_eq!(accepted.await.unwrap(), HELLO);
    });
}

#[test]
fn node_refuses_peer_without_node_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, foreign) = (Authority::new("nodes"), Authority::new("foreign"));
    let net = |authority: &Authority, ca: &Authority, name: &str, usages: &[_]| {
        let dir = dir.path().join(name);
        std::fs::create_dir(&dir).unwrap();
        let files = files(&dir, ca, &authority.issue("node", usages));
        SecuredNet::new(Arc::new(Tcp), Reloading::<PeerConfigs>::for_peers(files).unwrap())
    };
    let both = [SERVER, CLIENT];
    let node = net(&nodes, &nodes, "node", &both);
    tunnel::run(async {
        for (name, authority, usages) in [("foreign", &foreign, &both[..]), ("server", &nodes, &[SERVER])] {
            let stranger = net(authority, &nodes, name, usages);
            let mut listener = stranger.bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let accepting = tokio::spawn(async move { listener.accept().await.map(drop) });
            assert!(node.connect(&address).await.is_err(), "{name}");
            accepting.abort();
        }
    });
}

#[test]
fn expired_certificate_is_named_everywhere_until_it_is_renewed() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new("nodes");
    let renew = || files(dir.path(), &authority, &authority.issue("node", &[SERVER, CLIENT]));
    let files = renew();
    let cluster = cluster(3, &files);
    cluster.start_all();
    let prints = |line: &str, text: &str| {
        wait::until(text, READY_TIMEOUT, || {
            let ran = banyanctl::run_quietly(&cluster, &[0], line);
            (ran.stdout + &ran.stderr).contains(text).then_some(())
        });
    };

    let expired = authority.issue_with("node", &[SERVER, CLIENT], |params| {
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    });
    expired.write(dir.path());
    let named = r#"peer_certificate "CN=node" expired"#;
    prints("health", &format!("nodes 1, 2, 3: {named}"));
    prints("node drain 2 --dry-run", named);
    let (_, metrics) = cluster.get(0, "/metrics").unwrap();
    assert!(metrics.contains(r#"banyan_expiry_timestamp_seconds{kind="peer_certificate"} 1577836800"#));
    let (file, lines) = (dir.path().join("banyan.toml"), settings(&files).into_iter());
    std::fs::write(
        &file,
        Vec::from_iter(lines.map(|(key, path)| format!("{key} = {path:?}"))).join("\n"),
    )
    .unwrap();
    let checked = Command::new(programs::banyan())
        .args(["config", "check"])
        .arg(file)
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&checked.stderr).contains(named), "{checked:?}");

    cluster.kill(2);
    cluster.spawn(2);
    prints("-o json health", "invalid peer certificate");
    renew();
    prints("health", "healthy: 3 of 3");
    write(&cluster, 2, "renewed");
}
