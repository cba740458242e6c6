//! Bytes of any size: in memory while they are few, then in a file without a name, which a crash does not leave behind.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use banyan_api::problem::ProblemKind;
use banyan_budget::{JobBuffer, JobMemory};
use banyan_couch::Scanner;
use banyan_service::jobs::local_node::LocalNode;
use flate2::write::MultiGzDecoder;
use futures_util::StreamExt;
use tokio::time::{Instant, timeout_at};

type Result<T> = std::result::Result<T, SpoolError>;

/// Bytes that stay in memory.
const MEMORY_BYTES_MAX: usize = 8 * 1024 * 1024;
/// A file leaves this much free above the floor of the disk, and as much again as it has: its content is about to be stored.
const FREE_BYTES_MIN: u64 = 128 * 1024 * 1024;
/// Bytes that are read at once.
const CHUNK_BYTES: usize = 64 * 1024;
/// Compressed bytes that are decoded at once. They grow at most a thousandfold.
const INFLATED_AT_ONCE: usize = 1024;

/// The least rate of a request, bytes per second. Its body holds memory and disk space until it is complete.
const REQUEST_RATE_MIN: u64 = 1024;

/// Why a body cannot be received, stored or read.
#[derive(Debug, Clone)]
pub struct SpoolError {
    /// The answer to the client, if the body is that of a request.
    pub kind: ProblemKind,
    /// The cause.
    pub detail: String,
}

impl SpoolError {
    fn new(kind: ProblemKind, detail: impl Into<String>) -> Self {
        Self {
            kind,
            detail: detail.into(),
        }
    }

    pub(crate) fn body(detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::InvalidBody, detail)
    }
}

/// The directory for the file of a spool.
#[derive(Clone)]
pub struct Folder {
    path: PathBuf,
    /// The free space on its disk below which the cluster refuses writes, bytes.
    floor_bytes: u64,
}

impl Folder {
    /// The data directory of a node.
    pub fn of(node: &dyn LocalNode) -> Self {
        let (path, floor_bytes) = node.data_dir_and_floor();
        Self {
            path: path.to_owned(),
            floor_bytes,
        }
    }
}

/// How long a body may take.
#[derive(Clone, Copy)]
pub enum Patience {
    /// The body may pause for so long, any number of times.
    Pause(Duration),
    /// The body may pause for so long, and fall so far behind `REQUEST_RATE_MIN`.
    Request(Duration),
}

impl Patience {
    /// The time by which more must have arrived, of a body that has brought `bytes` since it has `begun`.
    fn deadline(self, begun: Instant, bytes: u64) -> Instant {
        match self {
            Self::Pause(pause) => Instant::now() + pause,
            Self::Request(pause) => Instant::now().min(begun + Duration::from_secs(bytes / REQUEST_RATE_MIN)) + pause,
        }
    }
}

/// Bytes that are appended first, and read later.
pub struct Spool {
    overflow: Result<Folder>,
    file: Option<File>,
    file_bytes: u64,
    /// The bytes after those of the file.
    memory: Vec<u8>,
    /// For the spool of a job.
    budget: Option<(JobMemory, JobBuffer)>,
}

impl Spool {
    /// `overflow` is the folder for a file, or the error for bytes that would need one.
    pub const fn new(overflow: Result<Folder>) -> Self {
        Self {
            overflow,
            file: None,
            file_bytes: 0,
            memory: Vec::new(),
            budget: None,
        }
    }

    /// Keeps only as much in memory as `budget` has room for.
    pub(crate) fn within(mut self, budget: JobMemory) -> Self {
        let buffer = budget.buffer();
        self.budget = Some((budget, buffer));
        self
    }

    /// An empty spool with the same limits.
    pub fn sibling(&self) -> Self {
        let spool = Self::new(self.overflow.clone());
        match &self.budget {
            Some((budget, _)) => spool.within(budget.clone()),
            None => spool,
        }
    }

    /// Appends `body`, which has the content `encoding`.
    pub async fn receive(mut self, body: Body, encoding: Option<&str>, patience: Patience) -> Result<Self> {
        let mut decoder = match encoding.map(str::to_ascii_lowercase).as_deref() {
            None | Some("identity") => None,
            Some("gzip") => Some(MultiGzDecoder::new(Vec::new())),
            Some(_) => {
                return Err(SpoolError::new(
                    ProblemKind::UnsupportedMediaType,
                    "Use gzip or no Content-Encoding.",
                ));
            }
        };
        let not_gzip = |_| SpoolError::body("The body is not complete gzip.");
        let stalled = |_| SpoolError::new(ProblemKind::RequestTimeout, "The body did not arrive in time.");
        let (mut chunks, begun, mut bytes) = (body.into_data_stream(), Instant::now(), 0);
        while let Some(chunk) = timeout_at(patience.deadline(begun, bytes), chunks.next())
            .await
            .map_err(stalled)?
        {
            let chunk = chunk.map_err(|_| SpoolError::body("The connection was interrupted within the body."))?;
            bytes += chunk.len() as u64;
            let Some(decoder) = &mut decoder else {
                self.append(&chunk)?;
                continue;
            };
            for part in chunk.chunks(INFLATED_AT_ONCE) {
                decoder.write_all(part).map_err(not_gzip)?;
                self.append(&std::mem::take(decoder.get_mut()))?;
                tokio::task::consume_budget().await;
            }
        }
        if let Some(decoder) = decoder {
            self.append(&decoder.finish().map_err(not_gzip)?)?;
        }
        Ok(self)
    }

    /// Appends `bytes`.
    pub fn append(&mut self, bytes: &[u8]) -> Result<()> {
        // The vector grows by doubling.
        let room = self.budget.as_ref().map_or(usize::MAX, |(_, buffer)| buffer.room() / 2);
        if self.memory.len() + bytes.len() > MEMORY_BYTES_MAX.min(room) {
            let folder = self.overflow.clone()?;
            let file = match &mut self.file {
                Some(file) => file,
                none => none.insert(tempfile::tempfile_in(folder.path)?),
            };
            let space = rustix::fs::fstatvfs(&*file).map_err(io::Error::from)?;
            let free_bytes = space.f_bavail.saturating_mul(space.f_frsize);
            if free_bytes.saturating_sub(folder.floor_bytes) < FREE_BYTES_MIN + self.file_bytes {
                return Err(io::Error::from(io::ErrorKind::StorageFull).into());
            }
            file.write_all(&self.memory)?;
            self.file_bytes += self.memory.len() as u64;
            self.memory.clear();
            self.memory.shrink_to(room);
        }
        self.memory.extend_from_slice(bytes);
        if let Some((_, buffer)) = &mut self.budget {
            buffer.set(self.memory.capacity());
        }
        Ok(())
    }

    /// The positions of all bytes.
    pub const fn all(&self) -> Range<u64> {
        0..self.file_bytes + self.memory.len() as u64
    }

    /// Whether its bytes have outgrown the memory.
    pub const fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Copies the bytes in `range`.
    pub fn read(&self, range: Range<u64>) -> Result<Vec<u8>> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.reader(range).read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// `range` in parts that fit into memory.
    pub fn chunks(range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let end = range.end;
        range
            .step_by(CHUNK_BYTES)
            .map(move |start| start..end.min(start + CHUNK_BYTES as u64))
    }

    /// All bytes as a stream.
    pub fn into_body(self: Arc<Self>) -> Body {
        let chunks = Self::chunks(self.all()).map(move |range| self.read(range).map_err(|error| error.detail));
        Body::from_stream(futures_util::stream::iter(chunks))
    }

    /// Reads the bytes in `range`.
    pub fn reader(&self, range: Range<u64>) -> impl BufRead + Send + use<'_> {
        let rest = Rest {
            spool: self,
            position: range.start,
        };
        BufReader::with_capacity(
            CHUNK_BYTES.min((range.end - range.start) as usize),
            rest.take(range.end - range.start),
        )
    }

    /// Scans the JSON in `range`.
    pub fn scanner(&self, range: Range<u64>) -> Scanner<impl BufRead + Send + use<'_>> {
        Scanner::new(self.reader(range.clone()), range.start)
    }
}

/// The bytes of a spool from a position on.
struct Rest<'a> {
    spool: &'a Spool,
    position: u64,
}

impl Read for Rest<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Spool {
            file,
            file_bytes,
            memory,
            ..
        } = self.spool;
        let count = match (file, self.position.checked_sub(*file_bytes)) {
            (Some(file), None) => file.read_at(buffer, self.position)?,
            (_, start) => memory
                .get(start.unwrap_or(0) as usize..)
                .unwrap_or_default()
                .read(buffer)?,
        };
        self.position += count as u64;
        Ok(count)
    }
}

/// An error of a spool, or of the text that is read from it.
impl From<io::Error> for SpoolError {
    fn from(error: io::Error) -> Self {
        let kind = match error.kind() {
            io::ErrorKind::InvalidData => return Self::body(error.to_string()),
            io::ErrorKind::StorageFull => ProblemKind::InsufficientStorage,
            _ => ProblemKind::Internal,
        };
        Self::new(
            kind,
            format!("The body cannot be buffered in the data directory: {error}."),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spool(floor_bytes: u64) -> Spool {
        let path = std::env::temp_dir();
        Spool::new(Ok(Folder { path, floor_bytes }))
    }

    #[test]
    fn file_stops_above_the_floor_of_the_disk() {
        let bytes = vec![0; MEMORY_BYTES_MAX + 1];
        let fits = |floor_bytes| spool(floor_bytes).append(&bytes).is_ok();
        assert_eq!([0, u64::MAX].map(fits), [true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn request_must_keep_a_rate_and_a_feed_need_not() {
        const PAUSE: Duration = Duration::from_secs(30);
        let arrives = async |patience, chunk_bytes| {
            let chunks = futures_util::stream::iter(0..10).then(move |_| async move {
                tokio::time::sleep(PAUSE / 2).await;
                io::Result::Ok(vec![b' '; chunk_bytes])
            });
            spool(0)
                .receive(Body::from_stream(chunks), None, patience)
                .await
                .is_ok()
        };
        assert!(arrives(Patience::Request(PAUSE), 20_000).await);
        assert!(!arrives(Patience::Request(PAUSE), 1).await);
        assert!(arrives(Patience::Pause(PAUSE), 1).await);
    }
}
