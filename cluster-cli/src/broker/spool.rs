//! Received messages in a temporary file: a broker drops messages for a client that reads only as fast as it imports.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};

use banyan_mqtt::codec::encode;
use banyan_mqtt::packet::Publish;
use banyan_mqtt::{Packet, ProtocolVersion};
use banyan_runtime::clock::{Clock, SystemClock};
use bytes::BytesMut;
use xxhash_rust::xxh3::xxh3_128;

use super::packets::Packets;
use crate::error::CliError;

/// The first message of each topic, as packets of MQTT 5.
pub(crate) struct Spool {
    file: BufWriter<File>,
    topic_hashes: HashSet<u128>,
    /// The expiry intervals in the file count from this time.
    created_at_us: u64,
}

impl Spool {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            file: BufWriter::new(tempfile::tempfile().map_err(|error| explain(&error))?),
            topic_hashes: HashSet::new(),
            created_at_us: SystemClock.now_us(),
        })
    }

    /// The number of messages.
    pub(crate) fn count(&self) -> u64 {
        self.topic_hashes.len() as u64
    }

    /// Adds `message` unless its topic has one.
    pub(super) fn add(&mut self, mut message: Box<Publish>) -> io::Result<()> {
        if !self.topic_hashes.insert(xxh3_128(&message.topic)) {
            return Ok(());
        }
        if let Some(expiry_s) = &mut message.message_expiry_s {
            let age_s = SystemClock.now_us().saturating_sub(self.created_at_us) / 1_000_000;
            *expiry_s = expiry_s.saturating_add(age_s as u32);
        }
        let mut bytes = BytesMut::new();
        encode(&Packet::Publish(message), ProtocolVersion::V5, &mut bytes);
        self.file.write_all(&bytes).map_err(|error| explain(&error))
    }

    /// Passes each message to `visit`, with its expiry time in microseconds since the Unix epoch.
    pub(crate) fn replay(
        mut self,
        mut visit: impl FnMut(&Publish, Option<u64>) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        self.file.rewind().map_err(|error| explain(&error))?;
        let mut packets = Packets::new(self.file.get_ref(), ProtocolVersion::V5);
        for _ in 0..self.count() {
            if let Packet::Publish(message) = packets.next()? {
                let expires_at_us = |expiry_s| self.created_at_us + u64::from(expiry_s) * 1_000_000;
                visit(&message, message.message_expiry_s.map(expires_at_us))?;
            }
        }
        Ok(())
    }
}

fn explain(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "temporary file: {error}; set TMPDIR to a folder with room for all messages"
    ))
}
