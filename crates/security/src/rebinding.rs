//! Protection of an open node on loopback against DNS rebinding.
//!
//! The owner of a web page can let its name resolve to 127.0.0.1. The browser then treats the node as the page's own server, and
//! only the name in `Host` shows the difference. Programs and reverse proxies use arbitrary names too, so a name is refused only
//! if the request comes directly from a browser. The page can set most headers of its requests, `User-Agent` and
//! `X-Forwarded-For` among them: every exemption here rests on something that it cannot set.

use std::net::IpAddr;
use std::sync::Arc;

use banyan_settings::{Address, PageOrigin, Settings};
use http::header::{ACCEPT_ENCODING, ACCEPT_LANGUAGE, CONNECTION, HOST, ORIGIN, REFERER, USER_AGENT, VIA};
use http::{HeaderMap, Version};

/// The host names in the settings. It is an extension of the requests of listeners on loopback without TLS.
#[derive(Debug, Clone)]
pub struct OwnNames(Arc<[String]>);

impl OwnNames {
    /// The names in `settings`.
    #[must_use]
    pub fn of(settings: &Settings) -> Self {
        let of_websocket = settings.websocket_origins.iter().map(String::as_str);
        let of_websocket: Vec<_> = of_websocket.filter_map(PageOrigin::parse).collect();
        let origins = settings.cors_origins.iter().chain(&settings.http_advertise);
        let origins = origins.chain(&of_websocket).filter(|origin| !origin.is_any());
        let addresses = settings.mqtt_advertise.iter().chain(&settings.mqtts_advertise);
        let addresses = addresses.chain([&settings.peer_advertise]).map(Address::host);
        let names = origins.map(PageOrigin::host).chain(addresses);
        Self(names.map(str::to_ascii_lowercase).collect())
    }

    /// The `Host` of a request that a browser has sent under a name that is neither among these nor that of one of `members`.
    #[must_use]
    pub fn foreign_host(
        &self,
        version: Version,
        headers: &HeaderMap,
        members: impl Fn() -> Vec<PageOrigin>,
    ) -> Option<String> {
        let is_own = |authority: &str| {
            let name = name_in(authority);
            let is_same = |known: &str| known.trim_end_matches('.') == name;
            name.parse::<IpAddr>().is_ok()
                || name.rsplit('.').next() == Some("localhost")
                || self.0.iter().any(|known| is_same(known))
                || members().iter().any(|origin| is_same(origin.host()))
        };
        let host = texts(headers, HOST.as_str()).find(|host| !is_own(host))?;
        (is_from_browser(headers) && !is_from_proxy(version, headers)).then_some(host)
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

/// A GET of the page's own origin has neither `Origin` nor, without TLS, `Sec-Fetch-…`.
fn is_from_browser(headers: &HeaderMap) -> bool {
    let is_browser = |agent: String| agent.starts_with("mozilla/") && !agent.contains("powershell");
    headers.contains_key(ORIGIN)
        || headers.contains_key("sec-fetch-site")
        || texts(headers, USER_AGENT.as_str()).any(is_browser)
        // A page cannot remove it. `fetch` of Node.js sends it too, but with `Sec-Fetch-Mode`.
        || headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode")
}

/// Without TLS a browser uses HTTP/1.1, from a page without TLS, and sends `Connection: keep-alive` except for a WebSocket, whose
/// headers the page cannot set.
fn is_from_proxy(version: Version, headers: &HeaderMap) -> bool {
    let mut pages = texts(headers, ORIGIN.as_str()).chain(texts(headers, REFERER.as_str()));
    if version != Version::HTTP_11 || headers.contains_key(VIA) || pages.any(|page| page.starts_with("https://")) {
        return true;
    }
    let connection_has = |option| texts(headers, CONNECTION.as_str()).any(|options| options.contains(option));
    let names_client = ["x-forwarded-for", "forwarded", "x-real-ip"]
        .into_iter()
        .any(|name| headers.contains_key(name));
    match connection_has("keep-alive") {
        // Under a foreign name only pages with TLS send it.
        true => names_client && headers.contains_key("sec-fetch-site"),
        // A proxy that adds nothing has still removed `Connection` from the headers that all browsers send.
        false => {
            let has_browser_headers = headers.contains_key(ACCEPT_LANGUAGE) && headers.contains_key(ACCEPT_ENCODING);
            names_client || has_browser_headers && !connection_has("upgrade")
        }
    }
}
