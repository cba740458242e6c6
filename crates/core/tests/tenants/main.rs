//! Customers who do not trust each other, in one state. The users `a` and `b` have `a/#` and `b/#`, and both may read `news`.

mod groups;
mod quotas;
mod removal;
mod sessions;

use std::sync::Arc;

use banyan_core::command::{
    BatchBuilder, BatchId, Command, Connect, Disconnect, EntryBuilder, Event, Item, Operation, SecurityChange,
};
use banyan_core::feature::FeatureLevel;
use banyan_core::metadata::Metadata;
use banyan_core::security::{Limits, User};
use banyan_core::state::{Applied, AppliedId, Disposition, Outcome, State};
use banyan_core::store::MemoryStore;
use banyan_core::tenant::qualify;
use banyan_core::topic::TopicName;
use bytes::Bytes;

/// A state whose rules are enforced.
struct Customers {
    state: State,
    sequence: u64,
}

impl Customers {
    fn without_tenants() -> Self {
        let mut customers = Self {
            state: State::open(Arc::new(MemoryStore::new())).unwrap(),
            sequence: 0,
        };
        customers.apply(&Item::RaiseLevel(FeatureLevel::KNOWN));
        customers.apply(&Item::OpenOrigin { node_id: 1, nonce: 1 });
        customers.set_user("admin", |user| user.roles = ["admin".into()].into());
        customers.set_role(None);
        for name in ["a", "b"] {
            customers.set_user(name, |_| {});
        }
        customers
    }

    /// The users have the tenants `ta` and `tb`.
    fn with_tenants() -> Self {
        let mut customers = Self::without_tenants();
        for name in ["a", "b"] {
            customers.set_user(name, |user| user.tenant = Some(format!("t{name}").into()));
        }
        customers
    }

    fn set_role(&mut self, limits: Option<Limits>) {
        let rules = ["allow read,write %u/#", "allow read news"].map(|rule| rule.parse().unwrap());
        self.change(SecurityChange::PutRole {
            name: "own".into(),
            rules: rules.into(),
            limits,
        });
    }

    fn set_user(&mut self, name: &str, change: impl FnOnce(&mut User)) {
        let mut user = User {
            roles: ["own".into()].into(),
            certificate: true,
            ..User::default()
        };
        change(&mut user);
        self.change(SecurityChange::PutUser {
            name: name.into(),
            user,
            keeps_password: false,
        });
    }

    fn apply(&mut self, item: &Item) -> Applied {
        let mut entry = EntryBuilder::new();
        entry.push_item(item);
        let id = AppliedId {
            term: 1,
            node_id: 1,
            index: self.state.applied().map_or(0, |applied| applied.index + 1),
        };
        self.state.apply(id, &entry.finish(1_000_000_000)).unwrap()
    }

    fn run(&mut self, command: impl Into<Command>) -> (Outcome, Applied) {
        self.sequence += 1;
        let mut batch = BatchBuilder::new();
        batch.push(&command.into());
        let id = BatchId {
            node_id: 1,
            incarnation: 1,
            sequence: self.sequence,
        };
        let rules = self.state.snapshot().directory().revoked();
        let applied = self.apply(&Item::Batch(batch.finish_authorized(id, u64::MAX, rules)));
        let Disposition::Taken(outcomes) = &applied.batches[0].disposition else {
            panic!("{applied:?}")
        };
        (outcomes[0].clone(), applied)
    }

    /// Applies an operation that must take a revision.
    #[track_caller]
    fn change(&mut self, operation: impl Into<Operation>) -> Applied {
        let before = self.state.revision();
        let (outcome, applied) = self.run(operation.into());
        assert!(self.state.revision() > before, "{outcome:?}");
        applied
    }

    /// The CONNECT of a persistent session of `user`, with the identifier as the cluster knows it.
    fn connecting(&mut self, user: &str, client_id: &str) -> Connect {
        let credential = self.state.snapshot().directory().credential(user, None).unwrap();
        Connect {
            client_id: qualify(credential.tenant.as_deref(), client_id).into(),
            clean_start: false,
            expiry_s: u32::MAX,
            will: None,
            credential: Some(credential),
            reads: 0,
        }
    }

    fn try_connect(&mut self, user: &str, client_id: &str) -> (Outcome, Applied) {
        let connect = self.connecting(user, client_id);
        self.run(Operation::from(connect))
    }

    /// Returns the fence of the connection.
    #[track_caller]
    fn connect(&mut self, user: &str, client_id: &str) -> u64 {
        match self.try_connect(user, client_id).0 {
            Outcome::Connected { fence, .. } => fence,
            refusal => panic!("{refusal:?}"),
        }
    }

    /// Ends a connection without a DISCONNECT. With an `expiry_s` of 0, its session ends too.
    fn leave(&mut self, fence: u64, expiry_s: Option<u32>) {
        let disconnect = Disconnect {
            expiry_s,
            publishes_will: true,
            cause: None,
            sent_through: None,
        };
        assert_eq!(self.run(Command::of(fence, disconnect)).0, Outcome::SessionChanged);
    }

    fn publish(&mut self, text: &str) -> Applied {
        self.change(Event {
            topic: topic(text),
            payload: Bytes::from_static(b"job"),
            metadata: Metadata::empty(),
            publisher: Bytes::new(),
            qos: 1,
            expiry_s: None,
        })
    }
}

fn topic(text: &str) -> TopicName {
    TopicName::parse(text).unwrap()
}
