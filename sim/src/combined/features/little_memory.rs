//! The nodes have so little memory that they give up everything all the time. A list still ends as the state at its revision, or
//! with the answer that its cursor has expired (I-16).

use banyan_runtime::simulation;
use futures_util::future::{LocalBoxFuture, join, join_all};
use serde_json::{Map, Value};

use super::writes::{summary, summary_of_page};
use super::{Feature, Kind};
use crate::client::http::encoded;
use crate::combined::world::{Client, World};

const LISTS: &str = "lists with little memory";
const EXPIRED: &str = "cursors given up for memory";
/// The shares of the memory that other processes take in turn, percent: one for each step of the pressure.
const FILLED_PERCENTS: [u64; 5] = [0, 70, 80, 90, 95];

pub(super) const KIND: Kind = Kind {
    name: "little memory",
    share: 0.3,
    events: &[LISTS, EXPIRED],
    adapt: |plan| plan.knobs.memory_bytes = Some(2 << 20),
    create: |_| Box::new(LittleMemory),
};

struct LittleMemory;

impl Feature for LittleMemory {
    fn run<'a>(&'a self, world: &'a World) -> LocalBoxFuture<'a, ()> {
        let readers = [50, 500, 2_000].map(async |pause_ms| {
            let mut reader = world.operator(&format!("pages within {pause_ms} ms"));
            while reader.goes_on(1..=500).await {
                list_in_pages(&mut reader, pause_ms).await;
            }
        });
        let filler = async {
            let mut filler = world.operator("memory");
            while filler.goes_on(200..=1_500).await {
                simulation::fill_memory(filler.pick(&FILLED_PERCENTS));
            }
            simulation::fill_memory(0);
        };
        Box::pin(async { drop(join(join_all(readers), filler).await) })
    }
}

async fn list_in_pages(reader: &mut Client<'_>, pause_ms: u64) -> Option<()> {
    let (world, mut query, mut read) = (reader.world, format!("filter={}", encoded("a/#")), Map::new());
    let revision = loop {
        let target = format!("/v1/topics?{query}&limit=4");
        let (status, page) = reader.request("GET", &target, &Value::Null).await?;
        world.count(EXPIRED, (status == 410).into());
        read.extend(summary_of_page(&page).as_object()?.clone());
        let Some(cursor) = page["next"].as_str() else {
            break page["revision"].as_u64().filter(|_| status == 200)?;
        };
        query = format!("cursor={}", encoded(cursor));
        reader.pause(1..=pause_ms).await;
    };
    let expected = summary(world.journal_at(revision).await.values_at("a/#", revision));
    let what = format!("the list in pages at revision {revision}");
    world.compare(("I-16", LISTS), &what, &read.into(), &expected);
    Some(())
}
