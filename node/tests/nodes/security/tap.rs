//! Reads every byte that nodes send to a client, and finds secrets that it may not see.
//!
//! A secret is a random token in the name or the value of a topic. It may occur as it is, or inside base64, as in cursors.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::thread;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use super::shadow::Shadow;

/// The beginning of each token.
const MARK: &[u8] = b"zk";
/// Hexadecimal digits that follow.
const DIGITS: usize = 12;
/// The shortest base64 text that contains a token.
const BASE64_BYTES_MIN: usize = (MARK.len() + DIGITS) * 4 / 3;
/// Bytes that are searched again with the next ones, since a token or a cursor may arrive in two parts.
const OVERLAP_BYTES: usize = 1024;
/// Base64 within base64 is searched to this depth.
const DEPTH: usize = 2;
/// The end of a text may be missing.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// All tokens, with their topics.
#[derive(Debug, Default)]
pub(crate) struct Secrets(RwLock<HashMap<String, String>>);

impl Secrets {
    /// A new token for a name or a value; [`add`](Self::add) it before a node receives it.
    pub(crate) fn token() -> String {
        let number: u64 = rand::random();
        format!("zk{:012x}", number >> 16)
    }

    /// `token` may be seen by clients that may read `topic`.
    pub(crate) fn add(&self, token: &str, topic: &str) {
        let mut topics = self.0.write().expect("no panic");
        topics.insert(token.to_owned(), topic.to_owned());
    }

    fn topic(&self, token: &str) -> Option<String> {
        self.0.read().expect("no panic").get(token).cloned()
    }
}

/// The connections of one client. They pass through this process.
#[derive(Debug)]
pub(crate) struct Tap {
    secrets: Arc<Secrets>,
    rights: RwLock<Arc<Shadow>>,
    bytes: AtomicUsize,
    tokens: AtomicUsize,
    leaks: Mutex<Vec<String>>,
}

impl Tap {
    pub(crate) fn new(secrets: &Arc<Secrets>) -> Arc<Self> {
        Arc::new(Self {
            secrets: Arc::clone(secrets),
            rights: RwLock::default(),
            bytes: AtomicUsize::new(0),
            tokens: AtomicUsize::new(0),
            leaks: Mutex::default(),
        })
    }

    /// The rights of the client on all connections from now on.
    pub(crate) fn set_rights(&self, rights: &Shadow) {
        *self.rights.write().expect("no panic") = Arc::new(rights.clone());
    }

    /// Bytes that the client was sent, and tokens among them.
    pub(crate) fn counts(&self) -> [usize; 2] {
        [&self.bytes, &self.tokens].map(|count| count.load(Ordering::Relaxed))
    }

    /// What the client was sent against its rights.
    pub(crate) fn leaks(&self) -> Vec<String> {
        self.leaks.lock().expect("no panic").clone()
    }

    /// An address that leads to `target` through this tap.
    pub(crate) fn listen(self: &Arc<Self>, target: SocketAddr) -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let address = listener.local_addr().expect("an address");
        let tap = Arc::clone(self);
        thread::spawn(move || {
            for near in listener.incoming().map_while(Result::ok) {
                let Ok(far) = TcpStream::connect(target) else { continue };
                let [near_end, far_end] = [&near, &far].map(|stream| {
                    stream.set_nodelay(true).expect("an open socket");
                    stream.try_clone().expect("a handle")
                });
                thread::spawn(move || forward(near_end, far_end, |_| {}));
                let (tap, rights) = (Arc::clone(&tap), Arc::clone(&tap.rights.read().expect("no panic")));
                thread::spawn(move || {
                    let mut recent = Vec::new();
                    forward(far, near, |bytes| tap.search(&rights, &mut recent, bytes));
                });
            }
        });
        address
    }

    /// Searches `bytes` together with the `recent` ones.
    fn search(&self, rights: &Shadow, recent: &mut Vec<u8>, bytes: &[u8]) {
        self.bytes.fetch_add(bytes.len(), Ordering::Relaxed);
        recent.extend_from_slice(bytes);
        for token in tokens(recent, DEPTH) {
            let Some(topic) = self.secrets.topic(&token) else {
                continue;
            };
            self.tokens.fetch_add(1, Ordering::Relaxed);
            if !rights.permits("read", &topic) {
                let leak = format!("{token} of {topic}: {}", String::from_utf8_lossy(recent));
                self.leaks.lock().expect("no panic").push(leak);
            }
        }
        recent.drain(..recent.len().saturating_sub(OVERLAP_BYTES));
    }
}

/// Copies until `from` ends. If `to` has ended before, `see` still gets the rest, because the node has sent it.
fn forward(mut from: TcpStream, mut to: TcpStream, mut see: impl FnMut(&[u8])) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        see(&buffer[..count]);
        let _has_ended = to.write_all(&buffer[..count]);
    }
    let _has_ended = to.shutdown(Shutdown::Write);
}

/// All tokens in `bytes`, also inside base64.
fn tokens(bytes: &[u8], depth: usize) -> Vec<String> {
    let is_token = |window: &&[u8]| window.starts_with(MARK) && window[MARK.len()..].iter().all(u8::is_ascii_hexdigit);
    let found = bytes.windows(MARK.len() + DIGITS).filter(is_token);
    let mut tokens: Vec<_> = found.map(|token| String::from_utf8_lossy(token).into_owned()).collect();
    if depth == 0 {
        return tokens;
    }
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(byte);
    for text in bytes.split(|byte| !is_base64(byte)) {
        if text.len() < BASE64_BYTES_MIN {
            continue;
        }
        let text: Vec<u8> = text
            .iter()
            .map(|byte| match byte {
                b'-' => b'+',
                b'_' => b'/',
                byte => *byte,
            })
            .collect();
        // The text may begin before the bytes that are known.
        for start in 0..4 {
            let part = &text[start..];
            let part = &part[..part.len() - usize::from(part.len() % 4 == 1)];
            let decoded = BASE64.decode(part).expect("base64");
            tokens.extend(self::tokens(&decoded, depth - 1));
        }
    }
    tokens
}

#[test]
fn tokens_are_found_inside_base64() {
    let token = Secrets::token();
    let inner = BASE64.encode(format!("a {token} b"));
    for text in [
        token.clone(),
        inner.clone(),
        BASE64.encode(format!("?{inner}")).replace('/', "_"),
    ] {
        for before in ["", "x", "xy", "xyz", "{\"next\":\""] {
            let found = tokens(format!("{before}{text}\"").as_bytes(), DEPTH);
            assert!(found.contains(&token), "{before}{text}");
        }
    }
}
