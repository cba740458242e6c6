//! The two timeouts of a connection: CONNECT and keep alive.

/// The timeout that has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Elapsed {
    /// No CONNECT was received in time.
    Connect,
    /// No control packet was received for 1.5 times the Keep Alive [MQTT-3.1.2-22].
    KeepAlive,
}

/// Number of further bytes of an incomplete packet that count as a sign of life.
const PART_BYTES: usize = 4 * 1024;

/// Deadlines in milliseconds of the driver's monotonic clock.
#[derive(Debug)]
pub(super) struct Timers {
    /// Deadline for CONNECT; `None` once it is received.
    connect_deadline_ms: Option<u64>,
    /// 1.5 times the Keep Alive; `None` before CONNACK and if keep alive is off.
    keep_alive_ms: Option<u64>,
    /// Time of the last control packet, or of the last counted part of a large one.
    last_packet_ms: u64,
    /// Bytes of the incomplete packet received at that time.
    partial_bytes: usize,
    /// The connection has not been reading, so this time does not count for the keep alive.
    stalled: bool,
}

impl Timers {
    pub(super) fn new(now_ms: u64, connect_timeout_ms: u64) -> Self {
        Self {
            connect_deadline_ms: Some(now_ms.saturating_add(connect_timeout_ms)),
            keep_alive_ms: None,
            last_packet_ms: now_ms,
            partial_bytes: 0,
            stalled: false,
        }
    }

    /// Records that a whole control packet was received.
    pub(super) fn packet_received(&mut self, now_ms: u64) {
        self.last_packet_ms = now_ms;
        self.partial_bytes = 0;
        self.stalled = false;
    }

    /// Records that `bytes` of an incomplete packet have arrived. The standard counts whole packets, but a slow client
    /// can need longer than its Keep Alive for a large one, and cannot send PINGREQ in the meantime: parts of
    /// [`PART_BYTES`] count too.
    pub(super) fn bytes_received(&mut self, bytes: usize, now_ms: u64) {
        if bytes >= self.partial_bytes + PART_BYTES {
            self.last_packet_ms = now_ms;
            self.partial_bytes = bytes;
        }
    }

    /// Records that CONNECT was received: until CONNACK, delays are caused by the cluster and not by the client.
    pub(super) fn connect_received(&mut self) {
        self.connect_deadline_ms = None;
    }

    /// Starts the keep alive when CONNACK is sent, unless it is 0.
    pub(super) fn connected(&mut self, keep_alive_s: u16, now_ms: u64) {
        self.last_packet_ms = now_ms;
        self.stalled = false; // it was, while the client was registered
        self.keep_alive_ms = (keep_alive_s > 0).then(|| u64::from(keep_alive_s) * 1_500);
    }

    /// The Keep Alive that [`Self::connected`] was given.
    pub(super) fn keep_alive_s(&self) -> u16 {
        self.keep_alive_ms.map_or(0, |ms| (ms / 1_500) as u16)
    }

    /// Pauses the keep alive while the connection does not read; it restarts when reading resumes.
    pub(super) fn stall(&mut self) {
        self.stalled = true;
    }

    /// The next time at which [`Self::elapsed`] can return a timeout.
    pub(super) fn deadline_ms(&self) -> Option<u64> {
        self.connect_deadline_ms.or_else(|| {
            self.keep_alive_ms
                .map(|period_ms| self.last_packet_ms.saturating_add(period_ms))
        })
    }

    /// The timeout that has expired at `now_ms`. `reading`: whether the connection reads again after a stall.
    pub(super) fn elapsed(&mut self, now_ms: u64, reading: bool) -> Option<Elapsed> {
        if self
            .connect_deadline_ms
            .is_some_and(|deadline_ms| now_ms >= deadline_ms)
        {
            return Some(Elapsed::Connect);
        }
        if self.stalled || !reading {
            self.last_packet_ms = self.last_packet_ms.max(now_ms);
            self.stalled = !reading;
            return None;
        }
        let keep_alive_ms = self.keep_alive_ms?;
        (now_ms.saturating_sub(self.last_packet_ms) >= keep_alive_ms).then_some(Elapsed::KeepAlive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// [MQTT-3.1.2-22]: one and a half times the Keep Alive, counted from the last packet.
    /// Shows 3.1.1 [MQTT-3.1.2-24].
    #[test]
    fn keep_alive_is_one_and_a_half_times() {
        let mut timers = Timers::new(0, 5_000);
        timers.connect_received();
        timers.connected(10, 1_000);
        assert_eq!(timers.deadline_ms(), Some(16_000));
        assert_eq!(timers.elapsed(15_999, true), None);
        timers.packet_received(2_000);
        assert_eq!(timers.elapsed(16_999, true), None);
        assert_eq!(timers.elapsed(17_000, true), Some(Elapsed::KeepAlive));
    }

    /// The keep alive does not run between CONNECT and CONNACK, because nothing is read; it starts with CONNACK.
    #[test]
    fn keep_alive_begins_with_connack() {
        let mut timers = Timers::new(0, 5_000);
        timers.connect_received();
        timers.stall();
        timers.connected(10, 1_000);
        assert_eq!(timers.elapsed(16_000, true), Some(Elapsed::KeepAlive));
    }

    /// A large packet may take longer than the Keep Alive, as long as its bytes keep arriving.
    #[test]
    fn parts_of_a_large_packet_count() {
        let mut timers = Timers::new(0, 5_000);
        timers.connect_received();
        timers.connected(10, 0);
        timers.bytes_received(PART_BYTES - 1, 5_000);
        assert_eq!(timers.deadline_ms(), Some(15_000), "too little");
        timers.bytes_received(PART_BYTES, 10_000);
        timers.bytes_received(PART_BYTES + 1, 20_000);
        assert_eq!(timers.elapsed(24_999, true), None);
        assert_eq!(timers.elapsed(25_000, true), Some(Elapsed::KeepAlive));
        timers.packet_received(25_000);
        timers.bytes_received(PART_BYTES, 30_000);
        assert_eq!(timers.deadline_ms(), Some(45_000), "of the next packet");
    }

    #[test]
    fn keep_alive_0_is_off() {
        let mut timers = Timers::new(0, 5_000);
        timers.connect_received();
        timers.connected(0, 0);
        assert_eq!(timers.deadline_ms(), None);
        assert_eq!(timers.elapsed(u64::MAX, true), None);
    }

    #[test]
    fn connect_timeout() {
        let mut timers = Timers::new(100, 5_000);
        assert_eq!(timers.deadline_ms(), Some(5_100));
        assert_eq!(timers.elapsed(5_099, true), None);
        assert_eq!(timers.elapsed(5_100, true), Some(Elapsed::Connect));
    }

    /// Time in which the connection itself does not read does not count for the keep alive.
    #[test]
    fn stalled_reads_pause_the_keep_alive() {
        let mut timers = Timers::new(0, 5_000);
        timers.connect_received();
        timers.connected(10, 0);
        timers.stall();
        assert_eq!(timers.elapsed(60_000, false), None);
        assert_eq!(timers.deadline_ms(), Some(75_000));
        assert_eq!(timers.elapsed(80_000, true), None);
        assert_eq!(timers.elapsed(95_000, true), Some(Elapsed::KeepAlive));
    }
}
