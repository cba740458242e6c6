//! Dry runs: the rows of the first records, and an estimate of the whole view.

use std::time::Duration;

use banyan_api::rows::{KeyValue, ViewRow};
use banyan_api::view::{ViewEstimate, ViewTrial};
use banyan_core::keyspace::Selection;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::TopicFilter;

use crate::indexer::{IndexError, entry};
use crate::mapper::Mapper;

const TRIED_RECORDS_MAX: usize = 100;
/// A trial takes no further record once its records, or their rows, have this many bytes.
const TRIED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// It takes none after this time either.
const TRIAL_TIME_MAX: Duration = Duration::from_secs(2);
/// Typical time to store one row, seconds.
const ROW_S: f64 = 8e-6;

/// The number of records that match `filter`. Reads all of them.
///
/// # Errors
/// The state cannot be read.
pub fn count_records(state: &StateSnapshot, filter: &TopicFilter) -> Result<u64, StoreError> {
    let mut scan = state.scan(Selection::Filter(filter.clone()), Direction::Ascending);
    let (mut records, mut count, mut more) = (Vec::new(), 0, true);
    while more {
        more = scan.next_chunk(1_000, TRIED_BYTES_MAX, &mut records)?;
        count += records.drain(..).len() as u64;
    }
    Ok(count)
}

/// Maps the first records of the filter. `elapsed` returns the time since the call.
///
/// # Errors
/// The state cannot be read, or the function cannot be run.
pub fn try_out(
    mut mapper: Mapper,
    state: &StateSnapshot,
    elapsed: impl Fn() -> Duration,
) -> Result<ViewTrial, IndexError> {
    let mut scan = state.scan(Selection::Filter(mapper.filter().clone()), Direction::Ascending);
    let (mut rows, mut errors, mut records) = (Vec::new(), Vec::new(), Vec::new());
    let (mut tried, mut stored_bytes, mut more) = (0, 0, true);
    while (more || !records.is_empty())
        && tried < TRIED_RECORDS_MAX
        && stored_bytes < TRIED_BYTES_MAX
        && elapsed() < TRIAL_TIME_MAX
    {
        if records.is_empty() {
            more = scan.next_chunk(TRIED_RECORDS_MAX - tried, TRIED_BYTES_MAX, &mut records)?;
        }
        let mapped = mapper.map(records.iter().map(|(topic, record)| (topic, record)))?;
        for ((topic, record), mapped) in records.drain(..mapped.len()).zip(mapped) {
            tried += 1;
            let entry = entry(&record, mapped).map_err(|fault| errors.push(fault.render(&topic)));
            for row in entry.into_iter().flatten() {
                // Once as a row, and once in the entry.
                stored_bytes += 2 * (topic.len() + row.key.len() + row.value.len());
                let KeyValue { key, value } = row.render()?;
                rows.push((
                    row.key,
                    ViewRow {
                        key,
                        value,
                        topic: topic.as_str().to_owned(),
                        record: None,
                    },
                ));
            }
        }
    }
    let took_s = elapsed().as_secs_f64() + rows.len() as f64 * ROW_S;
    let records = count_records(state, mapper.filter())?;
    let scale = records as f64 / tried.max(1) as f64;
    rows.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(ViewTrial {
        revision: state.revision,
        tried: tried as u64,
        estimate: ViewEstimate {
            records,
            rows: (rows.len() as f64 * scale).round() as u64,
            bytes: (stored_bytes as f64 * scale) as u64,
            build_s: (took_s * scale * 10.0).ceil() / 10.0,
        },
        rows: rows.into_iter().map(|(_, row)| row).collect(),
        errors,
        log: mapper.log,
    })
}
