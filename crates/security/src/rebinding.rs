//! Recognizes DNS rebinding.
//!
//! The owner of a web page can let its name resolve to the address of a node. The browser then treats the node as the page's own
//! server, and only the name in `Host` shows the difference. Programs use arbitrary names too, so only those of browsers are
//! checked. The page can set most headers of its requests, `User-Agent` and `X-Forwarded-For` among them: every exemption here
//! rests on something that it cannot set.

use std::net::IpAddr;
use std::sync::Arc;

use banyan_settings::{Address, PageOrigin, Settings};
use http::header::{ACCEPT_LANGUAGE, HOST, ORIGIN, SEC_WEBSOCKET_KEY, USER_AGENT};
use http::{HeaderMap, Version};

/// The host names in the settings.
#[derive(Debug, Clone, Default)]
pub struct OwnNames(Arc<[String]>);

impl OwnNames {
    /// The names in `settings`.
    #[must_use]
    pub fn of(settings: &Settings) -> Self {
        let origins = settings.cors_origins.iter().chain(&settings.http_advertise);
        let origins = origins.filter(|origin| !origin.is_any());
        let addresses = settings.mqtt_advertise.iter().chain(&settings.mqtts_advertise);
        let addresses = addresses.chain([&settings.peer_advertise]).map(Address::host);
        let names = origins.map(PageOrigin::host).chain(addresses);
        Self(names.map(str::to_ascii_lowercase).collect())
    }

    /// The name under which a browser has sent a request, if it is neither among these nor that of one of `members`.
    #[must_use]
    pub fn foreign_host(
        &self,
        version: Version,
        headers: &HeaderMap,
        members: impl Fn() -> Vec<PageOrigin>,
    ) -> Option<String> {
        if !is_from_browser(headers) || has_used_tls(version, headers) {
            return None;
        }
        let is_own = |authority: &str| {
            let name = name_in(authority);
            let is_same = |known: &str| known.trim_end_matches('.') == name;
            name.parse::<IpAddr>().is_ok()
                || name.rsplit('.').next() == Some("localhost")
                || self.0.iter().any(|known| is_same(known))
                || members().iter().any(|origin| is_same(origin.host()))
        };
        // A proxy may have moved the browser's name to the other header.
        let mut lists = texts(headers, HOST.as_str()).chain(texts(headers, "x-forwarded-host"));
        lists.find_map(|list| {
            list.split(',')
                .map(str::trim)
                .find(|host| !is_own(host))
                .map(str::to_owned)
        })
    }
}

/// The host in `HOST[:PORT]`, without brackets and a final dot.
fn name_in(authority: &str) -> &str {
    let host = match authority.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => authority.split(':').next(),
    };
    host.unwrap_or_default().trim_end_matches('.')
}

/// The values of a header, in lower case.
fn texts(headers: &HeaderMap, name: &str) -> impl Iterator<Item = String> {
    let values = headers.get_all(name).into_iter();
    values.map(|value| String::from_utf8_lossy(value.as_bytes()).to_ascii_lowercase())
}

/// Whether a browser has sent the request. A GET of the page's own origin has neither `Origin` nor, without TLS, `Sec-Fetch-…`.
#[must_use]
pub fn is_from_browser(headers: &HeaderMap) -> bool {
    let is_browser = |agent: String| agent.starts_with("mozilla/") && !agent.contains("powershell");
    // Paho opens a WebSocket with an `Origin` too. There, a page cannot change the browser's other headers.
    headers.contains_key(ORIGIN) && !headers.contains_key(SEC_WEBSOCKET_KEY)
        || headers.contains_key("sec-fetch-site")
        || texts(headers, USER_AGENT.as_str()).any(is_browser)
        // A page cannot remove it. `fetch` of Node.js sends it too, but with `Sec-Fetch-Mode`.
        || headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode")
}

/// Whether the browser has used TLS, to the node or to a proxy. It has then compared the name with the certificate.
fn has_used_tls(version: Version, headers: &HeaderMap) -> bool {
    let mut relays = ["x-forwarded-for", "forwarded", "via"].into_iter();
    let may_be_tls = version == Version::HTTP_2 || relays.any(|name| headers.contains_key(name));
    // Under a name other than localhost, a browser sends `Sec-Fetch-Site` only over TLS.
    texts(headers, ORIGIN.as_str()).any(|origin| origin.starts_with("https://"))
        || may_be_tls && headers.contains_key("sec-fetch-site")
}
