//! `/openapi.json` and `/docs` describe what the handlers do.

use std::collections::BTreeSet;

use serde_json::Value;

use super::support::Node;

fn operations(document: &Value) -> impl Iterator<Item = (String, &String, &Value)> {
    let paths = document["paths"].as_object().expect("paths");
    paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods");
        methods
            .iter()
            .map(move |(method, operation)| (method.to_uppercase(), path, operation))
    })
}

#[test]
fn every_route_is_described_and_every_link_resolves() {
    let node = Node::start();
    let (document, page) = (node.get("/openapi.json").json(), node.get("/docs"));
    let described = BTreeSet::from_iter(operations(&document).map(|(method, path, _)| format!("{method} {path}")));
    let routes = banyan_transport::http::routes()
        .filter(|(method, path)| method != "OPTIONS" && *path != "/v1/topics/" && !path.starts_with("/couch"))
        .filter(|(_, path)| !path.starts_with("/console/"));
    assert_eq!(
        described,
        routes
            .map(|(method, path)| format!("{method} {}", path.replace("{*", "{")))
            .collect()
    );

    let links = page
        .text()
        .split("href='#")
        .skip(1)
        .filter_map(|rest| rest.split('\'').next());
    let ids = operations(&document).map(|(_, _, operation)| operation["operationId"].as_str().expect("an id"));
    for id in links.chain(ids) {
        assert_eq!(page.text().matches(&format!("id='{id}'")).count(), 1, "{id}");
    }
    assert!(!document.to_string().contains("[`"), "a description links to Rust code");
}

#[test]
fn answers_to_an_unknown_parameter_are_described() {
    // Only a listener serves `/mqtt`.
    let node = Node::start();
    for (method, path, operation) in operations(&node.get("/openapi.json").json()) {
        let target = path.replace("{action}", "replace").replace(['{', '}'], "");
        let answer = node.call(&method, &format!("{target}?unknown"), &[], b"");
        assert!(
            operation["responses"][answer.status.to_string()].is_object(),
            "{method} {path}: {answer:?}"
        );
    }
}
