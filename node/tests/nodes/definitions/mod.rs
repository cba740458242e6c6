//! `banyanctl dump`, `apply` and `user import`.

mod changes;
mod dry_run;
mod first_administrator;
mod mistakes;
mod secrets;
mod teams;
mod users;
mod warnings;
mod widening;

use std::fs;
use std::process::{Command, Stdio};

use banyan_testing::banyanctl::{self, Ran};
use serde_json::Value;
use tempfile::TempDir;

use crate::in_process::Node;

/// One definition of each kind. Nothing listens on port 1.
const EVERY_KIND: &str = include_str!("every_kind.toml");
const AS_ROOT: &str = "--login root --login-file secrets/root";

/// A node, and the folder in which `banyanctl` runs.
struct Site {
    node: Node,
    folder: TempDir,
    /// That of the administrator, with which all requests are sent.
    token: Option<String>,
}

impl Site {
    fn new() -> Self {
        Self {
            node: Node::start(),
            folder: TempDir::new().unwrap(),
            token: None,
        }
    }

    /// With an administrator that `apply` and `dump` leave out.
    fn secured() -> Self {
        Self::new().with_administrator()
    }

    fn with_administrator(mut self) -> Self {
        self.write(
            "admin.password",
            self.run("user set admin --role admin --generate", 0).stdout,
        );
        self.write("admin.csv", "name\nadmin");
        let created = self.run(
            "token create --allow admin --login admin --login-file admin.password",
            0,
        );
        self.token = Some(created.stdout.trim().to_owned());
        self
    }

    /// With the files that [`EVERY_KIND`] names.
    fn with_certificates() -> Self {
        let site = Self::new();
        site.run("cert ca ca", 0);
        site.run("cert client ca link", 0);
        site
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap()
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(banyanctl::program());
        let endpoint = format!("http://{}", self.node.server().http_addresses()[0]);
        command
            .env("BANYAN_ENDPOINT", endpoint)
            .env("REMOTE_PASSWORD", "from-a-variable");
        command
            .args(line.split_whitespace())
            .current_dir(&self.folder)
            .stdin(Stdio::null());
        if let Some(token) = &self.token {
            command.env("BANYAN_TOKEN", token);
            if line.starts_with("apply") || line.starts_with("dump") {
                command.args(["--imported", "admin.csv"]);
            }
        }
        command
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32) -> Ran {
        let ran = Ran::from(self.command(line).output().unwrap());
        ran.show(line);
        assert_eq!(ran.code, code, "{line}");
        ran
    }

    /// Applies `text` as the file `f.toml`.
    #[track_caller]
    fn apply(&self, text: &str, options: &str, code: i32) -> Ran {
        self.write("f.toml", text);
        self.run(&format!("apply f.toml {options}"), code)
    }

    fn json(&self, path: &str) -> Value {
        self.send("GET", path, &Value::Null).1
    }

    fn revision(&self) -> u64 {
        self.node.service().reader().local().revision
    }

    /// Whether the node takes this password for that of `user`.
    fn admits(&self, user: &str, password: &str) -> bool {
        let login = banyan_api::record::encode_base64(format!("{user}:{password}").as_bytes());
        let url = format!("http://{}/v1/security/me", self.node.server().http_addresses()[0]);
        let answer = ureq::get(url).header("Authorization", format!("Basic {login}")).call();
        answer.is_ok_and(|mut answer| answer.body_mut().read_json::<Value>().unwrap()["user"] == user)
    }
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in:\n{text}");
}

#[test]
fn a_dump_gives_an_empty_cluster_the_same_definitions() {
    let first = Site::with_certificates();
    assert_eq!(first.run("dump", 0).stdout, "");
    assert_contains(&first.apply(EVERY_KIND, "", 2).stderr, "--yes");
    first.apply(EVERY_KIND, "--yes", 0);
    assert_eq!(first.apply(EVERY_KIND, "--prune", 0).stdout, "no changes\n");
    let dump = first.run(&format!("dump {AS_ROOT}"), 0).stdout;
    for secret in [
        first.read("secrets/root").trim(),
        "from-a-variable",
        "PRIVATE KEY",
        "whsec_",
    ] {
        assert!(!dump.contains(secret), "{dump}");
    }
    assert_eq!(
        first.apply(&dump, &format!("--prune --dry-run {AS_ROOT}"), 0).stdout,
        "no changes\n"
    );

    let second = Site::new();
    assert_contains(&second.apply(&dump, "--yes", 2).stderr, "secrets/users.root.password");
    assert_eq!(second.run("dump", 0).stdout, "");
    for path in dump
        .split("{ file = \"")
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
    {
        second.write(
            path,
            first.read(if path.ends_with(".key") {
                "ca/link.key"
            } else {
                "secrets/hook"
            }),
        );
    }
    second.apply(&dump, "--yes", 0);
    assert_eq!(
        second
            .run("dump --login root --login-file secrets/users.root.password", 0)
            .stdout,
        dump
    );
}

#[test]
fn every_route_that_defines_something_has_a_table_and_prune_empties_it() {
    let site = Site::with_certificates().with_administrator();
    let description = site.json("/openapi.json");
    let routes = description["paths"].as_object().unwrap().iter();
    let is_data = |path: &str| !path.starts_with("/v1/") || path.starts_with("/v1/topics") || path.contains("/me/");
    let defining = routes.filter(|(path, methods)| methods.get("put").is_some() && !is_data(path));
    let lists = Vec::from_iter(defining.map(|(path, _)| path.split("/{").next().unwrap()));
    assert!(lists.contains(&"/v1/sinks"), "{lists:?}");
    let contents = || {
        let content = |list: Value| ["items", "policies", "topic", "mode"].map(|key| list[key].to_string());
        Vec::from_iter(lists.iter().map(|path| content(site.json(path))))
    };
    let empty = contents();
    site.apply(&EVERY_KIND.replace("enforce", "observe"), "--yes", 0);
    for ((path, before), after) in lists.iter().zip(&empty).zip(contents()) {
        assert_ne!(
            *before, after,
            "add {path} to the kinds of `apply`, and to every_kind.toml"
        );
    }
    site.apply("", "--prune --yes", 0);
    assert_eq!(site.run("dump", 0).stdout, "[security]\nmode = \"observe\"\n");
}

#[test]
fn commands_that_define_something_can_be_repeated() {
    let site = Site::secured();
    for line in [
        "role set r",
        "user set ann --no-password",
        "history set h a/# --keep-bytes 1M",
        "view set v --filter a/# --key $.k",
        "defaults set a --expiry 60",
        "quota set a --topics 5",
        "keep set k t/#",
        "presence set p/%c",
        "group set g --max-deliveries 5",
        "sync set d",
        "sink set s a/# --to http://127.0.0.1:1/ --no-try",
        "source set o b/# --from mqtt://127.0.0.1:1 --no-try",
    ] {
        site.run(line, 0);
        site.run(line, 0);
    }
}
