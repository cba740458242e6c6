//! From the text of a transaction to its answer: [`prepare`], [`commit`], [`Layout::answer`].

mod answer;
mod parse;

use std::time::Duration;

use banyan_core::command::{Command, RequestKey, Sender, Step, Transaction};
use banyan_core::state::Outcome;
use banyan_runtime::blocking;
use banyan_service::{ProposeError, Reply};
use bytes::Bytes;
use tokio::time::Instant;

pub(crate) use self::answer::Layout;
use super::failure::Failure;
use super::{Requester, cost};

/// Size from which a request is parsed on a thread that may block, bytes.
const LARGE_BYTES: usize = 64 * 1024;

/// How long a deferred transaction is proposed again.
const PATIENCE: Duration = Duration::from_secs(10);

/// Checks the transaction in `body`. Returns its command, and the layout of its answer.
pub(crate) async fn prepare(requester: &Requester, body: &Bytes) -> Result<(Transaction, Layout), Failure> {
    let (mut transaction, layout, [of_then, of_else]) =
        blocking::read(body.len() >= LARGE_BYTES, || parse::transaction(requester, body))?;
    if !transaction.scans() {
        return Ok((transaction, layout));
    }
    // The cost depends on the topics, so only a client that may read them learns it.
    let authorized = requester.access.authorize(&transaction.clone().into());
    authorized.map_err(|refused| Failure::refused(&requester.access, &refused))?;
    let snapshot = requester.service.reader().local();
    blocking::compute(move || {
        cost::search_branch(&mut transaction.then, &of_then, &snapshot)?;
        cost::search_branch(&mut transaction.otherwise, &of_else, &snapshot)?;
        Ok((transaction, layout))
    })
    .await
}

/// Proposes a transaction until a log entry has room for it.
pub(crate) async fn commit(
    requester: &Requester,
    transaction: Transaction,
    sender: Option<Sender>,
    key: Option<RequestKey>,
) -> Reply {
    // Reads are safe to repeat, and the right to read must not suffice to use up the receipts. Only nodes send empty transactions.
    let is_read = transaction.steps().all(Step::is_read) && transaction != Transaction::default();
    let command = Command {
        sender,
        operation: transaction.into(),
        key: key.filter(|_| !is_read).map(Box::new),
    };
    let pending = requester.audit.as_ref().map(|audit| audit.begin(&command.operation));
    let reply = propose_until_decided(requester, &command).await;
    pending.into_iter().for_each(|pending| pending.reply(&reply));
    reply
}

async fn propose_until_decided(requester: &Requester, command: &Command) -> Reply {
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        match requester
            .service
            .writer()
            .write(&requester.access, command.clone())
            .await
        {
            Ok(Outcome::Deferred) => {}
            reply => return reply,
        }
    }
    Err(ProposeError::Unavailable(
        "too many transactions read many or large values at present".to_owned(),
    ))
}
