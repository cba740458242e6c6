//! The address of a database or a document on another server, or of another broker.

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The refusal of the setting `proxy` beside another URL than one of plain HTTP.
pub const PROXY_NEEDS_PLAIN_HTTP: &str = "proxy: only a URL with http:// has this setting; omit it. For https://, \
    the variables `https_proxy` and `no_proxy` of the nodes decide.";

/// `http[s]://HOST[:PORT]/PATH`.
#[derive(Debug, Clone)]
pub struct RemoteUrl {
    /// Whether the scheme is `https`.
    pub has_tls: bool,
    /// For the header `Host`.
    pub authority: String,
    /// An IPv6 address has its brackets.
    pub host: String,
    /// The given port, or the default of the scheme.
    pub port: u16,
    /// Of a database: without a last `/`. Of a document: with the query.
    pub path: String,
}

impl RemoteUrl {
    /// Parses the URL of a database.
    ///
    /// # Errors
    /// What to write instead. It does not repeat the text, which may contain a password.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const FORM: &str = "write the URL of a database, such as https://b.example:8443/couch/home";
        let mut url = Self::parse_or(text, FORM)?;
        url.path.truncate(url.path.trim_end_matches('/').len());
        Some(url)
            .filter(|url| !url.path.is_empty() && !text.contains('?'))
            .ok_or(FORM)
    }

    /// Parses the URL of a document.
    ///
    /// # Errors
    /// As [`parse`](Self::parse).
    pub fn parse_document(text: &str) -> Result<Self, &'static str> {
        Self::parse_or(text, "write a URL such as https://id.example.org/jwks.json")
    }

    /// Parses the URL of a webhook.
    ///
    /// # Errors
    /// As [`parse`](Self::parse).
    pub fn parse_webhook(text: &str) -> Result<Self, &'static str> {
        Self::parse_or(
            text,
            "write a URL such as https://app.example/hook, postgres://banyan@db.example/iot or mqtts://broker.example",
        )
    }

    /// Whether the network between two machines can read and change the requests.
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        !self.has_tls && !["localhost", "127.0.0.1", "[::1]"].contains(&self.host.as_str())
    }

    fn parse_or(text: &str, form: &'static str) -> Result<Self, &'static str> {
        let uri: Uri = text.parse().map_err(|_| form)?;
        let (authority, path) = (uri.authority().ok_or(form)?, uri.path_and_query().ok_or(form)?);
        if authority.as_str().contains('@') {
            return Err("the URL is shown to others, so give user and password apart from it");
        }
        let (has_tls, default_port) = match uri.scheme_str() {
            _ if authority.host().is_empty() || text.contains('#') => return Err(form),
            Some("http") => (false, 80),
            Some("https") => (true, 443),
            _ => return Err(form),
        };
        let has_port = authority.as_str() != authority.host();
        Ok(Self {
            has_tls,
            authority: authority.to_string(),
            host: authority.host().to_owned(),
            port: if has_port {
                authority.port_u16().ok_or(form)?
            } else {
                default_port
            },
            path: path.to_string(),
        })
    }
}

/// `mqtt[s]://HOST[:PORT]`.
#[derive(Debug, Clone)]
pub struct BrokerUrl {
    /// Whether the scheme is `mqtts`.
    pub has_tls: bool,
    /// In lower case. An IPv6 address has its brackets.
    pub host: String,
    /// The given port, or the default of the scheme.
    pub port: u16,
}

impl BrokerUrl {
    /// Whether `text` has the scheme of a broker.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        text.starts_with("mqtt://") || text.starts_with("mqtts://")
    }

    /// # Errors
    /// What to write instead. It does not repeat the text, which may contain a password.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const FORM: &str = "write mqtt://HOST[:PORT] or mqtts://HOST[:PORT], without a path";
        let rest = text.strip_prefix("mqtt").ok_or(FORM)?;
        let url = RemoteUrl::parse_or(&format!("http{rest}"), FORM)?;
        let port = match (url.authority != url.host, url.has_tls) {
            (true, _) => url.port,
            (false, true) => 8883,
            (false, false) => 1883,
        };
        let (has_tls, host) = (url.has_tls, url.host.to_ascii_lowercase());
        (url.path == "/").then_some(Self { has_tls, host, port }).ok_or(FORM)
    }

    /// Whether the host is the machine itself.
    #[must_use]
    pub fn is_local(&self) -> bool {
        ["localhost", "127.0.0.1", "[::1]"].contains(&self.host.as_str())
    }

    /// Whether both name one broker, as far as their texts show it. The two standard ports of a host count as one.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        let is_standard = |url: &Self| [1883, 8883].contains(&url.port);
        (self.host == other.host || self.is_local() && other.is_local())
            && (self.port == other.port || is_standard(self) && is_standard(other))
    }
}

/// The inverse of [`encode`].
#[must_use]
pub fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text)
        .decode_utf8_lossy()
        .into_owned()
}

/// `text` as one segment of a path, or as the value of a parameter.
#[must_use]
pub fn encode(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, ENCODED).to_string()
}
