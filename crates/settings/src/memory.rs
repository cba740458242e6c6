//! Defaults that follow `memory_bytes`.

use crate::keys::{self, Kind, MIB};
use crate::value::{Value, ValueSource, Values};

/// The defaults need this much memory.
const FULL_BYTES: u64 = 1024 * MIB;
/// Memory that a node needs whatever its settings.
const FIXED_BYTES: u64 = 128 * MIB;
/// Smaller checkpoints and caches would save little, and cost much speed.
const SIZE_BYTES_MIN: u64 = 4 * MIB;
/// The block cache gets this fraction of a large memory, up to [`BLOCK_CACHE_BYTES_MAX`]. The operating system caches the files too.
const LARGE_SHARE: u64 = 32;
const BLOCK_CACHE_BYTES_MAX: u64 = 4096 * MIB;
/// Checkpoints get the same fraction, up to this. Twice the size saves a quarter of the work of compaction. Beyond it, the growth of the
/// log would start them first.
const CHECKPOINT_BYTES_MAX: u64 = 128 * MIB;

/// Chooses `memory_bytes` and the sizes of caches and checkpoints if they are not set, for a process that the system grants
/// `available_bytes`.
pub(crate) fn size_defaults(available_bytes: Option<u64>, values: &mut Values) {
    if let Some(bytes) = available_bytes {
        values.put_if_absent(&keys::MEMORY_BYTES, Value::Number(bytes), ValueSource::Default);
    }
    let Some(memory_bytes) = values
        .number(&keys::MEMORY_BYTES)
        .into_iter()
        .chain(available_bytes)
        .min()
    else {
        return;
    };
    if memory_bytes > 2 * FULL_BYTES {
        for (key, bytes_max) in [
            (&keys::BLOCK_CACHE_BYTES, BLOCK_CACHE_BYTES_MAX),
            (&keys::CHECKPOINT_BYTES, CHECKPOINT_BYTES_MAX),
        ] {
            let bytes = (memory_bytes / LARGE_SHARE).min(bytes_max) / MIB * MIB;
            values.put_if_absent(key, Value::Number(bytes), ValueSource::Default);
        }
    }
    let spare_bytes = memory_bytes.clamp(FIXED_BYTES, FULL_BYTES) - FIXED_BYTES;
    for key in [
        &keys::CHECKPOINT_BYTES,
        &keys::CHANGE_RING_BYTES,
        &keys::BLOCK_CACHE_BYTES,
    ] {
        if let Kind::Number {
            default: Some(default), ..
        } = key.kind
        {
            let bytes = default * spare_bytes / (FULL_BYTES - FIXED_BYTES);
            values.put_if_absent(key, Value::Number(bytes.max(SIZE_BYTES_MIN)), ValueSource::Default);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_follow_the_memory_and_given_sizes_stay() {
        for (memory_mib, expected_mib) in [
            (64, 4),
            (256, 9),
            (512, 27),
            (1024, 64),
            (2048, 64),
            (3072, 96),
            (1 << 30, 128),
        ] {
            let mut values = Values::default();
            values.put(
                &keys::BLOCK_CACHE_BYTES,
                Value::Number(100 * MIB),
                ValueSource::Environment,
            );
            size_defaults(Some(memory_mib * MIB), &mut values);
            assert_eq!(values.number(&keys::CHECKPOINT_BYTES).unwrap() / MIB, expected_mib);
            assert_eq!(values.number(&keys::BLOCK_CACHE_BYTES), Some(100 * MIB));
        }
    }
}
