//! Keeps the dead letters of a group from the members of other groups that have its name, and so share its subtree of letters.

use bytes::Bytes;

use crate::dead_letter::LetterOwner;
use crate::security::{Action, Credential, Mode};
use crate::state::access::Access;
use crate::state::consumers::Consumers;
use crate::state::former::SCOPES_POLICIES;
use crate::state::rows::{ROW_WORK, Rows};
use crate::state::{Change, Group};
use crate::tenant::Qualified;
use crate::topic::TopicName;

/// The most other groups that are examined for one letter. Beyond them the letter is private.
const NAMESAKES_MAX: usize = 256;
/// The members of one group that stand for all.
const MEMBERS_MAX: usize = 4;

impl Consumers {
    /// The topic beneath which the group with `text` writes the letter of `change`.
    pub(super) fn letter_subtree(&self, rows: &mut Rows, access: &Access, text: &Bytes, change: &Change) -> String {
        let Some(group) = self.groups.get(text) else {
            return String::new();
        };
        let (name, policy) = (group.filter.group(), group.policy().cloned().unwrap_or_default());
        let is_guarded =
            rows.level() >= SCOPES_POLICIES && access.directory().mode() == Mode::Enforce && policy.guards_letters();
        let Some(letter) = policy.dead_letter_topic(name, change.position()).filter(|_| is_guarded) else {
            return policy.dead_letters_of(name);
        };
        let others = self.groups.named(name).filter(|other| other.filter != group.filter);
        let others = Vec::from_iter(others.take(NAMESAKES_MAX + 1));
        let is_own = || self.has_member(access, group, |may_read| may_read(&letter));
        // The rights of members that have left are unknown.
        let is_exposed_to = |other: &&Group| match other.is_empty() {
            true => other.party() != group.party() && !is_own(),
            false => self.has_member(access, other, |may_read| may_read(&letter) && !may_read(&change.topic)),
        };
        let subtree = match others.len() > NAMESAKES_MAX && !is_own() || others.iter().any(is_exposed_to) {
            true => LetterOwner::private_subtree(name),
            false => policy.dead_letters_of(name),
        };
        rows.add_work(others.len() * MEMBERS_MAX * ROW_WORK);
        subtree
    }

    /// Whether one of the first members of `group` passes `test`, which can ask what its user may read.
    fn has_member(&self, access: &Access, group: &Group, test: impl Fn(&dyn Fn(&TopicName) -> bool) -> bool) -> bool {
        let mut sessions = group
            .client_ids()
            .take(MEMBERS_MAX)
            .filter_map(|id| self.sessions.get(id));
        sessions.any(|session| {
            // The member's user may read more than its token.
            let user = session.credential.clone().map(|credential| Credential {
                token: None,
                ..credential
            });
            let (credential, client_id) = (user.as_ref(), Qualified::of_bytes(&session.client_id).name);
            test(&|topic| access.directory().permits(credential, client_id, Action::Read, topic))
        })
    }
}
