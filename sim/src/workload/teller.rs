//! A client of the bank test: moves amounts between accounts by transactions, and reads all balances.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::Context;
use super::calls::percent;
use super::plan::around;
use crate::client::http::HttpClient;
use crate::history::{ACCOUNTS, Audit, OPENING_BALANCE, Transfer};

/// Time after which a request is repeated at the next node. The first node may still carry it out.
const PATIENCE: Duration = Duration::from_secs(2);
/// The same for the share [`HASTY_PERCENT`] of requests, so that repetitions also occur without faults.
const HASTY_PATIENCE: Duration = Duration::from_millis(10);
const HASTY_PERCENT: u32 = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const AUDIT_PERCENT: u32 = 15;

pub(super) async fn run(client: u32, pause: Duration, context: Context, rng: StdRng) {
    let mut teller = Teller {
        client,
        context,
        rng,
        node: client as usize,
        http: None,
        key_count: 0,
    };
    let opening: Vec<_> = (0..ACCOUNTS)
        .map(|account| set("put", account, OPENING_BALANCE))
        .collect();
    let opening = json!({ "if": [{ "topic": topic(0), "absent": true }], "then": opening });
    let stop = teller.context.stop.requests.clone();
    // Faults may delay the opening until the clients stop.
    if stop.run_until_cancelled(teller.transact(opening)).await.is_none() {
        return;
    }
    while !stop.is_cancelled() {
        match percent(&mut teller.rng, AUDIT_PERCENT) {
            true => teller.audit().await,
            false => teller.transfer().await,
        }
        tokio::time::sleep(around(pause, &mut teller.rng)).await;
    }
    teller.audit().await;
}

struct Teller {
    client: u32,
    context: Context,
    rng: StdRng,
    node: usize,
    http: Option<HttpClient>,
    key_count: u64,
}

impl Teller {
    async fn transfer(&mut self) {
        // Half of the transfers compete for a few accounts.
        let among = if self.rng.random() { 4 } else { ACCOUNTS };
        let from = self.rng.random_range(0..among);
        let to = (from + self.rng.random_range(1..among)) % among;
        let amount = self.rng.random_range(1..100);
        let gets = [from, to].map(|account| json!({ "get": { "topic": topic(account) } }));
        let read = self.transact(json!({ "then": gets })).await;
        let (payer, payee) = (&read["results"][0], &read["results"][1]);
        let (Some(of_payer), Some(of_payee)) = (balance(payer), balance(payee)) else {
            // Reports the missing account.
            return self.audit().await;
        };
        let request = json!({
            "if": [
                { "topic": topic(from), "revision": payer["revision"] },
                { "topic": topic(to), "equals": { "json": payee["json"] } },
            ],
            "then": [set("put", from, of_payer - amount), set("patch", to, of_payee + amount)],
        });
        let answer = self.transact(request).await;
        if answer["succeeded"] == true {
            self.context.recorder.transfer(Transfer {
                at: (self.context.now)(),
                revision: revision(&answer),
                from,
                to,
                amount,
            });
        }
    }

    async fn audit(&mut self) {
        let invoked_at = (self.context.now)();
        let paged = if self.rng.random() {
            self.read_pages().await
        } else {
            None
        };
        let (revision, balances) = match paged {
            Some(read) => read,
            None => {
                let answer = self
                    .transact(json!({ "then": [{ "list": { "filter": "bank/+" } }] }))
                    .await;
                (revision(&answer), balances(&answer["results"][0]).collect())
            }
        };
        self.context.recorder.audit(Audit {
            invoked_at,
            revision,
            balances,
        });
    }

    async fn read_pages(&mut self) -> Option<(u64, Vec<i64>)> {
        let (mut selection, mut all) = ("prefix=bank".to_owned(), Vec::new());
        loop {
            let target = format!("/v1/topics?limit=40&{selection}");
            let page = self.attempt("GET", &target, &[], &Value::Null).await?;
            all.extend(balances(&page));
            match page["next"].as_str() {
                Some(cursor) => selection = format!("cursor={cursor}"),
                None => return Some((revision(&page), all)),
            }
        }
    }

    /// Repeats `request` with one key until a node answers it.
    async fn transact(&mut self, request: Value) -> Value {
        self.key_count += 1;
        let key = [("idempotency-key", format!("{}-{}", self.client, self.key_count))];
        loop {
            if let Some(answer) = self.attempt("POST", "/v1/transactions", &key, &request).await {
                return answer;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends one request. After a failure the teller uses the next node.
    async fn attempt(&mut self, method: &str, target: &str, headers: &[(&str, String)], body: &Value) -> Option<Value> {
        let Context {
            net,
            nodes,
            login,
            stop,
            ..
        } = &self.context;
        let mut http = self.http.take().unwrap_or_else(|| {
            self.node += 1;
            HttpClient::new(Arc::clone(net), &nodes[self.node % nodes.len()].http, login)
        });
        let is_hasty = percent(&mut self.rng, HASTY_PERCENT) && !stop.requests.is_cancelled();
        let patience = if is_hasty { HASTY_PATIENCE } else { PATIENCE };
        let (200, answer) = http.request(method, target, headers, body, patience).await? else {
            return None;
        };
        self.http = Some(http);
        Some(answer)
    }
}

fn topic(account: usize) -> String {
    format!("bank/{account:03}")
}

fn set(operation: &str, account: usize, balance: i64) -> Value {
    json!({ operation: { "topic": topic(account), "json": { "balance": balance } } })
}

fn revision(answer: &Value) -> u64 {
    answer["revision"].as_u64().unwrap_or_default()
}

fn balance(record: &Value) -> Option<i64> {
    record["json"]["balance"].as_i64()
}

fn balances(list: &Value) -> impl Iterator<Item = i64> {
    list["items"].as_array().into_iter().flatten().filter_map(balance)
}
