//! The unit of fairness between clients.

/// The clients that have one share of everything that clients share. See [`share`](crate::share) for the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// The node itself, or a client with the right `admin`.
    Administrator,
    /// A tenant, or a user without one, by its [hash](crate::security::Credential::party). The state records only this kind of party,
    /// as that number.
    User(u64),
    /// Clients without credentials: all those of one address, or one consumer where no address is known.
    Anonymous(u128),
}

/// A client that belongs to a [`Party`]. Finding the party takes time, so it is asked for only when it matters.
pub trait PartyMember: Sync {
    /// The party for which the client's use of shared things counts.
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
