//! Operations that need a higher feature level than the cluster has, proposed without any check by their caller.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use banyan_core::command::{
    Attributed, ChangeGroup, ChangeHistory, ChangeJob, ChangeSink, ChangeSource, ChangeSync, ChangeView, Command,
    Condition, DeleteFilter, Event, Import, JobChange, Kick, Operation, OperationKind, Redirect, RequestKey,
    RetryLetters, Revert, SecurityChange, SetDefaults, SetKeep, SetPresence, SetQuota, Shed, SinkHold, SyncChange,
    Transaction, ViewChange,
};
use banyan_core::feature::{FeatureLevel, LEVELS};
use banyan_core::metadata::Metadata;
use banyan_core::security::Mode;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_security::Access;
use banyan_service::{Completion, ProposeError};
use bytes::Bytes;

use crate::in_process::Node;

/// A command of each kind that is newer than the first level, and of each field without which an older kind cannot do.
fn commands() -> Vec<Command> {
    let (topic, filter) = (TopicName::parse("t").unwrap(), TopicFilter::parse("t/#").unwrap());
    let (name, condition, publisher) = ("n".to_owned(), Condition::None, Bytes::from("test"));
    let job = ChangeJob {
        name: name.clone(),
        revision: 1,
        change: JobChange::Delete,
    };
    let event = Operation::from(Event {
        topic: topic.clone(),
        payload: Bytes::new(),
        metadata: Metadata::default(),
        publisher: publisher.clone(),
        qos: 1,
        expiry_s: None,
    });
    let operations: [Operation; 25] = [
        SecurityChange::SetMode(Mode::Enforce).into(),
        Transaction {
            tests: Vec::new(),
            then: Vec::new(),
            otherwise: Vec::new(),
        }
        .into(),
        ChangeSource(job.clone()).into(),
        banyan_core::command::ChangeAlert {
            place: banyan_core::command::AlertPlace {
                roots: filter.clone(),
                below: name.clone(),
            },
            job: job.clone(),
        }
        .into(),
        banyan_core::command::Transitions {
            name: name.clone(),
            revision: 1,
            node_id: 1,
            ages_from_us: 0,
            objects: Vec::new(),
        }
        .into(),
        Import {
            name: name.clone(),
            revision: 1,
            node_id: 1,
            peer: 0,
            messages: Vec::new(),
            notes: Vec::new(),
        }
        .into(),
        SetKeep {
            name: "k".to_owned(),
            rule: None,
        }
        .into(),
        Attributed {
            subject: banyan_core::security::Subject::default(),
            is_event_only: false,
            message: event.clone(),
        }
        .into(),
        SetQuota {
            topic: topic.clone(),
            quota: None,
        }
        .into(),
        SetDefaults {
            topic: topic.clone(),
            defaults: None,
        }
        .into(),
        ChangeView {
            name: name.clone(),
            condition,
            change: ViewChange::Delete,
        }
        .into(),
        ChangeSync {
            topic: topic.clone(),
            change: SyncChange::Job(job.clone()),
        }
        .into(),
        ChangeHistory {
            name: name.clone(),
            condition,
            definition: None,
        }
        .into(),
        Revert {
            filter: filter.clone(),
            unchanged_since: 1,
            publisher: publisher.clone(),
            topics: Vec::new(),
        }
        .into(),
        banyan_core::command::EraseHistory(filter.clone()).into(),
        banyan_core::command::Withdraw {
            publisher: publisher.clone(),
            values: Vec::new(),
        }
        .into(),
        banyan_core::command::CountUnstored::default().into(),
        banyan_core::command::Delivered::default().into(),
        SetPresence(None).into(),
        Shed::Session("c".into()).into(),
        RetryLetters {
            owner: banyan_core::dead_letter::LetterOwner::Group(name.clone()),
            topics: Vec::new(),
        }
        .into(),
        ChangeGroup::SetPolicy {
            scope: name,
            policy: None,
        }
        .into(),
        ChangeSink::new(job, SinkHold::default()).into(),
        DeleteFilter {
            filter,
            limit: 1,
            unchanged_since: Some(1),
            publisher: publisher.clone(),
            found: None,
        }
        .into(),
        Kick {
            client_id: publisher.clone(),
            fence: Some(1),
        }
        .into(),
    ];
    let with_key = |number| {
        Command::from(event.clone()).with_key(Some(RequestKey {
            id: 1,
            request: 1,
            number,
            party: None,
        }))
    };
    let others = [
        Command::of(1, Redirect { will_grace_s: 1 }),
        with_key(None),
        with_key(Some(NonZeroU64::MIN)),
    ];
    operations.into_iter().map(Command::from).chain(others).collect()
}

#[test]
fn each_operation_is_refused_one_level_too_low_and_later_writes_go_on() {
    let mut untested = BTreeSet::from_iter(
        OperationKind::ALL
            .iter()
            .filter(|kind| kind.need().level > FeatureLevel::FIRST),
    );
    let mut commands = commands();
    for level in LEVELS.map(|info| info.level) {
        let too_new = Vec::from_iter(commands.extract_if(.., |command| command.need().level == level.next()));
        if too_new.is_empty() {
            continue;
        }
        let node = Node::start_with(|settings| settings.feature_level_max = level);
        for (index, command) in too_new.into_iter().enumerate() {
            let (what, needed) = (command.need().what, level.next());
            untested.remove(&command.operation.kind());
            let (completion, mut reply) = Completion::oneshot();
            node.service().writer().propose(&Access::free(), command, completion);
            let refusal = format!("{what} needs feature level {needed}, and the cluster is at {level}");
            assert_eq!(reply.try_recv(), Ok(Err(ProposeError::Unavailable(refusal))));
            assert_eq!(node.put(&format!("/v1/topics/after/{index}"), "1").0, 201, "{what}");
        }
    }
    assert_eq!((untested, commands), (BTreeSet::new(), Vec::new()), "not proposed");
}

#[test]
fn a_new_cluster_has_its_level_when_it_is_ready() {
    assert_eq!(Node::start().service().levels().current(), FeatureLevel::KNOWN);
    for node in &Node::three() {
        assert_eq!(node.service().levels().current(), FeatureLevel::KNOWN);
    }
}
