//! From the text of a transaction to its answer: [`prepare`], [`commit`], [`Layout::answer`].

mod answer;
mod parse;

use std::time::Duration;

use banyan_api::problem::ProblemKind;
use banyan_core::command::{Command, Step, Transaction};
use banyan_core::limits::TRANSACTION_READ_BYTES_MAX;
use banyan_core::state::{Outcome, StateView};
use bytes::Bytes;
use tokio::time::Instant;

pub(crate) use self::answer::Layout;
pub(crate) use self::parse::patch;
use super::failure::Failure;
use super::{Requester, require_upgrade};
use crate::blocking;
use crate::service::{ProposeError, Reply};

/// Size from which a request is parsed on a thread that may block, bytes.
const LARGE_BYTES: usize = 64 * 1024;

/// Most topics that the lists of a transaction may examine. Every node reads them, and applies no other write meanwhile.
const EXAMINED_TOPICS_MAX: u64 = 50_000;

/// How long a deferred transaction is proposed again.
const PATIENCE: Duration = Duration::from_secs(10);

/// Checks the transaction in `body`. Returns its command, and the layout of its answer.
pub(crate) async fn prepare(requester: &Requester, body: &Bytes) -> Result<(Transaction, Layout), Failure> {
    let (transaction, layout) = blocking::read(body.len() >= LARGE_BYTES, || parse::transaction(requester, body))?;
    require_upgrade(&requester.service, "a transaction").await?;
    if !transaction.steps().any(|step| matches!(step, Step::List(_))) {
        return Ok((transaction, layout));
    }
    let view = requester.service.local_view();
    blocking::run(move || refuse_costly_lists(&transaction, &view).map(|()| (transaction, layout))).await
}

/// Tries the lists on this node. Apply cannot enforce the limit: the cost of a scan may differ between versions.
fn refuse_costly_lists(transaction: &Transaction, view: &StateView) -> Result<(), Failure> {
    let mut examined = 0;
    for step in transaction.steps() {
        let Step::List(list) = step else { continue };
        let mut scan = list.scan(view.read_view().clone());
        let (mut wanted, mut rows_left) = (list.limit as usize + 1, true);
        while rows_left && wanted > 0 {
            let mut rows = Vec::new();
            rows_left = scan.next_chunk(wanted, TRANSACTION_READ_BYTES_MAX, &mut rows)?;
            wanted -= rows.len();
            if examined + scan.rows_touched() > EXAMINED_TOPICS_MAX {
                let detail = format!(
                    "The lists examine more than {EXAMINED_TOPICS_MAX} topics. Narrow their filters, or read them \
                     outside of the transaction."
                );
                return Err(Failure::new(ProblemKind::PayloadTooLarge, detail));
            }
        }
        examined += scan.rows_touched();
    }
    Ok(())
}

/// Proposes the command of a transaction until a log entry has room for it.
pub(crate) async fn commit(requester: &Requester, command: Command) -> Reply {
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        match requester.service.write(&requester.access, command.clone()).await {
            Ok(Outcome::Deferred) => {}
            reply => return reply,
        }
    }
    Err(ProposeError::Unavailable(
        "too many transactions read large values at present".to_owned(),
    ))
}
