//! A large tree is filled, overwritten, read and deleted. Builds run one after another, since each goes on compacting for minutes.

use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::clients::{Tree, alarms, latency, per_second};
use super::{Part, TreeOptions};
use crate::compare::idle::wait_until_idle;
use crate::compare::options::{Candidate, Common};
use crate::compare::session::Session;
use crate::compare::spread::median;
use crate::message::device_serial;

const PAYLOAD_BYTES: usize = 1024;
/// The size of the tree whose rates the others are compared with.
const SMALL_TOPICS: u32 = 10_000;
/// The time that a store gets to recover from the deletion, and the interval at which it is checked.
const RECOVERY: Duration = Duration::from_secs(120);
const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);
/// It has recovered when a first page takes less than this, ms, and its files have shrunk to this share.
const QUICK_PAGE_MS: f64 = 10.0;
const SHRUNK_SHARE: f64 = 0.25;

/// The measurement of one build.
struct Lifetime<'a> {
    tree: Tree<'a>,
    part: &'a mut Part,
}

pub(super) async fn run(common: &Common, builds: &[Candidate], options: &TreeOptions) -> Result<Part, String> {
    let mut part = Part::new(options.large, PAYLOAD_BYTES);
    for build in builds {
        let session = Session::start(common, std::slice::from_ref(build)).await?;
        let tree = Tree {
            system: &session.systems[0],
            payload_bytes: PAYLOAD_BYTES,
        };
        let mut lifetime = Lifetime { tree, part: &mut part };
        lifetime.grow(options, common.seconds).await?;
        lifetime.shrink(options).await?;
    }
    Ok(part)
}

impl Lifetime<'_> {
    async fn grow(&mut self, options: &TreeOptions, short: Duration) -> Result<(), String> {
        let (all, tenth) = (options.large, options.large.div_ceil(10));
        let small = SMALL_TOPICS.min(tenth);
        self.tree
            .retain(alarms(1).chain([format!("g/north/{}/state", device_serial(0))]))
            .await?;
        self.tree.fill(0..small).await?;
        self.add(
            &format!("overwrites/s with {small} topics"),
            per_second(&self.tree.overwrite(small, short).await),
        );
        self.add(
            &format!("GETs/s with {small} topics"),
            per_second(&self.tree.get(small, short).await?),
        );
        self.tree.fill(small..tenth).await?;
        self.list_few("a tenth").await?;
        let filled = self.tree.fill(tenth..all).await?;
        self.add("new topics/s", per_second(&filled));
        self.add("slowest new topic, ms", latency(&filled, 1.0));
        let overwritten = self
            .tree
            .overwrite(all, Duration::from_secs(options.overwrite_seconds))
            .await;
        self.add("overwrites/s", per_second(&overwritten));
        self.add("p99 of overwrites, ms", latency(&overwritten, 0.99));
        self.add("slowest overwrite, ms", latency(&overwritten, 1.0));
        self.add("failed overwrites", overwritten.record.failures() as f64);
        self.add(
            "memory of a node, MB",
            self.tree.metric("process_resident_memory_bytes").await? / 1e6,
        );
        self.list_few("all").await?;
        self.add("count of d/#, ms", self.tree.count(all + 1).await?);
        self.add("GETs/s", per_second(&self.tree.get(all, short).await?));
        Ok(())
    }

    /// Lists filters that have one match each.
    async fn list_few(&mut self, size: &str) -> Result<(), String> {
        const ROWS: &str = "banyan_state_rows_read_total";
        wait_until_idle(self.tree.system).await;
        for filter in ["d/+/alarm", "d/+/alarm/#", "+/+/SERIAL/#"] {
            let before = self.tree.metric(ROWS).await?;
            let took = self.tree.list(&filter.replace("SERIAL", &device_serial(0)), 1).await?;
            self.add(&format!("{filter} among {size}, ms"), took);
            self.add(
                &format!("{filter} among {size}, rows read"),
                self.tree.metric(ROWS).await? - before,
            );
        }
        Ok(())
    }

    async fn shrink(&mut self, options: &TreeOptions) -> Result<(), String> {
        let state = self.tree.system.members[0].dir.join("data/state");
        let bytes_before = bytes_in(&state) as f64;
        self.add("files of the state, MB", bytes_before / 1e6);
        self.add("first page of #, ms", self.first_page().await?);
        let deleting = self.delete_all(Instant::now() + Duration::from_secs(options.delete_seconds));
        let ((deleted, times), waited) = self.tree.beside_writes(deleting).await?;
        self.add("topics deleted by DELETE d/#", deleted as f64);
        self.add("all those requests, s", times.iter().sum::<f64>() / 1e3);
        let tenth = times.len().div_ceil(10);
        self.add(
            "one of their first tenth, ms",
            median(times.iter().take(tenth).copied()),
        );
        self.add(
            "one of their last tenth, ms",
            median(times.iter().rev().take(tenth).copied()),
        );
        self.add("other writes wait at most, ms", waited);
        if deleted <= options.large.into() {
            return Ok(());
        }
        let ended = Instant::now();
        while ended.elapsed() + RECOVERY_INTERVAL < RECOVERY
            && (bytes_in(&state) as f64 > bytes_before * SHRUNK_SHARE || self.first_page().await? > QUICK_PAGE_MS)
        {
            sleep(RECOVERY_INTERVAL).await;
        }
        self.add("time without writes afterwards, s", ended.elapsed().as_secs_f64());
        self.add("then first page of #, ms", self.first_page().await?);
        self.add("then files of the state, MB", bytes_in(&state) as f64 / 1e6);
        self.add("deletions kept for since", self.tree.metric("banyan_tombstones").await?);
        Ok(())
    }

    /// Returns the number of deleted topics, and the time of each request.
    async fn delete_all(&self, deadline: Instant) -> Result<(u64, Vec<f64>), String> {
        let (mut deleted, mut times) = (0, Vec::new());
        loop {
            let (answer, took) = self.tree.delete("d/#").await?;
            deleted += answer["deleted"].as_u64().unwrap_or(0);
            times.push(took);
            if answer["more"] != true || Instant::now() > deadline {
                return Ok((deleted, times));
            }
        }
    }

    async fn first_page(&self) -> Result<f64, String> {
        Ok(self.tree.request("GET", "/v1/topics?filter=%23&limit=10").await?.1)
    }

    fn add(&mut self, name: &str, value: f64) {
        self.part.add(&self.tree.system.label, name, value);
    }
}

/// The size of the files below `path`. Files that are deleted meanwhile count as empty.
fn bytes_in(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_in(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}
