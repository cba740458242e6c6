//! Attachments, which MQTT and `/v1` do not show.

use banyan_api::record::encode_base64;

use super::*;

#[test]
fn attachment_stays_through_edits_until_its_topic_is_deleted() {
    let node = home();
    let photo: Vec<_> = (0..1_500_001_u32).map(|at| (at % 251) as u8).collect();
    node.call(
        "PUT",
        "/couch/home/lamp/a/b.html",
        &[("content-type", "text/html")],
        &photo,
    )
    .ok();
    let mut document = node.couch("home/lamp");
    let first = text(&document["_rev"]).to_owned();
    document["on"] = true.into();
    document["_attachments"]["empty"] = json!({"data": ""});
    let second = node.edit("home/lamp", &document);
    assert_eq!(node.payload("home/lamp").unwrap(), r#"{"on":true}"#);
    for query in [String::new(), format!("?rev={first}")] {
        let answer = node.get(&format!("/couch/home/lamp/a/b.html{query}"));
        assert!(answer.body == photo);
        let headers = ["content-type", "content-security-policy"].map(|name| answer.header(name));
        assert_eq!(headers, [Some("text/html"), Some("sandbox")]);
    }
    let attached = |query: &str| node.couch(&format!("home/lamp?{query}"))["_attachments"].take();
    assert!(attached("attachments=true")["a/b.html"]["data"] == encode_base64(&photo));
    let newer = attached(&format!(r#"atts_since=["{first}"]"#));
    assert_eq!(
        json!([newer["a/b.html"]["stub"], newer["empty"]["data"]]),
        json!([true, ""])
    );
    node.couch_call("DELETE", &format!("home/lamp/empty?rev={second}"), &json!({}))
        .ok();
    assert_eq!(attached("").as_object().unwrap().len(), 1);
    node.put("home/lamp", "off");
    assert_eq!(attached("").as_object().unwrap().len(), 1);
    node.call("DELETE", "/v1/topics/home/lamp", &[], b"").ok();
    node.put("home/lamp", "on");
    assert_eq!(attached(""), Value::Null);
}

#[test]
fn type_of_an_attachment_may_have_letters_beyond_ascii() {
    let node = home_in_memory();
    let note = json!({"content_type": "text/plain; name=Köln", "data": encode_base64(b"on")});
    node.edit("home/note", &json!({"_attachments": {"a": note}}));
    assert_eq!(node.get("/couch/home/note/a").body, b"on");
}

#[test]
fn invalid_attachments_are_refused() {
    let node = Node::start_with(|settings| settings.attachment_bytes_max = 1024);
    node.create("home", &json!({}));
    let many: Value = (0..=100).map(|name| (name.to_string(), json!({"data": ""}))).collect();
    for (attachments, status, name) in [
        (json!({"a": {"stub": true}}), 412, "missing_stub"),
        (json!({"a": {"data": "?"}}), 400, "bad_request"),
        (json!({"a": {"follows": true}}), 400, "bad_request"),
        (
            json!({"a": {"data": "", "content_type": "a\r\nb: c"}}),
            400,
            "bad_request",
        ),
        (
            json!({"a": {"data": encode_base64(&[0; 1025])}}),
            413,
            "document_too_large",
        ),
        (many, 413, "document_too_large"),
    ] {
        node.couch_call("PUT", "home/lamp", &json!({"_attachments": attachments}))
            .is_error(status, name);
    }
}
