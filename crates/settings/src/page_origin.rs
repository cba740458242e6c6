//! Origins of web pages, as browsers send them in the header `Origin`.

use std::fmt;

/// An origin: scheme, host and port (RFC 6454 §6). In the settings the port may be `*`, which matches any port.
///
/// `*` alone is every origin. Letter case is ignored, and the default port of the scheme equals a missing port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageOrigin {
    scheme: String,
    /// An IPv6 address with its brackets.
    host: String,
    port: Port,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Port {
    Any,
    /// No port is given, and the scheme has no default.
    None,
    Number(u16),
}

impl PageOrigin {
    /// Every origin, `*` in the settings.
    #[must_use]
    pub fn any() -> Self {
        Self {
            scheme: String::new(),
            host: "*".to_owned(),
            port: Port::Any,
        }
    }

    /// Whether this is [`any`](Self::any).
    #[must_use]
    pub fn is_any(&self) -> bool {
        self.scheme.is_empty()
    }

    /// Parses `SCHEME://HOST[:PORT]`. `None` for anything else, such as a path at the end or `*` in the host.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (scheme, authority) = text.split_once("://")?;
        let is_scheme = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte);
        if scheme.is_empty() || !scheme.bytes().all(is_scheme) {
            return None;
        }
        let scheme = scheme.to_ascii_lowercase();
        let (host, port) = split_authority(authority, &scheme)?;
        Some(Self { scheme, host, port })
    }

    /// Its host in lower case; an IPv6 address with its brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Whether it is the address of one HTTP server.
    #[must_use]
    pub fn is_http_server(&self) -> bool {
        matches!(&*self.scheme, "http" | "https")
            && matches!(self.port, Port::Number(1..))
            && !matches!(&*self.host, "0.0.0.0" | "[::]")
    }

    /// Whether `origin` matches this one; any port matches `*`.
    #[must_use]
    pub fn includes(&self, origin: &Self) -> bool {
        let is_same_host = self.scheme == origin.scheme && self.host == origin.host;
        self.is_any() || is_same_host && (self.port == Port::Any || self.port == origin.port)
    }

    /// Whether `authority`, the `Host` header of a request, names the host and port of this origin. The scheme is not
    /// compared: behind a proxy that terminates TLS it differs.
    #[must_use]
    pub fn is_served_at(&self, authority: &str) -> bool {
        split_authority(authority, &self.scheme).is_some_and(|(host, port)| host == self.host && port == self.port)
    }
}

impl fmt::Display for PageOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_any() {
            return f.write_str("*");
        }
        write!(f, "{}://{}", self.scheme, self.host)?;
        match self.port {
            Port::Any => f.write_str(":*"),
            Port::Number(port) if default_port(&self.scheme) != Port::Number(port) => write!(f, ":{port}"),
            Port::Number(_) | Port::None => Ok(()),
        }
    }
}

/// Host and port of `HOST[:PORT]`.
fn split_authority(authority: &str, scheme: &str) -> Option<(String, Port)> {
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, "*")) => (host, Port::Any),
        Some((host, digits)) if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            (host, Port::Number(digits.parse().ok()?))
        }
        _ => (authority, default_port(scheme)),
    };
    let is_host = match host.strip_prefix('[') {
        Some(address) => address
            .strip_suffix(']')
            .is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok()),
        None => {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !host.is_empty() && host.bytes().all(is_allowed)
        }
    };
    is_host.then(|| (host.to_ascii_lowercase(), port))
}

fn default_port(scheme: &str) -> Port {
    match scheme {
        "http" => Port::Number(80),
        "https" => Port::Number(443),
        _ => Port::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(text: &str) -> PageOrigin {
        PageOrigin::parse(text).unwrap_or_else(|| panic!("{text}"))
    }

    #[test]
    fn origins_are_compared_by_scheme_host_and_port() {
        for (listed, sent, is_included) in [
            ("https://app.example.org", "https://app.example.org", true),
            ("https://app.example.org:443", "HTTPS://App.Example.Org", true),
            ("https://app.example.org", "http://app.example.org", false),
            ("https://app.example.org", "https://app.example.org:8443", false),
            ("https://app.example.org", "https://app.example.org.evil.example", false),
            ("http://localhost:*", "http://localhost:5173", true),
            ("http://localhost:*", "http://localhost", true),
            ("http://localhost:*", "https://localhost:5173", false),
            ("http://localhost:*", "http://localhost.evil.example:5173", false),
            ("http://[::1]:*", "http://[::1]:5173", true),
            ("capacitor://localhost", "capacitor://localhost", true),
        ] {
            assert_eq!(origin(listed).includes(&origin(sent)), is_included, "{listed} {sent}");
        }
    }

    #[test]
    fn an_origin_is_compared_with_the_host_that_was_asked() {
        for (sent, host, is_same) in [
            ("http://127.0.0.1:8080", "127.0.0.1:8080", true),
            ("http://node1", "node1:80", true),
            ("https://db.example.org", "DB.example.org", true),
            ("https://db.example.org", "db.example.org:443", true),
            ("http://[::1]:8080", "[::1]:8080", true),
            ("http://127.0.0.1:8080", "127.0.0.1:8081", false),
            ("http://127.0.0.1:8080", "localhost:8080", false),
            ("http://evil.example", "", false),
        ] {
            assert_eq!(origin(sent).is_served_at(host), is_same, "{sent} {host}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "*",
            "null",
            "app.example.org",
            "https://",
            "https://app.example.org/",
            "https://app.example.org/path",
            "https://*.example.org",
            "https://user@app.example.org",
            "https://a b",
            "http://localhost:",
            "http://localhost:99999",
            "http://::1",
        ] {
            assert_eq!(PageOrigin::parse(text), None, "{text}");
        }
    }

    #[test]
    fn an_origin_is_shown_as_browsers_send_it() {
        for (text, shown) in [
            ("https://App.example.org:443", "https://app.example.org"),
            ("http://localhost:3000", "http://localhost:3000"),
            ("http://localhost:*", "http://localhost:*"),
        ] {
            assert_eq!(origin(text).to_string(), shown);
        }
    }
}
