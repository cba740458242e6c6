//! Calls with the Rust client of OpenAPI Generator, whose answers have alternative forms.

use banyan::apis::configuration::Configuration;
use banyan::apis::writes_api::transact;
use banyan::models::{
    Condition, Delete, DeleteOperation, Get, GetOperation, ListOperation, ListRecords, MessageOperation, Operation,
    OperationResult, Put, Transaction,
};
use serde_json::json;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let configuration = Configuration {
        base_path: std::env::args().nth(1).expect("the URL of a node"),
        ..Configuration::default()
    };
    let topic = || "rust/fern".to_owned();
    let get = || Operation::Get(Get::new(GetOperation::new(topic())).into());
    let value = MessageOperation {
        json: Some(Some(json!({"water": 3}))),
        ..MessageOperation::new(topic())
    };
    let transaction = Transaction {
        r#if: Some(vec![Condition {
            revision: Some(Some(0)),
            ..Condition::new(topic())
        }]),
        then: Some(vec![
            get(),
            Operation::Put(Put::new(value).into()),
            Operation::ListRecords(ListRecords::new(ListOperation::new("rust/#".to_owned())).into()),
        ]),
        r#else: Some(vec![
            get(),
            Operation::Delete(
                Delete::new(DeleteOperation {
                    topic: Some(Some(topic())),
                    ..DeleteOperation::default()
                })
                .into(),
            ),
        ]),
    };

    let first = transact(&configuration, transaction.clone(), None)
        .await
        .expect("the first answer");
    let [
        OperationResult::Problem(absent),
        OperationResult::PutAnswer(put),
        OperationResult::ListResult(list),
    ] = &first.results[..]
    else {
        panic!("{first:?}");
    };
    assert_eq!(
        (first.succeeded, absent.status, put.applied, list.items.len()),
        (true, 404, true, 1)
    );

    let second = transact(&configuration, transaction, None)
        .await
        .expect("the second answer");
    let [OperationResult::Record(record), OperationResult::DeleteAnswer(deletion)] = &second.results[..] else {
        panic!("{second:?}");
    };
    assert_eq!(
        (second.succeeded, record.revision, deletion.deleted),
        (false, first.revision, true)
    );
    println!("Rust client of OpenAPI Generator: all calls passed");
}
