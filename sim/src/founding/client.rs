//! Writes and reads at one node, whether or not it runs.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::Ledger;
use crate::client::Login;
use crate::client::http::{HttpClient, elements};
use crate::cluster::Cluster;
use crate::cluster::node::http_address;
use crate::components::net::{SimNet, Wire};

const TIMEOUT: Duration = Duration::from_secs(1);

/// Starts a client at each node, which waits for `pause` after each write. They run until the simulation ends.
pub(crate) fn start_clients(cluster: &mut Cluster, pause: Duration) -> Rc<RefCell<Ledger>> {
    let ledger = Rc::new(RefCell::new(Ledger::default()));
    let nodes: Vec<u64> = cluster.nodes().keys().copied().collect();
    let (wire, shared) = (Arc::clone(cluster.wire()), Rc::clone(&ledger));
    cluster.start_clients(async move {
        let clients = nodes
            .iter()
            .map(|node| write_and_read(Arc::clone(&wire), *node, pause, &shared));
        futures_util::future::join_all(clients).await;
    });
    ledger
}

async fn write_and_read(wire: Arc<Wire>, node: u64, pause: Duration, ledger: &RefCell<Ledger>) {
    let mut http = HttpClient::new(Arc::new(SimNet::new(wire)), &http_address(node), &Login::default());
    loop {
        let request = ledger.borrow_mut().begin(node);
        if let Some(found) = list(&mut http, "linearizable").await {
            ledger.borrow_mut().on_linearizable_read(request, &found);
        }
        let request = ledger.borrow_mut().begin(node);
        let write = ledger.borrow_mut().next_write();
        let target = format!("/v1/topics/written/{write}");
        if let Some((200..=299, _)) = http.request("PUT", &target, &[], &json!(write), TIMEOUT).await {
            ledger.borrow_mut().on_acknowledged(request, write);
        }
        let request = ledger.borrow_mut().begin(node);
        if let Some(found) = list(&mut http, "local").await {
            ledger.borrow_mut().on_local_read(request, &found);
        }
        tokio::time::sleep(pause).await;
    }
}

/// The numbers of all writes that the node shows.
async fn list(http: &mut HttpClient, consistency: &str) -> Option<BTreeSet<u64>> {
    let target = format!("/v1/topics?filter=written/%23&limit=10000&consistency={consistency}");
    let (status, page) = http.request("GET", &target, &[], &Value::Null, TIMEOUT).await?;
    assert!(matches!(status, 200 | 503), "a list was answered with {status} {page}");
    assert!(page["next"].is_null(), "the writes of a run fit into one page");
    let number = |record: &Value| record["topic"].as_str()?.strip_prefix("written/")?.parse().ok();
    (status == 200).then(|| elements(&page["items"]).iter().filter_map(number).collect())
}
