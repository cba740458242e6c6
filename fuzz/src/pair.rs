//! Inputs that consist of two texts.

/// No UTF-8 text contains this byte.
const SEPARATOR: u8 = 0xFE;

/// The two parts of `data`; the second is empty if there is no separator.
pub(crate) fn split(data: &[u8]) -> [&[u8]; 2] {
    let mut parts = data.splitn(2, |byte| *byte == SEPARATOR);
    std::array::from_fn(|_| parts.next().unwrap_or_default())
}

/// An input for each combination of a first and a second text.
pub(crate) fn combine(firsts: &[&str], seconds: &[&str]) -> Vec<Vec<u8>> {
    let join = |first: &str, second: &str| [first.as_bytes(), second.as_bytes()].join(&SEPARATOR);
    firsts
        .iter()
        .flat_map(|first| seconds.iter().map(move |second| join(first, second)))
        .collect()
}
