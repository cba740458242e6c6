//! Reads the values of a snapshot. Its sessions, accounts and definitions are not imported.

use std::io::BufRead;

use banyan_backup::{BackupError, BackupReader};
use banyan_core::control::as_read;
use banyan_core::keyspace::KeyKind;
use banyan_core::keyspace::record::TopicRecord;
use banyan_core::keyspace::topic::topic_of_key;
use bytes::Bytes;

use super::source::{FormatReader, Item, ItemLocation, Position};
use super::value::Value;
use crate::error::CliError;

/// The values of a snapshot. Each section is checked before its first value is returned.
pub(super) struct Snapshot {
    reader: BackupReader<Box<dyn BufRead>>,
    section: std::vec::IntoIter<(Bytes, Bytes)>,
    row_count: u64,
}

impl Snapshot {
    pub(super) fn open(input: Box<dyn BufRead>) -> Result<Self, CliError> {
        Ok(Self {
            reader: BackupReader::open(input).map_err(|error| unusable(&error))?,
            section: Vec::new().into_iter(),
            row_count: 0,
        })
    }
}

fn unusable(error: &BackupError) -> CliError {
    CliError::Failed(format!("the snapshot {error}"))
}

fn value_of(key: &Bytes, row: Bytes) -> Result<Value, String> {
    let record = TopicRecord::parse(row).map_err(|error| error.to_string())?;
    Ok(Value {
        topic: topic_of_key(key).ok_or("the topic is invalid")?,
        payload: record.payload_bytes().to_vec(),
        metadata: as_read(record.marked_metadata().detach()),
        timestamp_us: Some(record.timestamp_us()),
        expires_at_us: record.expires_at_us(),
        never_expires: record.expires_at_us().is_none(),
        qos: record.qos(),
    })
}

impl FormatReader for Snapshot {
    fn next(&mut self) -> Result<Option<Item>, CliError> {
        loop {
            for (key, row) in &mut self.section {
                self.row_count += 1;
                if KeyKind::of_key(&key) == Some(KeyKind::Topic) {
                    return Ok(Some(value_of(&key, row).into()));
                }
            }
            match self.reader.next_rows().map_err(|error| unusable(&error))? {
                Some(rows) => self.section = rows.into_iter(),
                None => return Ok(None),
            }
        }
    }

    fn position(&self) -> Position {
        Position {
            number: self.row_count,
            count: self.row_count,
            bytes: self.reader.bytes(),
        }
    }

    fn place(&self) -> ItemLocation {
        ItemLocation::Row(self.row_count)
    }

    fn unit(&self) -> &'static str {
        "row"
    }
}
