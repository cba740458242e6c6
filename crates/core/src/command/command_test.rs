//! Round trips of all commands, strict decoding, and arbitrary bytes.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use super::{MemberGoal, *};
use crate::feature::FeatureLevel;
use crate::metadata::{Metadata, MetadataBuilder};
use crate::position::MessagePosition;
use crate::security::{Bounds, Claims, Credential, Issuer, Mode, Token, User};
use crate::topic::{SubscriptionFilter, TopicFilter, TopicName};
use crate::wire::{self, DecodeError};

const ID: BatchId = BatchId {
    node_id: 7,
    incarnation: 2,
    sequence: 3,
};

fn metadata() -> Metadata {
    MetadataBuilder::new()
        .content_type("text/plain")
        .user_property("a", "b")
        .build()
        .unwrap()
}

fn put() -> Put {
    Put {
        topic: TopicName::parse("a/b").unwrap(),
        payload: Bytes::from_static(b"21.5"),
        metadata: metadata(),
        publisher: Bytes::from_static(b"probe"),
        timestamp_us: Some(1_490_347_944_893_743),
        expiry_s: Some(60),
        never_expires: false,
        condition: Condition::Revision(9),
        qos: 1,
    }
}

fn commands() -> Vec<Command> {
    let mut commands: Vec<Command> = operations().into_iter().map(Command::from).collect();
    let with = |packet_id, operation: Operation| Command {
        sender: Some(Sender { fence: 9, packet_id }),
        operation,
        key: None,
    };
    commands.push(with(Some(65_535), put().into()));
    commands.push(with(None, put().into()));
    commands.push(with(Some(1), transaction().into()).with_key(Some(RequestKey {
        id: 1,
        request: u128::MAX,
        number: None,
        party: None,
    })));
    commands.push(commands[0].clone().with_key(Some(RequestKey {
        id: 1,
        request: 2,
        number: std::num::NonZeroU64::new(3),
        party: Some(4),
    })));
    commands.extend(session_operations().into_iter().map(|operation| with(None, operation)));
    commands
}

fn transaction() -> Transaction {
    let Put {
        topic,
        payload,
        publisher,
        ..
    } = put();
    let expectations = [
        Expectation::Revision(0),
        Expectation::Present,
        Expectation::TimestampBefore(1),
        Expectation::TimestampAfter(2),
        Expectation::Payload(payload.clone()),
        Expectation::Json(payload.clone()),
    ];
    let list = ListStep {
        filters: vec![TopicFilter::parse("a/+").unwrap()],
        after: Some(topic.clone()),
        direction: crate::store::Direction::Descending,
        limit: 3,
        found: Some(Box::new(Found {
            revision: 4,
            topics: vec![topic.clone()],
            is_complete: false,
        })),
    };
    Transaction {
        tests: expectations
            .map(|expects| Test {
                topic: topic.clone(),
                expects,
            })
            .into(),
        then: vec![Step::Write(put().into()), Step::Get(topic.clone()), Step::List(list)],
        otherwise: vec![Step::Patch(Patch {
            topic,
            changes: payload,
            publisher,
            expiry_s: Some(5),
            qos: 1,
            bytes_max: 99,
            creates: false,
        })],
    }
}

fn operations() -> Vec<Operation> {
    let Put {
        topic,
        payload,
        metadata,
        publisher,
        ..
    } = put();
    let mut operations = Vec::new();
    for condition in [
        Condition::None,
        Condition::Revision(0),
        Condition::Absent,
        Condition::Present,
    ] {
        operations.push(Operation::Put(Put { condition, ..put() }));
        operations.push(Operation::Put(Put {
            condition,
            timestamp_us: None,
            expiry_s: None,
            qos: 0,
            ..put()
        }));
        operations.push(Operation::Delete(Delete {
            topic: topic.clone(),
            publisher: publisher.clone(),
            timestamp_us: Some(5),
            condition,
            metadata: Metadata::empty(),
            qos: 2,
            is_publish: condition == Condition::None,
        }));
    }
    for payload in [payload, Bytes::new()] {
        operations.push(Operation::Event(Event {
            topic: topic.clone(),
            payload,
            metadata: metadata.clone(),
            publisher: publisher.clone(),
            qos: 1,
            expiry_s: Some(0),
        }));
    }
    let filter = TopicFilter::parse("a/+/c/#").unwrap();
    operations.push(Operation::DeleteFilter(DeleteFilter {
        filter,
        limit: 10,
        publisher,
        unchanged_since: None,
        found: None,
    }));
    let client_id = Bytes::from_static("probe-\u{e9}".as_bytes());
    for (will, clean_start) in [(None, false), (Some(will()), true)] {
        operations.push(Operation::from(Connect {
            client_id: client_id.clone(),
            clean_start,
            expiry_s: 3600,
            will,
            credential: clean_start.then(|| Credential {
                user: "idp:ann".into(),
                created: 7,
                token: None,
                tenant: None,
                claims: Some(Arc::new(Claims {
                    roles: ["plant".into()].into(),
                    attributes: [("floor".to_owned(), "3".to_owned())].into(),
                    issued_at_us: 1,
                    expires_at_us: 2,
                })),
            }),
            reads: u32::from(clean_start),
        }));
    }
    operations.push(Operation::CaughtUp(CaughtUp {
        cursor: MessagePosition::end_of(7),
        fences: vec![1, u64::MAX],
    }));
    operations.push(Operation::Delivered(super::Delivered(vec![super::DeliveredTo {
        fence: 1,
        cursor: MessagePosition::end_of(7),
        messages: vec![MessagePosition::first_of(6)],
    }])));
    operations.push(Operation::Kick(Kick::of(client_id)));
    operations.push(Operation::WriteOnly(Box::new(Operation::Put(put()))));
    operations.push(Operation::WriteOnly(Box::new(transaction().into())));
    operations.push(Operation::DeleteFilter(DeleteFilter {
        filter: TopicFilter::parse("a/#").unwrap(),
        limit: 1,
        unchanged_since: Some(0),
        publisher: Bytes::new(),
        found: Some(Box::new(Found {
            revision: 4,
            topics: Vec::new(),
            is_complete: true,
        })),
    }));
    for defaults in [None, Some(0), Some(60)] {
        let defaults = defaults.map(|expiry_s| Defaults {
            expiry_s: std::num::NonZeroU32::new(expiry_s),
        });
        operations.push(Operation::SetDefaults(SetDefaults {
            topic: put().topic,
            defaults,
        }));
    }
    let define = ViewChange::Put {
        text: "{}".into(),
        has_function: true,
    };
    operations.extend(
        [define, ViewChange::Delete, ViewChange::Activate(1), ViewChange::Fail(2)].map(|change| {
            Operation::ChangeView(ChangeView {
                name: "hot".into(),
                condition: Condition::Revision(7),
                change,
            })
        }),
    );
    operations.extend(sync_changes().map(|change| {
        ChangeSync {
            topic: put().topic,
            change,
        }
        .into()
    }));
    operations.extend(sync_changes().filter_map(|change| {
        let SyncChange::Job(job) = change else { return None };
        let hold = SinkHold {
            filters: vec![crate::topic::TopicFilter::parse("a/+").unwrap()],
            cursor: crate::position::MessagePosition::end_of(7),
        };
        Some(
            ChangeSink {
                sends_late: true,
                seen_lost: Some(3),
                passed: vec![crate::position::MessagePosition::first_of(5)],
                ..ChangeSink::new(job, hold)
            }
            .into(),
        )
    }));
    let (name, filter) = ("n".to_owned(), TopicFilter::parse("a/+").unwrap());
    operations.extend([
        ChangeHistory {
            name: name.clone(),
            condition: Condition::Present,
            definition: None,
        }
        .into(),
        EraseHistory(filter.clone()).into(),
        CancelPending(vec![filter.clone()]).into(),
        Revert {
            filter,
            unchanged_since: 7,
            publisher: put().publisher,
            topics: vec![(put().topic, None)],
        }
        .into(),
        SetPresence(None).into(),
        SetQuota {
            topic: put().topic,
            quota: Some(Quota::default()),
        }
        .into(),
        SetKeep {
            name: name.clone(),
            rule: Some(crate::keep::KeepRule {
                filter: "a/#".parse().unwrap(),
                skip: vec!["a/b".parse().unwrap()],
                to: crate::keep::TopicTemplate::parse("b/%u/%t").ok(),
                form: crate::keep::KeptAs::Merged,
                expiry_s: Some(5),
                follows_deletes: false,
                withholds: false,
            }),
        }
        .into(),
        super::Withdraw {
            publisher: put().publisher,
            values: vec![(put().topic, 7)],
        }
        .into(),
        super::CountUnstored {
            rules: [(name.clone(), (2, put().topic))].into(),
            sinks: [(name.clone(), 3)].into(),
            groups: [("$share/g/a".to_owned(), 4)].into(),
        }
        .into(),
        Attributed {
            subject: crate::security::Subject {
                user: Some(name.clone()),
                client_id: None,
                attributes: [("plant".to_owned(), "north".to_owned())].into(),
            },
            is_event_only: false,
            message: put().into(),
        }
        .into(),
        Operation::from(Event {
            topic: put().topic,
            payload: put().payload,
            metadata: put().metadata,
            publisher: put().publisher,
            qos: 1,
            expiry_s: None,
        })
        .event_only(),
        super::ChangeAlert {
            place: crate::command::AlertPlace {
                roots: TopicFilter::parse("a/+").unwrap(),
                below: "alerts/a".to_owned(),
            },
            job: ChangeJob {
                name: name.clone(),
                revision: 1,
                change: JobChange::Delete,
            },
        }
        .into(),
        super::Transitions {
            name: name.clone(),
            revision: 1,
            node_id: 2,
            ages_from_us: 3,
            objects: vec![super::Transition {
                root: "a/b".to_owned(),
                state: Some(crate::command::AlertState {
                    since_us: 4,
                    is_raised: true,
                    is_unknown: true,
                    causes: Some([5, 6].into_iter().collect()),
                }),
                payload: Some(put().payload),
            }],
        }
        .into(),
        ChangeSource(ChangeJob {
            name: name.clone(),
            revision: 1,
            change: JobChange::Assign(2),
        })
        .into(),
        Import {
            name: name.clone(),
            revision: 1,
            node_id: 2,
            peer: 3,
            messages: vec![
                (put().into(), None),
                (
                    put().into(),
                    Some(super::PeerPosition {
                        position: crate::position::MessagePosition::end_of(4),
                        proof: None,
                    }),
                ),
            ],
            notes: Vec::new(),
        }
        .into(),
        Shed::Session(Bytes::from_static(b"c")).into(),
        RetryLetters {
            owner: crate::dead_letter::LetterOwner::Sink(name.clone()),
            topics: vec![put().topic],
        }
        .into(),
        ChangeGroup::SetPolicy {
            scope: name,
            policy: Some(GroupPolicy::default()),
        }
        .into(),
    ]);
    operations.extend(security_changes().map(|change| {
        let condition = Condition::Revision(7);
        Operation::Security(Box::new(ChangeSecurity { condition, change }))
    }));
    operations
}

fn sync_changes() -> impl Iterator<Item = SyncChange> {
    let revision = IncomingRev {
        rev: "2-b".parse().unwrap(),
        ancestors: vec!["a".repeat(32).parse().unwrap()],
        is_live: false,
        content: Default::default(),
    };
    let (keep, result) = (revision.rev.clone(), Some(revision.clone()));
    let writes = [
        DocumentWrite::Resolve { keep, result },
        DocumentWrite::Edit(revision.clone()),
        DocumentWrite::Merge(vec![revision]),
    ];
    let jobs = [
        JobChange::Put {
            definition: "{}".into(),
            secret: Some("x".into()),
            is_paused: true,
            starts_over: false,
        },
        JobChange::Delete,
        JobChange::Assign(1),
        JobChange::Report(1, "{}".into()),
    ];
    let others = [
        SyncChange::PutDatabase {
            condition: Condition::Absent,
            settings: Default::default(),
        },
        SyncChange::DropDatabase {
            instance: 1,
            deletes_topics: true,
        },
        SyncChange::Revise {
            topics: vec![put().topic],
            through: Some(1),
        },
        SyncChange::PutPiece {
            blob: [1; 32],
            index: 2,
            bytes: "x".into(),
        },
        SyncChange::PutLocal {
            name: crate::sync::LocalName::new("user".into(), "id".into()).unwrap(),
            version: 1,
            members: None,
        },
    ];
    let writes = writes.map(|write| SyncChange::Write {
        publisher: "page".into(),
        write,
    });
    let jobs = jobs.map(|change| {
        SyncChange::Job(ChangeJob {
            name: "link".into(),
            revision: 1,
            change,
        })
    });
    others.into_iter().chain(writes).chain(jobs)
}

fn security_changes() -> [SecurityChange; 15] {
    let user = User {
        tenant: Some("acme".into()),
        roles: ["plant".into()].into(),
        password: Some("hash".into()),
        ..User::default()
    };
    let token = Token {
        hash: [1; 32],
        user: "ann".into(),
        is_minted: false,
        parent: None,
        rules: vec!["allow read a".parse().unwrap()],
        bounds: Bounds::default(),
        expires_at_us: Some(1),
        idle_us: None,
        last_used_us: None,
        note: "a note".to_owned(),
        created_at_us: 0,
        revision: 0,
    };
    [
        SecurityChange::SetMode(Mode::Enforce),
        SecurityChange::PutUser {
            name: "ann".into(),
            user,
            keeps_password: true,
        },
        SecurityChange::SetPassword {
            name: "ann".into(),
            password: "hash".into(),
        },
        SecurityChange::DeleteUser("ann".into()),
        SecurityChange::PutRole {
            limits: None,
            name: "plant".into(),
            rules: vec!["deny put a/#".parse().unwrap()],
        },
        SecurityChange::DeleteRole("plant".into()),
        SecurityChange::AddToken { id: "t".into(), token },
        SecurityChange::DeleteToken("t".into()),
        SecurityChange::PutIssuer {
            name: "idp".into(),
            issuer: Issuer {
                keys: "{}".to_owned(),
                not_before_us: Some(5),
                ..Issuer::default()
            },
            clears_denied: false,
            login_secret: String::new(),
            login_default: None,
        },
        SecurityChange::PutIssuer {
            name: "fleet".into(),
            issuer: Issuer {
                login: Some(crate::security::LoginService {
                    url: "https://app.example.org/login".to_owned(),
                    grace_us: 6,
                }),
                ..Issuer::default()
            },
            clears_denied: false,
            login_secret: "secret".to_owned(),
            login_default: Some(false),
        },
        SecurityChange::DeleteIssuer("idp".into()),
        SecurityChange::Tenant("acme".into(), TenantChange::Remove),
        SecurityChange::UseTokens(vec!["t".into()]),
        SecurityChange::SetKeys {
            name: "idp".into(),
            url: "https://id.example.org".to_owned(),
            keys: "{}".to_owned(),
        },
        SecurityChange::Rehash(vec![Rehash {
            name: "ann".into(),
            revision: 3,
            hash: "hash".into(),
        }]),
    ]
}

fn will() -> Will {
    Will {
        topic: TopicName::parse("a/gone").unwrap(),
        payload: Bytes::from_static(b"x"),
        metadata: metadata(),
        qos: 2,
        retain: true,
        delay_s: 5,
        expiry_s: Some(0),
    }
}

fn subscription(filter: &str, replay: Option<ReplayFrom>) -> SessionSubscription {
    SessionSubscription {
        filter: SubscriptionFilter::parse(filter).unwrap(),
        options: StoredOptions {
            qos: 1,
            no_local: false,
            retain_as_published: true,
        },
        latest: replay.is_none(),
        subscription_id: replay.is_some().then_some(268_435_455),
        replay,
    }
}

/// Operations that need a sender.
fn session_operations() -> Vec<Operation> {
    let filter = |text| SubscriptionFilter::parse(text).unwrap();
    let position = MessagePosition {
        revision: 3,
        ordinal: 4,
    };
    let topics = |after: Option<&str>| {
        let after = after.map(|text| TopicName::parse(text).unwrap());
        Some(ReplayFrom::Topics { after })
    };
    vec![
        Operation::Disconnect(Disconnect {
            expiry_s: None,
            publishes_will: true,
            cause: None,
            sent_through: None,
        }),
        Operation::Disconnect(Disconnect {
            expiry_s: Some(u32::MAX),
            publishes_will: false,
            cause: Some(crate::cause::Cause::KeepAlive),
            sent_through: Some(MessagePosition::end_of(7)),
        }),
        Operation::Subscribe(Subscribe {
            subscriptions: vec![
                subscription("a/+", None),
                subscription("$share/g/a/#", topics(None)),
                subscription("b/#", topics(Some("b/c"))),
                subscription("c", Some(ReplayFrom::Changes { after: position })),
            ],
        }),
        Operation::Unsubscribe(Unsubscribe {
            filters: vec![filter("a/+"), filter("$share/g/a/#")],
            sending: Vec::new(),
        }),
        Operation::Release(Release { packet_id: 1 }),
        Operation::Redirect(Redirect { will_grace_s: 30 }),
        Operation::from(Progress::default()),
        Operation::from(Progress {
            undelivered: vec![
                Undelivered::InFlight(1, Verdict::Failed("no database".to_owned())),
                Undelivered::InFlight(65_535, Verdict::Dropped(crate::delivery_outcome::DropCause::TooLarge)),
                Undelivered::Assigned(position, Verdict::Unsent),
                Undelivered::Passed(
                    MessagePosition::first_of(3),
                    crate::delivery_outcome::DropCause::Expired,
                ),
            ],
            delivered: vec![position],
            reads: Some(7),
            window: None,
            noticed: None,
            gap: None,
            credential: Some(Box::new(Credential {
                user: "ann".into(),
                created: 1,
                token: Some("t".into()),
                tenant: None,
                claims: None,
            })),
            cursor: Some(position),
            done: vec![1, 65_535],
            received: vec![2],
            settled: vec![position],
            sent: vec![
                Sent {
                    position,
                    packet_id: 7,
                    qos: 2,
                    shared: true,
                },
                Sent {
                    position,
                    packet_id: 8,
                    qos: 1,
                    shared: false,
                },
            ],
            replayed: vec![(filter("b/#"), topics(Some("b/d"))), (filter("c"), None)],
        }),
    ]
}

fn batch_of(commands: &[Command]) -> Bytes {
    let mut builder = BatchBuilder::new();
    commands.iter().for_each(|command| builder.push(command));
    builder.finish(ID, 99)
}

fn decoded(batch: &Bytes) -> Result<Vec<Command>, DecodeError> {
    Batch::parse(batch.clone())?.commands().collect()
}

/// A batch of one operation whose body is `body`.
fn raw_batch(body: &[u8]) -> Bytes {
    let mut bytes = batch_of(&[]).to_vec();
    bytes[33..37].copy_from_slice(&1_u32.to_be_bytes());
    bytes.extend_from_slice(&(body.len() as u32).to_be_bytes());
    bytes.extend_from_slice(body);
    Bytes::from(bytes)
}

#[test]
fn window_and_gaps_round_trip() {
    let operation = Operation::from(Progress {
        window: Some(512),
        noticed: Some(crate::gap::Gap { from: 1, through: 2 }),
        gap: Some(crate::gap::Gap { from: 3, through: 4 }),
        ..Progress::default()
    });
    let commands = vec![Command::of(1, operation)];
    assert_eq!(decoded(&batch_of(&commands)), Ok(commands));
}

#[test]
fn commands_round_trip() {
    let bytes = batch_of(&commands());
    let batch = Batch::parse(bytes.clone()).unwrap();
    assert_eq!(
        (batch.id(), batch.deadline_us(), batch.count()),
        (ID, 99, commands().len())
    );
    assert_eq!(batch.validate(), Ok(FeatureLevel::KNOWN));
    assert_eq!(decoded(&bytes), Ok(commands()));
}

#[test]
fn the_topics_of_puts_and_deletes_are_found_without_decoding() {
    let topic_of = |command: Command| match command.operation {
        Operation::Put(Put { topic, .. }) | Operation::Delete(Delete { topic, .. }) => Some(topic.as_bytes().clone()),
        _ => None,
    };
    let expected: Vec<_> = commands().into_iter().filter_map(topic_of).collect();
    let batch = Batch::parse(batch_of(&commands())).unwrap();
    assert_eq!(batch.peek_topics().collect::<Vec<_>>(), expected);
}

/// The origin checks the need of a command, and the leader the level of its bytes.
#[test]
fn a_lowered_command_has_no_field_above_its_need() {
    let commands = commands();
    let kinds = BTreeSet::from_iter(commands.iter().map(|command| command.operation.kind()));
    assert_eq!(
        Vec::from_iter(kinds),
        OperationKind::ALL,
        "add the new operation to `commands`"
    );
    for (command, level) in commands
        .iter()
        .flat_map(|command| [FeatureLevel::FLOOR, FeatureLevel::KNOWN].map(|level| (command, level)))
    {
        let mut lowered = command.clone();
        lowered.operation.lower_to(level);
        let of_bytes = Batch::parse(batch_of(&[lowered])).unwrap().validate().unwrap();
        assert_eq!(
            of_bytes <= level,
            command.operation.need().level <= level,
            "{command:?} at {level}"
        );
    }
}

#[test]
fn commands_are_slices_of_the_batch() {
    let bytes = batch_of(&[Operation::Put(put()).into()]);
    let Operation::Put(put) = decoded(&bytes).unwrap().remove(0).operation else {
        panic!("expected a put")
    };
    assert!(bytes.as_ptr_range().contains(&put.payload.as_ptr()));
    assert!(bytes.as_ptr_range().contains(&put.topic.as_bytes().as_ptr()));
}

#[test]
fn items_round_trip() {
    let batch = batch_of(&commands());
    let items = [
        Item::OpenOrigin { node_id: 7, nonce: 8 },
        Item::Batch(batch.clone()),
        Item::Expire { limit: 3 },
        Item::Compact { limit: 4 },
        Item::EndDue { limit: 5 },
        Item::LoseNode {
            node_id: 7,
            through_fence: 8,
            limit: 9,
        },
        Item::Trim {
            limit: 10,
            keep_bytes: 11,
            keep_us: 12,
        },
        Item::Assign { limit: 13 },
        Item::RaiseLevel(FeatureLevel::KNOWN),
        Item::ResetTime,
        Item::MemberChange(MemberChange::IssueToken {
            token: [14; 32],
            lifetime_us: 15,
            voter: true,
            replaces: Some(16),
        }),
        Item::MemberChange(MemberChange::Enter {
            token: [14; 32],
            node_id: 17,
            nonce: 18,
            address: Bytes::from_static(b"node17.example.org:7400"),
        }),
        Item::MemberChange(MemberChange::SetGoal {
            node_id: 19,
            goal: MemberGoal::Leaves,
        }),
        Item::MemberChange(MemberChange::Replace { old: 20, new: 21 }),
        Item::MemberChange(MemberChange::Forget { node_id: 22 }),
    ];
    let mut builder = EntryBuilder::new();
    assert!(builder.is_empty());
    items.iter().for_each(|item| builder.push_item(item));
    builder.push_batch(batch.clone());
    let entry = Entry::parse(builder.finish(123)).unwrap();
    assert_eq!(entry.time_us(), 123);
    let found: Vec<_> = entry.items().collect::<Result<_, _>>().unwrap();
    assert_eq!(found[..items.len()], items);
    assert_eq!(found[items.len()..], [Item::Batch(batch)]);
}

#[test]
fn truncated_and_extended_bytes_are_refused() {
    let bytes = batch_of(&commands());
    for length in 0..bytes.len() {
        assert!(decoded(&bytes.slice(..length)).is_err(), "truncated to {length}");
    }
    let longer = Bytes::from([bytes.as_ref(), &[0]].concat());
    assert_eq!(decoded(&longer), Err(DecodeError::TrailingBytes));
}

#[test]
fn fields_of_later_versions_are_refused() {
    let mut newer = batch_of(&[]).to_vec();
    newer[0] = 3;
    assert_eq!(Batch::parse(Bytes::from(newer)), Err(DecodeError::Version(3)));
    assert_eq!(decoded(&raw_batch(&[255])), Err(DecodeError::Kind(255)));
    assert_eq!(
        decoded(&raw_batch(&[1, 0b0100_0000])),
        Err(DecodeError::Flags(0b0100_0000))
    );
    // QoS 3; a delete with an expiry; an event with a timestamp, with a condition.
    for body in [[1, 0b0011_0000], [2, 0b10], [4, 0b01], [4, 0b1000]] {
        assert_eq!(decoded(&raw_batch(&body)), Err(DecodeError::Flags(body[1])));
    }
    let mut entry = EntryBuilder::new().finish(0).to_vec();
    entry.extend_from_slice(&[255, 0, 0, 0, 0]);
    let items: Vec<_> = Entry::parse(Bytes::from(entry)).unwrap().items().collect();
    assert_eq!(items, [Err(DecodeError::Kind(255))]);
}

#[test]
fn operations_are_validated_when_decoded() {
    let put = |topic: &[u8], publisher: &[u8], payload: &[u8]| {
        let mut body = vec![1, 0];
        wire::put_field(&mut body, topic);
        wire::put_field(&mut body, publisher);
        wire::put_field(&mut body, &[]);
        body.extend_from_slice(payload);
        decoded(&raw_batch(&body)).map(drop)
    };
    assert_eq!(put(b"a", b"p", b"x"), Ok(()));
    assert_matches!(put(b"a/#", b"p", b"x"), Err(DecodeError::Topic(_)));
    assert_eq!(put(b"a", b"\xff", b"x"), Err(DecodeError::Publisher));
    assert_eq!(put(b"a", b"p", b""), Err(DecodeError::EmptyPayload));
}

#[test]
fn a_batch_names_the_rules_it_was_authorized_by() {
    for rules in [0, 7] {
        let mut builder = BatchBuilder::new();
        builder.push(&Command::from(Operation::from(put())));
        let bytes = builder.finish_authorized(ID, 5, rules);
        let batch = Batch::parse(bytes.clone()).unwrap();
        assert_eq!((batch.rules(), batch.commands().count()), (rules, 1));
        assert!(batch.commands().all(|command| command.is_ok()));
        assert_eq!(batch.validate(), Ok(FeatureLevel::FLOOR));
        let cut = Batch::parse(bytes.slice(..bytes.len() - 1));
        assert!(cut.is_err() || cut.unwrap().commands().any(|command| command.is_err()));
    }
}

#[test]
fn an_operation_requires_its_kind_of_sender() {
    let sent = |packet_id: u8, body: &[u8]| {
        let prefix = [0x20, 0, 0, 0, 0, 0, 0, 0, 1, 0, packet_id];
        decoded(&raw_batch(&[&prefix, body].concat())).map(drop)
    };
    let encoded = |operation: &Operation| {
        let mut body = Vec::new();
        operation.encode(&mut body);
        body
    };
    for operation in session_operations() {
        let body = encoded(&operation);
        assert_eq!(sent(0, &body), Ok(()));
        assert_eq!(
            sent(1, &body),
            Err(DecodeError::Sender),
            "only a message has a packet identifier"
        );
        assert_eq!(decoded(&raw_batch(&body)), Err(DecodeError::Sender));
    }
    for operation in operations() {
        let body = encoded(&operation);
        let expected = match operation {
            Operation::Connect(_)
            | Operation::CaughtUp(_)
            | Operation::Delivered(_)
            | Operation::Kick(_)
            | Operation::Security(_)
            | Operation::SetDefaults(_)
            | Operation::ChangeHistory(_)
            | Operation::EraseHistory(_)
            | Operation::CancelPending(_)
            | Operation::Revert(_)
            | Operation::SetPresence(_)
            | Operation::ChangeGroup(_)
            | Operation::ChangeSink(_)
            | Operation::RetryLetters(_)
            | Operation::Shed(_)
            | Operation::SetQuota(_)
            | Operation::SetKeep(_)
            | Operation::Withdraw(_)
            | Operation::CountUnstored(_)
            | Operation::ChangeSource(_)
            | Operation::ChangeAlert(_)
            | Operation::Transitions(_)
            | Operation::Import(_)
            | Operation::ChangeView(_)
            | Operation::Sync(_) => (false, false),
            Operation::DeleteFilter(_) => (true, false),
            _ => (true, true),
        };
        assert_eq!((sent(0, &body).is_ok(), sent(1, &body).is_ok()), expected);
    }
    let nobody = [0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let body = encoded(&put().into());
    assert_eq!(
        decoded(&raw_batch(&[&nobody[..], &body].concat())),
        Err(DecodeError::Sender)
    );
}

#[test]
fn session_operations_are_validated_when_decoded() {
    let connect = |client_id: &[u8]| {
        let mut body = vec![5, 0, 0, 0, 0, 0];
        wire::put_field(&mut body, client_id);
        decoded(&raw_batch(&body)).map(drop)
    };
    assert_eq!(connect(&[b'a'; 256]), Ok(()));
    for client_id in [&b""[..], b"a\0b", b"\xff", &[b'a'; 257]] {
        assert_eq!(connect(client_id), Err(DecodeError::ClientId));
    }
    let sent = |body: &[u8]| {
        let prefix = [0x20, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0];
        decoded(&raw_batch(&[&prefix, body].concat())).map(drop)
    };
    assert_eq!(sent(&[9, 0, 0]), Err(DecodeError::PacketId));
    let subscribe = |flags: u8, filter: &[u8], id: &[u8]| {
        let mut body = vec![7, 0, 1, flags];
        wire::put_field(&mut body, filter);
        body.extend_from_slice(id);
        sent(&body)
    };
    assert_eq!(subscribe(0b0000_0110, b"a", b""), Ok(()));
    assert_eq!(subscribe(0b0000_0011, b"a", b""), Err(DecodeError::Flags(3)), "QoS 3");
    let no_local = subscribe(0b0000_0100, b"$share/g/a", b"");
    assert_eq!(no_local, Err(DecodeError::Flags(4)), "MQTT-3.8.3-4");
    for id in [0, 0x1000_0000_u32] {
        let outcome = subscribe(0b0010_0000, b"a", &id.to_be_bytes());
        assert_eq!(outcome, Err(DecodeError::Flags(0b0010_0000)), "{id}");
    }
    let mut many = vec![11];
    wire::put_position(&mut many, MessagePosition::default());
    wire::put_count(&mut many, 1001);
    many.resize(many.len() + 1001 * 8, 1);
    assert_eq!(decoded(&raw_batch(&many)), Err(DecodeError::TooManyFences(1001)));
}

#[test]
fn a_batch_is_bounded() {
    let mut bytes = batch_of(&[]).to_vec();
    bytes[33..37].copy_from_slice(&2_049_u32.to_be_bytes());
    assert_eq!(
        Batch::parse(Bytes::from(bytes)),
        Err(DecodeError::TooManyOperations(2_049))
    );
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let bytes = Bytes::from(bytes);
        let _ = decoded(&bytes);
        let _ = decoded(&raw_batch(&bytes));
        let _ = Batch::parse(raw_batch(&bytes)).unwrap().peek_topics().count();
        if let Ok(entry) = Entry::parse(bytes) {
            let _ = entry.items().count();
        }
    }

    /// Damaged bytes that still decode encode to the same bytes again: one value has one encoding.
    #[test]
    fn a_flipped_byte_gives_an_error_or_another_value(at in any::<prop::sample::Index>(), flip in 1_u8..) {
        let mut bytes = batch_of(&commands()).to_vec();
        let at = at.index(bytes.len());
        bytes[at] ^= flip;
        let bytes = Bytes::from(bytes);
        if let Ok(commands) = decoded(&bytes) {
            let batch = Batch::parse(bytes.clone()).unwrap();
            let mut builder = BatchBuilder::new();
            commands.iter().for_each(|command| builder.push(command));
            prop_assert_eq!(builder.finish(batch.id(), batch.deadline_us()), bytes);
        }
    }
}
