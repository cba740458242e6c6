//! One subscription, and its deliveries.

use super::{Serial, Time};

/// One message delivered to a subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// When it arrived.
    pub at: Time,
    /// The topic.
    pub topic: String,
    /// The serial in the payload; `None`: a deletion.
    pub serial: Option<Serial>,
    /// User property `revision`.
    pub revision: Option<u64>,
    /// The retain flag. Clients of the run subscribe with Retain As Published, so it distinguishes state from events.
    pub retain: bool,
}

/// One subscription of one connection, at QoS 1, with Retain As Published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscription {
    /// The client.
    pub client: u32,
    /// The node.
    pub node: u64,
    /// The topic filter.
    pub filter: String,
    /// When SUBSCRIBE was sent.
    pub subscribed_at: Time,
    /// Time of SUBACK, and the revision R that it contains: the moment of the retained messages.
    pub granted: Option<(Time, u64)>,
    /// The delivered messages, in order of arrival.
    pub deliveries: Vec<Delivery>,
    /// When the connection ended.
    pub ended_at: Option<Time>,
    /// SUBSCRIBE user property `banyan-since`.
    pub since: Option<u64>,
    /// Whether SUBSCRIBE requested `consistency=local`: then R may be old.
    pub local: bool,
    /// Restarts of the retained messages at a newer moment (`reset=on`): the number of deliveries before it, and the
    /// new R if it was reported.
    pub resets: Vec<(usize, Option<u64>)>,
    /// The number of deliveries before the marker that ends the retained messages, and its revision, once the marker
    /// has arrived.
    pub marker: Option<(usize, u64)>,
    /// The client ended the subscription with the run, while it read without delay on a working connection: all
    /// committed messages must have arrived.
    pub alive_at_end: bool,
}

impl Subscription {
    /// Creates the record of a new subscription.
    #[must_use]
    pub fn new(client: u32, node: u64, filter: &str, subscribed_at: Time) -> Self {
        Self {
            client,
            node,
            filter: filter.to_owned(),
            subscribed_at,
            granted: None,
            deliveries: Vec::new(),
            ended_at: None,
            since: None,
            local: false,
            resets: Vec::new(),
            marker: None,
            alive_at_end: false,
        }
    }
}
