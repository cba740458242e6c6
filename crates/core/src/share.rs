//! The rule for a limit that all [parties](crate::security::Credential::party) share, where nothing that is held can be taken away.

/// Whether a party that holds `own` of `all` may take more. Up to `max`, every party may. A reserve of half as much follows, from which
/// a party may take only while it holds less than what is left of the reserve.
#[must_use]
pub const fn has_room(own: u64, all: u64, max: u64) -> bool {
    all < max || own + all < max + max / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_greedy_party_leaves_half_of_the_reserve() {
        let mut all = 0;
        let taken = [(); 4].map(|()| {
            let own = (0..).find(|own| !has_room(*own, all + own, 64)).unwrap();
            all += own;
            own
        });
        assert_eq!(taken, [64, 16, 8, 4]);
    }
}
