//! The files that people give to `banyan` and `banyanctl`, in the forms in which editors, shells and other programs save them.
//! A form that cannot be used is named in the error, with the command that converts it.
//!
//! | module | responsibility |
//! |---|---|
//! | [`packed`] | compressed files |
//! | [`text`] | encodings and line ends |
//! | [`secret`] | passwords and tokens |
//! | [`pem`] | certificates and private keys |
//! | [`private`] | files that only their owner may read |

pub mod packed;
pub mod pem;
pub mod private;
pub mod secret;
pub mod text;

use std::io::{self, Cursor, Read};

/// A reader whose first bytes have been read for inspection, and are returned again.
type Peeked<R> = io::Chain<Cursor<Vec<u8>>, R>;

/// The first `count` bytes of `source`, fewer only at its end, and a reader of all its bytes.
fn peek<R: Read>(mut source: R, count: u64) -> io::Result<(Vec<u8>, Peeked<R>)> {
    let mut beginning = Vec::new();
    source.by_ref().take(count).read_to_end(&mut beginning)?;
    Ok((beginning.clone(), Cursor::new(beginning).chain(source)))
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}
