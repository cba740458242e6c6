//! `banyanctl snapshot` with files of newer versions, and with compressed ones.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use banyan_backup::BackupReader;
use banyan_core::feature::FeatureLevel;
use banyan_core::state::ImageSum;
use banyan_testing::banyanctl::{Ran, run_at};
use bytes::{BufMut, Bytes};
use xxhash_rust::xxh3::xxh3_128;

use super::snapshot_of_one_topic;

/// Changes of a later version.
#[derive(Debug, Clone, Copy, Default)]
struct Later {
    row: Option<(&'static [u8], &'static [u8])>,
    raises_level: bool,
    extends_position: bool,
    has_wrong_digest: bool,
}

/// A snapshot as `later` writes it, in the documented format.
fn snapshot(later: Later) -> Vec<u8> {
    let today = snapshot_of_one_topic();
    let mut reader = BackupReader::open(&today[..]).unwrap();
    let mut rows = reader.next_rows().unwrap().unwrap();
    rows.extend(later.row.map(|(key, value)| (Bytes::from(key), Bytes::from(value))));
    rows.sort();
    let (mut sum, mut body) = (ImageSum::default(), Vec::new());
    for (key, value) in &rows {
        sum.add_any(key, value).unwrap();
        body.put_u32(key.len() as u32);
        body.put_u32(value.len() as u32);
        body.extend(key.iter().chain(value));
    }
    let mut position = reader.header().position;
    let digest = sum.digest().as_u128() ^ u128::from(later.has_wrong_digest);
    position.session_digest = digest.wrapping_sub(position.topics_digest);
    if later.raises_level {
        position.feature_level = FeatureLevel::KNOWN.next();
    }
    let mut position = position.encode().to_vec();
    if later.extends_position {
        position[0] += 1;
        position.put_u64(7);
    }
    let mut header = vec![0, 1];
    header.put_bytes(1, 24);
    header.put_u16(position.len() as u16);
    header.extend(position.iter().chain(b"\x059.0.0"));

    let mut file = b"banyan\0S".to_vec();
    append_section(&mut file, 0, &header);
    append_section(&mut file, 1, &body);
    let mut trailer = Vec::new();
    trailer.put_u64(sum.row_count);
    trailer.put_u32(2);
    trailer.put_u64(file.len() as u64);
    trailer.put_u128(sum.data_digest().as_u128());
    trailer.put_u128(xxh3_128(&file));
    append_section(&mut file, 2, &trailer);
    file
}

/// Sections 0, 1 and 2 have the kinds 1, 2 and 3.
fn append_section(file: &mut Vec<u8>, number: u8, body: &[u8]) {
    let section = [&[number + 1], &(body.len() as u32).to_be_bytes()[..], body].concat();
    file.extend(&section);
    file.put_u32(crc32c::crc32c(&[&[0, 0, 0, number], &section[..]].concat()));
}

/// Runs `snapshot save` against a server that answers with `body`.
fn save(body: &[u8], file: &Path) -> Ran {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let answer = [
        format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len()).as_bytes(),
        body,
    ]
    .concat();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .find(String::is_empty);
        stream.write_all(&answer).unwrap();
    });
    run_at(&endpoint, &format!("snapshot save --overwrite {}", file.display()))
}

/// Runs `snapshot verify` and `snapshot restore`.
fn verify_and_restore(file: &Path, dir: &Path) -> [Ran; 2] {
    let restore = format!(
        "restore --node-id 1 --member 1@127.0.0.1:7400 --data-dir {}",
        dir.display()
    );
    ["verify", &restore].map(|command| run_at("127.0.0.1:1", &format!("snapshot {command} {}", file.display())))
}

#[test]
fn snapshot_of_a_newer_version_is_saved_but_not_restored() {
    let folder = tempfile::tempdir().unwrap();
    let (file, dir) = (folder.path().join("snapshot"), folder.path().join("data"));
    let level = Later {
        raises_level: true,
        ..Later::default()
    };
    let kind = Later {
        row: Some((b"\xf0key", b"value")),
        ..level
    };
    let security: &'static [u8] = &[banyan_core::keyspace::KeyKind::Security as u8, 0xf0];
    for later in [
        level,
        kind,
        Later {
            raises_level: false,
            ..kind
        },
        Later {
            extends_position: true,
            ..kind
        },
        Later {
            row: Some((security, b"\xf0")),
            ..level
        },
    ] {
        let bytes = snapshot(later);
        let saved = save(&bytes, &file);
        assert!(
            saved.code == 0 && saved.stderr.contains("newer banyanctl"),
            "{later:?}: {saved:?}"
        );
        assert_eq!(fs::read(&file).unwrap(), bytes);
        for refused in verify_and_restore(&file, &dir) {
            let is_clear = refused.stderr.contains("needs a newer banyanctl: banyan 9.0.0");
            assert!(refused.code == 1 && is_clear, "{later:?}: {refused:?}");
        }
        assert!(!dir.exists());
    }

    fs::remove_file(&file).unwrap();
    let whole = snapshot(kind);
    let mut flipped = whole.clone();
    flipped[whole.len() - 65] ^= 1;
    let wrong_digest = snapshot(Later {
        has_wrong_digest: true,
        ..kind
    });
    for damaged in [&flipped, &wrong_digest, &whole[..whole.len() - 1]] {
        let refused = save(damaged, &file);
        assert!(
            refused.stderr.contains("nothing was saved") && !file.exists(),
            "{refused:?}"
        );
    }
}

#[test]
fn saved_snapshot_is_private_and_may_be_compressed() {
    let folder = tempfile::tempdir().unwrap();
    let (file, left_over) = (folder.path().join("snapshot"), folder.path().join("snapshot.part"));
    fs::write(&left_over, "").unwrap();
    fs::set_permissions(&left_over, fs::Permissions::from_mode(0o644)).unwrap();
    let bytes = snapshot(Later::default());
    let saved = save(&bytes, &file);
    assert_eq!((saved.code, saved.stderr.as_str()), (0, ""));
    assert_eq!(fs::metadata(&file).unwrap().mode() & 0o077, 0);

    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&bytes).unwrap();
    fs::write(&file, gzip.finish().unwrap()).unwrap();
    for ran in verify_and_restore(&file, &folder.path().join("new/data")) {
        assert!(ran.code == 0 && ran.stdout.contains("topics 1"), "{ran:?}");
    }
    for (beginning, cause) in [
        (&b"\x28\xb5\x2f\xfd"[..], "unzstd"),
        (b"\xff\xfeb\0a\0n\0y\0", "PowerShell"),
    ] {
        fs::write(&file, beginning).unwrap();
        for refused in verify_and_restore(&file, &folder.path().join("other")) {
            assert!(refused.code == 1 && refused.stderr.contains(cause), "{refused:?}");
        }
    }
}
