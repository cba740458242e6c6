//! Erasing earlier values.

use serde_json::json;

use super::{assert_refused, column, get, run, start, write};

#[test]
fn earlier_values_are_erased_any_number_of_times_and_later_ones_are_kept() {
    let cluster = start(1, &[]);
    for line in ["put plant/1 secret", "put plant/10 kept", "put plant/10 too"] {
        write(&cluster, line);
    }
    let then = write(&cluster, "delete plant/1") - 1;
    assert_refused(&cluster, "history erase plant/1/#", "--yes");
    assert_refused(&cluster, "history erase office/# --yes", "history set");
    run(&cluster, "history erase plant/1/# --yes");
    for number in 100..200 {
        let url = cluster.url(0, &format!("/v1/history?filter=plant/{number}"));
        assert_eq!(
            banyan_testing::http_client(None).delete(url).call().unwrap().status(),
            200
        );
    }
    write(&cluster, "put plant/1 new");
    write(&cluster, "put plant/1 newer");
    for path in [
        "/v1/history?filter=plant/%23",
        "/v1/changes?every=true&since=0&filter=plant/%23",
    ] {
        let mut payloads = column(&get(&cluster, 0, path), "payload");
        payloads.as_array_mut().unwrap().sort_by_key(ToString::to_string);
        assert_eq!(payloads, json!(["kept", "new", "newer", "too"]), "{path}");
    }
    let earlier = get(&cluster, 0, &format!("/v1/topics?filter=plant/%23&as_of={then}"));
    assert_eq!(column(&earlier, "topic"), json!(["plant/10"]));
}
