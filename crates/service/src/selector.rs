//! Selects MQTT clients by identifier, user and address.

use std::net::IpAddr;

use banyan_runtime::net::network::Network;
use serde::{Deserialize, Serialize};

use crate::needle::Needle;

/// The conditions that a client must all meet. The default selects every client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// The beginning of its identifier.
    pub prefix: String,
    /// A text in its identifier.
    pub contains: Needle,
    /// Its user.
    pub user: Option<String>,
    /// The network of its address.
    pub network: Option<Network>,
}

impl Selector {
    /// Whether the conditions on identifier and user hold.
    #[must_use]
    pub fn names(&self, client_id: &[u8], user: Option<&str>) -> bool {
        client_id.starts_with(self.prefix.as_bytes())
            && self.contains.is_in(client_id)
            && self.user.as_deref().is_none_or(|wanted| user == Some(wanted))
    }

    /// Whether the condition on the address holds.
    #[must_use]
    pub fn locates(&self, address: Option<IpAddr>) -> bool {
        self.network
            .is_none_or(|network| address.is_some_and(|address| network.contains(address)))
    }
}
