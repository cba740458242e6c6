//! The address of a database or a document on another server.

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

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
            "write a URL such as https://app.example/hook or postgres://banyan@db.example/iot",
        )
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

/// `postgres://USER@HOST[:PORT]/DATABASE[?sslmode=MODE]`.
#[derive(Debug, Clone)]
pub struct PostgresUrl {
    /// Host and port, and whether TLS is used.
    pub server: RemoteUrl,
    /// The role.
    pub user: String,
    /// The database.
    pub database: String,
}

impl PostgresUrl {
    /// Whether `text` has the scheme of PostgreSQL.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        text.starts_with("postgres://") || text.starts_with("postgresql://")
    }

    /// # Errors
    /// As [`RemoteUrl::parse`].
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const FORM: &str = "write a URL such as postgres://banyan@db.example:5432/iot";
        let (user, rest) = text
            .split_once("://")
            .and_then(|(_, rest)| rest.split_once('@'))
            .ok_or(FORM)?;
        if user.contains(':') {
            return Err("the URL is shown to others, so give the password apart from it");
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, "sslmode=verify-full"));
        let mut server = RemoteUrl::parse_or(&format!("http://{rest}"), FORM)?;
        server.has_tls = match query {
            "sslmode=verify-full" | "sslmode=verify-ca" | "sslmode=require" => true,
            "sslmode=disable" => false,
            _ => return Err("the only parameter is sslmode: verify-full, which is the default, or disable"),
        };
        if server.authority == server.host {
            server.port = 5432;
        }
        let decoded = |part: &str| {
            let name = percent_decode_str(part).decode_utf8().ok().map(String::from);
            name.filter(|name| !name.is_empty() && !name.contains(char::is_control))
                .ok_or(FORM)
        };
        Ok(Self {
            user: decoded(user)?,
            database: decoded(server.path.trim_start_matches('/'))?,
            server,
        })
    }
}

/// `text` as one segment of a path, or as the value of a parameter.
#[must_use]
pub fn encode(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, ENCODED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postgres_has_verified_tls_unless_it_is_disabled() {
        let parts =
            |text| PostgresUrl::parse(text).map(|url| (url.user, url.server.port, url.database, url.server.has_tls));
        assert_eq!(
            parts("postgres://a%40b@db/iot"),
            Ok(("a@b".into(), 5432, "iot".into(), true))
        );
        assert_eq!(
            parts("postgresql://a@[::1]:80/x?sslmode=disable"),
            Ok(("a".into(), 80, "x".into(), false))
        );
        for text in [
            "postgres://a:secret@db/iot",
            "postgres://a@db/iot?password=secret",
            "postgres://a@db/iot?sslmode=prefer",
            "postgres://db/iot",
            "postgres://a@db",
            "postgres://a%00@db/iot",
        ] {
            assert!(parts(text).is_err_and(|advice| !advice.contains("secret")), "{text}");
        }
    }
}
