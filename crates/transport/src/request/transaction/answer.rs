//! The outcome of a transaction as JSON.

use banyan_api::problem::{Problem, ProblemKind};
use banyan_api::publish::PublishAnswer;
use banyan_api::transaction::{ListResult, Operation, OperationResult, TransactionAnswer};
use banyan_api::write::{DeleteAnswer, DeleteFilterAnswer, PutAnswer};
use banyan_core::state::{Outcome, StepResult, Transacted};
use banyan_runtime::blocking;
use banyan_security::{Access, Permissions};
use banyan_service::read::record::{Shown, item};

use super::LARGE_BYTES;
use crate::request::failure::{Failure, topic_not_found};

/// The form in which each operation of a transaction is answered.
pub(crate) struct Layout {
    then: Vec<ResultKind>,
    otherwise: Vec<ResultKind>,
    ignored: Vec<String>,
}

#[derive(Clone, Copy)]
enum ResultKind {
    Single,
    List { values: bool },
}

impl Layout {
    pub(super) fn new(then: &[Operation], otherwise: &[Operation]) -> Self {
        let kind = |operation: &Operation| match operation {
            Operation::List(list) => ResultKind::List {
                values: list.values.unwrap_or(true),
            },
            _ => ResultKind::Single,
        };
        Self {
            then: then.iter().map(kind).collect(),
            otherwise: otherwise.iter().map(kind).collect(),
            ignored: Vec::new(),
        }
    }

    /// Lists `name` in the answer as having had no effect.
    pub(crate) fn ignore(&mut self, name: String) {
        self.ignored.push(name);
    }

    /// The answer for `outcome`. If it exceeds `bytes_max`, problems replace the results of reads, or else all results are
    /// omitted: the client must still learn that the transaction has run.
    pub(crate) fn answer(&self, access: &Access, outcome: &Outcome, bytes_max: usize) -> Result<Vec<u8>, Failure> {
        let transacted = match outcome {
            Outcome::Transacted(transacted) => transacted,
            Outcome::Aborted { succeeded, step, .. } => {
                let branch = if *succeeded { "then" } else { "else" };
                return Err(Failure::of_outcome(outcome).at(branch, usize::from(*step)));
            }
            other => return Err(Failure::of_outcome(other)),
        };
        let encoded = blocking::read(read_bytes(transacted) >= LARGE_BYTES, || {
            encode(self.render(&access.permissions(), transacted), bytes_max)
        });
        encoded.map_err(|error| Failure::new(ProblemKind::Internal, error.to_string()))
    }

    fn render(&self, permissions: &Permissions, transacted: &Transacted) -> TransactionAnswer {
        let Transacted {
            succeeded, revision, ..
        } = *transacted;
        let kinds = if succeeded { &self.then } else { &self.otherwise };
        let results = transacted.results.iter().zip(kinds).map(|both| match both {
            (StepResult::Written(outcome), _) => written(outcome, revision),
            (StepResult::Read { rows, more }, ResultKind::Single) => match rows.first() {
                Some((topic, record)) => OperationResult::Record(Box::new(item(topic, record, Shown::whole()))),
                None if *more => omitted(),
                None => OperationResult::Problem(topic_not_found().into_problem()),
            },
            (StepResult::Read { rows, more }, &ResultKind::List { values }) => {
                let shown = Shown {
                    values,
                    ..Shown::brief()
                };
                // A receipt may have been stored for a token of the same user with more rights.
                let readable = rows.iter().filter(|(topic, _)| permissions.may_read(topic));
                OperationResult::List(ListResult {
                    revision,
                    items: readable.map(|(topic, record)| item(topic, record, shown)).collect(),
                    more: *more,
                })
            }
        });
        TransactionAnswer {
            succeeded,
            revision,
            results: results.collect(),
            ignored: self.ignored.clone(),
        }
    }
}

fn read_bytes(transacted: &Transacted) -> usize {
    let rows = transacted.results.iter().flat_map(|result| match result {
        StepResult::Read { rows, .. } => rows.as_slice(),
        StepResult::Written(_) => &[],
    });
    rows.map(|(_, record)| record.as_bytes().len()).sum()
}

fn encode(mut answer: TransactionAnswer, bytes_max: usize) -> serde_json::Result<Vec<u8>> {
    let mut encoded = serde_json::to_vec(&answer)?;
    if encoded.len() > bytes_max {
        let reads = answer
            .results
            .iter_mut()
            .filter(|result| matches!(result, OperationResult::Record(_) | OperationResult::List(_)));
        reads.for_each(|result| *result = omitted());
        encoded = serde_json::to_vec(&answer)?;
    }
    if encoded.len() > bytes_max {
        answer.results.clear();
        answer.ignored.clear();
        encoded = serde_json::to_vec(&answer)?;
    }
    Ok(encoded)
}

fn omitted() -> OperationResult {
    let detail = "The transaction has run, but this result does not fit into its answer. Read it separately.";
    OperationResult::Problem(Problem::new(ProblemKind::PayloadTooLarge, detail))
}

fn written(outcome: &Outcome, revision: u64) -> OperationResult {
    match *outcome {
        Outcome::Applied { .. } => OperationResult::Put(PutAnswer {
            revision: Some(revision),
            applied: true,
            superseded_by: None,
        }),
        Outcome::Deleted { .. } => OperationResult::Delete(DeleteAnswer {
            revision: Some(revision),
            deleted: true,
            superseded_by: None,
        }),
        Outcome::DeletedMany { count, more, .. } => OperationResult::DeleteFilter(DeleteFilterAnswer {
            revision,
            deleted: count.into(),
            kept: None,
            more,
        }),
        Outcome::Published { .. } => OperationResult::Publish(PublishAnswer {
            revision: Some(revision),
            superseded_by: None,
            ignored: Vec::new(),
        }),
        _ => OperationResult::Problem(Failure::of_outcome(outcome).into_problem()),
    }
}
