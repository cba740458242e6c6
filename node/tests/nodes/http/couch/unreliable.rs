//! Jobs with a server that is busy, forgetful or behind a proxy.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::mpsc::channel;

use tokio::time::Instant;

use super::*;

/// Status with further lines of the head, and body.
type Reply = (String, Value);

/// Starts a server that looks like CouchDB. It passes requests to `node`, unless `intercept` has a reply for their target.
fn front_of(node: &Node, intercept: impl Fn(&str) -> Option<Reply> + Send + Sync + 'static) -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let front = Endpoint::at(listener.local_addr().unwrap());
    let shared = Arc::new((Endpoint::at(node.url["http://".len()..].parse().unwrap()), intercept));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let shared = Arc::clone(&shared);
            std::thread::spawn(move || serve(&stream, &shared.0, &shared.1));
        }
    });
    front
}

fn serve(mut stream: &TcpStream, node: &Endpoint, intercept: impl Fn(&str) -> Option<Reply>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<_> = (&mut reader)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();
    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).ok()?;
    let (method, rest) = head.first()?.split_once(' ')?;
    let (target, _) = rest.split_once(' ')?;
    let (status, mut reply) = intercept(target).unwrap_or_else(|| {
        let answer = node.call(method, target, &[], &body);
        (format!("{} -", answer.status), answer.json())
    });
    reply.as_object_mut().map(|members| members.remove("banyan_database"));
    write!(stream, "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n{reply}").ok()
}

fn refusal(status: &str) -> Option<Reply> {
    Some((status.to_owned(), json!({"error": "refused", "reason": "not now"})))
}

#[test]
fn revision_that_is_reported_missing_is_not_passed() {
    let (a, b) = (home(), home());
    b.put("home/lamp", "1");
    let (is_missing, count) = (Arc::new(AtomicBool::new(true)), AtomicUsize::new(0));
    let hides = Arc::clone(&is_missing);
    let front = front_of(&b, move |target| {
        (target.contains("_bulk_get") && hides.load(SeqCst)).then(|| {
            // The forms of CouchDB and of PouchDB.
            let forms = [
                json!({"error": {"id": "lamp", "error": "not_found", "reason": "missing"}}),
                json!({"missing": "1-a"}),
            ];
            let form = &forms[count.fetch_add(1, SeqCst) % 2];
            (
                "200 OK".to_owned(),
                json!({"results": [{"id": "lamp", "docs": [form]}]}),
            )
        })
    });
    a.link(&front, json!({"direction": "pull"})).ok();
    assert!(text(&a.job_with("/state", "waiting")["error"]).contains("lamp"));
    is_missing.store(false, SeqCst);
    a.wait_for("home/lamp", Some("1"));
}

#[test]
fn request_is_repeated_while_the_server_is_busy() {
    let (a, b) = (home(), home());
    a.put("home/lamp", "1");
    let ((sender, requests), count) = (channel(), AtomicUsize::new(0));
    let front = front_of(&b, move |target| {
        let _ = sender.send((target.to_owned(), Instant::now()));
        let statuses = [
            "429 -\r\nretry-after: 1",
            "502 -",
            "503 -\r\nretry-after: Sun, 06 Nov 1994 08:49:37 GMT",
            "504 -",
        ];
        refusal(statuses.get(target.contains("_bulk_docs").then(|| count.fetch_add(1, SeqCst))?)?)
    });
    a.link(&front, json!({"direction": "push"})).ok();
    b.wait_for("home/lamp", Some("1"));
    let requests: Vec<_> = requests.try_iter().collect();
    let times_of = |part| {
        requests
            .iter()
            .filter(|(target, _)| target.contains(part))
            .map(|(_, at)| *at)
            .collect::<Vec<_>>()
    };
    assert_eq!(times_of("_revs_diff").len(), 1, "one attempt");
    let writes = times_of("_bulk_docs");
    assert!(writes[1] - writes[0] >= Duration::from_secs(1));
}

#[test]
fn wait_is_as_long_as_the_server_demands() {
    let (a, b) = (home(), home());
    a.link(&front_of(&b, |_| refusal("429 -\r\nretry-after: 600")), json!({}))
        .ok();
    let next_try_at = a.job_with("/state", "waiting")["next_try_at"].as_u64().unwrap();
    assert!(next_try_at > a.service().log_time_us() + 500_000_000);
}

#[test]
fn wait_does_not_grow_while_attempts_copy_documents() {
    let (a, b) = (home(), home());
    b.put_all((0..100).map(|number| format!("home/{number}")), "1");
    // Each attempt fails at its second batch.
    let count = AtomicUsize::new(0);
    let front = front_of(&b, move |target| {
        refusal("500 -").filter(|_| target.contains("_bulk_get") && count.fetch_add(1, SeqCst) % 2 == 1)
    });
    a.link(&front, json!({"direction": "pull"})).ok();
    let job = banyan_testing::wait::until("the third attempt has failed", PATIENCE, || {
        let job = a.get("/v1/sync/jobs/link").json();
        (job["state"] == "waiting" && job["pull"]["revisions"].as_u64() >= Some(48)).then_some(job)
    });
    assert!(
        job["next_try_at"].as_u64().unwrap() <= a.service().log_time_us() + 1_500_000,
        "{job}"
    );
}

#[test]
fn long_poll_ends_before_a_buffering_proxy_seems_silent() {
    let (a, b) = (home(), home());
    let (sender, polls) = channel();
    let front = front_of(&b, move |target| {
        let is_poll = target.contains("longpoll") && sender.send(target.to_owned()).is_ok();
        refusal("500 -").filter(|_| is_poll)
    });
    a.link(&front, json!({"direction": "pull"})).ok();
    let poll = polls.recv_timeout(PATIENCE).unwrap();
    // With a heartbeat, CouchDB ignores the timeout.
    assert!(poll.contains("timeout=20000") && !poll.contains("heartbeat"), "{poll}");
}
