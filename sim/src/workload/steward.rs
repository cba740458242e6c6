//! The administrator: it makes users, roles and tokens, lets the rules apply, and changes them until the end of the run.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::marks::{MarkWriter, WHISPER_TOPICS, WHISPERS};
use super::plan::{Steward, around};
use super::topics::Topics;
use super::{Context, NodeAddresses};
use crate::client::http::HttpClient;
use crate::client::tap::{NAME_LETTERS, NAME_MARK};
use crate::client::{Credentials, Login};
use crate::history::{RuleChange, Time};
use crate::model::Principal;

/// Time limit for a change: some wait up to 2 s until all members have applied them.
const TIMEOUT: Duration = Duration::from_millis(2_500);
/// Pause before a request is repeated.
const AGAIN: Duration = Duration::from_millis(100);
/// Number of protected topics.
const VAULT_TOPICS: usize = 6;

pub(super) async fn run(client: u32, behaviour: Steward, topics: Topics, context: Context, mut rng: StdRng) {
    let letters = |rng: &mut StdRng| {
        (0..NAME_LETTERS)
            .map(|_| char::from(rng.random_range(b'a'..=b'z')))
            .collect()
    };
    let vault = (0..VAULT_TOPICS).map(|_| {
        let name: String = letters(&mut rng);
        format!("vault/{NAME_MARK}{name}")
    });
    let vault: Vec<_> = vault.collect();
    let login = Login::default();
    // At the same time, since most changes wait for all nodes: values are also written while nodes have different rules.
    let writer = MarkWriter {
        client,
        pause: behaviour.write_pause,
        vault: vault.clone(),
        login: login.clone(),
        context: context.clone(),
        rng: StdRng::seed_from_u64(rng.random()),
        counter: 0,
        node: None,
    };
    let mut steward = StewardClient {
        vault,
        topics,
        behaviour,
        login,
        context,
        rng,
        node: None,
    };
    let change_rules = async {
        // Ends early if the run ends before the cluster serves.
        if steward.set_up().await.is_some() {
            while steward.pause().await && steward.change().await.is_some() {}
        }
    };
    tokio::join!(writer.run(), change_rules);
}

struct StewardClient {
    behaviour: Steward,
    topics: Topics,
    vault: Vec<String>,
    login: Login,
    context: Context,
    rng: StdRng,
    /// The node that has served last.
    node: Option<NodeAddresses>,
}

impl StewardClient {
    /// Waits. Returns false at the end of the run.
    async fn pause(&mut self) -> bool {
        let pause = around(self.behaviour.pause, &mut self.rng);
        timeout(pause, self.context.stop.requests.cancelled()).await.is_err()
    }

    /// The node that has served last, or with this probability another one.
    fn any_node(&mut self, change: f64) -> Option<NodeAddresses> {
        let is_kept = !self.rng.random_bool(change);
        let kept = self.node.take().filter(|_| is_kept);
        kept.or_else(|| self.context.nodes.choose(&mut self.rng).cloned())
    }

    /// Sends a request to one node after the other until one carries it out. Returns `None` at the end of the run.
    async fn ask(&mut self, method: &str, path: &str, body: Value) -> Option<Value> {
        let asked_at: Time = (self.context.now)();
        while !self.context.stop.requests.is_cancelled() {
            let node = self.any_node(0.1)?;
            let mut http = HttpClient::new(Arc::clone(&self.context.net), &node.http, &self.login);
            let target = format!("/v1/security{path}");
            let answer = http.request(method, &target, &[], &body, TIMEOUT);
            match answer.await {
                // A former attempt has deleted it.
                Some((404, _)) if method == "DELETE" => return Some(Value::Null),
                Some((200 | 201, answer)) => {
                    self.node = Some(node);
                    if let Some(revision) = answer["revision"].as_u64() {
                        let at = (self.context.now)();
                        self.context
                            .recorder
                            .rules_changed(RuleChange { asked_at, at, revision });
                    }
                    return Some(answer);
                }
                Some((400, answer)) => panic!("{method} {path} {body}: {answer}"),
                _ => tokio::time::sleep(AGAIN).await,
            }
        }
        None
    }

    /// Makes a token for `user`, and gives it to `login`.
    async fn make_token(&mut self, user: &str, rules: &[String], login: &Login) -> Option<()> {
        let token = self
            .ask("POST", "/tokens", json!({ "user": user, "rules": rules }))
            .await?;
        let text = |name: &str| token[name].as_str().unwrap_or_default().to_owned();
        login.set(Credentials {
            token: text("token"),
            who: Principal {
                user: user.to_owned(),
                created: None,
                token: Some(text("id")),
            },
        });
        Some(())
    }

    async fn set_up(&mut self) -> Option<()> {
        self.pause().await.then_some(())?;
        let admin = self.login.become_administrator();
        // The other clients are at work already, and get their tokens one after the other.
        self.ask("PUT", "", json!({ "mode": "observe" })).await?;
        self.ask("PUT", "/users/admin", admin).await?;
        let (all, own) = (["allow admin".to_owned()], self.login.clone());
        self.make_token("admin", &all, &own).await?;
        let work = match self.behaviour.others_are_administrators {
            true => json!({ "roles": ["admin"] }),
            false => {
                self.ask("PUT", "/roles/work", json!({ "rules": ["allow read,write,join #"] }))
                    .await?;
                json!({ "roles": ["work"] })
            }
        };
        self.ask("PUT", "/users/work", work).await?;
        let work = self.context.login.clone();
        self.make_token("work", &all, &work).await?;
        self.set_wills(true).await?;
        for guest in self.behaviour.guests.clone() {
            self.set_rules(guest).await?;
            self.set_user(guest, false).await?;
            self.set_token(guest).await?;
        }
        self.ask("PUT", "", json!({ "mode": "enforce" })).await?;
        Some(())
    }

    /// Changes something.
    async fn change(&mut self) -> Option<()> {
        let guest = *self.behaviour.guests.choose(&mut self.rng)?;
        let token = self.context.keys.of(guest).get().and_then(|key| key.who.token);
        match self.rng.random_range(0..20) {
            0 | 1 => {
                self.ask("DELETE", &format!("/tokens/{}", token?), Value::Null).await?;
                self.pause().await.then_some(())?;
                self.set_token(guest).await
            }
            2 => {
                self.set_user(guest, true).await?;
                self.pause().await.then_some(())?;
                self.set_user(guest, false).await
            }
            3 => {
                self.ask("DELETE", &format!("/users/{}", name(guest)), Value::Null)
                    .await?;
                self.set_user(guest, false).await?;
                self.set_token(guest).await
            }
            // The same user, with other attributes.
            4 => self.set_user(guest, false).await,
            5 | 6 => {
                self.set_wills(false).await?;
                self.pause().await.then_some(())?;
                self.set_wills(true).await
            }
            _ => self.set_rules(guest).await,
        }
    }

    /// Sets whether limited clients may publish their wills.
    async fn set_wills(&mut self, are_permitted: bool) -> Option<()> {
        let rule = if are_permitted {
            "allow event will/%u"
        } else {
            "allow event will/%{none}"
        };
        self.ask("PUT", "/roles/wills", json!({ "rules": [rule] }))
            .await
            .map(drop)
    }

    async fn set_rules(&mut self, guest: u32) -> Option<()> {
        let count = self.rng.random_range(1..=5);
        let rules: Vec<_> = (0..count).map(|_| self.draw_rule()).collect();
        let path = format!("/roles/{}", name(guest));
        self.ask("PUT", &path, json!({ "rules": rules })).await.map(drop)
    }

    async fn set_user(&mut self, guest: u32, is_disabled: bool) -> Option<()> {
        let row = self.rng.random_range(0..self.topics.cold_count).to_string();
        let user = json!({ "roles": [name(guest), "wills"], "attributes": { "row": row }, "disabled": is_disabled });
        self.ask("PUT", &format!("/users/{}", name(guest)), user)
            .await
            .map(drop)
    }

    async fn set_token(&mut self, guest: u32) -> Option<()> {
        let rules = match self.rng.random_range(0..3) {
            0 => vec!["allow read,write,join #".to_owned(), "deny put cold/0/#".to_owned()],
            _ => vec!["allow admin".to_owned()],
        };
        let login = self.context.keys.of(guest);
        self.make_token(&name(guest), &rules, &login).await
    }

    fn draw_rule(&mut self) -> String {
        let rng = &mut self.rng;
        let (hot, cold) = (
            rng.random_range(0..self.topics.hot_count),
            rng.random_range(0..self.topics.cold_count),
        );
        let filter = match rng.random_range(0..16) {
            0 => "#".to_owned(),
            1 | 2 => "hot/#".to_owned(),
            3 | 4 => format!("hot/{hot}"),
            5 => "cold/#".to_owned(),
            6 => format!("cold/{cold}/+"),
            7 => format!("cold/+/{cold}"),
            8 => "cold/%{row}/#".to_owned(),
            9 => format!("+/{hot}"),
            10 => "event/#".to_owned(),
            11 => "vault/#".to_owned(),
            12 => format!("vault/{}", &self.vault[0][6..]),
            13 => format!("{WHISPER_TOPICS}#"),
            14 => format!("{WHISPER_TOPICS}{}", rng.random_range(0..WHISPERS)),
            _ => "hot/%{none}".to_owned(),
        };
        let rule = match rng.random_range(0..11) {
            // Without a value, the last level matches every topic.
            0 => return "deny write hot/%{none}".to_owned(),
            10 => "deny put,delete",
            1 => "deny write",
            2 | 3 => "allow write",
            4 | 5 => "allow read,write,join",
            6 | 7 => "allow read,join",
            _ => "allow read",
        };
        format!("{rule} {filter}")
    }
}

/// The name of a limited client's user, and of its role.
pub(super) fn name(guest: u32) -> String {
    format!("guest{guest}")
}
