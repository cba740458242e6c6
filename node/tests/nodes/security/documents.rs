//! Documents have the rights of their topics.

use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::{ADMIN, Answer, By, add_token, add_user, ask, get, put, secured, secured_in_memory, set_role};
use crate::endpoint::Endpoint;
use crate::in_process::Node;

fn post(node: &Endpoint, by: By<'_>, rest: &str, body: &Value) -> Answer {
    ask(node, by, "POST", &format!("/couch/home/{rest}"), &[], body).ok()
}

/// Makes conflicts in `home/hall/lamp` and `home/safe/code`, and returns a token of a user that has the hall.
fn house(node: &Endpoint) -> String {
    add_user(
        node,
        "guest",
        &["allow read,write home/hall/#", "allow write home/box/#"],
    );
    put(node, ADMIN, "/couch/home", &json!({})).ok();
    for rev in ["1-a", "1-b"] {
        let docs =
            ["safe/code", "hall/lamp"].map(|id| json!({"_id": id, "_rev": rev, "_attachments": {"a": {"data": ""}}}));
        post(node, ADMIN, "_bulk_docs", &json!({"docs": docs, "new_edits": false}));
    }
    let (_, token) = add_token(node, "guest", json!({"rules": ["allow admin"]}));
    token
}

#[test]
fn unreadable_ids_answer_like_unknown_ones() {
    let node = secured_in_memory();
    let token = house(&node);
    let guest = By::Token(&token);
    let answers = |name: &str| {
        let (id, url) = (format!("safe/{name}"), format!("/couch/home/safe%2F{name}"));
        let reads = ["", "?open_revs=all", "?rev=1-a", "/a"].map(|rest| get(&node, guest, &format!("{url}{rest}")));
        let others = [
            post(&node, guest, "_revs_diff", &json!({&id: ["1-a", "2-a"]})),
            post(&node, guest, "_bulk_get", &json!({"docs": [{"id": id}]})),
            post(&node, guest, "_all_docs", &json!({"keys": [id]})),
            post(&node, guest, "_bulk_docs", &json!({"docs": [{"_id": id}]})),
            post(&node, guest, "_find", &json!({"selector": {"_id": id}})),
            ask(&node, guest, "COPY", &url, &[("destination", "hall/copy")], &json!({})),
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
    let keys = json!({"keys": ["home/hall", "home/safe", "none"]});
    let infos = ask(&node, guest, "POST", "/couch/_dbs_info", &[], &keys).json();
    assert_eq!(infos[0]["info"]["doc_count"], 1);
    assert_eq!([&infos[1]["error"], &infos[2]["error"]], ["not_found"; 2]);
}

#[test]
fn edit_needs_read_and_write_and_is_refused_by_itself() {
    let node = secured_in_memory();
    let token = house(&node);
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
    let node = secured_in_memory();
    let token = house(&node);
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
fn copy_has_the_attachments_and_needs_the_rights_of_an_edit() {
    let node = secured_in_memory();
    let token = house(&node);
    let guest = By::Token(&token);
    let copy = |by, to: &str| {
        ask(
            &node,
            by,
            "COPY",
            "/couch/home/hall%2Flamp",
            &[("destination", to)],
            &json!({}),
        )
    };
    let rev = copy(guest, "hall%2Fcopy").ok().json()["rev"].take();
    get(&node, guest, "/couch/home/hall%2Fcopy/a").ok();
    let targets = [
        "hall/copy",
        "safe/copy",
        "hall/x?y",
        &format!("hall/copy?rev={}", rev.as_str().unwrap()),
    ];
    assert_eq!(targets.map(|to| copy(guest, to).status), [409, 403, 400, 201]);
    assert_eq!(copy(By::Nobody, "hall/other").status, 401);
}

#[test]
fn local_documents_are_shared_on_request_and_checkpoints_never() {
    let node = secured_in_memory();
    let token = house(&node);
    let (_, reader) = add_token(&node, "guest", json!({"rules": ["allow read #"]}));
    let clients = [ADMIN, By::Token(&token), By::Token(&reader)];
    let url = |id: &str| format!("/couch/home/_local/{id}");
    let write = |id: &str| [0, 1, 2].map(|n| put(&node, clients[n], &url(id), &json!({"n": n})).status);
    let read = |id: &str| clients.map(|by| get(&node, by, &url(id)).json()["n"].take());
    assert_eq!(write("salt"), [201, 201, 403]);
    assert_eq!(read("salt"), [0, 1, 1]);

    put(&node, ADMIN, "/v1/sync/databases/home", &json!({"shared_local": true})).ok();
    assert_eq!(read("salt"), [0, 0, 0]);
    assert_eq!(write("milestone"), [201, 409, 403]);
    for checkpoint in ["0123456789abcdefghijkl==", "banyan-0123456789abcdef-1-pull"] {
        assert_eq!(write(checkpoint), [201, 201, 403]);
    }
    let of_couchdb = "a".repeat(32);
    assert_eq!(write(&of_couchdb), [201; 3]);
    assert_eq!(read(&of_couchdb), [0, 1, 2]);
    let unreadable = format!("/couch/home%2Fsafe/_local/{of_couchdb}");
    assert_eq!(put(&node, clients[2], &unreadable, &json!({})).status, 403);
}

#[test]
fn feed_starts_again_when_rights_change() {
    let node = secured_in_memory();
    let token = house(&node);
    let changes = |query: &str| get(&node, By::Token(&token), &format!("/couch/home/_changes?{query}")).ok();
    let since = format!("since={}", changes("").json()["last_seq"].as_str().unwrap());
    assert_eq!(changes(&since).json()["results"], json!([]));
    set_role(&node, "guest", &["allow read home/#"]);
    assert!(changes(&since).text.contains("safe/code"));
}

#[test]
fn invitation_links_a_cluster_with_a_token_for_one_database() {
    let (host, partner) = (secured(), Node::start());
    house(&host);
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
            let refused = banyanctl::run_at(&partner_url, &format!("sync job set host --invitation {invitation}"));
            assert!(refused.code == 2 && refused.stderr.contains(consent), "{refused:?}");
        }
        // Pausing keeps the secret.
        for command in [
            &format!("set host {consent} --invitation {invitation}"),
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

#[test]
fn only_readers_of_the_database_see_which_documents_a_job_could_not_copy() {
    let host = secured();
    house(&host);
    let partner = Node::start_with(|settings| settings.packet_bytes_max = 32 * 1024);
    add_user(&host, "watcher", &["allow monitor"]);
    put(&partner, By::Nobody, "/couch/home", &json!({})).ok();
    put(&host, ADMIN, "/v1/topics/home/safe/plans", &"x".repeat(40_000).into()).ok();
    let remote = format!("http://{}/couch/home", partner.server().http_addresses()[0]);
    put(
        &host,
        ADMIN,
        "/v1/sync/jobs/link",
        &json!({"database": "home", "remote": remote}),
    )
    .ok();
    wait::until("the refusal", READY_TIMEOUT, || {
        get(&host, ADMIN, "/v1/sync/jobs").text.find("safe/plans")
    });
    for path in ["/v1/sync/jobs", "/v1/sync/jobs/link", "/v1/topics/$SYS/sync/jobs/link"] {
        wait::until(path, READY_TIMEOUT, || {
            let text = get(&host, By::User("watcher"), path).text;
            assert!(!text.contains("plans"), "{text}");
            text.find("(hidden)")
        });
    }
}
