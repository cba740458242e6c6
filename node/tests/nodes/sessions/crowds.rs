//! More sessions at once than a node has turns for.

use std::thread;

use banyan_testing::packets::event;

use super::{resume, session};
use crate::in_process::Node;

#[test]
fn connects_and_deliveries_beyond_their_bounds_wait_and_succeed() {
    const THREADS: usize = 20;
    // Together more than the `Progress` commands that may be under way.
    const EACH: usize = 60;
    let node = Node::start_with(|settings| settings.connects_pending_max = 2);
    let address = node.mqtt();
    let connect = |first: usize| {
        let clients = (first..first + EACH).map(|number| resume(address, &session(&format!("device-{number}")), false));
        let mut clients: Vec<_> = clients.collect();
        clients.iter_mut().for_each(|client| drop(client.follow("all")));
        clients
    };
    let mut clients: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS)
            .map(|number| scope.spawn(move || connect(number * EACH)))
            .collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    let mut publisher = node.client("publisher");
    for payload in ["first", "second"] {
        publisher.put(event("all", payload));
    }
    for client in &mut clients {
        client.expect("all", "first");
        client.expect("all", "second");
    }
}
