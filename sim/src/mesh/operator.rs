//! Creates users, databases and jobs.

use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::Mesh;
use super::client::{Client, couch, text};
use super::topics::{DATABASE, JOURNAL, UNLINKED};
use crate::cluster::node::http_address;
use crate::invariants::coverage::MESH_RESTORES;

/// The one job of a cluster.
pub(super) const JOB: &str = "/v1/sync/jobs/partner";
/// A checkpoint that is older than every backup.
const FIRST_CHECKPOINT: &str = "_local/first";

/// Enforces the rules in the client's cluster, and creates its databases.
pub(super) async fn set_up(mut client: Client<'_>) {
    let admin = client.login.become_administrator();
    client.retry("PUT", "/v1/security/users/admin", &admin).await;
    let token = add_user(&mut client, "admin", &["admin"]).await;
    client.mesh.tokens[client.cluster].get_or_init(|| token);
    client.retry("PUT", "/v1/security", &json!({ "mode": "enforce" })).await;
    for database in [DATABASE, UNLINKED] {
        client
            .retry("PUT", &format!("/v1/sync/databases/{database}"), &json!({}))
            .await;
    }
    let checkpoint = couch(DATABASE, FIRST_CHECKPOINT);
    while client.retry("GET", &checkpoint, &Value::Null).await.is_null() {
        client.send("PUT", &checkpoint, &json!({})).await;
    }
}

/// Returns `client` as a user who may read only [`JOURNAL`].
pub(super) async fn add_limited_reader(mut client: Client<'_>) -> Client<'_> {
    let role = json!({ "rules": [format!("allow read {JOURNAL}/#")] });
    client.retry("PUT", "/v1/security/roles/journal", &role).await;
    client.limited_token = Some(add_user(&mut client, "reader", &["journal"]).await);
    client
}

/// Returns a token with all rights of the new user.
async fn add_user(client: &mut Client<'_>, name: &str, roles: &[&str]) -> String {
    client
        .retry("PUT", &format!("/v1/security/users/{name}"), &json!({ "roles": roles }))
        .await;
    let request = json!({ "user": name, "rules": ["allow admin"] });
    text(&client.retry("POST", "/v1/security/tokens", &request).await["token"]).to_owned()
}

/// Sets the job of the client's cluster, if it has one.
pub(super) async fn link(mut client: Client<'_>) {
    let mesh = client.mesh;
    let Some(partner) = mesh.plan.partner_of(client.cluster) else {
        return;
    };
    let node = *mesh.members[partner]
        .choose(&mut client.rng)
        .expect("a cluster has nodes");
    let job = json!({
        "database": DATABASE,
        "remote": format!("http://{}/couch/{DATABASE}", http_address(node)),
        "direction": "both",
        "token": mesh.tokens[partner].get(),
        "paused": false,
    });
    client.retry("PUT", JOB, &job).await;
}

/// Waits for the restore, if the plan has one. Checks that no checkpoint has survived it, and sets the paused job again.
pub(super) async fn resume_after_restore(mesh: &Mesh) {
    let Some(cluster) = mesh.plan.restored else { return };
    mesh.restored.cancelled().await;
    mesh.count(MESH_RESTORES, 1);
    let mut client = Client::new(mesh, "linker", cluster);
    let checkpoint = client
        .retry("GET", &couch(DATABASE, FIRST_CHECKPOINT), &Value::Null)
        .await;
    if !checkpoint.is_null() {
        mesh.fail(
            "I-84",
            format!(
                "node {} returns a checkpoint from before its restore: {checkpoint}",
                client.node
            ),
        );
    }
    link(client).await;
}
