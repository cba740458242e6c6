//! Tokens that clients put into the wrong field stay secret.

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{ADMIN, ask_at, secured_cluster};

#[test]
fn no_list_or_log_shows_a_misplaced_token() {
    let cluster = secured_cluster(1, &[]);
    let call = |method, path: &str, body: &Value| ask_at(cluster.http(0), ADMIN, method, path, &[], body).ok();
    let created = call(
        "POST",
        "/v1/security/tokens",
        &json!({ "user": "admin", "rules": ["allow admin"] }),
    )
    .json();
    let token = created["token"].as_str().unwrap();
    let names = [
        format!("Bearer {token}"),
        format!("\"{token}\""),
        format!(" {token}"),
        format!("token={token}"),
    ];
    for (client_id, name) in names
        .iter()
        .map(|name| ("device", name.as_str()))
        .chain([(token, "last")])
    {
        let mut options = ConnectOptions::v5(client_id);
        options.connect.user_name = Some(name.to_owned().into());
        assert!(Client::connect(cluster.mqtt(0), &options).is_err());
    }
    let shown: [&dyn Fn() -> String; 3] = [
        &|| call("GET", "/v1/disconnects", &Value::Null).text,
        &|| call("GET", "/v1/security/refusals", &Value::Null).text,
        &|| cluster.log(0),
    ];
    for read in shown {
        let text = until("the last refusal", READY_TIMEOUT, || {
            Some(read()).filter(|text| text.contains("\"last\""))
        });
        assert!(text.contains("Bearer bnyn_") && !text.contains(token), "{text}");
    }
}
