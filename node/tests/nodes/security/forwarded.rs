//! Clients behind a reverse proxy have their own addresses. `interop/proxies` checks this with real proxies, and for WebSocket.

use serde_json::{Value, json};

use super::{ADMIN, By, PASSWORD, ask, enforce, put};
use crate::in_process::Node;

#[test]
fn network_of_a_user_applies_to_the_client_of_a_trusted_proxy() {
    let node = Node::start_with(|settings| settings.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()]);
    enforce(&node);
    let user = json!({ "roles": ["admin"], "password": PASSWORD, "networks": ["192.0.2.1", "127.0.0.0/8"] });
    put(&node, ADMIN, "/v1/security/users/office", &user).ok();
    for (header, status) in [
        (("X-Forwarded-For", "192.0.2.1"), 200),
        (("X-Forwarded-For", "192.0.2.1, 192.0.2.2"), 401),
        (("Forwarded", "for=192.0.2.1"), 200),
        (("Forwarded", "for=unknown"), 401),
    ] {
        let answer = ask(&node, By::User("office"), "GET", "/v1/topics", &[header], &Value::Null);
        assert_eq!(answer.status, status, "{header:?}");
    }
}
