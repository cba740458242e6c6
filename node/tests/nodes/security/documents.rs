//! Documents have the rights of their topics.

use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::{ADMIN, Answer, By, add_token, add_user, ask, get, put, secured, set_role};
use crate::in_process::Node;

fn post(node: &Node, by: By<'_>, rest: &str, body: &Value) -> Answer {
    ask(node, by, "POST", &format!("/couch/home/{rest}"), &[], body).ok()
}

/// A node with conflicts in `home/hall/lamp` and `home/safe/code`, and a token of a user that has the hall.
fn house() -> (Node, String) {
    let node = secured();
    add_user(
        &node,
        "guest",
        &["allow read,write home/hall/#", "allow write home/box/#"],
    );
    put(&node, ADMIN, "/couch/home", &json!({})).ok();
    for rev in ["1-a", "1-b"] {
        let docs =
            ["safe/code", "hall/lamp"].map(|id| json!({"_id": id, "_rev": rev, "_attachments": {"a": {"data": ""}}}));
        post(&node, ADMIN, "_bulk_docs", &json!({"docs": docs, "new_edits": false}));
    }
    let (_, token) = add_token(&node, "guest", json!({"rules": ["allow admin"]}));
    (node, token)
}

#[test]
fn unreadable_ids_answer_like_unknown_ones() {
    let (node, token) = house();
    let guest = By::Token(&token);
    let answers = |name: &str| {
        let (id, url) = (format!("safe/{name}"), format!("/couch/home/safe%2F{name}"));
        let reads = ["", "?open_revs=all", "?rev=1-a", "/a"].map(|rest| get(&node, guest, &format!("{url}{rest}")));
        let others = [
            post(&node, guest, "_revs_diff", &json!({&id: ["1-a", "2-a"]})),
            post(&node, guest, "_bulk_get", &json!({"docs": [{"id": id}]})),
            post(&node, guest, "_all_docs", &json!({"keys": [id]})),
            post(&node, guest, "_bulk_docs", &json!({"docs": [{"_id": id}]})),
            ask(&node, guest, "DELETE", &url, &[], &Value::Null),
        ];
        Vec::from_iter(reads.iter().chain(&others).map(|answer| answer.text.replace(name, "")))
    };
    assert_eq!(answers("code"), answers("none"));
    for path in ["/couch/home/_changes", "/couch/home/_all_docs", "/v1/sync/conflicts"] {
        let text = get(&node, guest, path).ok().text;
        assert!(text.contains("hall/lamp") && !text.contains("safe"), "{text}");
    }
    assert_eq!(get(&node, guest, "/couch/home/_changes?limit=0").json()["pending"], 1);
    let info = get(&node, guest, "/couch/home?digest=true").ok().json();
    assert_eq!([&info["doc_count"], &info["digest"]], [&Value::Null; 2]);
    assert_eq!(get(&node, guest, "/couch/home%2Fhall").json()["doc_count"], 1);
}

#[test]
fn edit_needs_read_and_write_and_is_refused_by_itself() {
    let (node, token) = house();
    let docs = ["safe/x", "hall/x", "box/x"].map(|id| json!({"_id": id, "_rev": "1-a"}));
    let refused = post(
        &node,
        By::Token(&token),
        "_bulk_docs",
        &json!({"docs": docs, "new_edits": false}),
    )
    .json();
    assert_eq!(
        [&refused[0]["reason"], &refused[1]["reason"]],
        ["No right to put home/safe/x.", "No right to read home/box/x."]
    );
    get(&node, ADMIN, "/v1/topics/home/hall/x").ok();
}

#[test]
fn checkpoints_belong_to_their_user_and_need_a_right_to_write() {
    let (node, token) = house();
    let (_, reader) = add_token(&node, "guest", json!({"rules": ["allow read #"]}));
    let write = |by| put(&node, by, "/couch/home/_local/x", &json!({})).json()["error"].take();
    let errors = [
        ADMIN,
        By::Token(&token),
        By::Token(&reader),
        By::Token("wrong"),
        By::Nobody,
    ]
    .map(write);
    assert_eq!(
        json!(errors),
        json!([null, null, "forbidden", "unauthorized", "unauthorized"])
    );
}

#[test]
fn feed_starts_again_when_rights_change() {
    let (node, token) = house();
    let changes = |query: &str| get(&node, By::Token(&token), &format!("/couch/home/_changes?{query}")).ok();
    let since = format!("since={}", changes("").json()["last_seq"].as_str().unwrap());
    assert_eq!(changes(&since).json()["results"], json!([]));
    set_role(&node, "guest", &["allow read home/#"]);
    assert!(changes(&since).text.contains("safe/code"));
}

#[test]
fn invitation_links_a_cluster_with_a_token_for_one_database() {
    let ((host, _), partner) = (house(), Node::start());
    let [host_url, partner_url] = [&host, &partner].map(|node| format!("http://{}", node.server().http_addresses()[0]));
    let (_, admin) = add_token(&host, "admin", json!({"rules": ["allow admin"]}));
    let run = |url: &str, line: String| {
        let ran = banyanctl::run_at(url, &line);
        assert_eq!(ran.code, 0, "{ran:?}");
        ran.stdout
    };
    for (flag, consent, rule, (from, to)) in [
        ("--read-only", "", "allow read home/#", (&host, &partner)),
        ("", "--database home", "allow read,put,delete home/#", (&partner, &host)),
    ] {
        let invitation = run(
            &host_url,
            format!("--token {admin} sync invite home --url {host_url} {flag}"),
        );
        assert!(
            get(&host, ADMIN, "/v1/security/tokens")
                .text
                .contains(&format!(r#"["{rule}"]"#))
        );
        if !consent.is_empty() {
            let refused = banyanctl::run_at(&partner_url, &format!("sync job add host --invitation {invitation}"));
            assert!(refused.code == 2 && refused.stderr.contains(consent), "{refused:?}");
        }
        // Pausing keeps the secret.
        for command in [
            &format!("add host {consent} --invitation {invitation}"),
            "pause host",
            "resume host",
        ] {
            run(&partner_url, format!("sync job {command}"));
        }
        put(from, By::Token(&admin), "/v1/topics/home/note", &rule.into()).ok();
        wait::until("the copy", READY_TIMEOUT, || {
            (get(to, By::Token(&admin), "/v1/topics/home/note").text == rule).then_some(())
        });
    }
}
