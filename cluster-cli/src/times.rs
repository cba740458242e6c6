//! Lengths of time as arguments.

/// Parses `90s`, `15m`, `8h`, `30d`, or a plain number of seconds.
pub(crate) fn seconds(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|character: char| !character.is_ascii_digit());
    let factor = match &text[digits.len()..] {
        "" | "s" => Some(1),
        "m" => Some(60),
        "h" => Some(3_600),
        "d" => Some(86_400),
        _ => None,
    };
    let number = digits.parse::<u64>().ok().filter(|number| *number > 0);
    let seconds = number
        .zip(factor)
        .and_then(|(number, factor)| number.checked_mul(factor));
    seconds.ok_or_else(|| "write a time such as 90s, 15m, 8h or 30d".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        assert_eq!(
            ["90", "90s", "15m", "8h", "30d"].map(|text| seconds(text).unwrap()),
            [90, 90, 900, 28_800, 2_592_000]
        );
        for wrong in [
            "",
            "h",
            "0",
            "8 hours",
            "-1",
            "99999999999999999999",
            "9999999999999999999d",
        ] {
            assert!(seconds(wrong).is_err(), "{wrong}");
        }
    }
}
