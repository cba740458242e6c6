//! Keys of topics.
//!
//! ```text
//! 0x10, stored topic
//! ```
//!
//! The *stored topic* is the UTF-8 of the name with every `/` as 0x00. U+0000 never occurs in a name [MQTT-4.7.3-2], so
//! this is reversible. Because 0x00 is the lowest byte, a topic sorts directly before its descendants, and the subtree
//! of `a` is the range `a 0x00 .. a 0x01`. With an unchanged `/`, `a!` and `a-b` would sort between `a` and `a/b`.
//! Bytes 0x01 to 0x1F never occur in a name either, so `a 0x01` is above all of `a`'s descendants and equals no topic.
//!
//! The resulting *key order* of topics is: level by level, each by its bytes, a topic before its descendants.

use bytes::{BufMut, Bytes, BytesMut};

use super::KeyKind;
use super::buffer::shared_buffer;
use crate::topic::TopicName;

/// Separates the levels of a stored topic; has no other use.
pub const STORED_SEPARATOR: u8 = 0x00;

/// Appended to a stored topic: above the topic and all its descendants, below everything that follows them.
pub const STORED_SUBTREE_END: u8 = 0x01;

/// Appends the stored form of `topic`: as many bytes as the name has.
pub fn put_stored_topic(topic: &TopicName, out: &mut impl BufMut) {
    put_stored(topic.as_bytes(), out);
}

/// Appends `text`, part of a topic name, in stored form.
pub(super) fn put_stored(text: &[u8], out: &mut impl BufMut) {
    text.iter().for_each(|byte| out.put_u8(stored_byte(*byte)));
}

/// The stored form of `topic`, as contained in the values of indexes.
pub fn stored_topic(topic: &TopicName) -> Bytes {
    let mut stored = BytesMut::with_capacity(topic.len());
    put_stored_topic(topic, &mut stored);
    stored.freeze()
}

/// The topic of a stored form; `None` if the bytes are invalid.
pub fn topic_of_stored(stored: &[u8]) -> Option<TopicName> {
    // An unchanged `/` would be a second stored form of the same topic.
    if stored.contains(&b'/') {
        return None;
    }
    let text: Vec<u8> = stored
        .iter()
        .map(|byte| if *byte == STORED_SEPARATOR { b'/' } else { *byte })
        .collect();
    TopicName::from_utf8(Bytes::from(text)).ok()
}

/// Key of the record of `topic`: `1 + topic.len()` bytes.
pub fn topic_key(topic: &TopicName) -> Bytes {
    key_of_kind(KeyKind::Topic, topic)
}

/// Appends the [key](topic_key) of the topic with the name `text`.
pub fn put_topic_key(text: &[u8], out: &mut Vec<u8>) {
    out.push(KeyKind::Topic as u8);
    out.extend(text.iter().copied().map(stored_byte));
}

const fn stored_byte(of_name: u8) -> u8 {
    if of_name == b'/' { STORED_SEPARATOR } else { of_name }
}

/// `kind` and the stored form of `topic`.
pub(super) fn key_of_kind(kind: KeyKind, topic: &TopicName) -> Bytes {
    let fill = |key: &mut [u8]| {
        key[0] = kind as u8;
        for (stored, byte) in key[1..].iter_mut().zip(topic.as_bytes().iter()) {
            *stored = stored_byte(*byte);
        }
    };
    shared_buffer(1 + topic.len(), fill, &[])
}

/// The key of a definition for the subtree at `root`.
pub(super) fn key_of_root(kind: KeyKind, root: &str) -> Bytes {
    key_of_kind(kind, &TopicName::parse(root).expect("a root is a topic"))
}

/// The topic whose record has this key; `None` if it is not the key of a topic.
pub fn topic_of_key(key: &Bytes) -> Option<TopicName> {
    match key.split_first() {
        Some((kind, stored)) if *kind == KeyKind::Topic as u8 => topic_of_stored(stored),
        _ => None,
    }
}

/// The bounds `lower <= key < upper` of `topic` and everything beneath it.
pub fn subtree_range(topic: &TopicName) -> (Bytes, Bytes) {
    let lower = topic_key(topic);
    let mut upper = BytesMut::with_capacity(lower.len() + 1);
    upper.put_slice(&lower);
    upper.put_u8(STORED_SUBTREE_END);
    (lower, upper.freeze())
}

/// The bound above a branch: above every topic whose first `levels` levels, at least one, are those of `topic`.
pub fn branch_end(topic: &TopicName, levels: usize) -> Bytes {
    Bytes::from([branch_key(&topic_key(topic), levels), &[STORED_SUBTREE_END]].concat())
}

/// The part of a topic's `key` that has its first `levels` levels, at least one.
pub(super) fn branch_key(key: &[u8], levels: usize) -> &[u8] {
    let mut separators = (1..key.len()).filter(|at| key[*at] == STORED_SEPARATOR);
    &key[..separators.nth(levels.saturating_sub(1)).unwrap_or(key.len())]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::topic::testing::topic_text;

    fn name(text: &str) -> TopicName {
        TopicName::parse(text).unwrap()
    }

    #[test]
    fn the_format_is_fixed() {
        assert_eq!(topic_key(&name("a/b//c"))[..], *b"\x10a\0b\0\0c");
        assert_eq!(stored_topic(&name("/"))[..], *b"\0");
        let (lower, upper) = subtree_range(&name("a/b"));
        assert_eq!((&lower[..], &upper[..]), (&b"\x10a\0b"[..], &b"\x10a\0b\x01"[..]));
    }

    #[test]
    fn a_branch_ends_above_its_topics() {
        for (topic, levels, end) in [
            ("a/b/c", 1, &b"\x10a\x01"[..]),
            ("a/b/c", 2, b"\x10a\0b\x01"),
            ("a/b/c", 3, b"\x10a\0b\0c\x01"),
            ("/a", 1, b"\x10\x01"),
            ("a//b", 2, b"\x10a\0\x01"),
        ] {
            assert_eq!(branch_end(&name(topic), levels)[..], *end, "{topic} {levels}");
        }
    }

    #[test]
    fn other_bytes_are_no_topic() {
        for key in [
            &b""[..],
            b"\x10",
            b"\x11a",
            b"a",
            b"\x10a/b",
            b"\x10a+",
            b"\x10\xFF",
            b"\x10a\x01",
        ] {
            assert_eq!(topic_of_key(&Bytes::copy_from_slice(key)), None, "{key:?}");
        }
    }

    #[test]
    fn key_order_goes_level_by_level() {
        let sorted = [
            "", "/", "/a", "!", "a", "a/", "a//", "a/!", "a/b", "a/b/c", "a/b!", "a!", "a!/b", "a0", "ab",
        ];
        for pair in sorted[1..].windows(2) {
            assert!(topic_key(&name(pair[0])) < topic_key(&name(pair[1])), "{pair:?}");
        }
    }

    proptest! {
        #[test]
        fn keys_return_to_their_topic(text in topic_text()) {
            let topic = name(&text);
            prop_assert_eq!(topic_of_key(&topic_key(&topic)), Some(topic.clone()));
            prop_assert_eq!(topic_of_stored(&stored_topic(&topic)), Some(topic));
        }

        #[test]
        fn key_order_is_the_order_of_the_levels(one in topic_text(), other in topic_text()) {
            let by_key = topic_key(&name(&one)).cmp(&topic_key(&name(&other)));
            prop_assert_eq!(by_key, one.split('/').cmp(other.split('/')));
        }

        #[test]
        fn a_subtree_is_one_range(root in topic_text(), topic in topic_text()) {
            let (lower, upper) = subtree_range(&name(&root));
            let key = topic_key(&name(&topic));
            let below = topic == root || topic.starts_with(&format!("{root}/"));
            prop_assert_eq!(lower <= key && key < upper, below);
        }

        #[test]
        fn arbitrary_keys_are_read_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..32)) {
            let key = Bytes::from([&[KeyKind::Topic as u8], &bytes[..]].concat());
            if let Some(topic) = topic_of_key(&key) {
                prop_assert_eq!(topic_key(&topic), key);
            }
        }
    }
}
