//! Reads rows and groups, page by page.

use futures_util::future::join;
use rand::RngExt;

use super::client::{Client, parse_item, revision};
use crate::client::http::{consistency_query, elements};
use crate::history::{Consistency, ViewContents, ViewQuery, ViewSelection};
use crate::invariants::coverage::VIEW_PAGES_ELSEWHERE;
use crate::model::VIEWS;

const PAGES_MAX: usize = 3;

/// Sends each query through two clients at once, so that different nodes often answer at the same revision.
pub(super) async fn run(mut one: Client, mut other: Client) {
    loop {
        let selection = ViewSelection {
            view: VIEWS[one.rng.random_range(0..VIEWS.len())].0,
            range: one.draw_range(),
            group_level: Some(one.rng.random_range(0..6)).filter(|level| *level <= 2),
            is_descending: one.rng.random(),
        };
        let written = one.history(|history| history.writes.last().map_or(0, |(_, revision)| *revision));
        let weaker = if one.rng.random() {
            Consistency::Local
        } else {
            Consistency::AtLeast(written)
        };
        let limit = one.rng.random_range(3..40);
        other.roam(30);
        join(
            read(&mut one, selection, Consistency::Linearizable, limit),
            read(&mut other, selection, weaker, limit),
        )
        .await;
        one.pause(250).await;
    }
}

/// Records the first pages of a query, of which any node may serve the later ones. Returns whether there were any.
pub(super) async fn read(
    client: &mut Client,
    selection: ViewSelection,
    consistency: Consistency,
    limit: usize,
) -> bool {
    let mut contents = ViewContents {
        invoked_at: client.now(),
        node: client.node,
        selection,
        ..ViewContents::default()
    };
    let mut parameters = [selection.parameters(), vec![consistency_query(consistency)]]
        .concat()
        .join("&");
    let path = format!("/v1/views/{}/rows?limit={limit}", selection.view);
    let mut pages = Vec::new();
    while pages.len() < PAGES_MAX
        && let Some(page) = client.get(&format!("{path}&{parameters}")).await
    {
        if client.node != contents.node {
            client.count(VIEW_PAGES_ELSEWHERE);
        }
        pages.push((revision(&page), page["definition"].as_u64().unwrap_or_default()));
        let items = elements(&page["items"]).iter();
        contents
            .items
            .extend(items.map(|item| parse_item(item, item["topic"].as_str())));
        contents.has_more = page["next"].is_string();
        let Some(cursor) = page["next"].as_str() else { break };
        parameters = format!("cursor={cursor}");
        client.roam(40);
    }
    let Some((first, _)) = pages.first() else { return false };
    contents.revision = *first;
    client.history(|history| {
        history.queries.push(ViewQuery {
            consistency,
            pages,
            contents,
        });
    });
    true
}

/// Waits until the index of `view` on `node` has caught up, and reads all of it.
pub(super) async fn await_index(mut client: Client, node: u64, view: &'static str) {
    client.history(|history| history.lagging_indexes.insert((node, view)));
    client.node = node;
    while read_current(&mut client, view).await.is_none() {
        client.pause(200).await;
        client.node = node;
    }
    client.history(|history| history.lagging_indexes.remove(&(node, view)));
}

async fn read_current(client: &mut Client, view: &'static str) -> Option<()> {
    let list = client.get("/v1/views").await?;
    elements(&list["items"])
        .iter()
        .find(|item| item["name"] == view && item["replacement"].is_null())?;
    // Unlike a query, a local feed neither hurries the index nor reads that of another node.
    let feed = client
        .get(&format!("/v1/views/{view}/changes?since=now&consistency=local"))
        .await;
    feed.filter(|feed| revision(feed) >= revision(&list))?;
    for group_level in [None, Some(0)] {
        let selection = ViewSelection {
            view,
            group_level,
            ..ViewSelection::default()
        };
        read(client, selection, Consistency::Local, 1_000).await.then_some(())?;
    }
    Some(())
}
