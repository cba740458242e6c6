//! HTTP/2 without TLS, by prior knowledge.

use std::time::Duration;

use banyan_runtime::net::{Net, Tcp};
use banyan_settings::PageOrigin;
use banyan_transport::http;
use banyan_transport::http::HttpSettings;
use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use ureq::http::{Request, Response};

use super::support::Node;

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let test = async { tokio::time::timeout(Duration::from_secs(120), test).await };
    runtime.unwrap().block_on(test).expect("the test ends in time");
}

struct Client {
    sender: SendRequest<Bytes>,
    connection: JoinHandle<Result<(), h2::Error>>,
}

impl Client {
    async fn connect(url: &str) -> Self {
        let stream = TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let (sender, connection) = h2::client::handshake(stream).await.unwrap();
        Self {
            sender,
            connection: tokio::spawn(connection),
        }
    }

    async fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Response<RecvStream> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("http://db.example:8080{path}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut sender = self.sender.clone().ready().await.unwrap();
        let (response, mut stream) = sender.send_request(request.body(()).unwrap(), body.is_empty()).unwrap();
        if !body.is_empty() {
            stream.send_data(Bytes::copy_from_slice(body), true).unwrap();
        }
        response.await.unwrap()
    }

    async fn get(&self, path: &str) -> Response<RecvStream> {
        self.send("GET", path, &[], b"").await
    }
}

async fn text(response: Response<RecvStream>) -> String {
    let (mut body, mut bytes) = (response.into_body(), Vec::new());
    while let Some(chunk) = body.data().await.transpose().unwrap() {
        body.flow_control().release_capacity(chunk.len()).unwrap();
        bytes.extend_from_slice(&chunk);
    }
    String::from_utf8(bytes).unwrap()
}

#[test]
fn feeds_and_writes_share_a_connection() {
    let node = Node::start();
    run(async {
        let client = Client::connect(&node.url).await;
        let mut feeds = Vec::new();
        for _ in 0..20 {
            feeds.push(client.get("/v1/changes?feed=continuous&limit=1&values=false").await);
        }
        assert_eq!(client.sender.current_max_send_streams(), 100);
        let value = "0123456789".repeat(200_000);
        let written = client.send("PUT", "/v1/topics/large", &[], value.as_bytes()).await;
        assert_eq!(written.status(), 201);
        for feed in feeds {
            assert!(text(feed).await.contains("large"));
        }
        assert!(text(client.get("/v1/topics/large").await).await == value);
        let head = client.send("HEAD", "/v1/topics/large", &[], b"").await;
        assert_eq!(head.headers()["content-length"], "2000000");
        assert_eq!(text(head).await, "");
    });
}

#[test]
fn own_pages_are_recognized_by_the_authority() {
    let node = Node::start_with(|settings| settings.http_advertise = PageOrigin::parse("http://db.example:81"));
    run(async {
        let client = Client::connect(&node.url).await;
        for (origin, status) in [("http://db.example:8080", 201), ("http://db.example:3000", 403)] {
            let response = client.send("PUT", "/v1/topics/t", &[("origin", origin)], b"x").await;
            assert_eq!(response.status(), status);
        }
    });
}

#[test]
fn refused_requests_leave_the_connection_open() {
    let node = Node::start();
    run(async {
        let client = Client::connect(&node.url).await;
        let response = client.send("PUT", "/v1/topics/t", &[], &vec![0; 8 << 20]).await;
        assert_eq!(response.status(), 413);
        let long = "a".repeat(35_000);
        let response = client
            .send("GET", "/v1/topics", &[("a", &long), ("b", &long)], b"")
            .await;
        assert_eq!(response.status(), 431);
        assert_eq!(client.get("/mqtt").await.status(), 400);
        assert_eq!(client.send("CONNECT", "", &[], b"").await.status(), 404);
        assert_eq!(client.get("/health/live").await.status(), 200);
    });
}

#[test]
fn refused_upload_is_read_instead_of_reset() {
    let node = Node::start();
    run(async {
        let mut client = Client::connect(&node.url).await;
        let request = Request::put("http://db.example/nowhere").body(()).unwrap();
        let (response, mut upload) = client.sender.send_request(request, false).unwrap();
        let mut left = 2 << 20;
        upload.reserve_capacity(left);
        while left > 0 {
            let capacity = std::future::poll_fn(|context| upload.poll_capacity(context)).await;
            let count = capacity.expect("the stream is open").unwrap();
            left -= count;
            upload.send_data(vec![0; count].into(), left == 0).unwrap();
        }
        assert_eq!(response.await.unwrap().status(), 404);
    });
}

#[test]
fn idle_and_stalled_connections_are_closed_but_feeds_are_not() {
    let node = Node::start();
    node.put("large", &"x".repeat(1 << 20));
    run(async {
        // The listener runs on the runtime of the test, whose clock can be paused.
        let stop = CancellationToken::new();
        let routes = http::router(node.service().clone(), HttpSettings::default(), stop.clone());
        let listener = Tcp.bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(http::serve(listener, routes, banyan_budget::Memory::default(), stop));

        let begun = Instant::now();
        let mut silent = Vec::new();
        for sent in ["", "PRI * HT", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "GET / HT"] {
            let mut stream = TcpStream::connect(&address).await.unwrap();
            stream.write_all(sent.as_bytes()).await.unwrap();
            silent.push(stream);
        }
        let reading = Client::connect(&address).await;
        let feed = reading.get("/v1/changes?feed=continuous&since=now&limit=1").await;
        let stalled = Client::connect(&address).await;
        let _unread = stalled.get("/v1/topics/large").await;
        let idle = Client::connect(&address).await;
        text(idle.get("/health/live").await).await;

        tokio::time::pause();
        // A paused clock jumps to the next timer, also while bytes are in transit.
        tokio::spawn(async {
            let mut steps = tokio::time::interval(Duration::from_millis(10));
            loop {
                steps.tick().await;
            }
        });
        idle.connection.await.unwrap().expect("GOAWAY without an error");
        assert!(begun.elapsed().as_secs() >= 30);
        for mut stream in silent {
            let _ = stream.read_to_end(&mut Vec::new()).await;
        }
        assert!(!stalled.connection.is_finished());
        let _ = stalled.connection.await.unwrap();
        tokio::time::resume();
        assert_eq!(reading.send("PUT", "/v1/topics/late", &[], b"x").await.status(), 201);
        assert!(text(feed).await.contains("late"));
    });
}
