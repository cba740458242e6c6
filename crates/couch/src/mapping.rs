//! A payload that is a JSON object which every client can store gives a document its members. Any other payload, and the metadata, are in the member `$mqtt`.
//!
//! Names that a document reserves (`_…`, `$mqtt`) gain a `$` there, and so do names that look like the result.

use banyan_api::record::{decode_base64, encode_base64};
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::sync::Content;
use serde::{Deserialize, Serialize};

use crate::members::{self, Member, append};
use crate::{Invalid, check_portable};

const MQTT: &str = "$mqtt";
const EMPTY: &str = "{}";

/// The member `$mqtt`.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Mqtt {
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_format: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    correlation_data_base64: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    user_properties: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<u64>,
}

/// The members of the document with `content`, as a JSON object.
#[must_use]
pub fn members_of(content: &Content) -> String {
    let (mut object, mut mqtt) = (EMPTY.to_owned(), Mqtt::without_payload(content));
    match std::str::from_utf8(&content.payload).map(|text| (text, portable_members(text))) {
        Ok(("", _)) => {}
        Ok((_, Ok(members))) => {
            for member in members {
                match needs_dollar(&member.name) {
                    true => append(&mut object, &member.spelling.replacen('"', "\"$", 1), member.value),
                    false => append(&mut object, member.spelling, member.value),
                }
            }
        }
        Ok((text, Err(_))) => mqtt.payload = Some(text.to_owned()),
        Err(_) => mqtt.payload_base64 = Some(encode_base64(&content.payload)),
    }
    if mqtt != Mqtt::default() {
        let value = serde_json::to_string(&mqtt).unwrap_or_default();
        append(&mut object, &format!("\"{MQTT}\""), &value);
    }
    object
}

/// The content, without attachments, of a document with the JSON object `members`.
///
/// # Errors
/// No content has these members.
pub fn content_of(members: &str, is_live: bool) -> Result<Content, Invalid> {
    content_of_members(portable_members(members)?, is_live)
}

/// As [`content_of`], for the revision of a value. Other databases may have stored such revisions with members that are not portable.
///
/// # Errors
/// No content has these members.
pub fn content_of_value(members: &str, is_live: bool) -> Result<Content, Invalid> {
    content_of_members(members::of_document(members)?, is_live)
}

fn portable_members(text: &str) -> Result<Vec<Member<'_>>, Invalid> {
    members::of_document(text).and_then(|members| check_portable(text).map(|()| members))
}

fn content_of_members(members: Vec<Member<'_>>, is_live: bool) -> Result<Content, Invalid> {
    let (mut object, mut mqtt) = (EMPTY.to_owned(), Mqtt::default());
    for member in members {
        match member.name.as_str() {
            MQTT if !member.value.starts_with('{') => return Err(invalid_mqtt("write an object")),
            MQTT => mqtt = serde_json::from_str(member.value).map_err(invalid_mqtt)?,
            name if name.starts_with('_') => {
                return Err(Invalid::Reserved(format!(
                    "the name `{name}` is reserved; write `${name}`"
                )));
            }
            name if needs_dollar(name) => {
                let dollar = if member.spelling.starts_with("\"$") {
                    "$"
                } else {
                    "\\u0024"
                };
                append(&mut object, &member.spelling.replacen(dollar, "", 1), member.value);
            }
            _ => append(&mut object, member.spelling, member.value),
        }
    }
    let payload = match (mqtt.take_payload()?, object == EMPTY) {
        (Some(_), false) => return Err(invalid_mqtt("a document has either a payload or other members")),
        (Some(payload), true) => payload,
        (None, true) if !is_live => Vec::new(),
        (None, _) => object.into_bytes(),
    };
    Ok(Content {
        payload: payload.into(),
        metadata: mqtt.metadata()?,
        expires_at_us: mqtt.expires_at,
        attachments: Vec::new(),
    })
}

/// Whether the name of a payload's member has one more `$` in the document.
fn needs_dollar(name: &str) -> bool {
    let bare = name.trim_start_matches('$');
    bare.starts_with('_') || bare == "mqtt" && bare != name
}

fn invalid_mqtt(reason: impl std::fmt::Display) -> Invalid {
    Invalid::form(format_args!("{MQTT}: {reason}"))
}

impl Mqtt {
    fn without_payload(content: &Content) -> Self {
        let metadata = &content.metadata;
        let properties = metadata.user_properties();
        Self {
            content_type: metadata.content_type().map(str::to_owned),
            payload_format: metadata.payload_format(),
            response_topic: metadata.response_topic().map(str::to_owned),
            correlation_data_base64: metadata.correlation_data().map(encode_base64),
            user_properties: properties.map(|(name, value)| (name.into(), value.into())).collect(),
            expires_at: content.expires_at_us,
            ..Self::default()
        }
    }

    /// Accepts only the form that [`members_of`] would choose, so that a revision reads the same everywhere.
    fn take_payload(&mut self) -> Result<Option<Vec<u8>>, Invalid> {
        let problem = match (self.payload.take(), self.payload_base64.take()) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => "give `payload` or `payload_base64`, not both",
            (Some(text), _) if text.is_empty() => "the payload is empty; to delete the topic, delete the document",
            (Some(text), _) if portable_members(&text).is_ok() => {
                "the payload is a JSON object; write its members into the document"
            }
            (Some(text), _) => return Ok(Some(text.into_bytes())),
            (_, Some(text)) => match String::from_utf8(decode_base64(&text).map_err(invalid_mqtt)?) {
                Ok(_) => "`payload_base64` contains text; write it as `payload`",
                Err(bytes) => return Ok(Some(bytes.into_bytes())),
            },
        };
        Err(invalid_mqtt(problem))
    }

    fn metadata(&self) -> Result<Metadata, Invalid> {
        let mut builder = MetadataBuilder::new();
        if let Some(format) = self.payload_format {
            builder.payload_format(format);
        }
        if let Some(content_type) = &self.content_type {
            builder.content_type(content_type);
        }
        if let Some(topic) = &self.response_topic {
            builder.response_topic(topic);
        }
        if let Some(text) = &self.correlation_data_base64 {
            let data = decode_base64(text).map_err(|_| invalid_mqtt("`correlation_data_base64` is not base64"))?;
            builder.correlation_data(&data);
        }
        for (name, value) in &self.user_properties {
            builder.user_property(name, value);
        }
        builder.build().map_err(invalid_mqtt)
    }
}
