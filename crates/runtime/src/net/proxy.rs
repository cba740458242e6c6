//! The PROXY protocol, version 2: a load balancer sends the address of its client ahead of all other data.
//!
//! Read only on listeners that enable it, since the sender of a header can claim any address. A connection that does
//! not begin with a header is closed at the first byte that differs. Version 1, the line of text, is not supported.
//!
//! Header: signature of 12 bytes; version 2 and command, a nibble each; family and transport, a nibble each; length u16
//! of the rest: addresses, then extensions of type u8, length u16, value. All numbers are big-endian.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::io::{AsyncRead, AsyncReadExt};

const SIGNATURE: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";
/// Size of the fixed part: everything up to and including the length of the rest.
const FIXED_BYTES: usize = SIGNATURE.len() + 4;
/// Largest size of the rest, bytes: enough for the client certificate that a load balancer may pass on.
const REST_BYTES_MAX: usize = 4096;
/// Two names of Unix sockets, 108 bytes each.
const UNIX_BYTES: usize = 216;
/// The extension with a checksum of the whole header.
const EXTENSION_CRC32C: u8 = 0x03;
/// The extension about the client's TLS: flags u8, the result of verifying its certificate u32, and extensions of its own.
const EXTENSION_SSL: u8 = 0x20;
/// The flags for a certificate in this connection, and in its TLS session.
const SSL_HAS_CERTIFICATE: u8 = 0b110;
const SSL_COMMON_NAME: u8 = 0x22;

/// The client that a header names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Client {
    /// Its address.
    pub address: SocketAddr,
    /// The common name of its certificate, if the load balancer has verified one.
    pub certificate_name: Option<String>,
}

/// Why a connection has no usable header. It is closed.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// The connection broke or ended within the header.
    #[error("the connection ended within its PROXY header: {0}")]
    Io(#[from] io::Error),
    /// The data is not a header.
    #[error(
        "the connection does not begin with a PROXY protocol header of version 2: enable version 2 in the load balancer"
    )]
    NotAHeader,
    /// The header is longer than the limit.
    #[error("a PROXY header of {0} bytes is larger than the limit")]
    TooLong(usize),
    /// The header is inconsistent, or its values are not valid for a stream connection.
    #[error("the PROXY header is malformed: {0}")]
    Malformed(&'static str),
}

/// Reads the header, and nothing beyond it. Returns the client that it names; `None` if there is none, as
/// for the load balancer's own health checks: then the peer address is the client's. The caller sets the deadline.
///
/// # Errors
/// Any of [`ProxyError`]; the connection cannot be used after an error.
pub async fn read(stream: &mut (impl AsyncRead + Unpin + ?Sized)) -> Result<Option<Client>, ProxyError> {
    let mut header = Vec::with_capacity(FIXED_BYTES);
    while header.len() < FIXED_BYTES {
        let missing = (FIXED_BYTES - header.len()) as u64;
        if (&mut *stream).take(missing).read_buf(&mut header).await? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        if !header.iter().zip(&SIGNATURE).all(|(byte, expected)| byte == expected) {
            return Err(ProxyError::NotAHeader);
        }
    }
    let rest = match header.as_slice() {
        [.., high, low] => usize::from(u16::from_be_bytes([*high, *low])),
        _ => 0,
    };
    if rest > REST_BYTES_MAX {
        return Err(ProxyError::TooLong(FIXED_BYTES + rest));
    }
    header.resize(FIXED_BYTES + rest, 0);
    if let Some(rest) = header.get_mut(FIXED_BYTES..) {
        stream.read_exact(rest).await?;
    }
    parse(&header)
}

/// The client in a complete header, if there is one.
///
/// # Errors
/// [`ProxyError::NotAHeader`] or [`ProxyError::Malformed`].
pub fn parse(header: &[u8]) -> Result<Option<Client>, ProxyError> {
    let after_signature = header.strip_prefix(&SIGNATURE).ok_or(ProxyError::NotAHeader)?;
    let ([version_command, family, length @ ..], rest) = after_signature
        .split_first_chunk::<4>()
        .ok_or(ProxyError::Malformed("it is truncated"))?;
    if usize::from(u16::from_be_bytes(*length)) != rest.len() {
        return Err(ProxyError::Malformed("its length is wrong"));
    }
    match version_command {
        // LOCAL: a connection of the load balancer itself; its address fields must be ignored.
        0x20 => return Ok(None),
        0x21 => {}
        _ => return Err(ProxyError::Malformed("unsupported version or command")),
    }
    let (source, extensions) = match family {
        // Unspecified by the sender: the rest must be ignored.
        0x00 => return Ok(None),
        0x11 => addresses::<4>(rest)?,
        0x21 => addresses::<16>(rest)?,
        // A Unix socket has no IP address.
        0x31 => (
            None,
            rest.get(UNIX_BYTES..)
                .ok_or(ProxyError::Malformed("its addresses are truncated"))?,
        ),
        _ => return Err(ProxyError::Malformed("the transport is neither TCP nor a Unix stream")),
    };
    let certificate_name = read_extensions(header, extensions)?;
    Ok(source.map(|address| Client {
        address,
        certificate_name,
    }))
}

/// The source among the addresses of a TCP connection (source, destination, port of each), and the bytes after them.
fn addresses<const N: usize>(rest: &[u8]) -> Result<(Option<SocketAddr>, &[u8]), ProxyError>
where
    IpAddr: From<[u8; N]>,
{
    let split = || {
        let (source, rest) = rest.split_first_chunk::<N>()?;
        let (_destination, rest) = rest.split_first_chunk::<N>()?;
        let (source_port, rest) = rest.split_first_chunk::<2>()?;
        let (_destination_port, rest) = rest.split_first_chunk::<2>()?;
        let source = SocketAddr::new(IpAddr::from(*source), u16::from_be_bytes(*source_port));
        Some((Some(source), rest))
    };
    split().ok_or(ProxyError::Malformed("its addresses are truncated"))
}

/// Checks that the extensions end where the header does, and the checksum if there is one. Returns the name of a verified certificate.
fn read_extensions(header: &[u8], mut extensions: &[u8]) -> Result<Option<String>, ProxyError> {
    let mut name = None;
    while !extensions.is_empty() {
        let (kind, value, rest) =
            split_extension(extensions).ok_or(ProxyError::Malformed("an extension is truncated"))?;
        if kind == EXTENSION_SSL {
            name = certificate_name(value);
        }
        if kind == EXTENSION_CRC32C {
            // The checksum covers the header with zeros in place of the checksum itself.
            let before = header.len() - rest.len() - value.len();
            let crc = crc32c::crc32c(header.get(..before).unwrap_or_default());
            let crc = crc32c::crc32c_append(crc32c::crc32c_append(crc, &[0; 4]), rest);
            if value != crc.to_be_bytes() {
                return Err(ProxyError::Malformed("its checksum is wrong"));
            }
        }
        extensions = rest;
    }
    Ok(name)
}

/// Kind and value of the first extension, and the bytes after it.
fn split_extension(extensions: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let ([kind, length @ ..], rest) = extensions.split_first_chunk::<3>()?;
    let (value, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
    Some((*kind, value, rest))
}

fn certificate_name(ssl: &[u8]) -> Option<String> {
    let ([flags, result @ ..], extensions) = ssl.split_first_chunk::<5>()?;
    let is_verified = flags & SSL_HAS_CERTIFICATE != 0 && *result == [0; 4];
    let mut extensions = std::iter::successors(split_extension(extensions), |(_, _, rest)| split_extension(rest));
    let (_, name, _) = extensions.find(|(kind, ..)| is_verified && *kind == SSL_COMMON_NAME)?;
    String::from_utf8(name.to_vec()).ok()
}

#[cfg(test)]
#[path = "proxy_test.rs"]
mod proxy_test;
