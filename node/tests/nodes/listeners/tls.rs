//! TLS of the client listeners.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;

use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_node::server::Server;
use banyan_runtime::net::entrance::Entrance;
use banyan_runtime::net::tls::TlsFiles;
use banyan_runtime::net::tls::clients::{ClientCertificates, ClientConfigs};
use banyan_runtime::net::tls::reload::Reloading;
use banyan_runtime::net::{BoxStream, Listener, Peer};
use banyan_settings::{Address, Entry, InitialMember, Settings, TlsSettings};
use banyan_testing::client::{Client, ClientError, ConnectOptions, SubscribeOptions, message};
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait;
use futures_util::future::BoxFuture;
use rustls::version::{TLS12, TLS13};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::certificates::{Authority, CLIENT, Identity, SERVER};
use super::{exercise, tunnel};
use crate::in_process::{Node, components};

/// MQTT 5.0 CONNECT of client `c`.
const CONNECT: &[u8] = b"\x10\x0e\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x01c";
/// `GET /health/live`
const GET: &[u8] = b"GET /health/live HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

/// A node with every kind of listener, and the authority that issued its certificate.
pub struct Secure {
    pub node: Node,
    pub authority: Authority,
    dir: TempDir,
}

impl Secure {
    pub fn start() -> Self {
        Self::start_with(ClientCertificates::Off, None)
    }

    pub fn start_with(client_certificates: ClientCertificates, clients: Option<&Authority>) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::new("servers");
        let files = authority.issue("server", &[SERVER]).write(dir.path());
        let ca = clients.map(|clients| clients.write(dir.path(), "clients.pem"));
        let node = Node::start_with(|settings| {
            set_tls(
                settings,
                TlsFiles {
                    ca: ca.clone(),
                    ..files.clone()
                },
            );
            if let Some(tls) = &mut settings.tls {
                tls.client_certificates = client_certificates;
            }
        });
        Self { node, authority, dir }
    }

    pub fn mqtts(&self) -> SocketAddr {
        self.node.server().mqtts_addresses()[0]
    }

    pub fn https(&self) -> SocketAddr {
        self.node.server().https_addresses()[0]
    }

    /// A local port that forwards to `mqtts`.
    pub fn tunnel(&self, identity: Option<&Identity>) -> SocketAddr {
        let (address, config) = (
            self.mqtts(),
            self.authority.client(identity, &[&TLS13, &TLS12], &["mqtt"]),
        );
        tunnel::open(move || tunnel::tls(address, Arc::clone(&config)))
    }
}

/// Adds an `mqtts` and an `https` listener that use `files`.
pub fn set_tls(settings: &mut Settings, files: TlsFiles) {
    let any_port = Address::parse("127.0.0.1:0").expect("an address");
    settings.mqtts = vec![any_port.clone()];
    settings.https = vec![any_port];
    settings.tls = Some(TlsSettings {
        files,
        client_certificates: ClientCertificates::Off,
    });
}

/// Shows [MQTT-4.2.0-1].
#[test]
fn mqtt_and_http_over_tls_1_2_and_1_3() {
    let secure = Secure::start();
    for version in [&TLS12, &TLS13] {
        let config = secure.authority.client(None, &[version], &["mqtt"]);
        let address = secure.mqtts();
        exercise(tunnel::open(move || tunnel::tls(address, Arc::clone(&config))));

        tunnel::run(async {
            let config = secure.authority.client(None, &[version], &["http/1.1"]);
            let mut stream = tunnel::tls(secure.https(), config).await.unwrap();
            assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
            assert_eq!(stream.get_ref().1.protocol_version(), Some(version.version));
            let answer = tunnel::say(&mut stream, GET).await.unwrap();
            assert!(
                answer.starts_with(b"HTTP/1.1 200 "),
                "{}",
                String::from_utf8_lossy(&answer)
            );
        });
    }
}

/// A certificate names its user, if that user may log in so; a password still works beside it (eclipse-mosquitto/mosquitto#1839).
#[test]
fn certificates_log_in_their_users() {
    let clients = Authority::new("clients");
    let secure = Secure::start_with(ClientCertificates::Optional, Some(&clients));
    let http = secure.node.server().http_addresses()[0];
    let put = |path: &str, body: &str| {
        let request = ureq::put(format!("http://{http}/v1/security{path}"));
        // admin:secret
        let request = request.header("authorization", "Basic YWRtaW46c2VjcmV0");
        assert_eq!(request.send(body).expect("an answer").status(), 200, "{path}");
    };
    put("/users/admin", r#"{"roles":["admin"],"password":"secret"}"#);
    put("/roles/oven", r#"{"rules":["allow write oven/#"]}"#);
    put("/users/oven", r#"{"roles":["oven"],"certificate":true}"#);
    put("/users/lamp", r#"{"roles":["oven"]}"#);
    put("", r#"{"mode":"enforce"}"#);
    let connect = |name: Option<&str>, options: &ConnectOptions| {
        let identity = name.map(|name| clients.issue(name, &[CLIENT]));
        Client::connect(secure.tunnel(identity.as_ref()), options)
    };
    let plain = ConnectOptions::v5("c");
    let mut oven = connect(Some("oven"), &plain).expect("the user of the certificate");
    oven.write("oven/1", "hot");
    for refused in [Some("lamp"), Some("nobody"), None] {
        let refused = connect(refused, &plain).map(drop);
        assert!(
            matches!(refused, Err(ClientError::Refused(ReasonCode::NotAuthorized))),
            "{refused:?}"
        );
    }
    let mut admin = ConnectOptions::v5("a");
    admin.connect.user_name = Some("admin".into());
    admin.connect.password = Some("secret".into());
    connect(Some("lamp"), &admin).expect("the password").write("lamp", "on");
}

/// A listener that accepts one connection.
struct One(Option<BoxStream>);

impl Listener for One {
    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        Ok(([127, 0, 0, 1], 1).into())
    }

    fn accept(&mut self) -> BoxFuture<'_, std::io::Result<(BoxStream, Peer)>> {
        let stream = self.0.take();
        Box::pin(async move {
            match stream {
                Some(stream) => Ok((stream, SocketAddr::from(([127, 0, 0, 1], 2)).into())),
                None => std::future::pending().await,
            }
        })
    }
}

#[test]
fn partial_socket_writes_complete_without_flush() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new("servers");
    let files = authority.issue("server", &[SERVER]).write(dir.path());
    let configs = Reloading::<ClientConfigs>::for_clients(files, ClientCertificates::Off).unwrap();
    let entrance = Entrance {
        tls: Some(Arc::new(move || Arc::clone(&configs.current().mqtt))),
        ..Entrance::default()
    };
    let (near, far) = tokio::io::duplex(1024);
    let mut listener = entrance.guard(Box::new(One(Some(BoxStream::new(far)))));
    let serve = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(&[7; 100_000]).await.unwrap();
        // Keeps the connection open without progress.
        std::future::pending::<()>().await;
    };
    let read = async {
        let config = authority.client(None, &[&TLS13], &[]);
        let mut stream = tunnel::tls_over(near, config).await.unwrap();
        stream.read_exact(&mut vec![0; 100_000]).await.unwrap();
    };
    tunnel::run(async {
        tokio::select! {
            () = serve => {}
            () = read => {}
        }
    });
}

#[test]
fn https_prefers_http2() {
    let secure = Secure::start();
    tunnel::run(async {
        let config = secure.authority.client(None, &[&TLS13], &["http/1.1", "h2"]);
        let stream = tunnel::tls(secure.https(), config).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = ureq::http::Request::get("https://localhost/health/live");
        let (response, _) = client.send_request(request.body(()).unwrap(), true).unwrap();
        assert_eq!(response.await.unwrap().status(), 200);
    });
}

#[test]
fn alpn_is_optional_but_must_match() {
    let secure = Secure::start();
    tunnel::run(async {
        let plain = secure.authority.client(None, &[&TLS13], &[]);
        let stream = tunnel::tls(secure.mqtts(), plain).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), None);
        let wrong = secure.authority.client(None, &[&TLS13], &["http/1.1"]);
        let error = tunnel::tls(secure.mqtts(), wrong).await.unwrap_err();
        assert!(error.to_string().contains("NoApplicationProtocol"), "{error}");
    });
}

#[test]
fn client_trusting_another_ca_cannot_connect() {
    let secure = Secure::start();
    let foreign = Authority::new("foreign");
    let config = foreign.client(None, &[&TLS13], &[]);
    let error = tunnel::run(tunnel::tls(secure.mqtts(), config)).unwrap_err();
    assert!(error.to_string().contains("UnknownIssuer"), "{error}");
}

#[test]
fn failed_handshakes_are_found_by_their_address() {
    let secure = Secure::start_with(ClientCertificates::Required, Some(&Authority::new("clients")));
    let connect = |config| {
        tunnel::run(async {
            // With TLS 1.3 the node refuses a certificate after the client's last message.
            tunnel::say(&mut tunnel::tls(secure.mqtts(), config).await?, CONNECT).await
        })
    };
    drop(std::net::TcpStream::connect(secure.mqtts()).unwrap());
    assert!(connect(Authority::new("foreign").client(None, &[&TLS13], &[])).is_err());
    assert!(connect(secure.authority.client(None, &[&TLS13], &[])).is_err());
    let _plain = Client::connect(secure.mqtts(), &ConnectOptions::v5("plain"));
    let mut details = wait::until("three failures", wait_timeout(), || {
        let (_, body) = secure.node.get("/v1/disconnects?address=127.0.0.0/8&cause=tls");
        let ends = serde_json::from_str::<banyan_api::disconnect::Disconnects>(&body)
            .unwrap()
            .items;
        (ends.len() >= 3).then(|| Vec::from_iter(ends.into_iter().map(|end| end.detail)))
    });
    for expected in ["UnknownCA", "no certificates", "check that the client uses TLS"] {
        assert_eq!(
            details.extract_if(.., |detail| detail.contains(expected)).count(),
            1,
            "{expected}: {details:?}"
        );
    }
    assert_eq!(details, [""; 0]);
}

#[test]
fn non_tls_is_closed_and_slow_handshakes_block_no_one() {
    let secure = Secure::start();
    tunnel::run(async {
        let mut silent = Vec::new();
        for _ in 0..50 {
            silent.push(tokio::net::TcpStream::connect(secure.mqtts()).await.unwrap());
        }
        let mut plain = tokio::net::TcpStream::connect(secure.mqtts()).await.unwrap();
        let said = tunnel::say(&mut plain, CONNECT).await.unwrap_or_default();
        assert!(!said.starts_with(&[0x20]), "CONNACK without TLS");
        let config = secure.authority.client(None, &[&TLS13], &[]);
        tunnel::tls(secure.mqtts(), config).await.unwrap();
        // Connections that send nothing are closed after a timeout.
        assert_eq!(tunnel::say(&mut silent[0], b"").await.unwrap(), b"");
    });
}

#[test]
fn client_certificates_optional_and_required() {
    let (clients, foreign) = (Authority::new("clients"), Authority::new("foreign"));
    let good = clients.issue("client", &[CLIENT]);
    let expired = clients.issue_with("client", &[CLIENT], |params| {
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(2021, 1, 1);
    });
    let bad = [
        ("foreign", foreign.issue("client", &[CLIENT])),
        ("expired", expired),
        ("of a server", clients.issue("server", &[SERVER])),
    ];
    // A client that receives a CONNACK has been accepted, whatever its reason code.
    let connects = |secure: &Secure, identity| {
        let connected = Client::connect(secure.tunnel(identity), &ConnectOptions::v5("c"));
        matches!(connected, Ok(_) | Err(ClientError::Refused(_)))
    };

    let required = Secure::start_with(ClientCertificates::Required, Some(&clients));
    exercise(required.tunnel(Some(&good)));
    assert!(!connects(&required, None), "without a certificate");
    let optional = Secure::start_with(ClientCertificates::Optional, Some(&clients));
    assert!(connects(&optional, Some(&good)) && connects(&optional, None));
    for (what, identity) in &bad {
        assert!(!connects(&required, Some(identity)), "a certificate that is {what}");
        assert!(!connects(&optional, Some(identity)), "a certificate that is {what}");
    }
    wait::until("the expired certificate under its name", READY_TIMEOUT, || {
        required
            .node
            .get("/v1/disconnects?user=client")
            .1
            .find("certificate expired")
    });
    // With TLS 1.2 the client receives the error during the handshake.
    let config = required.authority.client(None, &[&TLS12], &[]);
    tunnel::run(tunnel::tls(required.mqtts(), config)).unwrap_err();
}

/// The certificate presented to new connections.
fn shown(secure: &Secure) -> Vec<u8> {
    let config = secure.authority.client(None, &[&TLS13], &[]);
    let stream = tunnel::run(tunnel::tls(secure.mqtts(), config)).expect("a connection");
    let chain = stream.get_ref().1.peer_certificates().expect("a certificate");
    chain[0].to_vec()
}

#[test]
fn certificate_reload_keeps_existing_connections() {
    let secure = Secure::start();
    let first = shown(&secure);
    let mut old = Client::connect_soon(secure.tunnel(None), &ConnectOptions::v5("old"));

    // A certificate without its matching key changes nothing, whether the reload was requested or automatic.
    let key = fs::read(secure.dir.path().join("key.pem")).unwrap();
    let second = secure.authority.issue("second", &[SERVER]);
    second.write(secure.dir.path());
    fs::write(secure.dir.path().join("key.pem"), &key).unwrap();
    secure.node.server().reload_certificates();
    assert_eq!(shown(&secure), first);
    fs::remove_file(secure.dir.path().join("key.pem")).unwrap();
    secure.node.server().reload_certificates();
    assert_eq!(shown(&secure), first);

    second.write(secure.dir.path());
    wait::until("second certificate", wait_timeout(), || {
        (shown(&secure) == *second.der()).then_some(())
    });
    let third = secure.authority.issue("third", &[SERVER]);
    third.write(secure.dir.path());
    secure.node.server().reload_certificates();
    wait::until("third certificate", wait_timeout(), || {
        (shown(&secure) == *third.der()).then_some(())
    });

    old.subscribe(&SubscribeOptions::new("a")).unwrap();
    old.publish(message("a", "still here", QoS::AtLeastOnce, false))
        .unwrap();
    assert_eq!(old.next_message(wait_timeout()).unwrap().payload, "still here");
}

fn wait_timeout() -> std::time::Duration {
    std::time::Duration::from_secs(30)
}

/// The error of a node that does not start with changed settings.
fn refused(change: impl FnOnce(&mut Settings)) -> String {
    let data = tempfile::tempdir().unwrap();
    let member = InitialMember::parse("1@127.0.0.1:7400").unwrap();
    let mut settings = Settings {
        entry: Entry::Bootstrap(vec![member]),
        ..Settings::defaults(1, data.path())
    };
    change(&mut settings);
    let components = components();
    let error = tunnel::run(Server::start(settings, components))
        .err()
        .expect("no start");
    assert_eq!(error.exit_code(), 2);
    error.to_string()
}

#[test]
fn tls_listener_never_falls_back_to_plaintext() {
    let said = refused(|settings| settings.https = vec![Address::parse("127.0.0.1:0").unwrap()]);
    assert!(said.contains("`tls_certificate`"), "{said}");
}

#[test]
fn unusable_tls_files_prevent_start_and_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new("servers");
    let (one, other) = (authority.issue("one", &[SERVER]), authority.issue("other", &[SERVER]));
    let files = one.write(dir.path());
    let refused = |files: TlsFiles| refused(|settings| set_tls(settings, files));
    let with_key = |name: &str, contents: &str, mode: u32| {
        use std::os::unix::fs::PermissionsExt;
        let key = dir.path().join(name);
        fs::write(&key, contents).unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(mode)).unwrap();
        refused(TlsFiles { key, ..files.clone() })
    };
    let missing = TlsFiles {
        certificate: dir.path().join("nowhere"),
        ..files.clone()
    };
    assert!(refused(missing).contains("nowhere: "));
    assert!(with_key("open.pem", &one.key, 0o644).contains("chmod o-rwx"));
    assert!(with_key("empty.pem", "", 0o600).contains("empty.pem contains no valid private key"));
    assert!(with_key("cut.pem", &one.key[..60], 0o600).contains("cut.pem contains no valid private key"));
    assert!(with_key("other.pem", &other.key, 0o600).contains("cannot be used together"));
    let swapped = TlsFiles {
        certificate: files.key.clone(),
        ..files.clone()
    };
    assert!(refused(swapped).contains("key.pem contains no valid certificate"));
}

#[test]
fn job_trusts_only_the_authorities_in_its_file() {
    let other = Secure::start();
    let trust = |authority: &Authority| authority.write(other.dir.path(), "sites.pem");
    let ca = trust(&Authority::new("strangers"));
    let node = Node::start_with(|settings| settings.sync_ca = Some(ca.display().to_string()));
    assert_eq!([&node, &other.node].map(|side| side.put("/couch/home", "").0), [201; 2]);
    let remote = format!("https://localhost:{}/couch/home", other.https().port());
    node.put(
        "/v1/sync/jobs/link",
        &format!(r#"{{"database":"home","remote":"{remote}"}}"#),
    );
    for expected in ["no trusted authority has signed", r#""in_sync":true"#] {
        wait::until(expected, READY_TIMEOUT, || {
            node.get("/v1/sync/jobs/link").1.contains(expected).then_some(())
        });
        trust(&other.authority);
    }
}
