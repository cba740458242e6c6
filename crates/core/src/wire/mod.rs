//! Reads and writes the fields of commands.

mod error;

use std::ops::Range;

use bytes::Bytes;

pub use self::error::DecodeError;
use crate::limits::CLIENT_ID_BYTES_MAX;
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::tenant::{QUALIFIER_BYTES_MAX, Qualified};
use crate::topic::{SubscriptionFilter, TopicFilter, TopicName};

/// Reads consecutive fields from a range of `source`, with checks. Variable fields are slices of it, not copies.
#[derive(Debug, Clone)]
pub(crate) struct FieldReader<'a> {
    source: &'a Bytes,
    at: usize,
    end: usize,
}

impl<'a> FieldReader<'a> {
    /// # Panics
    /// If `range` is not within `source`.
    pub(crate) fn new(source: &'a Bytes, range: Range<usize>) -> Self {
        assert!(
            range.start <= range.end && range.end <= source.len(),
            "range outside of its source"
        );
        Self {
            source,
            at: range.start,
            end: range.end,
        }
    }

    /// A reader of `range`, which this reader returned.
    pub(crate) fn within(&self, range: Range<usize>) -> Self {
        Self::new(self.source, range)
    }

    pub(crate) const fn is_at_end(&self) -> bool {
        self.at == self.end
    }

    /// Skips the next `length` bytes and returns their range.
    pub(crate) fn range(&mut self, length: usize) -> Result<Range<usize>, DecodeError> {
        if length > self.end - self.at {
            return Err(DecodeError::Truncated);
        }
        let start = self.at;
        self.at += length;
        Ok(start..self.at)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let range = self.range(N)?;
        self.source
            .get(range)
            .and_then(|bytes| bytes.try_into().ok())
            .ok_or(DecodeError::Truncated)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// Reads the next byte if it is `byte`, and returns whether it was.
    pub(crate) fn skip(&mut self, byte: u8) -> bool {
        let is_next = !self.is_at_end() && self.source[self.at] == byte;
        self.at += usize::from(is_next);
        is_next
    }

    pub(crate) fn u16(&mut self) -> Result<u16, DecodeError> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_be_bytes)
    }

    pub(crate) fn u128(&mut self) -> Result<u128, DecodeError> {
        self.array().map(u128::from_be_bytes)
    }

    /// Reads a length of four bytes, and returns the range of that many bytes.
    pub(crate) fn block(&mut self) -> Result<Range<usize>, DecodeError> {
        let length = self.u32()?;
        self.range(usize::try_from(length).map_err(|_| DecodeError::Truncated)?)
    }

    /// Reads a length of two bytes, and returns the range of that many bytes.
    fn short_block(&mut self) -> Result<Range<usize>, DecodeError> {
        let length = self.u16()?;
        self.range(usize::from(length))
    }

    /// Reads a length of two bytes, and that many bytes.
    pub(crate) fn field(&mut self) -> Result<Bytes, DecodeError> {
        self.short_block().map(|range| self.slice(range))
    }

    /// As [`field`](Self::field), without a reference count.
    pub(crate) fn borrowed_field(&mut self) -> Result<&'a [u8], DecodeError> {
        self.short_block().map(|range| &self.source[range])
    }

    /// Reads a length of four bytes, and that many bytes.
    pub(crate) fn long_field(&mut self) -> Result<Bytes, DecodeError> {
        self.block().map(|range| self.slice(range))
    }

    pub(crate) fn topic(&mut self) -> Result<TopicName, DecodeError> {
        Ok(TopicName::from_utf8(self.field()?)?)
    }

    pub(crate) fn filter(&mut self) -> Result<TopicFilter, DecodeError> {
        Ok(TopicFilter::from_utf8(self.field()?)?)
    }

    pub(crate) fn metadata(&mut self) -> Result<Metadata, DecodeError> {
        Ok(Metadata::from_canonical(self.field()?)?)
    }

    pub(crate) fn publisher(&mut self) -> Result<Bytes, DecodeError> {
        let bytes = self.field()?;
        if !bytes.is_ascii() {
            std::str::from_utf8(&bytes).map_err(|_| DecodeError::Publisher)?;
        }
        Ok(bytes)
    }

    pub(crate) fn subscription_filter(&mut self) -> Result<SubscriptionFilter, DecodeError> {
        Ok(SubscriptionFilter::from_qualified(self.field()?)?)
    }

    pub(crate) fn client_id(&mut self) -> Result<Bytes, DecodeError> {
        let bytes = self.field()?;
        let text = std::str::from_utf8(&bytes).map_err(|_| DecodeError::ClientId)?;
        let is_too_long = text.len() > CLIENT_ID_BYTES_MAX + QUALIFIER_BYTES_MAX
            || Qualified::of(text).name.len() > CLIENT_ID_BYTES_MAX;
        if text.is_empty() || is_too_long || text.contains('\0') {
            return Err(DecodeError::ClientId);
        }
        Ok(bytes)
    }

    /// The qualified name of a group, or the scope of a policy.
    pub(crate) fn group_name(&mut self) -> Result<String, DecodeError> {
        let text = self.text()?;
        TopicFilter::parse(Qualified::of(&text).name)?;
        Ok(text)
    }

    /// Reads the qualified name of a group, which a slash and a filter may follow.
    pub(crate) fn policy_scope(&mut self) -> Result<String, DecodeError> {
        let text = self.text()?;
        for part in Qualified::of(&text).name.splitn(2, '/') {
            TopicFilter::parse(part)?;
        }
        Ok(text)
    }

    pub(crate) fn position(&mut self) -> Result<MessagePosition, DecodeError> {
        Ok(MessagePosition {
            revision: self.u64()?,
            ordinal: self.u32()?,
        })
    }

    /// Reads a packet identifier, which is never 0 [MQTT-2.2.1-3].
    pub(crate) fn packet_id(&mut self) -> Result<u16, DecodeError> {
        match self.u16()? {
            0 => Err(DecodeError::PacketId),
            packet_id => Ok(packet_id),
        }
    }

    /// Reads a byte in which only the bits in `defined` may be set.
    pub(crate) fn flags(&mut self, defined: u8) -> Result<u8, DecodeError> {
        let flags = self.u8()?;
        if flags & !defined == 0 {
            Ok(flags)
        } else {
            Err(DecodeError::Flags(flags))
        }
    }

    /// Reads a byte that is 0 or 1.
    pub(crate) fn flag(&mut self) -> Result<bool, DecodeError> {
        Ok(self.flags(1)? == 1)
    }

    /// Reads a count of two bytes, and that many values with `read`.
    pub(crate) fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        // No memory is reserved in advance, because the count is unverified until the values are read.
        let count = self.u16()?;
        (0..count).map(|_| read(self)).collect()
    }

    /// Reads a flag, and a value with `read` if it is set.
    pub(crate) fn option<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        self.flag()?.then(|| read(self)).transpose()
    }

    /// Returns all remaining bytes.
    pub(crate) fn rest(&mut self) -> Bytes {
        let range = self.at..self.end;
        self.at = self.end;
        self.slice(range)
    }

    pub(crate) fn slice(&self, range: Range<usize>) -> Bytes {
        if range.is_empty() {
            Bytes::new()
        } else {
            self.source.slice(range)
        }
    }

    pub(crate) const fn finish(&self) -> Result<(), DecodeError> {
        if self.is_at_end() {
            Ok(())
        } else {
            Err(DecodeError::TrailingBytes)
        }
    }
}

/// Writes a field with a length of two bytes.
///
/// # Panics
/// If it is longer than 65,535 bytes. MQTT strings, and everything else that gets here, are limited below that.
pub(crate) fn put_field(out: &mut Vec<u8>, field: &[u8]) {
    let length = u16::try_from(field.len()).expect("a field of a command is limited to 65,535 bytes");
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(field);
}

/// Writes a field with a length of four bytes.
pub(crate) fn put_long_field(out: &mut Vec<u8>, field: &[u8]) {
    put_block(out, |out| out.extend_from_slice(field));
}

/// Writes a flag, and `value` with `write` if there is one.
pub(crate) fn put_option<T>(out: &mut Vec<u8>, value: Option<T>, write: impl FnOnce(T, &mut Vec<u8>)) {
    out.push(value.is_some().into());
    if let Some(value) = value {
        write(value, out);
    }
}

/// Writes numbers of eight bytes.
pub(crate) fn put_numbers(out: &mut Vec<u8>, numbers: &[u64]) {
    out.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
}

/// Writes revision and ordinal.
pub(crate) fn put_position(out: &mut Vec<u8>, position: MessagePosition) {
    out.extend_from_slice(&position.revision.to_be_bytes());
    out.extend_from_slice(&position.ordinal.to_be_bytes());
}

/// Writes the count of a list in two bytes.
///
/// # Panics
/// If it is above 65,535. MQTT packets, and lists collected from them, are limited far below that.
pub(crate) fn put_count(out: &mut Vec<u8>, count: usize) {
    let count = u16::try_from(count).expect("a list of a command is limited to 65,535");
    out.extend_from_slice(&count.to_be_bytes());
}

/// Writes a length of four bytes, followed by the output of `body`.
///
/// # Panics
/// If that is 4 GiB or more.
pub(crate) fn put_block(out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    body(out);
    let length = u32::try_from(out.len() - start - 4).expect("a command is far below 4 GiB");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}
