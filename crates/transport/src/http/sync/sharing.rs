//! Prepares a database for `shared_local`.

use banyan_core::command::{ChangeSync, SyncChange};
use banyan_core::state::{Outcome, SyncRefusal};
use banyan_core::sync::LocalKind;
use banyan_core::topic::TopicName;
use banyan_couch::Replicator;
use banyan_runtime::blocking;

use crate::http::access::Caller;
use crate::http::respond::problem::Failure;

/// Copies the `_local` documents of single users to the shared ones, or else the setting would hide them. Of several with one id, the
/// one that was written first counts.
pub(super) async fn prepare(http: &Caller, name: &TopicName) -> Result<(), Failure> {
    let snapshot = http.service.reader().local();
    let Some(database) = snapshot.databases().get(name) else {
        return Ok(());
    };
    let names: Result<Vec<_>, _> = blocking::read(true, || {
        let all = snapshot.own_locals(database);
        all.filter(|own| !matches!(own, Ok((_, name)) if Replicator::of_checkpoint(name.id()).is_some()))
            .collect()
    });
    for (topic, name) in names? {
        let Some(own) = snapshot.local(database, &topic, &name)? else {
            continue;
        };
        // No existing document has the version 0.
        let change = SyncChange::PutLocal {
            name: name.of_kind(LocalKind::Shared),
            version: 0,
            members: Some(own.members),
        };
        match http.change_sync(ChangeSync { topic, change }).await? {
            Outcome::Done | Outcome::SyncRefused(SyncRefusal::Conflict) => {}
            other => return Err(Failure::of_outcome(&other)),
        }
    }
    Ok(())
}
