//! Distinguishes a function that hangs from one that waits for a processor.
//!
//! A function process has a low priority, so on a busy machine a harmless record can outlast the timeout.

use std::io::{self, ErrorKind, Read};
use std::time::Duration;

/// A reader that ignores a timeout of `stream` if the process is advancing and has had little processor time.
pub struct Patient<R, C> {
    stream: R,
    processor_time: C,
    latest: Option<Duration>,
    deadline: Option<Duration>,
}

impl<R, C: FnMut() -> Option<Duration>> Patient<R, C> {
    /// Grants the process at least `allowance` of processor time from now on, where that can be measured.
    pub fn new(stream: R, allowance: Duration, mut processor_time: C) -> Self {
        let latest = processor_time();
        Self {
            stream,
            processor_time,
            latest,
            deadline: latest.map(|time| time + allowance),
        }
    }

    fn is_starved(&mut self) -> bool {
        let previous = std::mem::replace(&mut self.latest, (self.processor_time)());
        previous < self.latest && self.latest < self.deadline
    }
}

impl<R: Read, C: FnMut() -> Option<Duration>> Read for Patient<R, C> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.stream.read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock && self.is_starved() => {}
                result => return result,
            }
        }
    }
}

/// User and system time of a process: fields 14 and 15 in proc_pid_stat(5). `None` on systems without that file.
pub fn processor_time(pid: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields = stat.rsplit_once(") ")?.1.split(' ');
    let ticks = fields
        .skip(11)
        .take(2)
        .map(|field| field.parse::<u64>().ok())
        .sum::<Option<u64>>()?;
    Some(Duration::from_millis(
        ticks * 1000 / rustix::param::clock_ticks_per_second(),
    ))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn waiting_ends_when_the_allowance_is_used_or_the_process_stands_still() {
        let (stream, _peer) = UnixStream::pair().unwrap();
        stream.set_nonblocking(true).unwrap();
        for seconds in [[10, 11, 12, 13, 99], [10, 11, 12, 12, 99]] {
            let mut seconds = seconds.into_iter();
            let mut reader = Patient::new(&stream, Duration::from_secs(3), || {
                seconds.next().map(Duration::from_secs)
            });
            assert!(reader.read(&mut [0]).is_err());
            assert_eq!(seconds.next(), Some(99));
        }
    }
}
