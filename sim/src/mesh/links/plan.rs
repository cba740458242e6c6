//! The variant of the scenario that a seed runs, and the hops that its links form.

use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::components::random::stream;
use crate::mesh::CLUSTERS;

/// The place of the broker that is not Banyan. The lower places are the clusters.
pub(super) const FAR: usize = CLUSTERS;

/// The use of a disk image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Imaging {
    /// There is none.
    None,
    /// Site 2 starts from the image of site 1, before the traffic.
    Cloned,
    /// All nodes of this cluster are put back to images from earlier in the run.
    RolledBack(usize),
}

/// The items that the sink of a site sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Sends {
    #[default]
    Messages,
    /// `--resend-values`.
    MessagesAndValues,
    /// `--state`.
    State,
}

/// The options of the sink and the source of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Options {
    pub(super) sends: Sends,
    pub(super) shares_client_id: bool,
    pub(super) skips_refused: bool,
    pub(super) is_v3: bool,
}

/// The variant of the scenario `links` that a seed runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinksPlan {
    /// The place to which the sites link: cluster 0, which is then the centre, or [`FAR`].
    pub(super) hub: usize,
    /// Whether each site has its own subtree at the hub. Otherwise all places have the same topics, in both directions.
    pub(super) has_prefixes: bool,
    /// By cluster.
    pub(super) options: [Options; CLUSTERS],
    /// The use of a disk image.
    pub imaging: Imaging,
    /// The nodes of each cluster.
    pub cluster_size: u64,
    /// Whether the disks of whole clusters become full.
    pub fills_disks: bool,
    /// Whether tombstones last only seconds, so that an outage can outlast them.
    pub drops_tombstones: bool,
}

/// One direction of a site's links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hop {
    pub(super) site: usize,
    /// Whether the sink serves it, and not the source.
    pub(super) is_up: bool,
    pub(super) from: usize,
    pub(super) to: usize,
    has_prefixes: bool,
}

impl LinksPlan {
    /// Draws the variant of `seed`. Every eighth seed has a centre, and links with default options.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        let random = &mut stream(seed, "links");
        let site = random.random_range(1..CLUSTERS);
        let (hub, imaging) = match seed % 8 {
            0 | 5 => (0, Imaging::None),
            1 | 3 => (FAR, Imaging::None),
            2 => (0, Imaging::Cloned),
            4 => (0, Imaging::RolledBack(site)),
            6 => (0, Imaging::RolledBack(0)),
            _ if random.random_bool(0.5) => (FAR, Imaging::Cloned),
            _ => (FAR, Imaging::RolledBack(site)),
        };
        let (is_plain, has_prefixes) = (seed.is_multiple_of(8), random.random_bool(0.6));
        let modes = [Sends::Messages, Sends::Messages, Sends::MessagesAndValues, Sends::State];
        let mut options = [(); CLUSTERS].map(|()| Options {
            sends: *modes.choose(random).expect("there are modes"),
            shares_client_id: random.random_bool(0.35),
            skips_refused: random.random_bool(0.5),
            // Without properties, a cluster refuses a source that would receive the messages of its sink.
            is_v3: random.random_bool(0.25) && has_prefixes,
        });
        if imaging == Imaging::Cloned {
            // The mode of a sink cannot be changed later.
            options[2].sends = options[1].sends;
        }
        // The nodes of a cloned cluster would reach their originals.
        let is_large = seed.is_multiple_of(16) || random.random_bool(0.2) && imaging != Imaging::Cloned;
        Self {
            hub,
            has_prefixes: has_prefixes && !seed.is_multiple_of(16),
            options: if is_plain { Default::default() } else { options },
            imaging,
            cluster_size: if is_large { 3 } else { 1 },
            fills_disks: random.random_bool(0.35),
            drops_tombstones: random.random_bool(0.3),
        }
    }

    /// One line for the trace.
    #[must_use]
    pub fn describe(&self) -> String {
        let sites = self.sites().map(|site| {
            let options = self.options[site];
            let flags = [
                (options.shares_client_id, " one-id"),
                (options.skips_refused, " skip-refused"),
                (options.is_v3, " 3.1.1"),
            ];
            let flags = String::from_iter(flags.iter().filter(|(is_set, _)| *is_set).map(|(_, name)| *name));
            format!("site {site}: {:?}{flags}", options.sends)
        });
        format!(
            "{}, {}, image: {:?}, {}",
            if self.hub == FAR { "another broker" } else { "a centre" },
            if self.has_prefixes { "prefixes" } else { "same topics" },
            self.imaging,
            Vec::from_iter(sites).join(", ")
        )
    }

    pub(super) fn sites(&self) -> std::ops::Range<usize> {
        usize::from(self.hub != FAR)..CLUSTERS
    }

    pub(super) fn hops(&self) -> impl Iterator<Item = Hop> {
        self.sites().flat_map(move |site| {
            [(true, site, self.hub), (false, self.hub, site)].map(|(is_up, from, to)| Hop {
                site,
                is_up,
                from,
                to,
                has_prefixes: self.has_prefixes,
            })
        })
    }

    /// The topics beneath which the device at `place` publishes.
    pub(super) fn roots(&self, place: usize) -> Vec<String> {
        match self.has_prefixes && place == self.hub {
            true => Vec::from_iter(self.sites().map(|site| format!("sites/{site}/cmnd/device{place}"))),
            false => vec![format!("tele/device{place}")],
        }
    }
}

impl Hop {
    /// The topic that `topic` has after this hop; `None` if the hop must not carry it.
    pub(super) fn rename(&self, topic: &str) -> Option<String> {
        let (site, is_own) = (self.site, topic.starts_with(&format!("tele/device{}/", self.site)));
        match (self.is_up, self.has_prefixes) {
            (true, true) => is_own.then(|| format!("sites/{site}/{topic}")),
            (false, true) => Some(format!("cmnd/{}", topic.strip_prefix(&format!("sites/{site}/cmnd/"))?)),
            (is_up, false) => (topic.starts_with("tele/") && is_own == is_up).then(|| topic.to_owned()),
        }
    }
}

impl std::fmt::Display for Hop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = if self.is_up { "sink" } else { "source" };
        write!(f, "the {kind} of site {}", self.site)
    }
}
