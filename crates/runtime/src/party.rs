//! The unit of fairness between clients.

/// A tenant, a user without one, or an address without credentials. When something that clients share is full, the party that holds most gives way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// The node itself, or a client with the right `admin`. It gives way last.
    Administrator,
    /// Any other, by a hash of its identity.
    Client(u128),
}
