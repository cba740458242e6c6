//! `interop/mosquitto` compares the rights with those at a real Mosquitto. These tests cover the configurations that it does not.

use serde_json::json;

use super::*;

fn hash() -> String {
    format!("$7$101${}${}==", "A".repeat(16), "A".repeat(86))
}

/// The plan for `files`, of which the first is the configuration. `passwd` has the user `ann`.
fn plan(files: &[(&str, &str)], mut command: Mosquitto) -> Result<Plan, String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("conf.d")).unwrap();
    for (name, text) in [("passwd", format!("ann:{}", hash()).as_str())].iter().chain(files) {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    command.file = folder.path().join(files[0].0);
    Plan::new(&command).map_err(|error| error.to_string())
}

fn rules_of_ann(plan: &Plan) -> &[String] {
    &plan.roles[&plan.users["ann"].roles[0]]
}

#[test]
fn a_copy_from_a_container_is_read() {
    let tls = "listener 8883 ::1\r\ncertfile /a.crt\r\nkeyfile /a.key\r\npassword_file /mosquitto/config/passwd\r\nremote_password secret";
    let main = "\u{feff}persistent_client_expiration 2w\nlistener 1883\ninclude_dir /mosquitto/config/conf.d";
    let plan = plan(
        &[("m.conf", main), ("conf.d/tls.conf", tls), ("conf.d/README", "?")],
        Mosquitto::default(),
    )
    .unwrap();
    assert_eq!(
        rules_of_ann(&plan),
        ["allow read,join,write #", "allow read,join $SYS/#"]
    );
    let settings = ["mqtt", "mqtts", "session_expiry_max_s"].map(|name| &plan.settings[name]);
    assert_eq!(json!(settings), json!([["0.0.0.0:1883"], ["[::1]:8883"], 1_209_600]));
    let differences: String = plan.differences.lines().collect();
    assert!(
        differences.contains("tls.conf:5: remote_password") && !differences.contains("secret"),
        "{differences}"
    );
}

#[test]
fn limits_that_cannot_be_read_stop_the_import() {
    for (config, expected) in [
        ("plugin /usr/lib/go-auth.so", "may limit rights"),
        ("listener 1883\nmount_point a/", "no mount points"),
        ("acl_file gone", "does not exist"),
        ("ACL_FILE acl", "not an option"),
        ("acl_file acl", "acl:2: `denny` is not"),
        (
            "plugin mosquitto_dynamic_security.so\nplugin_opt_config_file d\nacl_file acl",
            "cannot be combined",
        ),
        (
            "per_listener_settings true\nlistener 1\nlistener 2\nacl_file acl",
            "--listener PORT",
        ),
    ] {
        let error = plan(
            &[("m.conf", config), ("acl", "user ann\ntopic denny a")],
            Mosquitto::default(),
        )
        .err()
        .unwrap();
        assert!(error.contains(expected), "{config}: {error}");
    }
}

#[test]
fn anonymous_rights_are_imported_on_request() {
    let config = "per_listener_settings true\nlistener 1\nlistener 2\nallow_anonymous true\nacl_file acl";
    let files = [
        ("m.conf", config),
        (
            "acl",
            "topic read news/#\ntopic write a/#\ntopic deny a/b\npattern %u/#\npattern c/%c",
        ),
    ];
    let roles = |anonymous| {
        plan(
            &files,
            Mosquitto {
                anonymous,
                listener: Some(2),
                ..Mosquitto::default()
            },
        )
        .unwrap()
        .roles
    };
    assert_eq!(
        json!([roles(false), roles(true)]),
        json!([{}, { "everyone": ["allow read,join news/#"] }])
    );
}

#[test]
fn dynamic_security_has_placeholders_from_version_2_1() {
    let config = "plugin mosquitto_dynamic_security.so\nplugin_opt_config_file d.json";
    let mut file = json!({
        "clients": [{ "username": "ann", "encoded_password": hash(), "roles": [{ "rolename": "own" }] }],
        "roles": [{ "rolename": "own", "acls": [{ "acltype": "publishClientSend", "topic": "a/%u", "allow": true }] }],
    });
    for expected in [&[][..], &["allow write a/%u"]] {
        let plan = plan(
            &[("m.conf", config), ("d.json", &file.to_string())],
            Mosquitto::default(),
        )
        .unwrap();
        assert_eq!(rules_of_ann(&plan), expected);
        file["roles"][0]["allowwildcardsubs"] = json!(true);
    }
}

#[test]
fn the_plugins_of_version_2_1_are_read() {
    let passwords = "/usr/lib/mosquitto_password_file.so\nplugin_opt_password_file /mosquitto/data/passwd";
    let acl = "/usr/lib/mosquitto_acl_file.so\nplugin_opt_acl_file /mosquitto/data/acl";
    let rest =
        "global_plugin /usr/lib/mosquitto_persist_sqlite.so\nplugin_opt_sync off\nlistener 9883\nprotocol http_api";
    for config in [
        format!("listener 1883\nplugin {passwords}\nplugin {acl}"),
        format!("per_listener_settings true\nglobal_plugin {acl}\nlistener 1883\nplugin {passwords}"),
        format!(
            "plugin_load p {passwords}\nplugin_load a {acl}\nplugin_load unused /go-auth.so\nallow_anonymous true\nlistener 1883\n\
             listener_allow_anonymous false\nplugin_use p\nplugin_use a"
        ),
    ] {
        let files = [
            ("m.conf", &*format!("{config}\n{rest}")),
            ("acl", "user ann\ntopic read a/#\ntopic $share/g/b/#"),
        ];
        let plan = plan(&files, Mosquitto::default()).unwrap();
        assert_eq!(rules_of_ann(&plan), ["allow read,join a/#"], "{config}");
        assert_eq!(plan.settings["mqtt"], json!(["0.0.0.0:1883"]));
        let differences = Vec::from_iter(plan.differences.lines());
        assert_eq!(
            differences,
            ["listener 9883: left out: it serves Mosquitto's own HTTP API"],
            "{config}"
        );
    }
    for (config, expected) in [
        (
            format!("plugin_load a {acl}\nlistener 1\nplugin_use a\nlistener 2"),
            "--listener PORT",
        ),
        (
            "listener 1\nlistener_allow_anonymous true\nlistener 2".to_owned(),
            "--listener PORT",
        ),
        ("listener 1\nplugin_use a".to_owned(), "no earlier plugin_load"),
        (
            "plugin_load g /go-auth.so\nlistener 1\nplugin_use g".to_owned(),
            "may limit rights",
        ),
        (
            format!("plugin mosquitto_acl_file.so\nplugin {acl}"),
            "m.conf:1: plugin_opt_acl_file is missing",
        ),
        (format!("acl_file other\nplugin {acl}"), "another file of this kind"),
    ] {
        let error = plan(&[("m.conf", &config), ("acl", "")], Mosquitto::default())
            .err()
            .unwrap();
        assert!(error.contains(expected), "{config}: {error}");
    }
}

#[test]
fn a_right_to_join_a_group_becomes_a_right_to_read() {
    let acl = |acltype, topic, allow| json!({ "acltype": acltype, "topic": topic, "allow": allow });
    let file = json!({
        "clients": [{ "username": "ann", "encoded_password": hash(), "roles": [{ "rolename": "worker" }] }],
        "roles": [{ "rolename": "worker", "acls": [
            acl("subscribePattern", "$share/others/#", false),
            acl("subscribePattern", "$share/workers/jobs/#", true),
            acl("subscribePattern", "$share/spare/jobs/#", true),
            acl("publishClientReceive", "#", true),
            acl("publishClientSend", "$share/workers/#", true),
        ] }],
    });
    let config = "plugin mosquitto_dynamic_security.so\nplugin_opt_config_file d.json";
    let plan = plan(
        &[("m.conf", config), ("d.json", &file.to_string())],
        Mosquitto::default(),
    )
    .unwrap();
    assert_eq!(rules_of_ann(&plan), ["allow read,join jobs/#"]);
}

/// The links and the differences for a section with these further `lines`.
fn bridge(lines: &str) -> (Vec<bridges::Link>, String) {
    let config =
        format!("connection edge\naddress broker.example:8883\nremote_username u\nremote_password secret\n{lines}");
    let plan = plan(&[("m.conf", &config)], Mosquitto::default()).unwrap();
    let differences = Vec::from_iter(plan.differences.lines()).join("\n");
    (plan.links, differences)
}

#[test]
fn no_link_starts_with_less_protection_than_its_bridge() {
    for lines in ["bridge_psk 0a0b\nbridge_identity edge", "bridge_identity edge"] {
        let (links, differences) = bridge(&format!("topic a/# out\n{lines}"));
        assert!(links.is_empty() && differences.contains("left out: a link cannot encrypt with a pre-shared key"));
    }
    for (line, is_paused) in [
        ("bridge_capath conf.d", true),
        ("bridge_capath /gone", true),
        ("bridge_capath /etc/ssl/certs/", false),
        ("bridge_bind_address 10.8.0.2", true),
        ("bridge_require_ocsp true", true),
        ("bridge_require_ocsp false", false),
    ] {
        let (links, differences) = bridge(&format!("topic a/# out\n{line}"));
        let is_named = differences.contains("so it is paused");
        assert_eq!((links[0].paused, is_named), (is_paused, is_paused), "{line}");
    }
}

#[test]
fn each_dropped_setting_of_a_bridge_is_named() {
    for line in [
        "cleansession true",
        "start_type lazy",
        "start_type manual",
        "restart_timeout 300",
        "round_robin true",
        "try_private false",
        "bridge_attempt_unsubscribe true",
        "bridge_fatal_sub_errors false",
        "bridge_insecure true",
        "bridge_tls_version tlsv1.3",
        "bridge_alpn mqtt",
        "keepalive_interval 100000",
        "local_username edge",
        "topic b/# out 2",
    ] {
        let (links, differences) = bridge(&format!("notifications false\ntopic a/# out\n{line}"));
        let name = line.split(' ').next().unwrap();
        assert!(
            links.len() == 1 && differences.contains(&format!("m.conf:7: {name}:")),
            "{line}: {differences}"
        );
    }
    assert!(
        bridge("topic a/# out")
            .1
            .contains("m.conf:1: connection: a link publishes its state only with")
    );
}

#[test]
fn links_keep_the_connection_of_their_bridge() {
    let connection = "remote_clientid site-7\nbridge_tls_use_os_certs true\nbridge_alpn x\nkeepalive_interval 300\n\
                      notification_topic state/7\nbridge_protocol_version mqttv311";
    let (links, differences) = bridge(&format!("{connection}\ntopic # out 1 a/ up/\ntopic # in 1 a/ down/"));
    let mut expected = json!({
        "user": "u", "client_id": "site-7", "version": "3.1.1", "strip": "down", "prefix": "a", "keep_alive_s": 300, "alpn": "x",
        "will": { "topic": "state/7", "payload": "0", "birth_payload": "1" },
    });
    assert_eq!(json!(links[1].mqtt), expected);
    (expected["strip"], expected["prefix"], expected["resend_values"]) = (json!("a"), json!("up"), json!(true));
    assert_eq!(json!(links[0].mqtt), expected);
    assert!(links.iter().all(|link| link.paused));
    assert!(differences.contains("`banyanctl source run edge-in`, `banyanctl sink run edge-out`"));

    for topics in [
        "topic a/# both",
        "topic # out 1 a/ far/\ntopic far/+ in",
        "topic \"\" both 1 a far",
    ] {
        let (links, differences) = bridge(&format!("{connection}\n{topics}"));
        assert!(
            links[0].mqtt.version.is_none() && differences.contains("topics go both ways"),
            "{topics}"
        );
    }
}
