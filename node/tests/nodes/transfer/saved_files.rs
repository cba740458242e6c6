//! Files as editors, shells and other programs save them: each works, or the error names the cause.

use std::fs::{self, File};
use std::io::{Seek, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use banyan_testing::banyanctl::{self, Ran};
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use banyan_testing::{programs, wait};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use super::support::{assert_contains, records};

const PASSWORD: &str = "sieben-grüne-Reiher-😀";

fn utf_16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(order).collect()
}

/// As `>` of Windows PowerShell writes it.
fn from_powershell(text: &str) -> Vec<u8> {
    utf_16(&format!("\u{feff}{text}\n").replace('\n', "\r\n"), u16::to_le_bytes)
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// The forms of a text that every file may have.
fn forms(text: &str) -> Vec<Vec<u8>> {
    vec![
        format!("\u{feff}{text}\n\n \n").replace('\n', "\r\n").into(),
        format!("\n{text}\n").replace('\n', "\r").into(),
        from_powershell(text),
        utf_16(text, u16::to_be_bytes),
        gzip(&from_powershell(text)),
    ]
}

/// Runs `line` at `endpoint`. `bytes` are its standard input, and the file in place of `FILE`.
#[track_caller]
fn run_at(endpoint: &str, line: &str, bytes: &[u8], code: i32) -> Ran {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).and_then(|()| file.rewind()).unwrap();
    let line = line.replace("FILE", file.path().to_str().unwrap());
    let mut command = Command::new(banyanctl::program());
    command.env("BANYAN_ENDPOINT", endpoint).args(line.split_whitespace());
    let ran = Ran::from(command.stdin(File::open(file.path()).unwrap()).output().unwrap());
    assert_eq!(ran.code, code, "{line} with {}: {ran:?}", bytes.escape_ascii());
    ran
}

#[track_caller]
fn run(cluster: &Cluster, line: &str, bytes: &[u8], code: i32) -> Ran {
    run_at(&cluster.url(0, ""), line, bytes, code)
}

#[test]
fn import_reads_every_encoding_and_layout() {
    let cluster = Cluster::start(1, &[]);
    let values = [
        json!({"topic": "a", "payload": "°C 😀 \"},{\\"}),
        json!({"topic": "b", "json": {"max": [1, {"x y": null}]}}),
    ];
    let lines = format!("{}\n{}", values[0], values[1]);
    let pretty = |value: &Value| serde_json::to_string_pretty(value).unwrap();
    run(&cluster, "import FILE", lines.as_bytes(), 0);
    let payloads = || Vec::from_iter(records(&cluster, 0).iter().map(|record| record["payload"].clone()));
    let expected = payloads();
    let mut files = forms(&lines);
    files.extend([
        json!(values).to_string().into(),
        from_powershell(&pretty(&json!(values))),
        format!("{}\n{}\n", pretty(&values[0]), pretty(&values[1])).into(),
        lines.replace('\n', ",\n").into(),
        [
            gzip(format!("{}\n", values[0]).as_bytes()),
            gzip(values[1].to_string().as_bytes()),
        ]
        .concat(),
    ]);
    for file in files {
        assert_contains(&run(&cluster, "import --overwrite FILE", &file, 0).stdout, "2 imported");
        assert_eq!(payloads(), expected, "{}", file.escape_ascii());
    }
    let packed = gzip(lines.as_bytes());
    let one_wrong = format!("[\n{},\n{{\"topic\":\"c\",\n\"json\": 1 2}}\n]", values[0]);
    for (file, code, cause) in [
        (format!("[{},", values[0]).as_bytes(), 1, "truncated"),
        (one_wrong.as_bytes(), 1, "line 3: "),
        (&packed[..packed.len() - 9], 1, "gzip data is truncated"),
        (b"PK\x03\x04", 2, "unzip"),
        (b"banyan\0S", 2, "snapshot restore"),
    ] {
        assert_contains(&run(&cluster, "import", file, code).stderr, cause);
    }
}

#[test]
fn transactions_functions_and_key_sets_have_any_encoding() {
    let cluster = Cluster::start(1, &[]);
    let transaction = "{\"then\":\n[{\"put\":{\"topic\":\"t\",\"payload\":\"°C\"}}]}";
    for file in forms(transaction) {
        run(&cluster, "txn FILE", &file, 0);
        assert_eq!(records(&cluster, 0)[0]["payload"], "°C");
    }
    assert_contains(
        &run(&cluster, "txn", b"{\n\xb0}", 2).stderr,
        "line 2 contains a character that is not UTF-8",
    );
    for (file, cause) in [
        ("```json\n{}\n```", "Markdown"),
        ("{ // first\n}", "no comments"),
        ("{“then”:[]}", "plain double quotes"),
        ("{\"then\":NaN}", "no such number"),
    ] {
        for line in ["txn", "import"] {
            assert_contains(&run(&cluster, line, file.as_bytes(), 1).stderr, cause);
        }
    }
    assert_contains(&run(&cluster, "txn", b"{}\n{}", 1).stderr, "line 2, column 1: a second");
    run(&cluster, "put j {}", b"", 0);
    let function = from_powershell("function (doc) {\n  emit('°C');\n}");
    assert_contains(
        &run(&cluster, "view set v --filter j --dry-run --map -", &function, 0).stdout,
        "°C",
    );

    let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": BASE64_URL_SAFE_NO_PAD.encode([9; 32])});
    let password = tempfile::NamedTempFile::new().unwrap();
    fs::write(
        &password,
        run(&cluster, "user set admin --role admin --generate", b"", 0).stdout,
    )
    .unwrap();
    let set = &format!(
        "--login admin --login-file {} issuer set idp --issuer https://idp.example --audience banyan --keys FILE",
        password.path().display()
    );
    for keys in [json!({"keys": [key]}), json!([key]), key] {
        run(&cluster, set, &from_powershell(&keys.to_string()), 0);
    }
    for (file, cause) in [
        ("-----BEGIN PUBLIC KEY-----", "it is PEM"),
        (r#"{"jwks_uri":"https://idp.example/keys"}"#, "https://idp.example/keys"),
    ] {
        assert_contains(&run(&cluster, set, file.as_bytes(), 2).stderr, cause);
    }
}

#[test]
fn passwords_and_tokens_have_any_encoding() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    fs::write(&file, from_powershell(&format!("{PASSWORD}\n "))).unwrap();
    let cluster = Cluster::start(1, &[("admin_password_file", file.to_str().unwrap())]);
    let credentials = format!("Basic {}", BASE64_STANDARD.encode(format!("admin:{PASSWORD}")));
    let post = |path, body: Value| {
        let request = ureq::post(cluster.url(0, path)).header("Authorization", &credentials);
        request.send_json(body).ok()?.body_mut().read_json::<Value>().ok()
    };
    let token = wait::until("the administrator", banyan_testing::cluster::READY_TIMEOUT, || {
        post("/v1/security/tokens", json!({"rules": ["allow read #"]}))
    });
    let token = token["token"].as_str().unwrap();
    for file in forms(token).into_iter().chain([format!("Bearer {token}").into()]) {
        run(&cluster, "--token-file FILE list", &file, 0);
    }
    for (file, cause) in [("\n".to_owned(), "empty"), (format!("# app\n{token}"), "2 lines")] {
        assert_contains(
            &run(&cluster, "--token-file FILE list", file.as_bytes(), 2).stderr,
            cause,
        );
    }

    // Two passwords follow each other on standard input.
    let two = from_powershell(&format!("{PASSWORD}\n{PASSWORD} "));
    let added = run(
        &cluster,
        "--login admin user set ann --ask-password --role admin",
        &two,
        0,
    );
    assert_contains(&added.stderr, "white space");
    run(
        &cluster,
        "--login ann list",
        format!("\u{feff}{PASSWORD} \r\n").as_bytes(),
        0,
    );

    // Version 0.2 has stored the mark as part of the password.
    let marked = format!("\u{feff}{PASSWORD}");
    let request = ureq::put(cluster.url(0, "/v1/security/users/old")).header("Authorization", &credentials);
    request
        .send_json(json!({"password": marked, "roles": ["admin"]}))
        .unwrap();
    run(&cluster, "--login old list", marked.as_bytes(), 0);
}

#[test]
fn invitation_survives_a_mail_program() {
    let cluster = Cluster::start(1, &[]);
    let port = ReservedPort::new();
    let remote = format!("http://127.0.0.1:{}/couch/far", port.number());
    let invitation = json!({"database": "far", "remote": remote, "direction": "pull", "token": null});
    let encoded = BASE64_URL_SAFE_NO_PAD.encode(invitation.to_string());
    let mail = format!("Hello,\n\n> bnyn-sync-{}\n> {}\n\nAnn", &encoded[..40], &encoded[40..]);
    run(
        &cluster,
        "sync job set j --database far --invitation -",
        &from_powershell(&mail),
        0,
    );
    assert_contains(&cluster.get(0, "/v1/sync/jobs/j").unwrap().1, &remote);
}

/// The contents of the first section of `pem`.
fn der(pem: &str) -> Vec<u8> {
    let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    BASE64_STANDARD.decode(body).unwrap()
}

fn write_private(path: &Path, bytes: &[u8]) -> String {
    fs::write(path, bytes).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
    path.display().to_string()
}

#[test]
fn certificates_and_keys_have_any_form() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let read = |name| fs::read_to_string(path(name)).unwrap();
    let offline = |line: String| run_at("127.0.0.1:1", &line, b"", 0);
    for name in ["own", "other"] {
        offline(format!("cert ca {}", path(name).display()));
    }
    fs::write(path("own/ca.key"), from_powershell(&read("own/ca.key"))).unwrap();
    offline(format!("cert server {} localhost", path("own").display()));
    let (ca, other, certificate, key) = (
        read("own/ca.crt"),
        read("other/ca.crt"),
        read("own/localhost.crt"),
        read("own/localhost.key"),
    );
    let port = ReservedPort::new();
    let cluster = Cluster::start(
        1,
        &[
            ("https", &format!("127.0.0.1:{}", port.number())),
            (
                "tls_certificate",
                &write_private(&path("crt"), &from_powershell(&certificate)),
            ),
            ("tls_key", &write_private(&path("key"), &der(&key))),
        ],
    );
    let endpoint = format!("https://localhost:{}", port.number());
    let mut files = forms(&ca);
    files.extend([
        der(&ca),
        format!("\u{feff}{ca}{other}").into(),
        format!("{}{ca}", other.trim_end()).into(),
        format!("  {}", ca.replace('\n', "\n  ")).into(),
        json!(ca).to_string().into(),
        ca.replace('\n', " ").into(),
        [b"issuer: M\xfcller\n", ca.as_bytes()].concat(),
    ]);
    for file in files {
        run_at(&endpoint, "--ca FILE list", &file, 0);
    }
    let commented = format!("{other}# {}", ca.replace('\n', "\n# "));
    run_at(&endpoint, "--ca FILE list", commented.as_bytes(), 2);
    drop(cluster);

    let with_key = format!("--client-cert {} --client-key FILE list", path("crt").display());
    for (line, file, cause) in [
        ("--ca FILE list", key.clone().into_bytes(), "it contains a private key"),
        ("--ca FILE list", ca[..100].into(), "truncated"),
        ("--ca FILE list", BASE64_STANDARD.encode(&ca).into(), "base64 -d"),
        (
            "--ca FILE list",
            ca.replace("CERTIFICATE", "PKCS7").into(),
            "openssl pkcs7",
        ),
        (
            &with_key,
            key.replace("PRIVATE", "ENCRYPTED PRIVATE").into(),
            "the key is encrypted",
        ),
        (
            &with_key,
            b"\x30\x81\xf4\x30\x5f\x06\x09".into(),
            "the key is encrypted",
        ),
        (
            &with_key,
            b"\x30\x82\x04\x0a\x02\x01\x03\x30\x82".into(),
            "openssl pkcs12",
        ),
        (&with_key, der(&certificate), "it contains a certificate"),
        (
            &with_key,
            read("other/ca.key").into(),
            "cannot be used with --client-cert",
        ),
    ] {
        assert_contains(&run_at(&endpoint, line, &file, 2).stderr, cause);
    }
}

#[test]
fn node_reads_edited_ids_and_keeps_its_files_private() {
    let cluster = Cluster::new(1, &[]);
    let dir = cluster.data_dir(0);
    fs::create_dir(&dir).unwrap();
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).unwrap();
    cluster.start_all();
    run(&cluster, "put a 1", b"", 0);
    cluster.stop(0);
    for entry in fs::read_dir(&dir).unwrap().map(Result::unwrap) {
        assert_eq!(entry.metadata().unwrap().mode() & 0o077, 0, "{entry:?}");
    }
    for path in [dir.join("node-id"), dir.join("cluster-id")] {
        fs::write(&path, from_powershell(&fs::read_to_string(&path).unwrap())).unwrap();
    }
    cluster.start_all();
    assert_eq!(records(&cluster, 0).len(), 1);
}

#[test]
fn settings_file_has_any_encoding() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for bytes in forms("data_dir = \"d\" # °C\nview_lease_s = 7") {
        fs::write(&file, bytes).unwrap();
        let mut check = Command::new(programs::banyan());
        let checked = Ran::from(check.args(["config", "check"]).arg(file.path()).output().unwrap());
        assert_eq!(checked.code, 0, "{checked:?}");
    }
}
