//! The header `Banyan-Timestamp`.

use super::support::Endpoint;

/// Seconds, milliseconds, microseconds or nanoseconds: the unit is inferred from the magnitude.
#[test]
fn timestamp_unit_is_inferred_from_magnitude() {
    let node = Endpoint::in_memory();
    for (at, timestamp) in ["1700000000", "1700000000000", "1700000000000000", "1700000000000000000"]
        .iter()
        .enumerate()
    {
        let topic = format!("/v1/topics/t/{at}");
        let put = node.call("PUT", &topic, &[("Banyan-Timestamp", timestamp)], b"x");
        assert_eq!(put.status, 201, "{timestamp}: {put:?}");
        assert_eq!(
            node.get(&topic).header("banyan-timestamp"),
            Some("1700000000"),
            "{timestamp}"
        );
    }
    let put = |timestamp| node.call("PUT", "/v1/topics/t", &[("Banyan-Timestamp", timestamp)], b"x");
    let detail = put("yesterday").is_problem(400, "invalid-header");
    assert!(detail.contains("1490347944.893743"), "{detail}");
}
