//! Selects MQTT clients by identifier, tenant, user and address.

use std::net::IpAddr;

use banyan_core::tenant::Qualified;
use banyan_runtime::net::network::Network;
use serde::{Deserialize, Serialize};

use crate::read::needle::Needle;

/// The conditions that a client must all meet. The default selects every client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// The beginning of its identifier.
    pub prefix: String,
    /// A text in its identifier.
    pub contains: Needle,
    /// The client's tenant; the empty text selects clients without one.
    #[serde(default)]
    pub tenant: Option<String>,
    /// The client's user.
    pub user: Option<String>,
    /// The network of its address.
    pub network: Option<Network>,
}

impl Selector {
    /// Whether the conditions on the qualified identifier and the user hold.
    #[must_use]
    pub fn names(&self, client_id: &[u8], user: Option<&str>) -> bool {
        let Qualified { tenant, name } = Qualified::of_bytes(client_id);
        name.starts_with(&self.prefix)
            && self.contains.is_in(name.as_bytes())
            && self
                .tenant
                .as_deref()
                .is_none_or(|wanted| wanted == tenant.unwrap_or_default())
            && self.user.as_deref().is_none_or(|wanted| user == Some(wanted))
    }

    /// Whether the condition on the address holds.
    #[must_use]
    pub fn locates(&self, address: Option<IpAddr>) -> bool {
        self.network
            .is_none_or(|network| address.is_some_and(|address| network.contains(address)))
    }
}
