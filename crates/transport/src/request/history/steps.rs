//! The parameters that divide earlier values into steps, and the zone in which their dates are read.

use std::num::{NonZeroU16, NonZeroU32};
use std::ops::Range;

use banyan_api::duration::{parse_offset_s, parse_seconds};
use banyan_core::limits::TOPIC_LEVELS_MAX;
use banyan_document::{Measure, Path};
use banyan_service::read::past::Steps;
use banyan_steps::{Calendar, Length, Zone};

use crate::request::failure::Failure;
use crate::request::query::Query;

const STEP_ADVICE: &str = "write seconds, a duration such as 15m, 1d or 1w, months such as 1mo or 1y, or `all`";

/// The parameter `zone`.
pub(super) fn zone(query: &Query) -> Result<Option<Zone>, Failure> {
    query.parsed("zone", |name| {
        // A `+` arrives as a space unless it is encoded.
        Zone::named(&name.replace(' ', "+")).ok_or("write the IANA name of a time zone, such as Europe/Berlin")
    })
}

/// The parameters `from` and `to`. In a `zone`, their dates need no offset.
pub(super) fn times(query: &Query, zone: Option<&Zone>, now_us: u64) -> Result<Range<u64>, Failure> {
    let time = |name| {
        let in_zone = |zone: &Zone| zone.parse(query.get(name).filter(|text| text.contains('-'))?);
        match zone.and_then(in_zone) {
            Some(time_us) => Ok(Some(time_us)),
            None if in_zone(&Zone::UTC).is_some() => Err(Failure::parameter(
                name,
                "has no offset; give a `zone` such as Europe/Berlin, or write the date as in 2026-12-01T08:00Z.",
            )),
            None => query.time(name, now_us),
        }
    };
    let times = time("from")?.unwrap_or(0)..time("to")?.unwrap_or(u64::MAX);
    if times.start > times.end {
        let advice = "is later than `to`; for the latest first, write order=desc.";
        return Err(Failure::parameter("from", advice));
    }
    Ok(times)
}

/// `None` without `step_s`.
pub(super) fn steps(
    query: &Query,
    zone: Option<Zone>,
    times: Range<u64>,
    now_us: u64,
) -> Result<Option<Steps>, Failure> {
    let Some(length) = query.parsed("step_s", parse_length)? else {
        return match ["path", "step_offset_s", "group_by"]
            .into_iter()
            .find(|name| query.get(name).is_some())
        {
            Some(name) => Err(Failure::parameter(name, "can only be used with step_s.")),
            None => Ok(None),
        };
    };
    let offset_s = query.parsed("step_offset_s", |text| parse_offset_s(text.trim_start()))?;
    let has_zone = zone.is_some();
    let of_from = || Zone::of_date(&query.get("from")?.replace(' ', "+"));
    let zone = zone.or_else(of_from).unwrap_or(Zone::UTC);
    let calendar = match (length, offset_s) {
        (Some(Length::Seconds(length_s)), Some(offset_s)) if !has_zone => Calendar::shifted(length_s, offset_s),
        (_, Some(_)) => {
            let advice = "cannot be combined with a zone, with months or with `all`; omit it.";
            return Err(Failure::parameter("step_offset_s", advice));
        }
        (Some(length), None) => Calendar::new(length, zone),
        (None, None) if query.get("from").and(query.get("to")).is_some() => Calendar::whole(times, zone),
        (None, None) => return Err(Failure::parameter("step_s", "`all` needs both `from` and `to`.")),
    };
    let measure = Measure::parse(query.get("path").unwrap_or("$"));
    Ok(Some(Steps {
        calendar,
        measure: measure.map_err(|advice| Failure::parameter("path", advice))?,
        group_by: query.parsed("group_by", parse_levels)?.unwrap_or_default(),
        now_us,
    }))
}

/// `None` stands for `all`.
fn parse_length(text: &str) -> Result<Option<Length>, &'static str> {
    let months = |unit: &str, factor| {
        let count: u16 = text.strip_suffix(unit)?.parse().ok()?;
        NonZeroU16::new(count.checked_mul(factor)?).map(Length::Months)
    };
    let seconds = || NonZeroU32::new(parse_seconds(text).ok()?).map(Length::Seconds);
    match text {
        "all" => Ok(None),
        _ => (months("mo", 1).or_else(|| months("y", 12)).or_else(seconds))
            .map(Some)
            .ok_or(STEP_ADVICE),
    }
}

fn parse_levels(text: &str) -> Result<Vec<i64>, &'static str> {
    let levels = text
        .split(',')
        .map(|level| Path::parse(level.trim()).ok()?.topic_level());
    (levels.collect::<Option<Vec<_>>>())
        .filter(|levels| levels.len() <= TOPIC_LEVELS_MAX)
        .ok_or("write levels of the topic, such as topic[1] or topic[1],topic[2]")
}
