//! The URLs of libpq: `postgres://USER@HOST[:PORT][,…]/DATABASE[?NAME=VALUE&…]`.
//!
//! The parser of `tokio-postgres` lacks the modes that verify a certificate, and its errors quote values.

use std::time::Duration;

use banyan_api::url::RemoteUrl;
use percent_encoding::percent_decode_str;

const FORM: &str = "write a URL such as postgres://banyan@db.example:5432/iot";
const HAS_PASSWORD: &str = "the URL is shown to others, so give the password apart from it";
const PORT: u16 = 5432;
const HOSTS_MAX: usize = 8;
/// A sink has timeouts of its own, and always sends the name of the host.
const WITHOUT_EFFECT: [&str; 9] = [
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "sslcompression",
    "sslnegotiation",
    "sslsni",
    "tcp_user_timeout",
];

/// The parameter `sslmode`. Unlike in libpq, the default verifies everything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    #[default]
    VerifyFull,
}

/// The address of a database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PostgresUrl {
    /// Names and ports, in the order of the attempts. An IPv6 address has its brackets.
    pub(super) hosts: Vec<(String, u16)>,
    pub(super) user: String,
    pub(super) database: String,
    pub(super) ssl_mode: SslMode,
    /// `sslrootcert=system`.
    pub(super) trusts_system: bool,
    /// `channel_binding`: `None` for `disable`, which is the default; otherwise whether it is required.
    pub(super) channel_binding: Option<bool>,
    pub(super) connect_timeout: Option<Duration>,
    pub(super) application_name: Option<String>,
    pub(super) options: Option<String>,
    /// `load_balance_hosts=random`.
    pub(super) is_shuffled: bool,
}

impl PostgresUrl {
    /// Whether `text` has the scheme of PostgreSQL.
    pub(crate) fn is_meant(text: &str) -> bool {
        text.starts_with("postgres://") || text.starts_with("postgresql://")
    }

    /// Errors say what to write. They repeat no value, which may be a password.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (_, rest) = text.split_once("://").ok_or(FORM)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (user, rest) = rest.split_once('@').unwrap_or(("", rest));
        if user.contains(':') {
            return Err(HAS_PASSWORD.to_owned());
        }
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        let mut url = Self {
            user: decoded(user)?,
            database: decoded(database.trim_start_matches('/'))?,
            ..Self::default()
        };
        let (mut hosts, mut ports) = (hosts.to_owned(), String::new());
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').ok_or(FORM)?;
            match (name, decoded(value)?) {
                ("host", value) => hosts = value,
                ("port", value) => ports = value,
                (name, value) => url.set(name, value)?,
            }
        }
        let mut ports = ports.split(',').cycle();
        for host in hosts.split(',') {
            url.hosts
                .push(host_of(host, ports.next().unwrap_or_default()).ok_or(FORM)?);
        }
        if url.hosts.len() > HOSTS_MAX {
            return Err(format!("name at most {HOSTS_MAX} hosts"));
        }
        if url.user.is_empty() {
            return Err(FORM.to_owned());
        }
        if url.database.is_empty() {
            url.database.clone_from(&url.user);
        }
        Ok(url)
    }

    fn set(&mut self, name: &str, value: String) -> Result<(), String> {
        let write = |values: &str| Err(format!("{name}: write {values}"));
        match (name, value.as_str()) {
            ("user", _) => self.user = value,
            ("dbname", _) => self.database = value,
            ("application_name", _) => self.application_name = Some(value),
            ("options", _) => self.options = Some(value),
            ("password" | "sslpassword", _) => return Err(HAS_PASSWORD.to_owned()),
            ("sslmode", "disable") => self.ssl_mode = SslMode::Disable,
            ("sslmode", "allow") => self.ssl_mode = SslMode::Allow,
            ("sslmode", "prefer") => self.ssl_mode = SslMode::Prefer,
            ("sslmode", "require") | ("ssl", "true") => self.ssl_mode = SslMode::Require,
            ("sslmode", "verify-ca") => self.ssl_mode = SslMode::VerifyCa,
            ("sslmode", "verify-full") => self.ssl_mode = SslMode::VerifyFull,
            ("sslmode", _) => {
                return write("verify-full, which is the default, verify-ca, require, prefer, allow or disable");
            }
            ("sslrootcert", "system") => self.trusts_system = true,
            ("sslrootcert", _) => return write("system; or omit it, and give the file to the sink with --ca-file"),
            ("sslcert" | "sslkey", _) => {
                return Err(format!(
                    "{name}: client certificates are not supported; give a password"
                ));
            }
            ("channel_binding", "disable") => self.channel_binding = None,
            ("channel_binding", "prefer" | "require") => self.channel_binding = Some(value == "require"),
            ("channel_binding", _) => return write("require, prefer or disable"),
            ("connect_timeout", seconds) => match seconds.parse::<u16>() {
                Ok(seconds) => self.connect_timeout = (seconds > 0).then(|| Duration::from_secs(seconds.into())),
                Err(_) => return write("a number of seconds"),
            },
            ("load_balance_hosts", "disable" | "random") => self.is_shuffled = value == "random",
            ("load_balance_hosts", _) => return write("random or disable"),
            ("target_session_attrs", "any" | "read-write" | "primary") | ("gssencmode", "disable" | "prefer") => {}
            ("target_session_attrs", _) => return write("read-write, because a sink writes"),
            ("gssencmode", _) => return write("disable, because GSSAPI is not supported"),
            ("client_encoding", encoding) if ["UTF8", "UTF-8", "AUTO"].contains(&&*encoding.to_uppercase()) => {}
            ("client_encoding", _) => return write("UTF8"),
            _ if WITHOUT_EFFECT.contains(&name) => {}
            // Another text may be the end of a password.
            _ if name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') => {
                return Err(format!("the parameter {name} is not supported; omit it"));
            }
            _ => return Err(FORM.to_owned()),
        }
        Ok(())
    }
}

/// `HOST[:PORT]`, or an IPv6 address without brackets. `port` applies if it has none.
fn host_of(text: &str, port: &str) -> Option<(String, u16)> {
    let is_bare = text.parse::<std::net::Ipv6Addr>().is_ok();
    let authority = if is_bare { format!("[{text}]") } else { text.to_owned() };
    let url = RemoteUrl::parse_document(&format!("http://{authority}/")).ok();
    let url = url.filter(|url| url.authority == authority)?;
    let port = match port {
        _ if url.authority != url.host => url.port,
        "" => PORT,
        port => port.parse().ok()?,
    };
    Some((url.host, port))
}

fn decoded(part: &str) -> Result<String, &'static str> {
    let text = percent_decode_str(part).decode_utf8().ok().map(String::from);
    text.filter(|text| !text.contains(char::is_control)).ok_or(FORM)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_urls_of_libpq_are_read() {
        for (text, expected) in [
            ("a%40b@db/iot", "a@b iot db:5432 VerifyFull"),
            ("a@[::1]:80/x?sslmode=disable", "a x [::1]:80 Disable"),
            ("a@db", "a a db:5432 VerifyFull"),
            (
                "a@one:1,two/x?target_session_attrs=read-write&sslmode=prefer",
                "a x one:1,two:5432 Prefer",
            ),
            (
                "/x?host=one,::1&port=7&user=a@b&ssl=true&keepalives=1",
                "a@b x one:7,[::1]:7 Require",
            ),
            (
                "a@db/x?sslmode=require&channel_binding=require&connect_timeout=9",
                "a x db:5432 Require",
            ),
        ] {
            let url = PostgresUrl::parse(&format!("postgresql://{text}")).unwrap();
            let hosts = Vec::from_iter(url.hosts.iter().map(|(host, port)| format!("{host}:{port}"))).join(",");
            let parts = format!("{} {} {hosts} {:?}", url.user, url.database, url.ssl_mode);
            assert_eq!(parts, expected);
        }
    }

    #[test]
    fn refusals_repeat_no_password() {
        for text in [
            "a:secret@db/iot",
            "a:se?secret@db/iot",
            "a:s@secret@db/iot",
            "a@db/iot?password=secret",
            "a@db/iot?sslmode=secret",
            "a@db/iot?sslrootcert=/secret",
            "a@db/iot?host=/var/run/secret",
            "a@db,/iot",
            "db/iot",
            "a%00@db/iot",
        ] {
            let parsed = PostgresUrl::parse(&format!("postgres://{text}"));
            assert!(parsed.is_err_and(|advice| !advice.contains("secret")), "{text}");
        }
    }
}
