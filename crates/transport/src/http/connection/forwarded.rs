//! The address of a client behind reverse proxies, from `X-Forwarded-For` and `Forwarded` (RFC 7239).
//!
//! Each proxy appends the address of its peer, and the client can send any beginning. So the headers are read from their end, up to
//! the first address that is not a trusted proxy.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use axum::extract::{ConnectInfo, Request};
use axum::http::HeaderMap;
use banyan_runtime::net::Peer;
use banyan_runtime::net::network::Network;

use crate::http::Http;

/// Stands for a client that the headers do not identify. With the address of the proxy, it would get the rights of that network.
const UNKNOWN: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Replaces the address of a trusted proxy in the extensions of `request` by that of its client.
pub(crate) fn resolve_client(http: &Http, request: &mut Request) {
    let trusted = &http.settings.trusted_proxies;
    if trusted.is_empty() {
        return;
    }
    let Some(&ConnectInfo(proxy)) = request.extensions().get::<ConnectInfo<SocketAddr>>() else {
        return;
    };
    let client = SocketAddr::new(client_of(proxy.ip(), request.headers(), trusted), proxy.port());
    if client.ip() == UNKNOWN {
        http.unknown_client_warning.call_once(|| {
            tracing::warn!(
                %proxy,
                "client address unknown: X-Forwarded-For and Forwarded differ or are invalid; let the proxy set one and remove the other"
            );
        });
    }
    request.extensions_mut().insert(ConnectInfo(client));
    if let Some(peer) = request.extensions_mut().get_mut::<Peer>() {
        peer.address = client;
    }
}

fn client_of(peer: IpAddr, headers: &HeaderMap, trusted: &[Network]) -> IpAddr {
    let is_trusted = |address| trusted.iter().any(|network| network.contains(address));
    if !is_trusted(peer) {
        return peer;
    }
    let named_by = |name: &str, parse: fn(&[u8]) -> Option<IpAddr>| {
        let lines = headers.get_all(name).into_iter().rev();
        let mut client = None;
        for element in lines.flat_map(|line| split_from_end(line.as_bytes(), b',')) {
            match parse(element) {
                Some(address) if is_trusted(address) => client = Some(address),
                other => return other.or(Some(UNKNOWN)),
            }
        }
        client
    };
    match (
        named_by("x-forwarded-for", parse_node),
        named_by("forwarded", parse_element),
    ) {
        // Most proxies set one header, and pass on the other as the client has sent it.
        (Some(one), Some(other)) if one != other => UNKNOWN,
        (one, other) => one.or(other).unwrap_or(peer),
    }
}

/// Splits outside of quotes, and omits empty parts.
fn split_from_end(text: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let parts = text.rsplit(move |&byte| {
        is_quoted ^= byte == b'"';
        byte == separator && !is_quoted
    });
    parts.map(<[u8]>::trim_ascii).filter(|part| !part.is_empty())
}

/// The address in `for=192.0.2.1;proto=https`.
fn parse_element(element: &[u8]) -> Option<IpAddr> {
    let mut nodes = split_from_end(element, b';').filter_map(|pair| {
        let (name, node) = pair.split_at_checked("for=".len())?;
        name.eq_ignore_ascii_case(b"for=").then_some(node)
    });
    // An escaped quote would mislead the splitting.
    let node = nodes
        .next()
        .filter(|_| nodes.next().is_none() && !element.contains(&b'\\'))?;
    parse_node(node)
}

/// An address, with or without quotes, brackets and port.
fn parse_node(node: &[u8]) -> Option<IpAddr> {
    let node = std::str::from_utf8(node).ok()?.trim_matches('"');
    let parse = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let address = parse(node).or_else(|| parse(node.rsplit_once(':')?.0))?;
    Some(address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(peer: &str, lines: &'static str) -> String {
        let mut headers = HeaderMap::new();
        for (name, value) in lines.lines().filter_map(|line| line.split_once(": ")) {
            headers.append(name, value.as_bytes().try_into().unwrap());
        }
        client_of(peer.parse().unwrap(), &headers, &["10.0.0.0/8".parse().unwrap()]).to_string()
    }

    #[test]
    fn client_is_the_last_address_that_is_not_a_trusted_proxy() {
        for (lines, expected) in [
            ("", "10.0.0.1"),
            ("x-forwarded-for: 192.0.2.9, 192.0.2.1:4711, 10.0.0.2", "192.0.2.1"),
            (
                "x-forwarded-for: 192.0.2.9\nx-forwarded-for: 2001:db8::1",
                "2001:db8::1",
            ),
            ("x-forwarded-for: \"ä, ::ffff:192.0.2.1", "192.0.2.1"),
            ("x-forwarded-for: 10.0.0.3, 10.0.0.2", "10.0.0.3"),
            (
                "forwarded: for=\"192.0.2.9, proto=https;For=\"[2001:db8::1]:80\"",
                "2001:db8::1",
            ),
            ("forwarded: for=192.0.2.1;host=\"a,for=192.0.2.9;\"", "192.0.2.1"),
            ("forwarded: for=192.0.2.1\nx-forwarded-for: 192.0.2.1", "192.0.2.1"),
        ] {
            assert_eq!(client("10.0.0.1", lines), expected, "{lines}");
            assert_eq!(client("198.51.100.1", lines), "198.51.100.1", "{lines}");
        }
    }

    #[test]
    fn doubtful_headers_name_neither_a_client_nor_the_proxy() {
        for lines in [
            "x-forwarded-for: 192.0.2.9, unknown",
            "forwarded: for=192.0.2.9, proto=https",
            "forwarded: for=_hidden",
            "forwarded: for=192.0.2.1;for=192.0.2.9",
            "forwarded: for=192.0.2.1;host=\"a,for=192.0.2.9;b=\\\"\"",
            "forwarded: for=192.0.2.9\nx-forwarded-for: 192.0.2.1",
        ] {
            assert_eq!(client("10.0.0.1", lines), "0.0.0.0", "{lines}");
        }
    }
}
