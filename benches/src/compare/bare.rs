//! A *bare cluster*: three threads that replicate and sync a message, and do nothing else.
//!
//! A sync and two round trips take longer together than alone when all members share one disk and a few processors. This measures how long.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};

use super::probe::{BLOCK_BYTES, MESSAGE_BYTES, connected_pair, median_us};

/// Size of each member's file.
const FILE_BLOCKS: u64 = 64;
/// Messages that fit into a block, which is written again for each.
const MESSAGES_PER_BLOCK: u64 = (BLOCK_BYTES / MESSAGE_BYTES) as u64;

/// Begins with its number.
type Message = [u8; MESSAGE_BYTES];

/// Median time until a message of a client is durable in `dir` at the leader and at one of two followers, µs.
pub(super) fn write_us(dir: &Path, duration: Duration) -> Result<u64, String> {
    // The members end one after another when `client` is dropped.
    let measured = thread::scope(|scope| {
        let mut followers = Vec::new();
        for _ in 0..2 {
            let ((near, far), log) = (connected_pair()?, Log::create(dir)?);
            followers.push(near);
            scope.spawn(|| follow(far, log));
        }
        let ((mut client, far), log) = (connected_pair()?, Log::create(dir)?);
        scope.spawn(move || lead(far, &followers, log));
        let (mut message, mut number) = ([0; MESSAGE_BYTES], 0_u64);
        median_us(duration, || {
            number += 1;
            message[..size_of::<u64>()].copy_from_slice(&number.to_be_bytes());
            client.write_all(&message)?;
            client.read_exact(&mut message)
        })
    });
    measured.map_err(|error| format!("bare cluster in {}: {error}", dir.display()))
}

fn lead(mut client: TcpStream, followers: &[TcpStream], mut log: Log) -> io::Result<()> {
    let mut message = [0; MESSAGE_BYTES];
    loop {
        client.read_exact(&mut message)?;
        followers
            .iter()
            .try_for_each(|mut follower| follower.write_all(&message))?;
        log.append()?;
        while !read_answers(followers)?.contains(&message) {}
        client.write_all(&message)?;
    }
}

/// Waits until a follower answers, and returns the latest answer of each that has.
fn read_answers(followers: &[TcpStream]) -> io::Result<Vec<Message>> {
    let mut polled: Vec<_> = followers
        .iter()
        .map(|socket| PollFd::new(socket, PollFlags::IN))
        .collect();
    rustix::io::retry_on_intr(|| poll(&mut polled, None))?;
    let readable = followers
        .iter()
        .zip(&polled)
        .filter(|(_, polled)| !polled.revents().is_empty());
    readable.map(|(follower, _)| read_latest(follower)).collect()
}

/// A follower that has fallen behind syncs once for all messages that wait.
fn follow(mut leader: TcpStream, mut log: Log) -> io::Result<()> {
    loop {
        let message = read_latest(&leader)?;
        log.append()?;
        leader.write_all(&message)?;
    }
}

/// Waits for a message, and returns the last of those that one read gets.
fn read_latest(mut socket: &TcpStream) -> io::Result<Message> {
    let mut messages = [[0; MESSAGE_BYTES]; 16];
    let bytes = socket.read(messages.as_flattened_mut())?;
    let count = bytes.div_ceil(MESSAGE_BYTES).max(1);
    socket.read_exact(&mut messages.as_flattened_mut()[bytes..count * MESSAGE_BYTES])?;
    Ok(messages[count - 1])
}

#[repr(align(4096))]
struct Block([u8; BLOCK_BYTES]);

/// A file without a name, written like Banyan's log: in place, and past the page cache where that is possible.
struct Log {
    file: File,
    appends: u64,
}

impl Log {
    const BLOCK: &Block = &Block([1; BLOCK_BYTES]);

    fn create(dir: &Path) -> io::Result<Self> {
        let mut named = tempfile::NamedTempFile::new_in(dir)?;
        (0..FILE_BLOCKS).try_for_each(|_| named.write_all(&Self::BLOCK.0))?;
        named.as_file().sync_all()?;
        let file = OpenOptions::new().write(true).open(named.path())?;
        #[cfg(target_os = "linux")]
        let _unsupported = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::DIRECT);
        let mut log = Self { file, appends: 0 };
        // The client would see a later error only as a closed connection.
        log.append()?;
        Ok(log)
    }

    fn append(&mut self) -> io::Result<()> {
        let block = self.appends / MESSAGES_PER_BLOCK % FILE_BLOCKS;
        self.appends += 1;
        self.file.write_all_at(&Self::BLOCK.0, block * BLOCK_BYTES as u64)?;
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_answers_only_what_a_follower_has_confirmed() {
        let dir = tempfile::tempdir().unwrap();
        let [(mut client, at_leader), (mut follower, first), (_silent, second)] =
            [(); 3].map(|()| connected_pair().unwrap());
        let log = Log::create(dir.path()).unwrap();
        let leader = thread::spawn(|| lead(at_leader, &[first, second], log));
        for number in [1, 2] {
            client.write_all(&[number; MESSAGE_BYTES]).unwrap();
            assert_eq!(read_latest(&follower).unwrap(), [number; MESSAGE_BYTES]);
            follower.write_all(&[1; MESSAGE_BYTES]).unwrap();
        }
        drop(follower);
        let mut answers = Vec::new();
        client.read_to_end(&mut answers).unwrap();
        assert_eq!(answers, [1; MESSAGE_BYTES]);
        assert!(leader.join().unwrap().is_err());
    }

    #[test]
    fn a_measurement_ends_its_threads_and_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        assert!(write_us(dir.path(), Duration::from_millis(200)).unwrap() > 0);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        let error = write_us(&dir.path().join("missing"), Duration::ZERO).unwrap_err();
        assert!(error.contains("missing"), "{error}");
    }
}
