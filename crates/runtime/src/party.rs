//! The unit of fairness between clients.

/// A tenant, a user without one, or an address without credentials. When something that clients share is full, the party that holds most gives way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// The node itself, or a client with the right `admin`. It gives way last.
    Administrator,
    /// Any other, by a hash of its identity.
    Client(u128),
}

/// A client that belongs to a [`Party`]. Finding the party takes time, so it is asked for only when it matters.
pub trait PartyMember: Sync {
    /// The party for which its use of shared things counts.
    fn party(&self) -> Party;
}

impl PartyMember for Party {
    fn party(&self) -> Party {
        *self
    }
}

impl<T: PartyMember + Send> PartyMember for std::sync::Arc<T> {
    fn party(&self) -> Party {
        T::party(self)
    }
}
