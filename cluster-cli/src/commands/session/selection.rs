//! The options that select clients.

use clap::Args;

/// Parameters of a request.
pub(super) type Parameters = Vec<(&'static str, Option<String>)>;

/// Selects clients; all conditions must hold.
#[derive(Debug, Args)]
pub(crate) struct Clients {
    /// Only client identifiers with this beginning
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Only clients of this tenant
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Only clients of this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only clients with this address, or in a network such as 10.0.4.0/24
    #[arg(long, value_name = "NETWORK")]
    address: Option<String>,
}

impl Clients {
    pub(super) fn parameters(&self) -> Parameters {
        vec![
            ("prefix", self.prefix.clone()),
            ("tenant", self.tenant.clone()),
            ("user", self.user.clone()),
            ("address", self.address.clone()),
        ]
    }
}

/// Selects sessions; all conditions must hold.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    #[command(flatten)]
    clients: Clients,
    /// Only sessions with a connection
    #[arg(long, conflicts_with = "offline")]
    connected: bool,
    /// Only sessions without a connection
    #[arg(long, conflicts_with = "address")]
    offline: bool,
}

impl Selection {
    pub(super) fn tenant(&self) -> Option<String> {
        self.clients.tenant.clone()
    }

    pub(super) fn parameters(&self) -> Parameters {
        let connected = (self.connected || self.offline).then(|| self.connected.to_string());
        [self.clients.parameters(), vec![("connected", connected)]].concat()
    }
}
