use banyan_core::tenant::qualify;

use super::*;

fn lost(client_id: &str, host: u32) -> End {
    End {
        client_id: Some(client_id.to_owned()),
        user: None,
        address: Some((host.to_be_bytes(), 1).into()),
        node_id: 1,
        cause: Cause::Network,
        detail: String::new(),
        was_accepted: true,
    }
}

fn refused(client_id: &str, host: u32) -> End {
    End {
        cause: Cause::Refused,
        was_accepted: false,
        ..lost(client_id, host)
    }
}

fn journal_of(ends: impl IntoIterator<Item = End>) -> Journal {
    let mut journal = Journal::default();
    for (time_us, end) in (0..).zip(ends) {
        journal.add(end, time_us, Instant::now());
    }
    let indexed: usize = journal.by_client.values().map(Vec::len).sum();
    let attempts: usize = journal.attempts_by_address.values().map(BTreeSet::len).sum();
    assert_eq!(indexed, journal.entries.len());
    assert_eq!(
        attempts,
        journal.entries().filter(|entry| !entry.end.was_accepted).count()
    );
    assert!(journal.by_client.len() <= indexed && journal.attempts_by_address.len() <= attempts);
    journal
}

#[test]
fn repetitions_from_other_ports_are_one_entry() {
    let ends = (0..100).map(|port| End {
        address: Some(([10, 0, 0, port as u8 % 2], port).into()),
        ..lost("twin", 0)
    });
    let journal = journal_of(ends);
    let seen = |entry: &Entry| {
        (
            entry.end.address.unwrap().port(),
            entry.count,
            entry.first_us,
            entry.last_us,
        )
    };
    assert_eq!(
        Vec::from_iter(journal.entries().map(seen)),
        [(99, 50, 1, 99), (98, 50, 0, 98)]
    );
}

#[test]
fn fifty_thousand_clients_leave_the_latest() {
    let journal = journal_of((0..50_000).map(|number| lost(&number.to_string(), number)));
    assert!(journal.entries().map(|entry| entry.last_us).eq((30_000..50_000).rev()));
}

#[test]
fn one_client_cannot_displace_the_others() {
    let roaming = (0..50_000).map(|host| lost("roaming", host));
    let journal = journal_of([lost("quiet", 0)].into_iter().chain(roaming));
    assert!(
        journal
            .entries()
            .map(|entry| entry.last_us)
            .eq((49_993..=50_000).rev().chain([0]))
    );
}

#[test]
fn the_tenant_with_most_entries_loses_its_oldest() {
    let ends = |tenant, count| (0..count).map(move |number: u32| lost(&qualify(tenant, &number.to_string()), 0));
    let quiet = ends(Some("quiet"), 100).chain(ends(None, 100));
    let journal = journal_of(quiet.chain(ends(Some("busy"), 21_000)));
    let kept = (1_400..21_200).rev().chain((0..200).rev());
    assert!(journal.entries().map(|entry| entry.last_us).eq(kept));
}

#[test]
fn attempts_cannot_displace_the_end_of_a_device() {
    let of_one_address = (0..50_000).map(|number| refused(&format!("{number}{}", "ä".repeat(200)), 7));
    let under_its_name = (100..200).map(|host| refused("device", host));
    let journal = journal_of(
        [lost("device", 1)]
            .into_iter()
            .chain(of_one_address)
            .chain(under_its_name),
    );
    assert_eq!(journal.entries.len(), ATTEMPTS_PER_ADDRESS_MAX + ENTRIES_PER_CLIENT_MAX);
    assert_eq!(journal.entries().last().unwrap().end, lost("device", 1));
    assert!(
        journal
            .entries()
            .all(|entry| entry.end.client_id.as_ref().unwrap().len() <= TEXT_BYTES_MAX)
    );
}

#[test]
fn the_first_is_logged_at_once_and_repetitions_each_minute() {
    let (mut journal, start, end) = (Journal::default(), Instant::now(), lost("a", 1));
    let line = |count| Line {
        end: end.clone(),
        count,
    };
    assert_eq!(journal.add(end.clone(), 0, start), Some(line(1)));
    let closed = End {
        cause: Cause::Closed,
        ..end.clone()
    };
    for repeated in [&end, &closed, &end, &end] {
        assert_eq!(journal.add(repeated.clone(), 0, start), None);
    }
    assert_eq!(journal.take_lines(start + REPETITION_INTERVAL / 2).0, []);
    assert_eq!(journal.take_lines(start + REPETITION_INTERVAL).0, [line(3)]);
    assert_eq!(journal.take_lines(start + 9 * REPETITION_INTERVAL).0, []);
}

#[test]
fn lines_beyond_the_limit_of_a_second_follow_later() {
    let (mut journal, now) = (Journal::default(), Instant::now());
    let at_once = (0..250).filter_map(|host| journal.add(lost(&host.to_string(), host), 0, now));
    assert_eq!(at_once.count(), 100);
    assert_eq!([(); 3].map(|()| journal.take_lines(now).0.len()), [100, 50, 0]);
}

#[test]
fn each_end_has_a_line_or_is_counted() {
    let mut journal = journal_of((0..50_000).map(|number| lost(&number.to_string(), number)));
    let (lines, dropped_count) = journal.take_lines(Instant::now());
    let logged = LINES_PER_SECOND_MAX + lines.len();
    assert_eq!(logged + dropped_count as usize + journal.unlogged.len(), 50_000);
    assert_eq!(journal.take_lines(Instant::now()).1, 0);
}
