//! The nodes that a cluster should have: `nodes`, `nodes_file` and `join_secret`.

use std::fmt;
use std::path::PathBuf;

use banyan_core::limits::MEMBER_ADDRESS_BYTES_MAX;
use ring::hmac;

use crate::address::{Address, AddressError};

/// Most nodes in a list. All of them are voters.
pub const NODES_MAX: usize = 16;

/// The settings of a node that follows a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListSettings {
    /// The list at the start of the node.
    pub nodes: NodeList,
    /// The file that contains later lists.
    pub file: Option<PathBuf>,
    /// `join_secret` as it is written, by which nodes of 0.6 sign their reports. Empty if it is not set.
    pub secret: JoinSecret,
}

/// At least one peer address. Lists with the same addresses are equal, whatever order they were written in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeList(Vec<Address>);

/// Why a list is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeListError {
    /// It has too few or too many entries.
    #[error("the list has {0} addresses: write 1 to {NODES_MAX}, as in `node1.example.org:7400`")]
    Count(usize),
    /// An entry is not a valid address.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// An entry is written as in `members`.
    #[error("`{0}` begins with a node id: write only the address, because the cluster assigns the ids")]
    Id(String),
    /// Other nodes cannot connect to an address.
    #[error("`{0}` is not an address to connect to: write the `peer_advertise` of that node")]
    Unreachable(Address),
    /// An address occurs twice.
    #[error("`{0}` is listed twice: give each node an address of its own")]
    Repeated(Address),
}

impl NodeList {
    /// Parses one address from each entry.
    ///
    /// # Errors
    /// The first mistake.
    pub fn new(entries: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, NodeListError> {
        let parsed = entries.into_iter().map(|entry| parse_entry(entry.as_ref()));
        let mut addresses = parsed.collect::<Result<Vec<_>, _>>()?;
        if !(1..=NODES_MAX).contains(&addresses.len()) {
            return Err(NodeListError::Count(addresses.len()));
        }
        // By length first, so that `node10` follows `node9`.
        addresses.sort_by_key(|address| (address.as_str().len(), address.clone()));
        match addresses.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(pair) => Err(NodeListError::Repeated(pair[0].clone())),
            None => Ok(Self(addresses)),
        }
    }

    /// Parses the text of `nodes_file`. Spaces and commas also separate addresses, and `#` begins a comment.
    ///
    /// # Errors
    /// The first mistake.
    pub fn from_lines(text: &str) -> Result<Self, NodeListError> {
        let lines = text.split(['\n', '\r']).filter_map(|line| line.split('#').next());
        Self::new(lines.flat_map(|line| line.split(',')).flat_map(str::split_whitespace))
    }

    /// The addresses, sorted.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(Address::as_str)
    }

    /// Whether `address` is listed.
    #[must_use]
    pub fn contains(&self, address: &str) -> bool {
        self.addresses().any(|listed| listed == address)
    }

    /// The id that the node at `address` gets if these nodes found a cluster. For an unlisted address, the next one.
    #[must_use]
    pub fn first_id(&self, address: &str) -> u64 {
        self.addresses().take_while(|listed| *listed != address).count() as u64 + 1
    }
}

fn parse_entry(entry: &str) -> Result<Address, NodeListError> {
    // Changes no valid address, and keeps control characters out of error messages.
    let entry = entry.escape_debug().to_string();
    if entry.contains('@') {
        return Err(NodeListError::Id(entry));
    }
    let address = Address::parse(&entry)?;
    if address.port() == 0 || address.is_unspecified() || entry.len() > MEMBER_ADDRESS_BYTES_MAX {
        return Err(NodeListError::Unreachable(address));
    }
    Ok(address)
}

impl fmt::Display for NodeList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.addresses().collect::<Vec<_>>().join(","))
    }
}

/// The secret that the nodes of a cluster share. It is never sent, and its debug output does not contain it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct JoinSecret(String);

impl JoinSecret {
    /// Fewest characters. Anybody who sees a handshake can test guesses against it.
    pub(crate) const CHARACTERS_MIN: usize = 16;
    /// Size of a signature.
    pub const SIGNATURE_BYTES: usize = 32;

    /// The secret in `text`, without spaces around it; `None` if it is too short.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        (text.chars().count() >= Self::CHARACTERS_MIN).then(|| Self(text.to_owned()))
    }

    /// The secret itself.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// HMAC-SHA-256 of `message`.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        hmac::sign(&self.key(), message).as_ref().to_vec()
    }

    /// Whether `signature` was made for `message` with this secret.
    #[must_use]
    pub fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        hmac::verify(&self.key(), message, signature).is_ok()
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, self.0.as_bytes())
    }
}

impl fmt::Debug for JoinSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JoinSecret")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_and_layout_do_not_matter() {
        let list = NodeList::from_lines("# zone a\r\nn10:1\t# new\r\n\r\n n9:1, n1:1\r").unwrap();
        assert_eq!(list, NodeList::new(["n1:1", "n9:1", "n10:1"]).unwrap());
        assert_eq!(
            ["n1:1", "n10:1", "other:1"].map(|address| list.first_id(address)),
            [1, 3, 4]
        );
    }

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("# none", "has 0 addresses"),
            ("a:1 b", "`b` has no port"),
            ("1@a:1", "begins with a node id"),
            ("0.0.0.0:1", "not an address to connect to"),
            ("a:1 b:1 a:1", "`a:1` is listed twice"),
            ("\u{1b}a:1", "`\\u{1b}a:1`"),
        ] {
            let error = NodeList::from_lines(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
