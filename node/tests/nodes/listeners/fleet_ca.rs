//! A certificate authority as an issuer: its devices log in without a user each.

use std::time::{Duration, SystemTime};

use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::net::tls::clients::ClientCertificates;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::state;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::certificates::{Authority, CLIENT};
use super::tls::Secure;
use crate::security;

const PASSWORD: &str = "correct horse";

#[test]
fn certificates_of_an_issuer_are_users_until_they_are_denied() {
    let (fleet, staff) = (Authority::new("fleet"), Authority::new("staff"));
    let mut both = Authority::new("both");
    both.pem = format!("{}{}", fleet.pem, staff.pem);
    let secure = Secure::start_with(ClientCertificates::Required, Some(&both));
    let http = secure.node.server().http_addresses()[0];
    let put = |path: &str, body: Value| {
        let credentials = banyan_api::record::encode_base64(format!("admin:{PASSWORD}").as_bytes());
        ureq::put(format!("http://{http}/v1/security{path}"))
            .header("Authorization", format!("Basic {credentials}"))
            .send_json(body)
            .expect(path)
    };
    put(
        "/users/admin",
        json!({ "roles": ["admin"], "password": PASSWORD, "certificate": true }),
    );
    put(
        "/roles/device",
        json!({ "rules": ["allow write devices/%{cn}/#", "allow write clients/%c", "allow write users/%u"] }),
    );
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        let words = ["--login", "admin"].into_iter().chain(line.split(' '));
        banyanctl::run_with_input(&format!("http://{http}"), words, PASSWORD)
    };
    let ok = |line: &str| {
        let ran = run(line);
        assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
        ran.stdout
    };

    let device = fleet.issue("7", &[CLIENT]);
    let wrong = run(&format!(
        "issuer set fleet --client-ca {}",
        device.write(dir.path()).certificate.display()
    ));
    assert!(wrong.stderr.contains("is not that of a CA"), "{}", wrong.stderr);
    ok(&format!(
        "issuer set fleet --client-ca {} --role device",
        fleet.write(dir.path(), "ca.pem").display()
    ));

    let connect =
        |identity, client_id: &str| Client::connect(secure.tunnel(Some(identity)), &ConnectOptions::v5(client_id));
    let may_write = |client: &mut Client, topic: &str| {
        client
            .publish(state(topic, "1"))
            .is_ok_and(|ack| !ack.reason.is_failure())
    };
    let mut client = connect(&device, "7").unwrap();
    assert_eq!(
        ["devices/7/state", "clients/7", "devices/8/state"].map(|topic| may_write(&mut client, topic)),
        [true, true, false]
    );
    assert!(!may_write(&mut connect(&device, "8").unwrap(), "clients/8"));
    assert!(may_write(&mut client, "users/fleet:7"));

    let admins = [&staff, &fleet].map(|authority| authority.issue("admin", &[CLIENT]));
    assert!(may_write(&mut connect(&admins[0], "staff").unwrap(), "anything"));
    let mut namesake = connect(&admins[1], "namesake").unwrap();
    assert!(!may_write(&mut namesake, "anything"));

    ok("issuer set fleet --deny 7");
    assert_eq!(client.end_reason(), ReasonCode::NotAuthorized);
    assert!(connect(&device, "7").is_err());
    assert!(may_write(&mut namesake, "devices/admin/state"));
    // A program that does not know the list leaves it as it is.
    let ca = std::fs::read_to_string(dir.path().join("ca.pem")).unwrap();
    let token: Value = serde_json::from_str(&ok("-o json token create --allow admin")).unwrap();
    ureq::put(format!("http://{http}/v1/security/issuers/fleet"))
        .header("Authorization", format!("Bearer {}", token["token"].as_str().unwrap()))
        .send_json(json!({ "ca": ca, "roles": ["device"] }))
        .unwrap();
    assert!(connect(&device, "7").is_err());
    ok("issuer set fleet --allow 7");
    let mut client = connect(&device, "7").unwrap();

    let successor = Authority::new("fleet");
    ok(&format!(
        "issuer set fleet --client-ca {}",
        successor.write(dir.path(), "new.pem").display()
    ));
    assert_eq!(client.end_reason(), ReasonCode::NotAuthorized);
}

#[test]
fn a_device_certificate_is_announced_until_its_device_presents_a_new_one() {
    let fleet = Authority::new("fleet");
    let secure = Secure::start_with(ClientCertificates::Required, Some(&fleet));
    security::enforce(&secure.node);
    security::set_role(&secure.node, "everyone", &["allow monitor"]);
    let issuer = json!({ "ca": fleet.pem });
    security::put(&secure.node, security::ADMIN, "/v1/security/issuers/fleet", &issuer).ok();
    let in_ten_days = SystemTime::now() + Duration::from_secs(10 * 86_400);
    let old = fleet.issue_with("pump", &[CLIENT], |params| params.not_after = in_ten_days.into());
    for (identity, is_announced) in [(old, true), (fleet.issue("pump", &[CLIENT]), false)] {
        Client::connect(secure.tunnel(Some(&identity)), &ConnectOptions::v5("pump")).unwrap();
        wait::until("the change of the alarm", READY_TIMEOUT, || {
            let (_, status) = secure.node.get("/v1/cluster");
            assert!(!status.contains("pump"), "{status}");
            (status.contains("expires in 10 days") == is_announced).then_some(())
        });
    }
}

#[test]
fn the_end_of_a_ca_for_jobs_is_announced() {
    let in_ten_days = SystemTime::now() + Duration::from_secs(10 * 86_400);
    let site = Authority::new("sites").issue_with("site", &[CLIENT], |params| params.not_after = in_ten_days.into());
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, site.certificate).unwrap();
    let cluster = Cluster::start(1, &[("sync_ca", &file.path().display().to_string())]);
    wait::until("the alarm", READY_TIMEOUT, || {
        cluster.get(0, "/v1/cluster")?.1.find("sync_ca")
    });
}
