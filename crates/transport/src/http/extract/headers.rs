//! Request headers that describe a write, and response headers that describe a record. Conditional headers are in
//! `conditions`.

use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, VARY, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;
use banyan_api::{VERBATIM_HEADER, duration, timestamp};
use banyan_core::command::{Condition, Operation};
use banyan_core::control::{self, WriteProperties, both_conditions};
use banyan_core::keyspace::TopicRecord;
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::state::Outcome;
use banyan_core::topic::TopicName;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::conditions::{self, Form, entity_tag};
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::request::{message, write_id};

/// The revision of the record.
pub(crate) const BANYAN_REVISION: HeaderName = HeaderName::from_static("banyan-revision");
/// The revision of the write that created the topic.
const BANYAN_CREATED_REVISION: HeaderName = HeaderName::from_static("banyan-created-revision");
/// The time at which the value was or is valid: Unix time, in responses as seconds with a fraction.
const BANYAN_TIMESTAMP: HeaderName = HeaderName::from_static("banyan-timestamp");
/// Expiry time of the record: Unix time, in responses as seconds with a fraction.
const BANYAN_EXPIRES: HeaderName = HeaderName::from_static("banyan-expires");
/// In requests: seconds until the record expires.
const BANYAN_EXPIRY: HeaderName = HeaderName::from_static("banyan-expiry");
/// One user property, `name=value`.
const BANYAN_USER_PROPERTY: HeaderName = HeaderName::from_static("banyan-user-property");
/// The client that wrote the record.
const BANYAN_PUBLISHER: HeaderName = HeaderName::from_static("banyan-publisher");
/// The authenticated user of the writer.
const BANYAN_USER: HeaderName = HeaderName::from_static("banyan-user");
/// In requests: whether all user properties are data.
const BANYAN_VERBATIM: HeaderName = HeaderName::from_static("banyan-verbatim");
/// One name in the request that has had no effect, percent-encoded.
const BANYAN_IGNORED: HeaderName = HeaderName::from_static("banyan-ignored");

/// The headers of a PUT, PATCH or DELETE. Control properties in `Banyan-User-Property` mean the same as over MQTT.
pub(crate) struct Described {
    pub(crate) condition: Condition,
    /// The header takes precedence over the user property, which may be that of an earlier value.
    pub(crate) timestamp_us: Option<u64>,
    pub(crate) metadata: Metadata,
    /// `Idempotency-Key` takes precedence over it.
    pub(crate) write_id: Option<String>,
    ignores_write_id: bool,
}

impl Described {
    /// Reads the headers, of which the caller has read `metadata`.
    pub(crate) async fn of(
        http: &Caller,
        topic: &TopicName,
        request: &HeaderMap,
        metadata: &Metadata,
    ) -> Result<Self, Failure> {
        let invalid = |error| Failure::header("Banyan-User-Property", format_args!("{error}."));
        let names = (!is_verbatim(request)?).then_some(http.service.control_names());
        let WriteProperties {
            timestamp_us: in_properties_us,
            condition,
            never_expires,
            mut metadata,
        } = message::write_properties(metadata, names, http.service.now_us()).map_err(invalid)?;
        if never_expires {
            return Err(Failure::header(
                "Banyan-User-Property",
                "write the header Banyan-Expiry instead of banyan-expiry.",
            ));
        }
        let write_id = names.and_then(|_| control::take_write_id(&mut metadata));
        let in_headers = conditions::of_write(http, topic, request).await?;
        Ok(Self {
            condition: both_conditions(condition, in_headers).map_err(invalid)?,
            timestamp_us: timestamp_us(request, http.service.now_us())?.or(in_properties_us),
            metadata,
            ignores_write_id: write_id.is_some() && http.key.is_some(),
            write_id,
        })
    }

    /// Carries out `operation` under the key of the request.
    pub(crate) async fn write(&self, http: &Caller, operation: impl Into<Operation>) -> Result<Outcome, Failure> {
        let operation = operation.into();
        let id = self.write_id.as_deref();
        let key = id.and_then(|id| write_id::key_of(&http.access, &operation, id));
        http.write_with_key(operation, http.key.or(key)).await
    }

    /// `response` with the name of a write-id that has had no effect.
    pub(crate) fn answer(&self, mut response: Response) -> Response {
        name_ignored(response.headers_mut(), self.ignores_write_id.then_some("write-id"));
        response
    }
}

/// Adds `names` to `Banyan-Ignored`.
pub(crate) fn name_ignored<'a>(headers: &mut HeaderMap, names: impl IntoIterator<Item = &'a str>) {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    for name in names {
        if let Ok(value) = HeaderValue::from_str(&utf8_percent_encode(name, ENCODED).to_string()) {
            headers.append(BANYAN_IGNORED, value);
        }
    }
}

/// The value of a header that may occur only once, as UTF-8.
pub(crate) fn single<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Failure> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(Failure::header(name.as_str(), "given twice; give it once."));
    }
    let text = std::str::from_utf8(value.as_bytes()).map_err(|_| Failure::header(name.as_str(), "not UTF-8."))?;
    Ok(Some(text.trim()))
}

/// `Banyan-Verbatim`.
pub(crate) fn is_verbatim(headers: &HeaderMap) -> Result<bool, Failure> {
    match single(headers, &BANYAN_VERBATIM)? {
        Some("true") => Ok(true),
        None | Some("false") => Ok(false),
        Some(_) => Err(Failure::header(VERBATIM_HEADER, "write true or false.")),
    }
}

/// `Banyan-Timestamp`, microseconds.
pub(crate) fn timestamp_us(headers: &HeaderMap, now_us: u64) -> Result<Option<u64>, Failure> {
    time_us(headers, &BANYAN_TIMESTAMP, "Banyan-Timestamp", now_us)
}

fn time_us(headers: &HeaderMap, name: &HeaderName, shown: &str, now_us: u64) -> Result<Option<u64>, Failure> {
    let parsed = single(headers, name)?.map(|text| timestamp::parse_time(text, now_us));
    parsed
        .transpose()
        .map_err(|advice| Failure::header(shown, format_args!("{advice}.")))
}

const TWO_EXPIRIES: &str = "cannot be combined with Banyan-Expiry; send only one of them.";

/// As [`expiry_s`], for the calls that also take `Banyan-Expiry: never`, and whether the request has that.
pub(crate) fn expiry_s_or_never(headers: &HeaderMap, now_us: u64) -> Result<(Option<u32>, bool), Failure> {
    match single(headers, &BANYAN_EXPIRY)? {
        Some("never") if headers.contains_key(BANYAN_EXPIRES) => Err(Failure::header("Banyan-Expires", TWO_EXPIRIES)),
        Some("never") => Ok((None, true)),
        _ => Ok((expiry_s(headers, now_us)?, false)),
    }
}

/// `Banyan-Expiry`, or the seconds from `now_us` until `Banyan-Expires`.
pub(crate) fn expiry_s(headers: &HeaderMap, now_us: u64) -> Result<Option<u32>, Failure> {
    let invalid = |detail| Failure::header("Banyan-Expires", detail);
    match (
        duration_s(headers)?,
        time_us(headers, &BANYAN_EXPIRES, "Banyan-Expires", now_us)?,
    ) {
        (Some(_), Some(_)) => Err(invalid(TWO_EXPIRIES)),
        (None, Some(time_us)) => message::seconds_until(time_us, now_us)
            .map(Some)
            .ok_or_else(|| invalid("this Unix time has passed. For seconds from now, write Banyan-Expiry.")),
        (duration_s, None) => Ok(duration_s),
    }
}

/// `Banyan-Expiry`, seconds.
fn duration_s(headers: &HeaderMap) -> Result<Option<u32>, Failure> {
    let parsed = single(headers, &BANYAN_EXPIRY)?.map(duration::parse_seconds);
    parsed
        .transpose()
        .map_err(|advice| Failure::header("Banyan-Expiry", format_args!("{advice}.")))
}

/// The default type that curl, wget and others send with every body. It does not describe the payload, so it is
/// ignored.
const FORM: &str = "application/x-www-form-urlencoded";

/// Returns `Content-Type` and each `Banyan-User-Property` as metadata. Properties are not decoded.
pub(crate) fn metadata(headers: &HeaderMap) -> Result<Metadata, Failure> {
    let mut builder = MetadataBuilder::new();
    if let Some(content_type) = single(headers, &CONTENT_TYPE)?
        && !media_type(content_type).eq_ignore_ascii_case(FORM)
    {
        builder.content_type(content_type);
    }
    with_user_properties(builder, headers)
}

/// Returns each `Banyan-User-Property` as metadata.
pub(crate) fn user_properties(headers: &HeaderMap) -> Result<Metadata, Failure> {
    with_user_properties(MetadataBuilder::new(), headers)
}

fn with_user_properties(mut builder: MetadataBuilder, headers: &HeaderMap) -> Result<Metadata, Failure> {
    for value in headers.get_all(BANYAN_USER_PROPERTY) {
        let text =
            std::str::from_utf8(value.as_bytes()).map_err(|_| Failure::header("Banyan-User-Property", "not UTF-8."))?;
        let (name, value) = text
            .split_once('=')
            .ok_or_else(|| Failure::header("Banyan-User-Property", "write NAME=VALUE."))?;
        builder.user_property(name.trim(), value.trim());
    }
    builder
        .build()
        .map_err(|error| Failure::header("Banyan-User-Property, Content-Type", error))
}

/// A media type without its parameters.
fn media_type(text: &str) -> &str {
    text.split(';').next().unwrap_or_default().trim()
}

/// Adds the headers that describe a record. Values that are not valid in a header (line ends in a user property) are
/// omitted; the record form contains everything.
pub(crate) fn describe(record: &TopicRecord, form: Form, headers: &mut HeaderMap) {
    let number = |number: u64| HeaderValue::from(number);
    headers.insert(ETAG, entity_tag(record.revision(), form));
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    headers.insert(BANYAN_REVISION, number(record.revision()));
    headers.insert(BANYAN_CREATED_REVISION, number(record.created_revision()));
    let time = |time_us: u64| HeaderValue::from_str(&timestamp::format_us(time_us)).ok();
    if let Some(value) = time(record.timestamp_us()) {
        headers.insert(BANYAN_TIMESTAMP, value);
    }
    if let Some(value) = record.expires_at_us().and_then(time) {
        headers.insert(BANYAN_EXPIRES, value);
    }
    if let Ok(value) = HeaderValue::from_bytes(record.publisher().as_bytes()) {
        headers.insert(BANYAN_PUBLISHER, value);
    }
    if let Some(Ok(value)) = record.user().map(|user| HeaderValue::from_bytes(user.as_bytes())) {
        headers.insert(BANYAN_USER, value);
    }
}

/// Adds the headers of responses with the plain payload: its type and the user properties. They also prevent browsers
/// from guessing the type and from running published content.
pub(crate) fn describe_payload(metadata: &Metadata, headers: &mut HeaderMap) {
    // Room for these and those that follow, so that the map does not grow in steps.
    headers.reserve(12);
    let content_type = metadata
        .content_type()
        .and_then(|text| HeaderValue::from_bytes(text.as_bytes()).ok());
    let fallback = if metadata.payload_format() == Some(1) {
        "text/plain; charset=utf-8"
    } else {
        "application/octet-stream"
    };
    headers.insert(CONTENT_TYPE, content_type.unwrap_or(HeaderValue::from_static(fallback)));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(
        CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("default-src 'none'; sandbox"),
    );
    for (name, value) in metadata
        .user_properties()
        .filter(|(name, _)| control::is_delivered(name))
    {
        if let Ok(value) = HeaderValue::from_bytes(format!("{name}={value}").as_bytes()) {
            headers.append(BANYAN_USER_PROPERTY, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: HeaderName, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        headers
    }

    #[test]
    fn times_and_properties() {
        assert_eq!(
            timestamp_us(&with(BANYAN_TIMESTAMP, "1.5"), 0).unwrap(),
            Some(1_500_000)
        );
        for wrong in ["yesterday", "-1", "100000000000000000000"] {
            assert!(timestamp_us(&with(BANYAN_TIMESTAMP, wrong), 0).is_err(), "{wrong}");
        }
        assert_eq!(expiry_s(&with(BANYAN_EXPIRY, "60"), 0).unwrap(), Some(60));
        assert!(expiry_s(&with(BANYAN_EXPIRY, "-1"), 0).is_err());
        let read = metadata(&with(BANYAN_USER_PROPERTY, "unit=°C=x")).unwrap();
        assert_eq!(read.user_property("unit"), Some("°C=x"));
        assert!(metadata(&with(BANYAN_USER_PROPERTY, "unit")).is_err());
    }

    #[test]
    fn a_type_that_nobody_chose_is_left_out() {
        for (sent, kept) in [
            ("application/x-www-form-urlencoded", None),
            ("Application/X-WWW-Form-Urlencoded; charset=UTF-8", None),
            (
                "application/json; charset=utf-8",
                Some("application/json; charset=utf-8"),
            ),
        ] {
            assert_eq!(
                metadata(&with(CONTENT_TYPE, sent)).unwrap().content_type(),
                kept,
                "{sent}"
            );
        }
    }
}
