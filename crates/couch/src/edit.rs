//! The revision that CouchDB gives an edit, so that the same edit made in two places is no conflict.
//!
//! CouchDB hashes the document in Erlang's [external term format](https://www.erlang.org/doc/apps/erts/erl_ext_dist), minor version 1.

use banyan_core::sync::{Attachment, Rev};
use serde_json::value::RawValue;

use crate::{Invalid, members};

const NEW_FLOAT: u8 = 70;
const SMALL_INTEGER: u8 = 97;
const INTEGER: u8 = 98;
const ATOM: u8 = 100;
const SMALL_TUPLE: u8 = 104;
const NIL: u8 = 106;
const STRING: u8 = 107;
const LIST: u8 = 108;
const BINARY: u8 = 109;
const SMALL_BIG: u8 = 110;
/// Not a tag of Erlang. Marks the text of an integer beyond 128 bits.
const VERBATIM: u8 = 0;

/// The revision of an edit. [`crate::mapping::content_of`] must have accepted `members`, which limits their depth and numbers.
///
/// # Errors
/// `members` is not JSON.
pub fn edit_rev(
    parent: Option<&Rev>,
    is_live: bool,
    members: &str,
    attachments: &[Attachment],
) -> Result<Rev, Invalid> {
    let mut terms = Terms(Vec::with_capacity(members.len()));
    terms.json(members).map_err(Invalid::form)?;
    let attached = terms.list(attachments.iter().rev(), |terms, attachment| {
        terms.0.extend([SMALL_TUPLE, 3]);
        terms.bytes(BINARY, attachment.name.as_bytes());
        terms.bytes(BINARY, attachment.content_type.as_bytes());
        terms.bytes(BINARY, &attachment.md5);
        Ok(())
    });
    attached.map_err(Invalid::form)?;
    Ok(Rev::of_edit(parent, !is_live, &terms.0))
}

struct Terms(Vec<u8>);

impl Terms {
    fn json(&mut self, text: &str) -> serde_json::Result<()> {
        match text.bytes().next() {
            Some(b'{') => {
                self.0.extend([SMALL_TUPLE, 1]);
                self.list(members::pairs(text)?.into_iter(), |terms, (name, value)| {
                    terms.0.extend([SMALL_TUPLE, 2]);
                    terms.json(name).and_then(|()| terms.json(value))
                })?;
            }
            Some(b'[') => self.array(&serde_json::from_str::<Vec<_>>(text)?)?,
            Some(b'"') => self.bytes(BINARY, serde_json::from_str::<String>(text)?.as_bytes()),
            Some(b't' | b'f' | b'n') => self
                .0
                .extend([ATOM, 0, text.len() as u8].into_iter().chain(text.bytes())),
            _ => self.number(text),
        }
        Ok(())
    }

    /// Erlang encodes a short list of small integers as a string.
    fn array(&mut self, elements: &[&RawValue]) -> serde_json::Result<()> {
        let bytes: Result<Vec<u8>, _> = elements.iter().map(|element| element.get().parse()).collect();
        let (Ok(bytes), Ok(length @ 1..)) = (bytes, u16::try_from(elements.len())) else {
            return self.list(elements.iter(), |terms, element| terms.json(element.get()));
        };
        self.0
            .extend([STRING].into_iter().chain(length.to_be_bytes()).chain(bytes));
        Ok(())
    }

    fn number(&mut self, text: &str) {
        if let Ok(small) = text.parse::<u8>() {
            self.0.extend([SMALL_INTEGER, small]);
        } else if let Ok(integer) = text.parse::<i32>() {
            self.0.extend([INTEGER].into_iter().chain(integer.to_be_bytes()));
        } else if let Ok(big) = text.parse::<i128>() {
            let length = big.unsigned_abs().ilog(256) as u8 + 1;
            self.0.extend([SMALL_BIG, length, big.is_negative().into()]);
            self.0
                .extend(big.unsigned_abs().to_le_bytes().into_iter().take(length.into()));
        } else if let Ok(float) = text.parse::<f64>()
            && text.contains(['.', 'e', 'E'])
        {
            self.0.extend([NEW_FLOAT].into_iter().chain(float.to_be_bytes()));
        } else {
            self.bytes(VERBATIM, text.as_bytes());
        }
    }

    fn list<T>(
        &mut self,
        mut elements: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> serde_json::Result<()>,
    ) -> serde_json::Result<()> {
        if elements.len() > 0 {
            self.0.push(LIST);
            self.0.extend((elements.len() as u32).to_be_bytes());
            elements.try_for_each(|element| write(self, element))?;
        }
        self.0.push(NIL);
        Ok(())
    }

    fn bytes(&mut self, tag: u8, bytes: &[u8]) {
        self.0.push(tag);
        self.0.extend((bytes.len() as u32).to_be_bytes());
        self.0.extend(bytes);
    }
}
