//! Attachments as a client sends them. Their data stays in the request until it is needed.

use std::io::{self, BufRead, Read};
use std::ops::Range;

use banyan_api::record::{decode_base64, encode_base64};
use banyan_core::sync::Attachment;
use flate2::read::MultiGzDecoder;

use crate::incoming::reserved;
use crate::{Invalid, Scanner};

/// Maximum number of attachments of a revision.
pub const ATTACHMENTS_MAX: usize = 100;
/// Longest name, content type or digest, bytes.
const TEXT_BYTES_MAX: usize = 1024;

/// A member of `_attachments`.
#[derive(Debug, Clone, Default)]
pub struct Attached {
    /// Its name.
    pub name: String,
    /// Its media type.
    pub content_type: Option<String>,
    /// The generation that added it.
    pub revpos: Option<u64>,
    /// The digest that the client has.
    pub digest: Option<String>,
    /// Whether the data is compressed.
    pub is_gzipped: bool,
    /// Where the data is.
    pub data: Data,
}

/// Where the data of an attachment is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Data {
    /// An earlier revision has it.
    #[default]
    Stub,
    /// In a part of the request that is not located yet.
    Follows,
    /// These bytes of the request are a JSON string with base64.
    Base64(Range<u64>),
    /// These bytes of the request.
    Bytes(Range<u64>),
}

/// The digest of `attachment` as clients write it.
#[must_use]
pub fn digest_of(attachment: &Attachment) -> String {
    format!("md5-{}", encode_base64(&attachment.md5))
}

/// Reads the value of `_attachments`.
pub(crate) fn read_all(scanner: &mut Scanner<impl BufRead>) -> io::Result<Result<Vec<Attached>, Invalid>> {
    if scanner.peek()? != Some(b'{') {
        let is_null = scanner.text(4)?.is_some_and(|text| text == "null");
        return Ok(is_null
            .then(Vec::new)
            .ok_or(Invalid::form("_attachments: write an object")));
    }
    let mut all = Ok(Vec::new());
    scanner.enter(b'{')?;
    while let Some(name) = scanner.next_name()? {
        let attached = Attached::read(scanner, name)?;
        all = all.and_then(|mut all| attached?.add_to(&mut all).map(|()| all));
    }
    Ok(all)
}

impl Attached {
    fn read(scanner: &mut Scanner<impl BufRead>, name: String) -> io::Result<Result<Self, Invalid>> {
        let (mut attached, mut problem) = (
            Self {
                name,
                ..Self::default()
            },
            None,
        );
        if scanner.peek()? != Some(b'{') {
            return scanner.skip().map(|_| Err(attached.invalid("write an object")));
        }
        let (mut follows, mut encoding) = (None, None::<String>);
        scanner.enter(b'{')?;
        while let Some(member) = scanner.next_name()? {
            let read = match member.as_str() {
                "content_type" => reserved(scanner, &member)?.map(|text| attached.content_type = text),
                "revpos" => reserved(scanner, &member)?.map(|revpos| attached.revpos = revpos),
                "digest" => reserved(scanner, &member)?.map(|digest| attached.digest = digest),
                "follows" => reserved(scanner, &member)?.map(|flag| follows = flag),
                "encoding" => reserved(scanner, &member)?.map(|text| encoding = text),
                "data" => scanner
                    .skip()
                    .map(|range| attached.data = Data::Base64(range))
                    .map(Ok)?,
                _ => scanner.skip().map(|_| Ok(()))?,
            };
            problem = problem.or(read.err());
        }
        // CouchDB sends inline data decoded, whichever encoding it names.
        if follows == Some(true) {
            (attached.data, attached.is_gzipped) = (Data::Follows, encoding.as_deref() == Some("gzip"));
        }
        Ok(problem.map_or(Ok(attached), Err))
    }

    /// Adds this attachment to `all`, in place of one with its name.
    ///
    /// # Errors
    /// It is invalid, or there are too many.
    pub fn add_to(self, all: &mut Vec<Self>) -> Result<(), Invalid> {
        let texts = [&self.name].into_iter().chain(&self.content_type).chain(&self.digest);
        let longest = texts.map(String::len).max();
        if self.name.is_empty() || longest > Some(TEXT_BYTES_MAX) {
            return Err(Invalid::form(format_args!(
                "name and content type of an attachment must have 1 to {TEXT_BYTES_MAX} bytes"
            )));
        }
        if self.name.starts_with('_') {
            return Err(self.invalid("the name must not begin with `_`"));
        }
        if self.content_type.iter().any(|text| text.contains(char::is_control)) {
            return Err(self.invalid("the content type must not contain control characters"));
        }
        all.retain(|other| other.name != self.name);
        if all.len() >= ATTACHMENTS_MAX {
            return Err(Invalid::TooLarge(format!(
                "a document may have {ATTACHMENTS_MAX} attachments"
            )));
        }
        all.push(self);
        Ok(())
    }

    /// Decodes the data, for which `read` returns a range of the request; `None` for a stub.
    ///
    /// # Errors
    /// It is invalid or has more than `bytes_max`, or `read` has failed.
    pub fn decode<E: From<Invalid>>(
        &self,
        bytes_max: usize,
        read: impl FnOnce(Range<u64>) -> Result<Vec<u8>, E>,
    ) -> Result<Option<Vec<u8>>, E> {
        let too_large = || {
            Invalid::TooLarge(format!(
                "the attachment `{}` has more than {bytes_max} bytes",
                self.name
            ))
        };
        let bytes = match self.data.clone() {
            Data::Stub => return Ok(None),
            Data::Follows => Err(self.invalid("no part of the request contains its data")),
            Data::Base64(range) | Data::Bytes(range) if range.end - range.start > 2 * bytes_max as u64 + 64 => {
                Err(too_large())
            }
            Data::Base64(range) => {
                let text = serde_json::from_slice::<String>(&read(range)?).ok();
                text.and_then(|text| decode_base64(&text).ok())
                    .ok_or_else(|| self.invalid("the data is not base64"))
            }
            Data::Bytes(range) if self.is_gzipped => {
                let mut bytes = Vec::new();
                let inflated = MultiGzDecoder::new(&read(range)?[..])
                    .take(bytes_max as u64 + 1)
                    .read_to_end(&mut bytes);
                inflated
                    .map(|_| bytes)
                    .map_err(|_| self.invalid("the data is not gzip"))
            }
            Data::Bytes(range) => Ok(read(range)?),
        }?;
        if bytes.len() > bytes_max {
            return Err(too_large().into());
        }
        Ok(Some(bytes))
    }

    fn invalid(&self, reason: &str) -> Invalid {
        Invalid::form(format_args!("attachment `{}`: {reason}", self.name))
    }
}
