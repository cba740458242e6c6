//! The characters for which a broker may end the connection: control characters and non-characters (§1.5.4). Mosquitto does.

use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_service::read::feeds::Message;

fn is_unwelcome(character: char) -> bool {
    character.is_control() || matches!(u32::from(character), 0xFDD0..=0xFDEF) || u32::from(character) & 0xFFFE == 0xFFFE
}

/// Whether the response topic has such a character. It is an address, so it cannot be changed. Banyan's topics never have one.
pub(super) fn spoils_response_topic(message: &Message) -> bool {
    let topic = message.metadata().response_topic();
    topic.is_some_and(|topic| topic.contains(is_unwelcome))
}

/// `metadata` with spaces for such characters in its content type and user properties; `None` if it has none.
pub(super) fn cleaned(metadata: &Metadata) -> Option<Metadata> {
    let of_user = metadata.user_properties().flat_map(<[&str; 2]>::from);
    of_user
        .chain(metadata.content_type())
        .find(|text| text.contains(is_unwelcome))?;
    let (mut builder, clean) = (MetadataBuilder::new(), |text: &str| text.replace(is_unwelcome, " "));
    if let Some(format) = metadata.payload_format() {
        builder.payload_format(format);
    }
    if let Some(text) = metadata.content_type() {
        builder.content_type(&clean(text));
    }
    if let Some(topic) = metadata.response_topic() {
        builder.response_topic(topic);
    }
    if let Some(data) = metadata.correlation_data() {
        builder.correlation_data(data);
    }
    for (name, value) in metadata.user_properties() {
        builder.user_property(&clean(name), &clean(value));
    }
    builder.build().ok()
}
