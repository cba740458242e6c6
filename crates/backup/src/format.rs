//! The parts of a backup, byte by byte. See [`super`].

use banyan_core::feature::FeatureLevel;
use banyan_core::keyspace::meta::StatePosition;
use bytes::{Buf, BufMut, Bytes};

pub(crate) const MAGIC: [u8; 8] = *b"banyan\0S";
pub(crate) const VERSION: u16 = 1;
/// Size of a section's kind and length, bytes; a checksum follows the body.
pub(crate) const SECTION_HEAD_BYTES: usize = 5;
pub(crate) const SECTION_CRC_BYTES: usize = 4;
/// Maximum accepted length of a body: far more than a chunk with the largest row.
pub(crate) const SECTION_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Target size of rows in one section, bytes.
pub(crate) const ROWS_BYTES: usize = 128 * 1024;

/// The kinds of sections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum SectionKind {
    Header = 1,
    Rows = 2,
    Trailer = 3,
}

impl SectionKind {
    pub(crate) fn from_u8(byte: u8) -> Option<Self> {
        [Self::Header, Self::Rows, Self::Trailer]
            .into_iter()
            .find(|kind| *kind as u8 == byte)
    }
}

/// The checksum of section `number`; `head` is its kind and length.
pub(crate) fn section_crc(number: u32, head: &[u8], body: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&number.to_be_bytes());
    let crc = crc32c::crc32c_append(crc, head);
    crc32c::crc32c_append(crc, body)
}

/// Encodes a section.
pub(crate) fn section(number: u32, kind: SectionKind, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(SECTION_HEAD_BYTES + body.len() + SECTION_CRC_BYTES);
    bytes.put_u8(kind as u8);
    bytes.put_u32(body.len() as u32);
    let crc = section_crc(number, &bytes, body);
    bytes.extend_from_slice(body);
    bytes.put_u32(crc);
    bytes
}

/// The header of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// The cluster of the backup.
    pub cluster_id: u64,
    /// The node that wrote it.
    pub node_id: u64,
    /// Time of the backup by the clock of that node, microseconds since the Unix epoch.
    pub taken_at_us: u64,
    /// The position of the state.
    pub position: StatePosition,
    /// Version of the program that wrote it.
    pub program: String,
}

impl Header {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let position = self.position.encode();
        let program = self.program.as_bytes();
        let mut bytes = Vec::new();
        bytes.put_u16(VERSION);
        bytes.put_u64(self.cluster_id);
        bytes.put_u64(self.node_id);
        bytes.put_u64(self.taken_at_us);
        bytes.put_u16(position.len() as u16);
        bytes.extend_from_slice(&position);
        bytes.put_u8(program.len() as u8);
        bytes.extend_from_slice(program);
        bytes
    }

    /// `Err(Some(version))`: an unknown version.
    pub(crate) fn parse(mut body: &[u8]) -> Result<Self, Option<u16>> {
        let cut = |_| None;
        let version = body.try_get_u16().map_err(cut)?;
        if version != VERSION {
            return Err(Some(version));
        }
        let cluster_id = body.try_get_u64().map_err(cut)?;
        let node_id = body.try_get_u64().map_err(cut)?;
        let taken_at_us = body.try_get_u64().map_err(cut)?;
        let length = body.try_get_u16().map_err(cut)?;
        let (position, mut body) = body.split_at_checked(length.into()).ok_or(None)?;
        let length = body.try_get_u8().map_err(cut)?;
        if body.len() != usize::from(length) {
            return Err(None);
        }
        Ok(Self {
            cluster_id,
            node_id,
            taken_at_us,
            position: parse_position(position).ok_or(None)?,
            program: String::from_utf8(body.to_vec()).map_err(|_| None)?,
        })
    }
}

/// Of a later format, which comes with a later feature level, only the known fields at its beginning are read.
fn parse_position(bytes: &[u8]) -> Option<StatePosition> {
    StatePosition::parse(bytes).ok().or_else(|| {
        let known = StatePosition {
            feature_level: FeatureLevel::KNOWN,
            ..StatePosition::default()
        };
        let known = known.encode();
        let beginning = [known.get(..1)?, bytes.get(1..known.len())?].concat();
        let position = StatePosition::parse(&beginning).ok();
        position.filter(|position| position.feature_level > FeatureLevel::KNOWN)
    })
}

/// The trailer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Trailer {
    pub(crate) rows: u64,
    pub(crate) sections: u32,
    pub(crate) bytes: u64,
    pub(crate) data_digest: u128,
    pub(crate) hash: u128,
}

impl Trailer {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.put_u64(self.rows);
        bytes.put_u32(self.sections);
        bytes.put_u64(self.bytes);
        bytes.put_u128(self.data_digest);
        bytes.put_u128(self.hash);
        bytes
    }

    pub(crate) fn parse(mut body: &[u8]) -> Option<Self> {
        let trailer = Self {
            rows: body.try_get_u64().ok()?,
            sections: body.try_get_u32().ok()?,
            bytes: body.try_get_u64().ok()?,
            data_digest: body.try_get_u128().ok()?,
            hash: body.try_get_u128().ok()?,
        };
        body.is_empty().then_some(trailer)
    }
}

pub(crate) fn put_row(key: &[u8], value: &[u8], body: &mut Vec<u8>) {
    body.put_u32(key.len() as u32);
    body.put_u32(value.len() as u32);
    body.extend_from_slice(key);
    body.extend_from_slice(value);
}

/// The next row of `body`; `None` if it is malformed.
pub(crate) fn take_row(body: &mut Bytes) -> Option<(Bytes, Bytes)> {
    let key = body.try_get_u32().ok()? as usize;
    let value = body.try_get_u32().ok()? as usize;
    if key.checked_add(value)? > body.len() {
        return None;
    }
    Some((body.split_to(key), body.split_to(value)))
}
