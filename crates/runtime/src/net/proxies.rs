//! The HTTP proxy for an outgoing request, from the environment variables that curl reads.
//!
//! Requests to this machine never use a proxy. Others use `https_proxy` or `http_proxy`, by their scheme, or else `all_proxy`,
//! unless `no_proxy` lists their host. Each name may also be in upper case.

use std::net::IpAddr;

use http::Uri;

/// A proxy that the environment names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proxy {
    /// Its address, possibly with a password.
    pub url: String,
    variable: String,
}

impl Proxy {
    /// The proxy for requests to `url`. SOCKS proxies are not supported, and not returned.
    #[must_use]
    pub fn of(url: &str) -> Option<Self> {
        let variable = |name: &str| {
            [name.to_owned(), name.to_uppercase()].into_iter().find_map(|name| {
                let value = std::env::var(&name).ok()?.trim().to_owned();
                (!value.is_empty()).then_some((name, value))
            })
        };
        let target: Uri = url.parse().ok()?;
        let host = normalise(target.host()?);
        let is_exempt = |(_, list): (_, String)| {
            let mut entries = list.split([',', ' ']).filter(|entry| !entry.is_empty());
            entries.any(|entry| exempts(entry, &host, target.port_u16()))
        };
        if is_this_machine(&host) || variable("no_proxy").is_some_and(is_exempt) {
            return None;
        }
        let (variable, url) = variable(&format!("{}_proxy", target.scheme_str()?)).or_else(|| variable("all_proxy"))?;
        (!url.to_ascii_lowercase().starts_with("socks")).then_some(Self { url, variable })
    }

    /// Its address without credentials, and its variable.
    #[must_use]
    pub fn name(&self) -> String {
        let address = self.url.rsplit('@').next().unwrap_or_default();
        format!("the proxy {address} of `{}`", self.variable)
    }

    /// The proxy for ureq. Plain HTTP uses a tunnel too, so a refusal by the proxy cannot be taken for an answer of the server.
    ///
    /// # Errors
    /// If its address is invalid.
    pub fn tunnel(&self) -> Result<ureq::Proxy, ureq::Error> {
        let parsed = ureq::Proxy::new(&self.url)?;
        let mut builder = ureq::Proxy::builder(parsed.protocol()).force_tunnel(true);
        if let Some(user) = parsed.username() {
            builder = builder.username(user);
        }
        if let Some(password) = parsed.password() {
            builder = builder.password(password);
        }
        builder.host(parsed.host()).port(parsed.port()).build()
    }
}

/// Names the proxy and its variable, without credentials.
impl std::fmt::Display for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "through {}; to connect directly, add the host to `no_proxy`",
            self.name()
        )
    }
}

fn normalise(host: &str) -> String {
    host.trim_matches(['[', ']', '.']).to_ascii_lowercase()
}

fn is_this_machine(host: &str) -> bool {
    let address = host.parse::<IpAddr>().map(|address| address.to_canonical());
    host == "localhost"
        || host.ends_with(".localhost")
        || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

/// Whether an entry of `no_proxy` covers `host`: a name with those beneath it, an address, a network, or a pattern with `*`.
fn exempts(entry: &str, host: &str, port: Option<u16>) -> bool {
    if let Some((network, bits)) = entry.split_once('/') {
        return is_within(host, network, bits) == Some(true);
    }
    let with_port = port.and_then(|port| entry.strip_suffix(&format!(":{port}")));
    let entry = with_port.unwrap_or(entry).to_ascii_lowercase();
    if let Some(beginning) = entry.strip_suffix('*') {
        return host.starts_with(beginning);
    }
    let name = normalise(entry.trim_start_matches('*'));
    host.strip_suffix(&name)
        .is_some_and(|rest| rest.is_empty() || rest.ends_with('.') || entry == format!("*{name}"))
}

fn is_within(host: &str, network: &str, bits: &str) -> Option<bool> {
    let same_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(host), IpAddr::V4(network)) => (host.to_bits() ^ network.to_bits()).leading_zeros(),
        (IpAddr::V6(host), IpAddr::V6(network)) => (host.to_bits() ^ network.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(same_bits >= bits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_covers_names_addresses_and_networks() {
        for (entry, covered, other) in [
            ("Example.org", "node.example.org", "anexample.org"),
            (".example.org", "example.org", "example.org.uk"),
            ("*.example.org", "a.b.example.org", "anexample.org"),
            ("node:8080", "node", "node2"),
            ("192.0.2.*", "192.0.2.7", "192.0.20.7"),
            ("192.0.2.0/25", "192.0.2.127", "192.0.2.128"),
            ("2001:db8::/32", "2001:db8::1", "192.0.2.1"),
            ("[2001:db8::1]", "2001:db8::1", "2001:db8::2"),
        ] {
            assert!(exempts(entry, covered, Some(8080)), "{entry}");
            assert!(!exempts(entry, other, Some(8080)), "{entry}");
        }
        assert!(exempts("*", "node", None));
    }
}
