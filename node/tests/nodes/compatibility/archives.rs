//! The archives in `node/tests/data`: packs them, and starts today's program on their contents.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use banyan_testing::cluster::Cluster;
use banyan_testing::preload;
use tempfile::TempDir;

/// The folder of the archives that are checked in.
pub(super) const KEPT_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data");

/// The highest feature level of each release.
pub(super) const RELEASED_LEVELS: RangeInclusive<u16> = 2..=7;

/// A node's clock shows this much after the writing of an archive, whatever the date: a history keeps its values only for a week.
const TIME_AT_REST: Duration = Duration::from_secs(3_600);

/// The archive `level-LEVEL-KIND`, among the kept ones or in the folder `BANYAN_ARCHIVES`.
pub(super) fn path(level: u16, kind: &str) -> PathBuf {
    let folder = PathBuf::from(std::env::var_os("BANYAN_ARCHIVES").unwrap_or(KEPT_FOLDER.into()));
    folder.join(format!("level-{level}-{kind}.tar.gz"))
}

/// Packs the `members` of `folder`.
pub(super) fn pack(archive: &Path, folder: &Path, members: &[&str]) {
    let packed = Command::new("tar")
        .args(["--sort=name", "--sparse", "--owner=0", "--group=0"])
        .args(["-I", "gzip -9n", "-cf"])
        .arg(archive)
        .arg("-C")
        .arg(folder)
        .args(members)
        .status();
    assert!(packed.expect("tar runs").success(), "{archive:?}");
}

pub(super) fn unpack(archive: &Path, folder: &Path) {
    fs::create_dir_all(folder).expect("a directory");
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("-C")
        .arg(folder)
        .status();
    assert!(unpacked.expect("tar runs").success(), "{archive:?}");
}

/// A temporary folder with the contents of `archive`.
pub(super) fn unpacked(archive: &Path) -> TempDir {
    let folder = tempfile::tempdir().expect("a directory");
    unpack(archive, folder.path());
    folder
}

/// The folder that contains the data directories of all nodes of `cluster`.
pub(super) fn folder_of(cluster: &Cluster) -> PathBuf {
    cluster.data_dir(0).parent().expect("a folder").to_owned()
}

/// A wall clock that shows a time soon after an archive was written.
pub(super) struct Clock {
    /// The value of `LD_PRELOAD`.
    pub(super) library: PathBuf,
}

impl Clock {
    /// The clock for nodes of `cluster`. `unpacked` is a file or directory from the archive that nothing has changed yet.
    pub(super) fn after(unpacked: &Path, cluster: &Cluster) -> Self {
        let changed_at = fs::metadata(unpacked).and_then(|metadata| metadata.modified());
        let age = changed_at.expect("an unpacked file").elapsed().unwrap_or_default();
        // The next library that is built for this cluster would replace the file.
        let library = folder_of(cluster).join("clock.so");
        let built = preload::earlier_clock(cluster, age.saturating_sub(TIME_AT_REST));
        fs::rename(built, &library).expect("a library");
        Self { library }
    }

    /// Starts the `nodes` with this clock, and waits until they are ready.
    pub(super) fn start(&self, cluster: &Cluster, nodes: &[usize]) {
        for &index in nodes {
            cluster.spawn_in(index, &[("LD_PRELOAD", &self.library.display().to_string())]);
        }
        for &index in nodes {
            cluster.wait_until_ready(index);
        }
    }
}
