//! `OPTIONS`: health checks of load balancers, and the methods that a path allows.

use super::support::Node;

/// Requests that HAProxy sends with `option httpchk`, and the variants shown in its manual.
const CHECKS: [&str; 4] = [
    "OPTIONS / HTTP/1.0\r\n\r\n",
    "OPTIONS /health/ready HTTP/1.0\r\n\r\n",
    "OPTIONS * HTTP/1.1\r\nHost: www\r\nConnection: close\r\n\r\n",
    "OPTIONS /health/ready HTTP/1.1\r\nHost: www\r\nConnection: close\r\n\r\n",
];

#[track_caller]
fn assert_checks(node: &Node, status: u16) {
    for check in CHECKS {
        let response = node.raw(check);
        assert_eq!(
            response.split(' ').nth(1),
            Some(status.to_string().as_str()),
            "{check}: {response}"
        );
    }
}

#[test]
fn options_on_root_reports_readiness() {
    let node = Node::start();
    assert_checks(&node, 200);
    assert!(node.raw(CHECKS[0]).ends_with(node.get("/health/ready").text()));
    let drain = node.call("POST", "/v1/cluster/members/self/drain?force=true", &[], b"");
    assert_eq!(drain.status, 200, "{drain:?}");
    assert_checks(&node, 503);
    assert_checks(&Node::without_quorum(), 503);
}

#[test]
fn options_returns_allowed_methods() {
    let node = Node::start();
    for (path, allowed) in [
        ("/v1/topics", "GET,HEAD,PUT,PATCH,DELETE,OPTIONS"),
        ("/v1/topics/a/b", "GET,HEAD,PUT,DELETE,PATCH,OPTIONS"),
        ("/v1/changes", "GET,HEAD,OPTIONS"),
        ("/v1/publish", "POST,OPTIONS"),
        ("/v1/cluster", "GET,HEAD,OPTIONS"),
        ("/v1/cluster/snapshot", "GET,HEAD,OPTIONS"),
        ("/v1/cluster/members", "GET,HEAD,POST,OPTIONS"),
        ("/v1/cluster/members/1", "DELETE,OPTIONS"),
        ("/v1/cluster/members/1/promote", "POST,OPTIONS"),
        ("/v1/cluster/members/1/drain", "GET,HEAD,POST,DELETE,OPTIONS"),
        ("/v1/cluster/leader", "POST,OPTIONS"),
        ("/v1/cluster/history", "GET,HEAD,OPTIONS"),
        ("/v1/children/a", "GET,HEAD,OPTIONS"),
        ("/v1/transactions", "POST,OPTIONS"),
        ("/v1/sessions", "GET,HEAD,DELETE,OPTIONS"),
        ("/v1/sessions/c", "GET,HEAD,DELETE,OPTIONS"),
        ("/metrics", "GET,HEAD,OPTIONS"),
        ("/openapi.json", "GET,HEAD,OPTIONS"),
        ("/docs", "GET,HEAD,OPTIONS"),
        ("/mqtt", "GET,HEAD,OPTIONS"),
        ("/health/live", "GET,HEAD,OPTIONS"),
    ] {
        let sorted = |list: &str| {
            let mut methods: Vec<_> = list.split(',').map(|method| method.trim().to_owned()).collect();
            methods.sort();
            methods
        };
        let answer = node.call("OPTIONS", path, &[], b"");
        assert_eq!((answer.status, answer.body.len()), (204, 0), "{path}: {answer:?}");
        assert_eq!(answer.header("content-length"), None, "{path}: RFC 9110 §8.6");
        assert_eq!(sorted(answer.header("allow").unwrap()), sorted(allowed), "{path}");
    }
    node.call("OPTIONS", "/nowhere", &[], b"")
        .is_problem(404, "route-not-found");
    let refused = node.call("POST", "/v1/cluster", &[], b"");
    refused.is_problem(405, "method-not-allowed");
    assert_eq!(refused.header("allow"), Some("GET,HEAD,OPTIONS"));
}
