//! Tests for parsing user properties.

use bytes::Bytes;

use super::*;

fn asks(user_properties: &UserProperties) -> bool {
    is_on(Control::Annotate, user_properties)
}

fn subscribed(user_properties: &UserProperties) -> Result<SubscribeProperties, SubscribePropertiesError> {
    of_subscribe(user_properties)
}

fn pairs(user_properties: &[(&'static str, &'static str)]) -> UserProperties {
    user_properties
        .iter()
        .map(|(name, value)| (Bytes::from(*name), Bytes::from(*value)))
        .collect()
}

#[test]
fn annotations_require_the_exact_property() {
    assert!(asks(&pairs(&[("x", "y"), ("banyan-annotate", "on")])));
    assert!(!asks(&pairs(&[("banyan-annotate", "off"), ("annotate", "on")])));
}

#[test]
fn subscribe_properties() {
    let found = subscribed(&pairs(&[
        ("banyan-since", "12"),
        ("banyan-marker", "on"),
        ("banyan-consistency", "local"),
        ("banyan-deliver", "latest"),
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
        subscribed(&pairs(&[("banyan-since", "now")])),
        Err(SubscribePropertiesError::Since)
    );
    assert_eq!(
        subscribed(&pairs(&[("banyan-marker", "1")])),
        Err(SubscribePropertiesError::Marker)
    );
    assert_eq!(
        subscribed(&pairs(&[("banyan-consistency", "eventual")])),
        Err(SubscribePropertiesError::Consistency)
    );
    assert_eq!(
        subscribed(&pairs(&[("banyan-deliver", "oldest")])),
        Err(SubscribePropertiesError::Deliver)
    );
}
