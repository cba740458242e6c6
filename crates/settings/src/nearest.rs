//! Suggestions for misspelt names ("did you mean").

/// The candidate closest to `name`, if at most a third of its letters differ.
pub(crate) fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let simplified = name.to_lowercase().replace(['-', '.', ' '], "_");
    candidates
        .map(|candidate| (strsim::levenshtein(&simplified, candidate), candidate))
        .filter(|(distance, candidate)| *distance <= (candidate.len() / 3).max(1))
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_misspellings_and_other_spellings() {
        let names = ["data_dir", "mqtt", "mqtts", "log_filter"];
        assert_eq!(nearest("datadir", names.into_iter()), Some("data_dir"));
        assert_eq!(nearest("Data-Dir", names.into_iter()), Some("data_dir"));
        assert_eq!(nearest("mqt", names.into_iter()), Some("mqtt"));
        assert_eq!(nearest("colour", names.into_iter()), None);
    }
}
