//! One device of the common subtree is a database, and a sync job copies it into the subtree of a customer. The copy ends with the
//! values of the original (I-80).

use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};

use super::{Feature, Kind};
use crate::client::http::encoded;
use crate::cluster::node::http_address;
use crate::combined::Breach;
use crate::combined::journal::{Entry, is_within};
use crate::combined::world::World;

const ORIGINAL: &str = "common/d2";
const COPY: &str = "a/mirror";
const JOB: &str = "/v1/sync/jobs/mirror";
const COPIED: &str = "documents copied by a job";

pub(super) const KIND: Kind = Kind {
    name: "sync job",
    share: 0.3,
    events: &[COPIED],
    adapt: |_| {},
    create: |_| Box::new(SyncJob),
};

struct SyncJob;

impl Feature for SyncJob {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {
            let mut operator = world.operator("sync");
            for database in [ORIGINAL, COPY] {
                operator
                    .insist("PUT", &format!("/v1/sync/databases/{database}"), &json!({}))
                    .await;
            }
            let job = |node| {
                let remote = format!("http://{}/couch/{}", http_address(node), encoded(ORIGINAL));
                json!({ "database": COPY, "remote": remote, "direction": "pull", "token": world.admin.token() })
            };
            let node = operator.any_node();
            operator.insist("PUT", JOB, &job(node)).await;
            world.until(|| !world.has_traffic()).await;
            // The first node may stay down, and the job may wait after a full quota.
            let node = operator.any_node();
            operator.insist("PUT", JOB, &job(node)).await;
            loop {
                operator.pause(2_000..=4_000).await;
                operator.request("POST", &format!("{JOB}/run"), &Value::Null).await;
            }
        })
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let copies = journal
            .changes_of(entry)
            .iter()
            .filter(|change| is_within(COPY, &change.topic));
        world.count(COPIED, copies.count() as u64);
        Ok(())
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let [original, copy] = [ORIGINAL, COPY].map(|root| {
            let filter = format!("{root}/+");
            let values = journal.values_at(&filter, world.revision());
            Value::from_iter(values.map(|value| (&value.topic[root.len()..], value.body.clone())))
        });
        match original == copy {
            true => Ok(()),
            false => Err(("I-80", format!("{COPY} has {copy}, and {ORIGINAL} has {original}"))),
        }
    }
}
