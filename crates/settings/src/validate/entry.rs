//! The settings by which a node enters a cluster.

use std::path::PathBuf;

use banyan_runtime::files::text;

use super::Validation;
use crate::address::{Address, InitialMember};
use crate::join_token::JoinToken;
use crate::keys::Key;
use crate::node_list::{JoinSecret, ListSettings, NodeList};
use crate::{Entry, keys};

const CREATE_SECRET: &str = "`head -c 24 /dev/urandom | base64` prints one";

impl Validation<'_> {
    /// How the node enters a cluster, and its id if the settings contain it.
    pub(super) fn entry(&mut self, own_address: Option<&Address>, secret: &JoinSecret) -> (Entry, Option<u64>) {
        if let Some(key) = [&keys::NODES_FILE, &keys::NODES]
            .into_iter()
            .find(|key| self.values.is_given(key))
        {
            return (
                self.listed(key, own_address, secret).map_or(Entry::None, Entry::Listed),
                None,
            );
        }
        let node_id = self.values.number(&keys::NODE_ID);
        let bootstrap = self.values.switch(&keys::BOOTSTRAP);
        let members = self.members();
        let join = self.listeners(&keys::JOIN);
        let join_token = self.join_token();
        if join.is_empty() && self.values.is_given(&keys::JOIN_TOKEN) && !bootstrap {
            let message = format!(
                "`join_token` needs `join`, the addresses of members; for example: {}",
                keys::JOIN.example
            );
            self.problem(&keys::JOIN_TOKEN, message);
        }
        match (bootstrap, !join.is_empty()) {
            (true, true) => {
                let message = "`join` contradicts `bootstrap = true`: a node either creates a new cluster or joins \
                 one; remove one of the two";
                self.problem(&keys::JOIN, message.to_owned());
                (Entry::None, node_id)
            }
            (false, true) => match join_token {
                Some(token) => (Entry::Join(join, token), node_id),
                None => {
                    if !self.values.is_given(&keys::JOIN_TOKEN) {
                        let message =
                            "`join` needs `join_token`: run `banyanctl member add` on a member, which prints both";
                        self.problem(&keys::JOIN, message.to_owned());
                    }
                    (Entry::None, node_id)
                }
            },
            (true, false) => {
                let node_id = self.own_member(&members, node_id, own_address);
                (Entry::Bootstrap(members), node_id)
            }
            (false, false) => {
                if !members.is_empty() {
                    let message =
                        "`members` is used only to create a cluster: add `bootstrap = true`, or remove `members`";
                    self.problem(&keys::MEMBERS, message.to_owned());
                }
                (Entry::None, node_id)
            }
        }
    }

    fn join_token(&mut self) -> Option<JoinToken> {
        let parsed = JoinToken::parse(self.values.text(&keys::JOIN_TOKEN)?);
        parsed
            .map_err(|error| self.problem(&keys::JOIN_TOKEN, format!("`join_token`: {error}")))
            .ok()
    }

    fn members(&mut self) -> Vec<InitialMember> {
        let mut members: Vec<InitialMember> = Vec::new();
        for text in self.values.list(&keys::MEMBERS) {
            match InitialMember::parse(&text) {
                Ok(member)
                    if members
                        .iter()
                        .any(|other| other.node_id == member.node_id || other.address == member.address) =>
                {
                    let message = format!("`members`: `{member}` has the id or the address of another member");
                    self.problem(&keys::MEMBERS, message);
                }
                Ok(member) => members.push(member),
                Err(error) => self.problem(&keys::MEMBERS, format!("`members`: {error}")),
            }
        }
        members
    }

    /// Finds this node among the members of the new cluster, by its id or, without one, by its address.
    fn own_member(
        &mut self,
        members: &[InitialMember],
        node_id: Option<u64>,
        own_address: Option<&Address>,
    ) -> Option<u64> {
        let own_address = own_address?; // reported already
        if !self.values.is_given(&keys::MEMBERS) || members.is_empty() {
            let message = format!(
                "`bootstrap = true` needs the members of the new cluster; for this node alone: members = [\"{}@{own_address}\"]",
                node_id.unwrap_or(1)
            );
            self.problem(&keys::BOOTSTRAP, message);
            return node_id;
        }
        let by_address = members.iter().find(|member| member.address == *own_address);
        let own = match node_id {
            Some(id) => members.iter().find(|member| member.node_id == id),
            None => by_address,
        };
        match (own, node_id) {
            (Some(member), _) if member.address == *own_address => Some(member.node_id),
            (Some(member), _) => {
                let message = format!(
                    "`members` contains `{member}`, but this node {} advertises `{own_address}`; set `peer_advertise` \
                     to the address in `members`",
                    member.node_id
                );
                self.problem(&keys::MEMBERS, message);
                node_id
            }
            (None, Some(id)) => {
                let message = format!("`members` does not contain this node; add \"{id}@{own_address}\"");
                self.problem(&keys::MEMBERS, message);
                node_id
            }
            (None, None) => {
                let message = format!(
                    "`members` does not contain this node: none has its address `{own_address}`; add it, and set its \
                     id with `node_id`"
                );
                self.problem(&keys::MEMBERS, message);
                None
            }
        }
    }

    /// The settings of a node whose list is in `key`.
    fn listed(
        &mut self,
        key: &'static Key,
        own_address: Option<&Address>,
        secret: &JoinSecret,
    ) -> Option<ListSettings> {
        let replaced = [
            &keys::NODES,
            &keys::NODE_ID,
            &keys::BOOTSTRAP,
            &keys::BOOTSTRAP_MAJORITY,
            &keys::MEMBERS,
            &keys::JOIN,
            &keys::JOIN_TOKEN,
        ];
        for other in replaced {
            if other != key && self.values.is_given(other) {
                let message = format!(
                    "`{0}` cannot be combined with `{1}`, which replaces it; remove `{0}`",
                    other.name, key.name
                );
                self.problem(other, message);
            }
        }
        let has_credential = self.values.is_given(&keys::JOIN_SECRET) || self.values.is_given(&keys::PEER_CERTIFICATE);
        if !has_credential && !own_address.is_none_or(Address::is_loopback) {
            let message = format!(
                "`{}` needs a credential for new nodes: set `peer_certificate`, or the same `join_secret` on every node; {CREATE_SECRET}",
                key.name
            );
            self.problem(key, message);
        }
        let file = self.values.text(&keys::NODES_FILE).map(PathBuf::from);
        let nodes = match &file {
            None => NodeList::new(self.values.list(key)).map_err(|error| error.to_string()),
            Some(path) => text::read(path, text::SMALL_BYTES_MAX)
                .map_err(|error| error.to_string())
                .and_then(|text| NodeList::from_lines(&text).map_err(|error| error.to_string()))
                .map_err(|error| format!("{}: {error}", path.display())),
        };
        let nodes = nodes
            .map_err(|error| self.problem(key, format!("`{}`: {error}", key.name)))
            .ok()?;
        Some(ListSettings {
            nodes,
            file,
            secret: secret.clone(),
        })
    }

    /// `join_secret` and `former_join_secret`.
    pub(super) fn join_secrets(&mut self) -> (JoinSecret, Option<JoinSecret>) {
        let former = match self.values.text(&keys::FORMER_JOIN_SECRET) {
            Some("none") => Some(JoinSecret::default()),
            _ => self.secret(&keys::FORMER_JOIN_SECRET),
        };
        (self.secret(&keys::JOIN_SECRET).unwrap_or_default(), former)
    }

    fn secret(&mut self, key: &'static Key) -> Option<JoinSecret> {
        let secret = JoinSecret::parse(self.values.text(key)?);
        if secret.is_none() {
            let (name, least) = (key.name, JoinSecret::CHARACTERS_MIN);
            self.problem(
                key,
                format!("`{name}` needs at least {least} characters; {CREATE_SECRET}"),
            );
        }
        secret
    }
}
