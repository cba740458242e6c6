//! The files of the console. `interop/console` tests the page in a browser.

use std::time::Duration;

use banyan_testing::wait::until;
use serde_json::json;

use super::support::Node;

const FROM_BROWSER: &str = "GET / HTTP/1.0\r\nAccept: text/html,*/*;q=0.8\r\n\r\n";

#[test]
fn only_browsers_are_redirected_to_the_console() {
    let node = Node::start();
    let response = node.raw(FROM_BROWSER).to_lowercase();
    assert!(response.contains("\r\nlocation: console/\r\n"), "{response}");
    node.get("/").is_problem(404, "route-not-found");
}

#[test]
fn files_are_cached_under_their_digest() {
    let node = Node::start();
    let page = node.get("/console/");
    assert_eq!(page.header("cache-control"), Some("no-cache"));
    let script = page.text().split('"').find(|part| part.ends_with("/main.js")).unwrap();
    let module = node.get(&format!("/console/{script}"));
    assert_eq!(module.text(), include_str!("../../../console/main.js"));
    assert_eq!(module.header("cache-control"), Some("max-age=31536000, immutable"));
    for other in ["index.html", "absent.js", "..%2Fconsole%2Fmain.js"] {
        let path = format!("/console/{}", script.replace("main.js", other));
        node.get(&path).is_problem(404, "route-not-found");
    }
    node.get("/console/0/main.js").is_problem(404, "route-not-found");
}

#[test]
fn the_page_contains_its_style_sheet_and_icon() {
    let page = Node::start().get("/console/");
    assert!(page.text().contains(include_str!("../../../console/style.css")));
    assert!(page.text().contains(include_str!("../../../console/icon.svg")));
}

#[test]
fn the_page_may_connect_to_members_only() {
    let nodes: [Node; 3] = Node::cluster();
    let origins = nodes.each_ref().map(|node| node.url.as_str());
    until("the origins of all members", Duration::from_secs(60), || {
        (nodes[0].get("/v1/security/me").json()["origins"] == json!(origins)).then_some(())
    });
    let page = nodes[0].get("/console/");
    let policy = page.header("content-security-policy").unwrap();
    assert!(
        policy.ends_with(&format!("; connect-src 'self' {}", origins.join(" "))),
        "{policy}"
    );
}

#[test]
fn the_console_can_be_turned_off() {
    let node = Node::start_with(|settings| settings.console = false);
    node.get("/console/").is_problem(404, "route-not-found");
    assert!(node.raw(FROM_BROWSER).contains("route-not-found"));
}
