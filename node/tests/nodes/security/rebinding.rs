//! Where anonymous clients may write, a node refuses anonymous browsers under foreign names.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use banyan_settings::{Address, PageOrigin};
use serde_json::json;

use super::{ADMIN, By, PASSWORD, basic, enforce, get, put, secured, set_role};
use crate::in_process::Node;

/// The headers of a browser's GET from a page without TLS.
const BROWSER: &str =
    "User-Agent: Mozilla/5.0|Accept-Encoding: gzip, deflate|Accept-Language: en|Connection: keep-alive";
const FOREIGN: &str = "page.example:8080";
const LIST: &str = "GET /v1/topics HTTP/1.1";

/// The status of a request to the node under the name `host`; `|` separates `headers`.
fn status(node: &Node, line: &str, host: &str, headers: &str) -> u16 {
    let mut stream = TcpStream::connect(("127.0.0.1", node.server().http_addresses()[0].port())).unwrap();
    let headers = headers.replace('|', "\r\n");
    let request = format!("{line}\r\nHost: {host}\r\nContent-Length: 2\r\n{headers}\r\n\r\n{{}}");
    stream.write_all(request.as_bytes()).unwrap();
    let answer = BufReader::new(stream).lines().next().unwrap().unwrap();
    answer.split(' ').nth(1).unwrap().parse().unwrap()
}

#[test]
fn browsers_are_refused_under_foreign_names() {
    let node = Node::start();
    let with_origin = format!("Origin: http://{FOREIGN}");
    for line in [
        LIST,
        "PUT /v1/topics/a HTTP/1.1",
        "PUT /v1/security/users/admin HTTP/1.1",
        "PUT /couch/home HTTP/1.1",
    ] {
        for headers in [BROWSER, &with_origin] {
            assert_eq!(status(&node, line, FOREIGN, headers), 403, "{line} {headers}");
        }
    }
    for headers in [
        "Sec-Fetch-Site: same-origin",
        &BROWSER.replace("Mozilla/5.0", "curl/8"),
        &format!("{BROWSER}|X-Forwarded-For: 10.0.0.1|X-Forwarded-Host: localhost"),
        // A proxy without TLS passes on any name.
        &format!("{BROWSER}|Via: 1.1 proxy"),
        &BROWSER.replace("|Connection: keep-alive", ""),
        &format!("{BROWSER}|Referer: https://page.example/"),
        &format!("{BROWSER}|Authorization: Bearer made-up"),
    ] {
        assert_eq!(status(&node, LIST, FOREIGN, headers), 403, "{headers}");
    }
    for host in ["localhost.page.example", "127.0.0.1.page.example", "notlocalhost"] {
        assert_eq!(status(&node, LIST, host, BROWSER), 403, "{host}");
    }
    let moved = format!("{BROWSER}|X-Forwarded-Host: {FOREIGN}");
    assert_eq!(status(&node, LIST, "127.0.0.1:1", &moved), 403);
    assert_eq!(get(&node, By::Nobody, "/v1/security").json()["users"], 0);
    enforce(&node);
    assert_eq!(status(&node, LIST, FOREIGN, BROWSER), 401, "the rules decide");
}

#[test]
fn a_listener_on_all_interfaces_checks_names_too() {
    let node = Node::start_with(|settings| settings.http = vec![Address::parse("0.0.0.0:0").unwrap()]);
    assert_eq!(status(&node, LIST, FOREIGN, BROWSER), 403);
    assert_eq!(status(&node, LIST, "192.0.2.1:8080", BROWSER), 200);
}

#[test]
fn names_are_checked_only_where_anonymous_clients_may_write() {
    let node = secured();
    let as_admin = format!("{BROWSER}|Authorization: {}", basic("admin", PASSWORD));
    for (rule, expected) in [("allow monitor", 200), ("allow event a", 403), ("allow delete a", 403)] {
        set_role(&node, "everyone", &["allow read #", rule]);
        assert_eq!(status(&node, LIST, FOREIGN, BROWSER), expected, "{rule}");
        assert_eq!(status(&node, LIST, FOREIGN, &as_admin), 200);
    }
    set_role(&node, "everyone", &[]);
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "observe" })).ok();
    assert_eq!(status(&node, LIST, FOREIGN, BROWSER), 403);
    assert_eq!(status(&node, LIST, FOREIGN, &as_admin), 200);
}

#[test]
fn own_names_programs_and_proxies_with_tls_are_accepted() {
    let node = Node::start_with(|settings| {
        settings.http_advertise = PageOrigin::parse("http://db.example:81");
        settings.cors_origins.extend(PageOrigin::parse("http://app.example"));
    });
    for host in [
        "127.0.0.1:1",
        "[::1]:1",
        "LOCALHOST.",
        "a.localhost:1",
        "db.example:1",
        "app.example",
    ] {
        assert_eq!(status(&node, LIST, host, BROWSER), 200, "{host}");
    }
    for headers in [
        "User-Agent: curl/8",
        "User-Agent: python-requests/2|Accept-Encoding: gzip, deflate|Connection: keep-alive",
        "User-Agent: node|Accept-Language: *|Sec-Fetch-Mode: cors|Connection: keep-alive",
        "User-Agent: Mozilla/5.0 (Linux) PowerShell/7.4",
        &format!("{BROWSER}|X-Forwarded-For: 10.0.0.1|Sec-Fetch-Site: same-origin"),
        &format!("{BROWSER}|Origin: https://{FOREIGN}"),
        &format!("{BROWSER}|Origin: http://app.example"),
    ] {
        assert_eq!(status(&node, LIST, FOREIGN, headers), 200, "{headers}");
    }
}
