//! Tests for parsing user properties.

use bytes::Bytes;

use super::*;

fn asks(user_properties: &UserProperties) -> bool {
    is_on(Control::Annotate, user_properties, ControlNames::default())
}

fn subscribed(user_properties: &UserProperties) -> Result<SubscribeProperties, SubscribePropertiesError> {
    of_subscribe(user_properties, ControlNames::default())
}

fn pairs(user_properties: &[(&'static str, &'static str)]) -> UserProperties {
    user_properties
        .iter()
        .map(|(name, value)| (Bytes::from(*name), Bytes::from(*value)))
        .collect()
}

#[test]
fn annotations_require_the_exact_property() {
    assert!(asks(&pairs(&[("x", "y"), ("annotate", "on")])));
    assert!(!asks(&pairs(&[("annotate", "off"), ("Annotate", "on")])));
}

#[test]
fn subscribe_properties() {
    let found = subscribed(&pairs(&[
        ("since", "12"),
        ("marker", "on"),
        ("consistency", "local"),
        ("deliver", "latest"),
    ]));
    assert_eq!(
        found,
        Ok(SubscribeProperties {
            consistency_local: true,
            since: Some(12),
            marker: true,
            latest: true,
        })
    );
    assert_eq!(
        subscribed(&pairs(&[("since", "now")])),
        Err(SubscribePropertiesError::Since)
    );
    assert_eq!(
        subscribed(&pairs(&[("marker", "1")])),
        Err(SubscribePropertiesError::Marker)
    );
    assert_eq!(
        subscribed(&pairs(&[("consistency", "eventual")])),
        Err(SubscribePropertiesError::Consistency)
    );
    assert_eq!(
        subscribed(&pairs(&[("deliver", "oldest")])),
        Err(SubscribePropertiesError::Deliver)
    );
}
