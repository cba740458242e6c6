//! The address of a database on another server.

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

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
    /// Without a last `/`.
    pub path: String,
}

impl RemoteUrl {
    /// # Errors
    /// What to write instead. It does not repeat the text, which may contain a password.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const FORM: &str = "write the URL of a database, such as https://b.example:8443/couch/home";
        let uri: Uri = text.parse().map_err(|_| FORM)?;
        let (authority, path) = (uri.authority().ok_or(FORM)?, uri.path().trim_end_matches('/'));
        if authority.as_str().contains('@') {
            return Err("the URL is shown to others, so give user and password apart from it");
        }
        let (has_tls, default_port) = match uri.scheme_str() {
            _ if path.is_empty() || authority.host().is_empty() || text.contains(['?', '#']) => return Err(FORM),
            Some("http") => (false, 80),
            Some("https") => (true, 443),
            _ => return Err(FORM),
        };
        let has_port = authority.as_str() != authority.host();
        Ok(Self {
            has_tls,
            authority: authority.to_string(),
            host: authority.host().to_owned(),
            port: if has_port {
                authority.port_u16().ok_or(FORM)?
            } else {
                default_port
            },
            path: path.to_owned(),
        })
    }
}

/// `text` as one segment of a path, or as the value of a parameter.
#[must_use]
pub fn encode(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, ENCODED).to_string()
}
