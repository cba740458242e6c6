//! Carries out the [requests](banyan_security::recovery) of `banyanctl user recover`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::{ChangeSecurity, Condition, Operation, SecurityChange};
use banyan_core::security::{ADMIN, Bounds, User};
use banyan_core::state::Outcome;
use banyan_runtime::blocking;
use banyan_security::Access;
use banyan_security::recovery::{FILE, Request, take};
use banyan_service::Service;
use banyan_storage::disk::Disk;

const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Carries out requests as long as the node runs.
pub async fn follow_requests(service: Service, disk: Arc<dyn Disk>, data_dir: PathBuf) {
    loop {
        let (disk, data_dir) = (Arc::clone(&disk), data_dir.clone());
        match blocking::run_in_background(move || take(&*disk, &data_dir)).await {
            Ok(Some(request)) => recover(&service, &request).await,
            Ok(None) => {}
            Err(error) => tracing::error!(%error, "the file {FILE} in the data directory cannot be used"),
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// Makes the user an administrator, and lifts whatever else keeps it out. Needs a quorum, and waits for it.
async fn recover(service: &Service, request: &Request) {
    let name = Arc::from(request.user.as_str());
    while service.machine_time_us() < request.expires_at {
        let former = service.authenticator().rules().directory().user(&name).cloned();
        let mut user = former.as_deref().map_or_else(User::default, User::clone);
        user.roles.insert(ADMIN.into());
        user.password = Some(Arc::clone(&request.password));
        user.disabled = false;
        service
            .authenticator()
            .rules()
            .directory()
            .leave_suspended_tenants(&mut user);
        user.bounds = Bounds::default();
        let change = ChangeSecurity {
            condition: former.map_or(Condition::Absent, |former| Condition::Revision(former.revision)),
            change: SecurityChange::PutUser {
                name: Arc::clone(&name),
                user,
                keeps_password: false,
            },
        };
        let outcome = service.writer().write(&Access::free(), Operation::from(change)).await;
        match outcome {
            Ok(Outcome::SecurityChanged { revision, .. }) => {
                tracing::warn!(target: "audit", user = %name, revision, "administrator recovered through the data directory");
                return;
            }
            // The user was changed meanwhile.
            Ok(Outcome::ConditionFailed { .. }) => {}
            Ok(outcome) => {
                tracing::error!(target: "audit", user = %name, ?outcome, "administrator not recovered");
                return;
            }
            Err(reason) => {
                tracing::info!(%reason, "the recovery of an administrator waits");
                tokio::time::sleep(LOOK_INTERVAL).await;
            }
        }
    }
    tracing::warn!(target: "audit", user = %name, "a request to recover an administrator has expired; repeat it");
}
