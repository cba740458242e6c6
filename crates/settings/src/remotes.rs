//! The hosts that jobs may connect to: `sync_remotes`.

use std::net::IpAddr;

use banyan_runtime::net::network::Network;

/// Names and networks. Empty: every address that is not link-local, where clouds serve the credentials of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Remotes {
    networks: Vec<Network>,
    /// In lower case; `*.` in front stands for any subdomain.
    names: Vec<String>,
}

impl Remotes {
    /// # Errors
    /// The first entry that is neither a host name nor a network.
    pub fn parse(entries: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let mut remotes = Self::default();
        for entry in entries {
            let is_label = |label: &str| {
                !label.is_empty()
                    && label
                        .bytes()
                        .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
            };
            match entry.parse() {
                Ok(network) => remotes.networks.push(network),
                _ if entry.strip_prefix("*.").unwrap_or(&entry).split('.').all(is_label) => {
                    remotes.names.push(entry.to_ascii_lowercase());
                }
                _ => return Err(entry),
            }
        }
        Ok(remotes)
    }

    /// Whether a job may connect to `address`, which `host` resolves to. Only a listed network permits a link-local one.
    #[must_use]
    pub fn permit(&self, host: &str, address: IpAddr) -> bool {
        let is_link_local = match address.to_canonical() {
            IpAddr::V4(address) => address.is_link_local(),
            IpAddr::V6(address) => address.is_unicast_link_local(),
        };
        self.permit_name(host) && !is_link_local || self.networks.iter().any(|network| network.contains(address))
    }

    /// The same for a host whose addresses only a proxy can find.
    #[must_use]
    pub fn permit_name(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        let matches = |name: &String| name.strip_prefix('*').map_or(*name == host, |end| host.ends_with(end));
        *self == Self::default() || self.names.iter().any(matches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_permitted_by_name_or_address() {
        for (entries, host, address, is_permitted) in [
            ("", "a.example", "192.0.2.1", true),
            ("", "a.example", "::ffff:169.254.0.1", false),
            ("", "a.example", "fe80::1", false),
            ("*.b.example", "A.B.example", "192.0.2.1", true),
            ("*.b.example", "ab.example", "192.0.2.1", false),
            ("a.example", "a.example", "169.254.0.1", false),
            ("b.example 169.254.0.0/24", "a.example", "169.254.0.1", true),
        ] {
            let remotes = Remotes::parse(entries.split_whitespace().map(String::from)).unwrap();
            assert_eq!(
                remotes.permit(host, address.parse().unwrap()),
                is_permitted,
                "{entries}: {host}"
            );
        }
        assert!(Remotes::parse(["https://a.example".to_owned()]).is_err());
    }
}
