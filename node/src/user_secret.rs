//! The secret of nodes on loopback that have neither `join_secret` nor certificates. Every local user can reach such a peer port, so the
//! nodes of one Unix user share a file that only that user can read.
//!
//! | place | if |
//! |---|---|
//! | `~/.banyan/join-secret` | the home directory belongs to the user, and has the file or can be written |
//! | `banyan-UID/join-secret` in the directory for temporary files | otherwise, as in many containers |
//! | the memory of this process | neither can be used. That suffices for a single node |

use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::LazyLock;

use banyan_runtime::files::text;
use banyan_runtime::random::SystemRandom;
use banyan_security::random_text;
use banyan_settings::Settings;
use banyan_settings::node_list::JoinSecret;
use rustix::process::geteuid;

const FILE: &str = "join-secret";
/// About 190 bits.
const LENGTH: usize = 32;

/// Puts the user's secret in the place of each empty one in `settings`, if the node is on loopback without certificates.
///
/// # Errors
/// As [`get`].
pub fn fill_in(settings: &mut Settings) -> Result<(), String> {
    if settings.peer.is_loopback() && settings.peer_tls.is_none() {
        let secrets = [&mut settings.join_secret]
            .into_iter()
            .chain(&mut settings.former_join_secret);
        for secret in secrets.filter(|secret| secret.as_str().is_empty()) {
            *secret = get()?;
        }
    }
    Ok(())
}

/// The secret of this Unix user, which the first call creates. Blocks.
///
/// # Errors
/// Its file is not private, or contains no secret.
pub fn get() -> Result<JoinSecret, String> {
    static SECRET: LazyLock<Result<JoinSecret, String>> = LazyLock::new(find);
    SECRET.clone()
}

fn find() -> Result<JoinSecret, String> {
    let user = geteuid().as_raw();
    // `sudo` may keep the home of another user.
    let home = std::env::home_dir().filter(|home| home.metadata().is_ok_and(|home| home.uid() == user));
    let temporary = std::env::temp_dir().join(format!("banyan-{user}"));
    let mut obstacles = Vec::new();
    for folder in home.map(|home| home.join(".banyan")).into_iter().chain([temporary]) {
        let path = folder.join(FILE);
        match open(&folder) {
            Ok(file) => {
                let advice = "stop the nodes of this user and delete the file, or set `join_secret`";
                return read(&file).map_err(|error| format!("{}: {error}; {advice}", path.display()));
            }
            Err(error) => obstacles.push(format!("{}: {error}", path.display())),
        }
    }
    tracing::info!(
        obstacles = obstacles.join("; "),
        "no place for the secret of this user; other nodes can connect only if all have a `join_secret`"
    );
    Ok(JoinSecret::parse(&random_text(&SystemRandom, LENGTH)).expect("it is long enough"))
}

/// Opens and locks the file in `folder`. Creates both if necessary.
fn open(folder: &Path) -> io::Result<File> {
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if !folder.exists() => return Err(error),
        _ => {}
    }
    // Another user may have taken the name first.
    let found = folder.symlink_metadata()?;
    if !found.is_dir() || found.uid() != geteuid().as_raw() || found.mode() & 0o022 != 0 {
        return Err(io::Error::other("its folder is a link, or other users can write it"));
    }
    let (path, mut options) = (folder.join(FILE), File::options());
    let file = options.read(true).append(true).create(true).mode(0o600).open(&path);
    let mut file = file.or_else(|error| File::open(&path).map_err(|_| error))?;
    // Nodes often start at the same moment.
    file.lock()?;
    if file.metadata()?.len() == 0 {
        file.write_all(format!("{}\n", random_text(&SystemRandom, LENGTH)).as_bytes())?;
        file.sync_all()?;
        File::open(folder)?.sync_all()?;
        io::Seek::rewind(&mut file)?;
    }
    Ok(file)
}

fn read(file: &File) -> Result<JoinSecret, String> {
    if file.metadata().map_err(|error| error.to_string())?.mode() & 0o077 != 0 {
        return Err("other users have access to this secret".to_owned());
    }
    let text = text::read_from(file, text::SMALL_BYTES_MAX).map_err(|error| error.to_string())?;
    JoinSecret::parse(&text).ok_or_else(|| "the secret is too short".to_owned())
}
