//! `banyanctl`, as an administrator uses it.

use std::net::SocketAddr;
use std::time::Duration;

use banyan_api::record::encode_base64;
use banyan_testing::banyanctl::{Ran, run_with_input};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait::until;
use serde_json::Value;

use super::{By, Node, PASSWORD, ask, get, put};

pub(crate) struct Shell {
    endpoint: String,
}

impl Shell {
    pub(crate) fn of(node: &Node) -> Self {
        Self::at(node.server().http_addresses()[0])
    }

    pub(crate) fn at(address: SocketAddr) -> Self {
        Self {
            endpoint: format!("http://{address}"),
        }
    }

    /// Runs the command, after which the passwords in `input` are typed.
    pub(crate) fn run(&self, words: &[&str], input: &str) -> Ran {
        let ran = run_with_input(&self.endpoint, words.iter().copied(), input);
        ran.show(&words.join(" "));
        ran
    }

    /// As the administrator; the command must succeed.
    #[track_caller]
    pub(super) fn admin(&self, words: &[&str]) -> String {
        let words: Vec<_> = ["--login", "admin"].iter().chain(words).copied().collect();
        let ran = self.run(&words, &format!("{PASSWORD}\n{PASSWORD}\n"));
        assert_eq!(ran.code, 0, "{ran:?}");
        ran.stdout
    }
}

#[test]
fn user_set_creates_a_user_only_with_a_choice_of_password() {
    let node = super::secured();
    let shell = Shell::of(&node);
    let (_, token) = super::add_token(&node, "admin", serde_json::json!({ "rules": ["allow admin"] }));
    let set =
        |options: &[&str], input| shell.run(&[&["--token", &token, "user", "set", "ann"], options].concat(), input);
    let logs_in = |password: &str| {
        let basic = format!("Basic {}", encode_base64(format!("ann:{}", password.trim()).as_bytes()));
        let headers = [("authorization", basic.as_str())];
        let me = ask(&node, By::Nobody, "GET", "/v1/security/me", &headers, &Value::Null);
        me.text.contains(r#""user":"ann""#)
    };

    let mistyped = set(&["--disable"], "");
    assert!(
        mistyped.code == 3 && mistyped.stderr.contains("--generate"),
        "{mistyped:?}"
    );
    let generated = set(&["--generate"], "").stdout;
    assert!(logs_in(&generated));
    assert_eq!(set(&["--attribute", "city=berlin"], "").code, 0);
    assert!(logs_in(&generated));

    assert_eq!(set(&["--ask-password"], PASSWORD).code, 0);
    assert!(logs_in(PASSWORD) && !logs_in(&generated));
    assert!(shell.admin(&["user", "show", "ann"]).contains("city=berlin"));
    assert_eq!(set(&["--no-password"], "").code, 0);
    assert!(!logs_in(PASSWORD));
    assert_eq!(set(&["--no-password", "--generate"], "").code, 2);
}

#[test]
fn a_cluster_is_secured_from_the_command_line() {
    let node = Node::start();
    let shell = Shell::of(&node);
    let added = shell.run(
        &["user", "set", "admin", "--ask-password", "--role", "admin"],
        &format!("{PASSWORD}\n"),
    );
    assert_eq!(added.code, 0, "{added:?}");
    let refused = shell.run(&["--login", "admin", "security", "enforce", "--yes"], "wrong\n");
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(shell.admin(&["security", "status"]).starts_with("enforce"));
    shell.admin(&[
        "role",
        "set",
        "plant",
        "allow read,write plant/#",
        "deny put,delete plant/+/limits",
    ]);
    shell.admin(&["user", "set", "app", "--ask-password", "--role", "plant"]);
    let token = shell.admin(&[
        "token",
        "create",
        "--for",
        "app",
        "--allow",
        "read plant/7/#",
        "--expires",
        "8h",
    ]);
    let token = token.trim();
    let id = token.split('_').nth(1).expect("an identifier");

    let check = |words: &[&str]| {
        let words: Vec<_> = ["--login", "admin", "acl", "check"]
            .iter()
            .chain(words)
            .copied()
            .collect();
        let ran = shell.run(&words, PASSWORD);
        (ran.code, ran.stdout)
    };
    let no = "no: role plant has \"deny put,delete plant/+/limits\"\n";
    assert_eq!(check(&["app", "put", "plant/7/limits"]), (1, no.to_owned()));
    let yes = "yes: role plant has \"allow read,write plant/#\", and the token has \"allow read plant/7/#\"\n";
    assert_eq!(
        check(&["app", "read", "plant/7/oven", "--token-id", id]),
        (0, yes.to_owned())
    );

    put(&node, By::User("app"), "/v1/topics/plant/7/oven", &"21".into()).ok();
    let read = |topic| shell.run(&["--token", token, "get", topic], "");
    assert_eq!(read("plant/7/oven").stdout.trim(), "21");
    assert_eq!((read("plant/7/none").code, read("plant/8").code), (3, 1));

    shell.admin(&["user", "set", "app", "--disable"]);
    assert_eq!(get(&node, By::Token(token), "/v1/topics/plant/7/oven").status, 401);
    shell.admin(&["user", "set", "app", "--enable"]);
    assert!(shell.admin(&["user", "list"]).contains("app"));
    assert!(
        shell
            .admin(&["role", "list"])
            .contains("deny put,delete plant/+/limits")
    );
    assert!(shell.admin(&["token", "list", "--for", "app"]).contains(id));
    shell.admin(&["user", "password", "app", "--drop-tokens"]);
    assert!(!shell.admin(&["token", "list"]).contains(id));
    shell.admin(&["user", "delete", "app"]);
}

/// There is no moment at which the cluster accepts writes without credentials.
#[test]
fn a_new_cluster_can_begin_with_rules() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("password");
    std::fs::write(&file, format!("{PASSWORD}\n")).expect("a file");
    let cluster = Cluster::new(3, &[("admin_password_file", file.to_str().expect("a path"))]);
    cluster.indexes().for_each(|node| cluster.spawn(node));
    let endpoint = format!("http://{}", cluster.http(0));
    let shell = Shell { endpoint };
    until("administrator", Duration::from_secs(60), || {
        let written = shell.run(&["put", "a", "1"], "");
        assert_ne!(written.code, 0, "{written:?}");
        let status = shell.run(&["--login", "admin", "security", "status"], PASSWORD);
        status.stdout.starts_with("enforce").then_some(())
    });
    std::fs::write(&file, "another").expect("a file");
    cluster.restart(0);
    assert!(
        shell.admin(&["security", "status"]).starts_with("enforce"),
        "the file matters once"
    );
}

/// Also the only way to create an administrator if clients without credentials are refused.
#[test]
fn administrators_come_back_through_the_data_directory() {
    let cluster = Cluster::start(3, &[("allow_anonymous", "false")]);
    let endpoint = format!("http://{}", cluster.http(0));
    let shell = Shell { endpoint };
    assert_eq!(shell.run(&["security", "status"], "").code, 1);
    for is_running in [true, false] {
        if !is_running {
            cluster.kill(1);
        }
        let data_dir = cluster.data_dir(1);
        let data_dir = data_dir.to_str().expect("a path");
        let recovered = shell.run(&["user", "recover", "root", "--data-dir", data_dir], "");
        assert_eq!(recovered.code, 0, "{recovered:?}");
        if !is_running {
            cluster.start_node(1);
        }
        until("new password", Duration::from_secs(60), || {
            let status = shell.run(&["--login", "root", "security", "status"], &recovered.stdout);
            status.stdout.starts_with("enforce").then_some(())
        });
    }
}

/// A health check in a container has no credentials.
#[test]
fn status_without_credentials_tells_whether_the_node_serves() {
    let node = super::secured();
    let status = Shell::of(&node).run(&["status"], "");
    assert_eq!(status.code, 0, "{status:?}");
    assert!(status.stdout.starts_with("ready"));
    let other = Shell::of(&node).run(&["get", "a"], "");
    assert!(other.code == 1 && other.stderr.contains("--login"), "{other:?}");
}
