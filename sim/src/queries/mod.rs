//! The scenario `queries`: clients follow live queries at any node, while transactions change devices and an administrator changes the
//! rights of a customer (I-76, I-77).
//!
//! | module | responsibility |
//! |---|---|
//! | `truth` | the results that were true, and the checks |
//! | `writers` | transactions and changes of rights, each with its exact revision |
//! | `reader` | follows one query over MQTT |

mod reader;
mod truth;
mod writers;

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, join3};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::time::sleep;

pub(crate) use self::truth::Ledger;
use self::truth::Question;
use crate::client::Login;
use crate::client::http::HttpClient;
use crate::cluster::node::http_address;
use crate::components::net::{SimNet, Wire};
use crate::fleet::Phase;

const WRITERS: u32 = 3;
/// Time limit for a CONNACK or an answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// What all clients share.
pub(crate) struct Clients {
    net: SimNet,
    node_count: u64,
    seed: u64,
    admin: Login,
    customer: Login,
    pub(crate) phase: Cell<Phase>,
    /// The writers, and the administrator, that have not ended. It is 0 before the users exist.
    pub(crate) writing_count: Cell<u32>,
    pub(crate) ledger: RefCell<Ledger>,
}

impl Clients {
    pub(crate) fn new(wire: Arc<Wire>, node_count: u64, seed: u64) -> Self {
        Self {
            net: SimNet::new(wire),
            node_count,
            seed,
            admin: Login::default(),
            customer: Login::default(),
            phase: Cell::new(Phase::Setup),
            writing_count: Cell::new(0),
            ledger: RefCell::default(),
        }
    }

    /// Runs until the simulation ends.
    pub(crate) async fn run(&self) {
        let role_revision = writers::set_up(self).await;
        self.writing_count.set(WRITERS + 1);
        let readers = [true, false]
            .into_iter()
            .flat_map(|is_customer| Question::ALL.map(|question| (question, is_customer)));
        join3(
            writers::change_rights(self, role_revision),
            join_all((0..WRITERS).map(|number| writers::write(self, number))),
            join_all(readers.map(|reader| reader::run(self, reader))),
        )
        .await;
    }

    /// Repeats a request of the administrator at any node until it succeeds, or until its condition fails. Returns the answer.
    async fn repeat(
        &self,
        (method, target): (&str, &str),
        headers: &[(&str, String)],
        body: &Value,
        random: &mut StdRng,
    ) -> Value {
        loop {
            sleep(Duration::from_millis(random.random_range(1..=200))).await;
            let address = http_address(random.random_range(1..=self.node_count));
            let mut http = HttpClient::new(Arc::new(self.net.clone()), &address, &self.admin);
            if let Some((200 | 201 | 412, answer)) = http.request(method, target, headers, body, TIMEOUT).await {
                return answer;
            }
        }
    }
}
