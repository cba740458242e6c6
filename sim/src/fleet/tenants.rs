//! The scenario `tenants`: each receiver of `fleet` exists in two tenants, with the same client identifier and the same group.

use serde_json::{Value, json};

use super::Fleet;
use crate::client::Credentials;
use crate::model::Principal;

/// Creates a user in each tenant, and enforces the rules. Returns their tokens; without tenants, one `None`.
pub(super) async fn set_up(fleet: &Fleet) -> Vec<Option<String>> {
    if fleet.tenants.is_empty() {
        return vec![None];
    }
    let mut random = fleet.random("administrator");
    let mut ask = async |method, path: &str, body: Value| {
        fleet
            .repeat(method, &format!("/v1/security{path}"), &body, &mut random)
            .await
    };
    let token_of = |user: &str| json!({ "user": user, "rules": ["allow admin"] });
    ask("PUT", "/users/admin", fleet.admin.become_administrator()).await;
    let mut tokens = Vec::new();
    for tenant in fleet.tenants {
        ask(
            "PUT",
            &format!("/users/{tenant}"),
            json!({ "roles": [], "tenant": tenant }),
        )
        .await;
        let token = ask("POST", "/tokens", token_of(tenant)).await;
        tokens.push(token["token"].as_str().map(str::to_owned));
    }
    ask(
        "PUT",
        "/roles/everyone",
        json!({ "rules": ["allow read,write,join #", "allow monitor"] }),
    )
    .await;
    let token = ask("POST", "/tokens", token_of("admin")).await;
    let text = |name: &str| token[name].as_str().unwrap_or_default().to_owned();
    fleet.admin.set(Credentials {
        token: text("token"),
        who: Principal {
            user: "admin".to_owned(),
            created: None,
            token: Some(text("id")),
        },
    });
    ask("PUT", "", json!({ "mode": "enforce" })).await;
    tokens
}
