//! The user of a change, which histories keep. It is found only for topics that have a history.

use std::sync::Arc;

use bytes::Bytes;

use super::Writer;
use crate::keyspace::history::VersionContent;
use crate::publisher::is_signed;
use crate::security::ANONYMOUS;
use crate::state::former::STORES_USERS;
use crate::topic::TopicName;

/// The source of the changes that are being applied.
#[derive(Debug, Default)]
pub(in crate::state) enum Author {
    /// A command without a connection. Its node has made the user its publisher.
    #[default]
    Publisher,
    /// The connection with this fence. Its publisher is a client identifier, which the client has chosen.
    Connection(u64),
    /// Apply itself, for this user or for none.
    User(Option<Arc<str>>),
}

impl Writer<'_> {
    /// Runs `write`, whose changes are those of `author`.
    pub(in crate::state) fn by_author<T>(&mut self, author: Author, write: impl FnOnce(&mut Self) -> T) -> T {
        let former = std::mem::replace(&mut self.author, author);
        let written = write(self);
        self.author = former;
        written
    }

    /// The user to store with a change of `topic`, unless `publisher` names it.
    pub(in crate::state) fn user_for(&self, topic: &TopicName, publisher: &[u8]) -> Option<Arc<str>> {
        if !self.histories.covers(topic) {
            return None;
        }
        match &self.author {
            _ if self.rows.level() < STORES_USERS || is_signed(publisher) => None,
            Author::Publisher => {
                let user = str::from_utf8(publisher).ok()?;
                (!user.is_empty() && user != ANONYMOUS).then(|| user.into())
            }
            Author::Connection(fence) => {
                let session = self
                    .consumers
                    .sessions()
                    .get(self.consumers.sessions().client_of(*fence)?)?;
                Some(Arc::clone(&session.credential.as_ref()?.user))
            }
            Author::User(user) => user.clone(),
        }
    }
}

/// The version of a deletion.
pub(in crate::state) fn deleted_by(publisher: Bytes, user: Option<&str>) -> VersionContent {
    let user = user.map(str::to_owned);
    VersionContent::Deleted { publisher, user }
}
