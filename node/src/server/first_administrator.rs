//! The first administrator of a new cluster, whose rules apply from the beginning.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::{ChangeSecurity, Condition, Operation, SecurityChange};
use banyan_core::security::{ADMIN, Directory, Mode, User};
use banyan_core::state::StateSnapshot;
use banyan_runtime::files::secret::{password_in, surprise_in};
use banyan_security::{Access, hash_now};
use banyan_service::Service;
use banyan_service::components::Components;
use banyan_settings::Settings;

use super::files;

/// Its name.
const NAME: &str = "admin";
const RETRY: Duration = Duration::from_millis(200);

/// The hash of the password in `admin_password_file`, if this founder must wait for the first administrator. The setting has no effect
/// on a cluster that began without it, or whose rules have applied once.
///
/// # Errors
/// The password file or the data directory cannot be used.
pub fn awaited_password(
    settings: &Settings,
    components: &Components,
    snapshot: &StateSnapshot,
    directory: &Directory,
) -> Result<Option<Arc<str>>, String> {
    let Some(path) = &settings.admin_password_file else {
        return Ok(None);
    };
    let (disk, mark) = (&components.disk, settings.data_dir.join(files::BEGINS_WITH_RULES));
    let is_marked = || match disk.read(&mark) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        // Another member may have created the administrator already.
        Err(_) if snapshot.revision > directory.revision().min(1) => Ok(false),
        Err(_) => {
            disk.open(&mark, true)?.sync()?;
            disk.sync_dir(&settings.data_dir).map(|()| true)
        }
    };
    if directory.was_enforced() || !is_marked().map_err(|error| format!("{}: {error}", mark.display()))? {
        return Ok(None);
    }
    let password = password_in(path).map_err(|error| {
        format!(
            "`admin_password_file`: {}: {error}. A new cluster needs this file. If this node has lost its \
             disk instead, remove this setting; with `bootstrap`, also run `banyanctl member add --replace {}`, \
             and write the printed settings in place of `bootstrap` and `members`",
            path.display(),
            settings.node_id
        )
    })?;
    if let Some(surprise) = surprise_in(&password) {
        tracing::warn!(file = %path.display(), "admin_password_file: {surprise}");
    }
    Ok(Some(hash_now(&password, &*components.random)))
}

/// Creates the administrator and lets the rules apply, unless another node has done it. Until then no client is admitted.
pub async fn create_administrator(service: Service, password: Arc<str>) {
    let user = SecurityChange::PutUser {
        name: NAME.into(),
        user: User {
            roles: [ADMIN.into()].into(),
            password: Some(password),
            ..User::default()
        },
        keeps_password: false,
    };
    let steps = [
        (Condition::Absent, user),
        (Condition::None, SecurityChange::SetMode(Mode::Enforce)),
    ];
    while service.authenticator().is_waiting() {
        for (condition, change) in steps.clone() {
            let operation = Operation::Security(Box::new(ChangeSecurity { condition, change }));
            // Whatever fails is repeated.
            let _ = service.writer().write(&Access::free(), operation).await;
        }
        tokio::time::sleep(RETRY).await;
    }
    tracing::info!(target: "audit", user = NAME, "the rules of the new cluster apply");
}
