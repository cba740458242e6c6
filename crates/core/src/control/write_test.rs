//! Tests for the user properties of writes.

use super::*;
use crate::metadata::MetadataBuilder;

fn metadata(user_properties: &[(&str, &str)]) -> Metadata {
    let mut builder = MetadataBuilder::new();
    for (name, value) in user_properties {
        builder.user_property(name, value);
    }
    builder.build().unwrap()
}

const NOW_US: u64 = 1_800_000_000_000_000;

fn written(user_properties: &[(&str, &str)]) -> WriteProperties {
    of_write(&metadata(user_properties), ControlNames::default(), || NOW_US).unwrap()
}

fn refused(user_properties: &[(&str, &str)]) -> ControlError {
    of_write(&metadata(user_properties), ControlNames::default(), || NOW_US).unwrap_err()
}

#[test]
fn a_timestamp_is_kept_and_forwarded() {
    let properties = [("timestamp", "1490347944.893743"), ("unit", "C")];
    let expected = WriteProperties {
        timestamp_us: Some(1_490_347_944_893_743),
        condition: Condition::None,
        never_expires: false,
        metadata: metadata(&properties),
    };
    assert_eq!(written(&properties), expected);
}

#[test]
fn non_numeric_timestamp_is_an_ordinary_property() {
    let properties = [("timestamp", "yesterday")];
    assert_eq!(written(&properties).timestamp_us, None);
    assert_eq!(written(&properties).metadata, metadata(&properties));
    assert_eq!(
        written(&[
            ("timestamp", "soon"),
            ("timestamp", "1800000005"),
            ("timestamp", "1800000000")
        ])
        .timestamp_us,
        Some(NOW_US + 5_000_000)
    );
}

#[test]
fn an_implausible_time_counts_as_none_only_under_the_short_name() {
    for time in ["-1", "0", "12.5", "946684812", "1800000005.1", "100000000000000000000"] {
        assert_eq!(written(&[("timestamp", time)]).timestamp_us, None, "{time}");
    }
    assert_eq!(written(&[("banyan-timestamp", "2")]).timestamp_us, Some(2_000_000));
}

#[test]
fn timestamp_out_of_range_is_refused() {
    assert!(
        refused(&[("banyan-timestamp", "-1")])
            .to_string()
            .starts_with("timestamp-invalid: before 1970")
    );
    assert!(
        refused(&[("banyan-timestamp", "100000000000000000000")])
            .to_string()
            .starts_with("timestamp-ahead: ")
    );
}

#[test]
fn conditions_are_removed_from_metadata() {
    for (name, value, condition) in [
        ("banyan-if-revision", "7", Condition::Revision(7)),
        ("banyan-if-revision", "0", Condition::Absent),
        ("banyan-if-absent", "", Condition::Absent),
        ("banyan-if-absent", "on", Condition::Absent),
        ("banyan-if-present", "true", Condition::Present),
    ] {
        let found = written(&[("a", "1"), (name, value), ("b", "2")]);
        assert_eq!(
            (found.condition, found.metadata),
            (condition, metadata(&[("a", "1"), ("b", "2")])),
            "{name}={value}"
        );
    }
}

#[test]
fn other_metadata_survives_the_removal_of_a_condition() {
    let mut builder = MetadataBuilder::new();
    builder
        .payload_format(1)
        .content_type("text/plain")
        .response_topic("reply")
        .correlation_data(b"\0\x01");
    let kept = builder.build().unwrap();
    let found = of_write(
        builder
            .user_property("banyan-if-present", "on")
            .build()
            .as_ref()
            .unwrap(),
        ControlNames::default(),
        || NOW_US,
    )
    .unwrap();
    assert_eq!((found.condition, found.metadata), (Condition::Present, kept));
}

#[test]
fn compatible_conditions_are_combined() {
    assert_eq!(
        written(&[("banyan-if-revision", "0"), ("banyan-if-absent", "on")]).condition,
        Condition::Absent
    );
    assert_eq!(
        written(&[("banyan-if-present", "on"), ("banyan-if-revision", "5")]).condition,
        Condition::Revision(5)
    );
    assert_eq!(
        written(&[("banyan-if-revision", "5"), ("banyan-if-revision", "05")]).condition,
        Condition::Revision(5)
    );
}

#[test]
fn conditions_that_contradict_are_refused() {
    for contradiction in [
        [("banyan-if-absent", "on"), ("banyan-if-present", "on")],
        [("banyan-if-revision", "5"), ("banyan-if-absent", "on")],
        [("banyan-if-revision", "0"), ("banyan-if-present", "on")],
        [("banyan-if-revision", "5"), ("banyan-if-revision", "6")],
    ] {
        assert_eq!(refused(&contradiction), ControlError::Contradiction);
    }
}

#[test]
fn malformed_conditions_are_refused() {
    for value in ["", "-1", "+1", " 1", "1.0", "x", "99999999999999999999"] {
        assert_eq!(
            refused(&[("banyan-if-revision", value)]),
            ControlError::IfRevision,
            "{value:?}"
        );
    }
    assert_eq!(
        refused(&[("banyan-if-absent", "false")]),
        ControlError::Flag("if-absent")
    );
    assert_eq!(
        refused(&[("banyan-if-present", "off")]),
        ControlError::Flag("if-present")
    );
}

#[test]
fn a_condition_without_the_prefix_is_refused_unless_it_is_listed() {
    for control in [Control::IfRevision, Control::IfAbsent, Control::IfPresent] {
        let properties = [(control.name(), "1")];
        assert_eq!(refused(&properties), ControlError::BareCondition(control.name()));
        let listed = of_write(&metadata(&properties), ControlNames::default().leaving(control), || {
            NOW_US
        })
        .unwrap();
        assert_eq!(
            (listed.condition, listed.metadata),
            (Condition::None, metadata(&properties))
        );
    }
}
