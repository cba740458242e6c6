//! Which of several services gets a password.

use std::net::SocketAddr;

use banyan_testing::banyanctl::Ran;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait::until;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::service::{SECRET, Service};
use crate::security::program::Shell;
use crate::security::{ADMIN, Answer, By, Node, PASSWORD, ask_at, secured};

/// A node, and one service for all of its issuers.
struct Site {
    address: SocketAddr,
    service: Service,
    folder: TempDir,
}

impl Site {
    fn at(address: SocketAddr) -> Self {
        let folder = TempDir::new().unwrap();
        std::fs::write(folder.path().join("secret"), SECRET).unwrap();
        Self {
            address,
            service: Service::start(),
            folder,
        }
    }

    fn of(node: &Node) -> Self {
        Self::at(node.server().http_addresses()[0])
    }

    fn ask(&self, method: &str, name: &str, body: &Value) -> Answer {
        let path = format!("/v1/security/issuers/{name}");
        ask_at(self.address, ADMIN, method, &path, &[], body)
    }

    /// Sets a service, with `members` in addition.
    fn put(&self, name: &str, mut members: Value) -> Answer {
        let settings = members.as_object_mut().unwrap();
        settings.entry("login_url").or_insert(json!(self.service.url));
        settings.insert("login_secret".to_owned(), json!(SECRET));
        self.ask("PUT", name, &members)
    }

    fn add(&self, name: &str) -> String {
        self.put(name, json!({})).ok().text
    }

    fn delete(&self, name: &str) {
        let deleted = self.ask("DELETE", name, &Value::Null).ok();
        assert!(!deleted.text.contains("passwords"), "{deleted:?}");
    }

    /// The issuer in whose name the password of `user` is sent; `-` if it is not sent.
    fn addressee(&self, user: &str) -> String {
        self.service.take_requests();
        // A name is refused without a call after 10 wrong passwords, and a right one would be cached.
        self.service.answer(user.rsplit('/').next().unwrap(), 500, "");
        self.service.answer(user, 500, "");
        ask_at(
            self.address,
            By::User(user),
            "GET",
            "/v1/security/me",
            &[],
            &Value::Null,
        );
        let request = self.service.take_requests().pop().unwrap_or_default();
        request["issuer"].as_str().unwrap_or("-").to_owned()
    }

    /// The table of an issuer in a file of definitions.
    fn table(&self, name: &str, more: &str) -> String {
        let (url, secret) = (&self.service.url, self.folder.path().join("secret"));
        format!("[issuers.{name}]\nlogin_url = {url:?}\nlogin_secret = {{ file = {secret:?} }}\n{more}\n")
    }

    fn apply(&self, text: &str) -> Ran {
        let file = self.folder.path().join("f.toml");
        std::fs::write(&file, text).unwrap();
        Shell::at(self.address).run(&["--login", "admin", "apply", file.to_str().unwrap()], PASSWORD)
    }

    /// The issuers of `dump`, with the secret that it names.
    fn dump(&self) -> String {
        let dump = Shell::at(self.address).admin(&["dump", "--except", "users,security"]);
        let secret = format!("login_secret = {{ file = {:?} }}", self.folder.path().join("secret"));
        let lines = dump.lines();
        let lines = lines.map(|line| {
            if line.starts_with("login_secret") {
                &secret
            } else {
                line
            }
        });
        Vec::from_iter(lines).join("\n")
    }
}

#[test]
fn the_first_service_does_not_become_the_default() {
    for members in [json!({}), json!({ "tenant": "acme" })] {
        let node = secured();
        let site = Site::of(&node);
        let answer = site.put("fleet", members.clone()).ok().text;
        assert_eq!(["Admin", "fleet/x"].map(|user| site.addressee(user)), ["-", "fleet"]);
        assert!(answer.contains("need the prefix `fleet:`"));
        assert_eq!(answer.contains("--login-default"), members["tenant"].is_null());
    }
    let node = secured();
    let site = Site::of(&node);
    let ran = site.apply(&site.table("fleet", ""));
    assert_eq!(site.addressee("Admin"), "-");
    assert!(ran.code == 0 && ran.stderr.contains("log in as fleet/USER"), "{ran:?}");
}

#[test]
fn the_service_of_a_tenant_cannot_be_the_default() {
    let node = secured();
    let site = Site::of(&node);
    let assert_refused = |name, members| {
        let answer = site.put(name, members);
        assert!(
            answer.status == 400 && answer.text.contains("cannot be the default"),
            "{answer:?}"
        );
    };
    assert_refused("theirs", json!({ "tenant": "acme", "login_default": true }));
    site.put("theirs", json!({ "tenant": "acme" })).ok();
    // An issuer keeps a tenant that a request omits.
    assert_refused("theirs", json!({ "login_default": true }));
    site.put("ours", json!({ "login_default": true })).ok();
    assert_refused("ours", json!({ "tenant": "acme" }));
    let ran = site.apply(&site.table("ours", "tenant = 'acme'"));
    assert!(ran.code != 0 && ran.stderr.contains("cannot be the default"), "{ran:?}");
    assert_eq!(site.addressee("x"), "ours");
    site.put("ours", json!({ "tenant": "acme", "login_default": false }))
        .ok();
    assert_eq!(site.addressee("x"), "-");
}

#[test]
fn no_service_inherits_the_default() {
    let node = secured();
    let site = Site::of(&node);
    let port = ReservedPort::new();
    let keys_url = format!("http://127.0.0.1:{}/keys", port.number());
    let of_tokens = json!({ "issuer": "https://id.example", "audience": "a", "keys_url": keys_url });
    site.ask("PUT", "oldest", &of_tokens).ok();
    let chosen = site.put("first", json!({ "login_default": true })).ok();
    assert!(!chosen.text.contains("prefix"));
    assert!(site.add("second").contains("go to the issuer first"));
    site.add("oldest");
    let addressees = ["x", "second/x", "other/x"].map(|user| site.addressee(user));
    assert_eq!(addressees, ["first", "second", "first"]);
    // HTTP Basic ends the name at its first colon.
    assert_eq!(["second:x", "first"].map(|user| site.addressee(user)), ["-", "first"]);

    site.delete("second");
    site.ask("PUT", "oldest", &of_tokens).ok();
    assert_eq!(
        ["second/x", "second:x", "oldest/x"].map(|user| site.addressee(user)),
        ["-"; 3]
    );
    site.add("second");
    assert_eq!(site.addressee("second/x"), "second");

    site.delete("first");
    assert_eq!(site.addressee("x"), "-");
    site.delete("second");
    assert!(site.add("only").contains("are refused"));
    let elsewhere = json!({ "login_url": format!("{}?other", site.service.url) });
    site.put("first", elsewhere.clone()).ok();
    assert_eq!(site.addressee("x"), "-");
    site.delete("first");
    site.add("first");
    assert_eq!(site.addressee("x"), "-", "not even the same service");
    site.put("first", json!({ "login_default": true })).ok();
    site.put("first", elsewhere).ok();
    assert_eq!(site.addressee("x"), "first", "it has moved");

    let shell = Shell::of(&node);
    shell.admin(&["issuer", "set", "only", "--login-default"]);
    shell.admin(&["issuer", "set", "first", "--login-default", "false"]);
    shell.admin(&["issuer", "set", "only", "--grace", "0"]);
    assert_eq!(site.addressee("x"), "only");
    assert!(
        shell
            .admin(&["issuer", "show", "only"])
            .contains("--login-default true")
    );
    shell.admin(&["issuer", "set", "only", "--login-default", "false"]);
    assert_eq!(site.addressee("x"), "-");
}

#[test]
fn the_order_of_a_file_does_not_choose_the_default() {
    let (node, other_node) = (secured(), secured());
    let (site, other) = (Site::of(&node), Site::of(&other_node));
    let of_0_5 = site.table("a", "") + &site.table("b", "");
    let ran = site.apply(&of_0_5);
    assert!(ran.code == 0 && ran.stderr.contains("login_default = true"), "{ran:?}");
    assert_eq!(["x", "a/x"].map(|user| site.addressee(user)), ["-", "a"]);

    let both = site.table("a", "login_default = true") + &site.table("b", "login_default = true");
    assert!(site.apply(&both).stderr.contains("choose one"));
    let chosen = site.table("a", "") + &site.table("b", "login_default = true");
    assert_eq!(site.apply(&chosen).code, 0);
    for file in [&chosen, &of_0_5] {
        assert!(site.apply(file).stdout.contains("no changes"));
    }
    assert_eq!(site.addressee("x"), "b");

    let dump = site.dump().replace(&site.service.url, &other.service.url);
    assert_eq!(other.apply(&dump).code, 0);
    assert_eq!(other.addressee("x"), "b");
}

#[test]
fn a_restored_cluster_reports_the_missing_secret_and_apply_sends_it() {
    let (node, cluster) = (secured(), Cluster::new(1, &[]));
    let site = Site::of(&node);
    let table = site.table("a", "login_default = true");
    assert_eq!(site.apply(&table).code, 0);
    let (directory, file) = (cluster.data_dir(0), site.folder.path().join("backup"));
    let (directory, file, peer) = (directory.display(), file.display(), cluster.peer(0));
    for line in [
        format!("snapshot save {file}"),
        format!("snapshot restore {file} --data-dir {directory} --node-id 1 --member 1@{peer}"),
    ] {
        Shell::of(&node).admin(&Vec::from_iter(line.split(' ')));
    }
    cluster.start_all();
    let site = Site {
        address: cluster.http(0),
        ..site
    };
    let wait_for_alarm = |is_raised| {
        until("the state of the alarm", READY_TIMEOUT, || {
            let status = ask_at(site.address, ADMIN, "GET", "/v1/cluster", &[], &Value::Null).ok();
            (status.text.contains("its secret is missing") == is_raised).then_some(())
        });
    };
    wait_for_alarm(true);
    assert!(site.dump().contains("login_secret"));
    assert_eq!(site.apply(&table).code, 0);
    assert_eq!(site.addressee("x"), "a");
    wait_for_alarm(false);
    assert!(site.apply(&table).stdout.contains("no changes"));
}
