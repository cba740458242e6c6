//! The detail of the alarm `damaged`: what becomes of the node, and then the cause.
//!
//! A damaged node answers no status request, so it announces this text. While it waits, it repeats the announcement.

use std::time::Duration;

use tokio::time::Instant;

/// A node that waits announces that at this interval.
pub const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// An announcement that the node is at work is not believed for longer.
const BELIEVED: Duration = Duration::from_secs(6);
/// Longest text that is kept.
const CHARACTERS_MAX: usize = 800;
const STOPPED: &str = "it has stopped for good";
const CAUSE: &str = "; cause: ";

/// What becomes of a damaged node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outlook<'a> {
    /// It restarts, and then decides.
    Restarts,
    /// It waits for the other members. The text has the obstacle and its remedy.
    Waits(&'a str),
    /// It gives up its id.
    Rejoins,
    /// It exits. The text has the remedy.
    Stops(&'a str),
}

impl Outlook<'_> {
    /// The remedy for a node that cannot repair itself, because it has no list of nodes.
    pub const REPLACE: Outlook<'static> =
        Outlook::Stops("move its data directory aside, and replace it with `banyanctl member add --replace ID`");

    /// The announcement of a node whose damage is `cause`.
    #[must_use]
    pub fn with_cause(self, cause: &str) -> String {
        format!("{self}{CAUSE}{cause}")
    }
}

impl std::fmt::Display for Outlook<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Restarts => write!(f, "it restarts to repair itself"),
            Self::Waits(obstacle) => write!(
                f,
                "it waits for a quorum of the other members, to take a fresh copy: {obstacle}"
            ),
            Self::Rejoins => write!(f, "it joins again under a new id, to take a fresh copy"),
            Self::Stops(remedy) => write!(f, "{STOPPED}: {remedy}"),
        }
    }
}

/// The latest news of a damaged member.
#[derive(Debug)]
pub(crate) struct Announcement {
    text: String,
    at: Instant,
}

impl Announcement {
    pub(crate) fn new(text: &str) -> Self {
        Self {
            text: text.chars().take(CHARACTERS_MAX).collect(),
            at: Instant::now(),
        }
    }

    /// Records that node `successor` is taking the member's place.
    pub(crate) fn replace_by(&mut self, successor: u64) {
        let cause = self.text.split_once(CAUSE).map_or(&*self.text, |(_, cause)| cause);
        *self = Self::new(&format!(
            "node {successor} replaces it, and takes a fresh copy{CAUSE}{cause}"
        ));
    }

    pub(crate) fn detail(&self) -> String {
        let silent = self.at.elapsed();
        // Versions before 0.6 announce only the cause.
        match self.text.split_once(CAUSE) {
            Some((outlook, cause)) if silent >= BELIEVED && !outlook.starts_with(STOPPED) => format!(
                "its repair has been silent for {} s: read its log, and start it if it has exited{CAUSE}{cause}",
                silent.as_secs()
            ),
            _ => self.text.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_news_of_a_stop_stays_true() {
        let texts = [
            Outlook::Waits("start a:1").with_cause("bit"),
            Outlook::REPLACE.with_cause("bit"),
            "bit".to_owned(),
        ];
        let mut announcements = texts.each_ref().map(|text| Announcement::new(text));
        assert_eq!(announcements.each_ref().map(Announcement::detail), texts);
        tokio::time::advance(BELIEVED).await;
        let details = announcements.each_ref().map(Announcement::detail);
        assert!(details[0].starts_with("its repair has been silent for 6 s") && details[0].ends_with("bit"));
        assert_eq!(details[1..], texts[1..]);
        for announcement in &mut announcements {
            announcement.replace_by(4);
            assert_eq!(
                announcement.detail(),
                "node 4 replaces it, and takes a fresh copy; cause: bit"
            );
        }
    }
}
