//! Reads and verifies a backup. No input causes a panic.

use std::io::{self, Read};

use banyan_core::feature::FeatureLevel;
use banyan_core::state::{ImageError, ImageSum};
use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use crate::data_digest::OwnTopics;
use crate::format::{
    Header, MAGIC, SECTION_BYTES_MAX, SECTION_CRC_BYTES, SECTION_HEAD_BYTES, SectionKind, Trailer, section_crc,
    take_row,
};

/// A backup that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// It could not be read.
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    /// It is another kind of file.
    #[error("is not a Banyan snapshot")]
    NotABackup,
    /// It has passed through a program that converts text.
    #[error(
        "was converted to UTF-16 text, as by `>` in PowerShell; save it again with `banyanctl snapshot save` or `curl -o`"
    )]
    Converted,
    /// A newer program wrote it, in another format.
    #[error("has format version {0}, which needs a newer banyanctl: install that of the cluster's version")]
    Version(u16),
    /// A newer program wrote it, with contents that this one cannot use.
    #[error("{0}")]
    Newer(Newer),
    /// It is truncated.
    #[error("is truncated after {0} bytes")]
    Cut(u64),
    /// Its bytes have changed.
    #[error("is damaged in the section at byte {at}: {why}")]
    Damaged {
        /// Offset of the section.
        at: u64,
        /// The error.
        why: &'static str,
    },
    /// The rows do not match the state described in the header.
    #[error("does not contain the state described in its header: {0}")]
    Image(#[from] ImageError),
}

/// The reason why a backup needs a newer program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Newer {
    /// Version of the program that wrote it.
    pub program: String,
    /// Its feature level.
    pub level: FeatureLevel,
}

impl std::fmt::Display for Newer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (program, level, known) = (self.program.escape_debug(), self.level, FeatureLevel::KNOWN);
        write!(f, "needs a newer banyanctl: banyan {program} has written it with ")?;
        match level > known {
            true => write!(f, "feature level {level}, and this program supports up to {known}")?,
            false => write!(f, "rows that this program cannot read")?,
        }
        write!(f, "; install the banyanctl of that version or a later one")
    }
}

/// A backup being read. The rows are verified only after [`next_rows`](Self::next_rows) has returned `None`, because
/// only then all of them are known to be there.
pub struct BackupReader<R> {
    source: R,
    header: Header,
    sum: ImageSum,
    own_topics: OwnTopics,
    hash: Xxh3,
    sections: u32,
    bytes: u64,
    ended: bool,
    accepts_newer: bool,
}

impl<R: Read> BackupReader<R> {
    /// Reads up to the first rows. Refuses contents that this version cannot use.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn open(source: R) -> Result<Self, BackupError> {
        let mut reader = Self::open_any(source)?;
        reader.accepts_newer = false;
        reader.refuse_newer()?;
        Ok(reader)
    }

    /// As [`open`](Self::open), but accepts the contents of a newer version. Of rows that this version cannot read, it verifies
    /// checksums, order, counts and digests; [`newer`](Self::newer) reports them.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn open_any(source: R) -> Result<Self, BackupError> {
        let none = Header {
            cluster_id: 0,
            node_id: 0,
            taken_at_us: 0,
            position: banyan_core::keyspace::meta::StatePosition::default(),
            program: String::new(),
        };
        let mut reader = Self {
            source,
            header: none,
            sum: ImageSum::default(),
            own_topics: OwnTopics::default(),
            hash: Xxh3::new(),
            sections: 0,
            bytes: 0,
            ended: false,
            accepts_newer: true,
        };
        let mut magic = [0; MAGIC.len()];
        if reader.fill(&mut magic)? < magic.len() || magic != MAGIC {
            return Err(match magic {
                [0xff, 0xfe, b'b', 0, b'a', 0, b'n', 0] => BackupError::Converted,
                _ => BackupError::NotABackup,
            });
        }
        reader.hash.update(&magic);
        match reader.section()? {
            (SectionKind::Header, body) => match Header::parse(&body) {
                Ok(header) => reader.header = header,
                Err(Some(version)) => return Err(BackupError::Version(version)),
                Err(None) => return Err(reader.damaged("the header is malformed")),
            },
            _ => return Err(reader.damaged("it does not begin with a header")),
        }
        Ok(reader)
    }

    /// The header of the backup.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Counts and digests of the rows read so far.
    pub fn sum(&self) -> &ImageSum {
        &self.sum
    }

    /// Digest of the topics and tombstones of a completely read backup, without the topics of presence and alerts.
    pub fn data_digest(&self) -> u128 {
        self.own_topics.digest_of_others(&self.sum)
    }

    /// Whether the part read so far needs a newer program.
    pub fn newer(&self) -> Option<Newer> {
        let level = self.header.position.feature_level;
        (level > FeatureLevel::KNOWN || self.sum.unknown_count > 0).then(|| Newer {
            program: self.header.program.clone(),
            level,
        })
    }

    fn refuse_newer(&self) -> Result<(), BackupError> {
        match self.newer() {
            Some(newer) if !self.accepts_newer => Err(BackupError::Newer(newer)),
            _ => Ok(()),
        }
    }

    /// Number of bytes read so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The rows of the next section; `None` at the end, after everything has been verified.
    ///
    /// # Errors
    /// See [`BackupError`]. Do not read further after an error.
    pub fn next_rows(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>, BackupError> {
        if self.ended {
            return Ok(None);
        }
        let (at, hash) = (self.bytes, self.hash.digest128());
        match self.section()? {
            (SectionKind::Rows, body) => self.rows(body).map(Some),
            (SectionKind::Trailer, body) => self.end(&body, at, hash).map(|()| None),
            (SectionKind::Header, _) => Err(self.damaged("there is a second header")),
        }
    }

    /// Reads and verifies the rest without returning it.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn verify(&mut self) -> Result<(), BackupError> {
        while self.next_rows()?.is_some() {}
        Ok(())
    }

    fn rows(&mut self, mut body: Bytes) -> Result<Vec<(Bytes, Bytes)>, BackupError> {
        let mut rows = Vec::new();
        while !body.is_empty() {
            let row = take_row(&mut body).ok_or_else(|| self.damaged("a row is malformed"))?;
            self.sum.add_any(&row.0, &row.1)?;
            self.own_topics.add(&row.0, &row.1);
            rows.push(row);
        }
        self.refuse_newer()?;
        Ok(rows)
    }

    /// `at` is the offset of the trailer's section, `hash` that of all bytes before it.
    fn end(&mut self, body: &[u8], at: u64, hash: u128) -> Result<(), BackupError> {
        let trailer = Trailer::parse(body).ok_or_else(|| self.damaged("the trailer is malformed"))?;
        let found = Trailer {
            rows: self.sum.row_count,
            sections: self.sections - 1,
            bytes: at,
            data_digest: self.sum.data_digest().as_u128(),
            hash,
        };
        if trailer != found {
            return Err(self.damaged("the trailer belongs to other data"));
        }
        if self.fill(&mut [0])? > 0 {
            return Err(self.damaged("data follows the trailer"));
        }
        self.sum.check(&self.header.position)?;
        self.ended = true;
        Ok(())
    }

    fn section(&mut self) -> Result<(SectionKind, Bytes), BackupError> {
        let at = self.bytes;
        let damaged = |why| BackupError::Damaged { at, why };
        let mut head = [0; SECTION_HEAD_BYTES];
        if self.fill(&mut head)? < head.len() {
            return Err(BackupError::Cut(self.bytes));
        }
        let [kind, length @ ..] = head;
        let kind = SectionKind::from_u8(kind).ok_or_else(|| damaged("it is of an unknown kind"))?;
        let length = u32::from_be_bytes(length) as usize;
        if length > SECTION_BYTES_MAX {
            return Err(damaged("it is too long"));
        }
        // Grows as bytes arrive: an announced length alone reserves no memory.
        let mut body = Vec::new();
        let wanted = (length + SECTION_CRC_BYTES) as u64;
        let read = self.source.by_ref().take(wanted).read_to_end(&mut body)?;
        self.bytes += read as u64;
        if (read as u64) < wanted {
            return Err(BackupError::Cut(self.bytes));
        }
        let (bytes, crc) = body.split_at(length);
        if section_crc(self.sections, &head, bytes).to_be_bytes() != crc {
            return Err(damaged("its checksum is wrong"));
        }
        self.hash.update(&head);
        self.hash.update(&body);
        self.sections += 1;
        body.truncate(length);
        Ok((kind, Bytes::from(body)))
    }

    /// Fills `buffer` as far as data is available.
    fn fill(&mut self, buffer: &mut [u8]) -> Result<usize, BackupError> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.source.read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.bytes += filled as u64;
        Ok(filled)
    }

    fn damaged(&self, why: &'static str) -> BackupError {
        BackupError::Damaged { at: self.bytes, why }
    }
}
