//! `/v1/security/users`

use std::sync::Arc;

use axum::http::HeaderMap;
use banyan_api::security as api;
use banyan_core::command::{Condition, Kick, Operation, SecurityChange};
use banyan_core::security::warnings::Accounts;
use banyan_core::security::{Bounds, Credential, Directory, Mode, User, is_imported_hash};
use banyan_runtime::net::network::Network;
use banyan_runtime::tasks;
use banyan_security::Access;
use banyan_service::Service;

use super::passwords::PasswordChange;
use super::user_request::{USER_NAME, UserRequest};
use super::{apply_if, change, invalid, one_of, page, refuse_lost_join};
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

/// Sessions that are looked through at a time after their user was deleted.
const SESSIONS_CHUNK: usize = 1_000;

pub(in crate::http) async fn list(caller: Caller, target: RequestTarget) -> Answer {
    let (query, directory) = (target.query()?, caller.service.authenticator().rules().directory());
    let tenant = query.get("tenant");
    let is_selected =
        |user: &Arc<User>| tenant.is_none_or(|tenant| tenant == user.tenant.as_deref().unwrap_or_default());
    page(&caller, &query, directory.users(), is_selected, |name, user| {
        render(&directory, name, user)
    })
}

pub(in crate::http) async fn get(caller: Caller, target: RequestTarget) -> Answer {
    let directory = caller.service.authenticator().rules().directory();
    one_of(&caller, &target.name(&USER_NAME)?, Directory::users, |name, user| {
        (user.revision, render(&directory, name, user))
    })
}

pub(in crate::http) async fn put(
    caller: Caller,
    target: RequestTarget,
    headers: HeaderMap,
    body: JsonBody<api::UserSettings>,
) -> Answer {
    let query = target.query()?;
    let (request, password) = UserRequest::read(&target, body).await?;
    let mut password_change = PasswordChange::begin(&caller, &query, &request.name).await?;
    let hash = match password {
        Some(password) => Some(password_change.hash(password).await?),
        None => None,
    };
    let put = request.into_change(password_change.former(), hash);
    let directory = caller.service.authenticator().rules().directory();
    refuse_lost_join(&caller, &directory, &put).await?;
    let answer = password_change.finish(&headers, put).await?;
    if directory.administrators().is_empty() {
        enforce_below_level(&caller).await?;
    }
    Ok(answer)
}

/// Lets a first administrator make the rules apply while the feature level is too low for its own entry to do that.
async fn enforce_below_level(caller: &Caller) -> Result<(), Failure> {
    let directory = caller.service.authenticator().rules().directory();
    if directory.is_mode_provisional() && !directory.administrators().is_empty() {
        let node = Caller::internal(caller, "first-administrator");
        apply_if(&node, Condition::None, SecurityChange::SetMode(Mode::Enforce)).await?;
    }
    Ok(())
}

/// Deletes a user, its tokens and its sessions.
pub(in crate::http) async fn delete(caller: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let name = target.name(&USER_NAME)?;
    let directory = caller.service.authenticator().rules().directory();
    let former = directory.user(&name).map(|user| user.created);
    let answer = change(&caller, &headers, SecurityChange::DeleteUser(Arc::from(name))).await?;
    if let Some(created) = former {
        // They are of no use to anybody else, so the answer need not wait for them.
        tasks::spawn(end_sessions(caller.service.clone(), created));
    }
    Ok(answer)
}

/// Ends the sessions of the deleted user, or issuer, that was created at this revision. Those that are left, because this node
/// stops, expire.
pub(super) async fn end_sessions(service: Service, created: u64) {
    let snapshot = service.reader().local();
    let mut after: Option<bytes::Bytes> = None;
    loop {
        let sessions = snapshot.sessions_after(after.as_deref(), SESSIONS_CHUNK);
        let is_former = |owner: &Credential| owner.created == created;
        for session in sessions
            .iter()
            .filter(|session| session.credential.as_ref().is_some_and(is_former))
        {
            let client_id = session.client_id.clone();
            let ended = service
                .writer()
                .write(&Access::free(), Operation::Kick(Kick::of(client_id)))
                .await;
            if let Err(error) = ended {
                tracing::info!(%error, "a session of a deleted user is left until it expires");
            }
        }
        match sessions.last() {
            Some(last) => after = Some(last.client_id.clone()),
            None => return,
        }
    }
}

pub(super) fn bounds(client_ids: Option<Vec<String>>, networks: Option<Vec<String>>) -> Result<Bounds, Failure> {
    for network in networks.iter().flatten() {
        network
            .parse::<Network>()
            .map_err(|error| invalid(&format!("networks: {error}.")))?;
    }
    Ok(Bounds { client_ids, networks })
}

fn render(directory: &Directory, name: &str, user: &User) -> api::User {
    api::User {
        name: name.to_owned(),
        settings: api::UserSettings {
            roles: user.roles.iter().map(ToString::to_string).collect(),
            tenant: user.tenant.as_ref().map(|tenant| Some(tenant.to_string())),
            attributes: user.attributes.clone(),
            client_ids: user.bounds.client_ids.clone(),
            networks: user.bounds.networks.clone(),
            certificate: user.certificate,
            disabled: user.disabled,
            password: None,
            password_hash: None,
        },
        has_password: user.password.is_some(),
        has_imported_hash: user.password.as_deref().is_some_and(is_imported_hash),
        revision: user.revision,
        warnings: Accounts::new(directory).of_user(name, user),
    }
}
