//! What disk and network take by themselves: the lower limit of a durable write.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

/// Size of each write, and of the file that they go to in turns, bytes.
pub(super) const BLOCK_BYTES: usize = 4 * 1024;
const FILE_BYTES: usize = 4 * 1024 * 1024;
/// Size of a message on the network, bytes: a small PUBLISH.
pub(super) const MESSAGE_BYTES: usize = 160;

/// Highest time that is recorded exactly, µs.
const US_MAX: u64 = 60_000_000;

/// Median time until a block is durable in a preallocated file in `dir`, µs.
pub(super) fn sync_us(dir: &Path, duration: Duration) -> Result<u64, String> {
    let path = dir.join("probe");
    let measure = || {
        let file = File::create(&path)?;
        // Written, not only allocated: a sync then has no metadata to write.
        file.write_all_at(&vec![0; FILE_BYTES], 0)?;
        file.sync_all()?;
        let block = [1; BLOCK_BYTES];
        let mut offsets = (0..FILE_BYTES).step_by(BLOCK_BYTES).cycle();
        median_us(duration, || {
            file.write_all_at(&block, offsets.next().unwrap_or(0) as u64)?;
            file.sync_data()
        })
    };
    let measured = measure().map_err(|error: std::io::Error| format!("{}: {error}", path.display()));
    let _already_gone = std::fs::remove_file(&path);
    measured
}

/// Median time until a message over loopback is answered with one of the same size, µs.
pub(super) fn round_trip_us(duration: Duration) -> Result<u64, String> {
    let measure = || {
        let (mut near, mut far) = connected_pair()?;
        // Ends when `near` is dropped.
        thread::spawn(move || {
            let mut message = [0; MESSAGE_BYTES];
            while far
                .read_exact(&mut message)
                .and_then(|()| far.write_all(&message))
                .is_ok()
            {}
        });
        let mut message = [0; MESSAGE_BYTES];
        median_us(duration, || {
            near.write_all(&message)?;
            near.read_exact(&mut message)
        })
    };
    measure().map_err(|error: std::io::Error| format!("loopback: {error}"))
}

/// Both ends of a connection over loopback.
pub(super) fn connected_pair() -> std::io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let near = TcpStream::connect(listener.local_addr()?)?;
    let (far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    Ok((near, far))
}

/// Repeats `act` for `duration`, and returns the median of its times, µs.
pub(super) fn median_us(duration: Duration, mut act: impl FnMut() -> std::io::Result<()>) -> std::io::Result<u64> {
    let mut us = Histogram::<u64>::new_with_bounds(1, US_MAX, 3).map_err(std::io::Error::other)?;
    let begin = Instant::now();
    while begin.elapsed() < duration {
        let start = Instant::now();
        act()?;
        us.saturating_record(start.elapsed().as_micros() as u64);
    }
    Ok(us.value_at_quantile(0.5))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_operations_are_recorded() {
        let slow = || {
            std::thread::sleep(Duration::from_millis(5));
            Ok(())
        };
        assert!(median_us(Duration::from_millis(1), slow).unwrap() >= 5_000);
    }

    #[test]
    fn probe_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        sync_us(dir.path(), Duration::from_millis(5)).unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(round_trip_us(Duration::from_millis(5)).unwrap() < 1_000_000);
        let error = sync_us(&dir.path().join("missing"), Duration::ZERO).unwrap_err();
        assert!(error.contains("missing/probe"), "{error}");
    }
}
