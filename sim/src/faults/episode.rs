//! The interface of faults: they begin, last, and end.

use rand::RngExt;
use rand::rngs::StdRng;

use super::damage_budget::DamageBudget;
use super::plan::Class;
use crate::cluster::Cluster;
use crate::history::Time;
use crate::trace::event::Event;

/// The parts of a run that a fault may read and change.
pub struct World<'a> {
    /// The cluster.
    pub cluster: &'a mut Cluster,
    /// Randomness of this fault class.
    pub random: &'a mut StdRng,
    /// The permanent damage.
    pub damage_budget: &'a mut DamageBudget,
}

/// One fault class in a run.
pub trait Fault {
    /// The class.
    fn class(&self) -> Class;
    /// Advances the fault; called at each step.
    fn tick(&mut self, cluster: &mut Cluster, damage_budget: &mut DamageBudget);
    /// Ends the fault for good.
    fn heal(&mut self, cluster: &mut Cluster, damage_budget: &mut DamageBudget);
    /// Number of occurrences.
    fn injected(&self) -> u64;
}

/// A recurring fault.
pub trait Episode {
    /// State that [`end`](Self::end) must undo.
    type Active;

    /// Minimum and maximum time from the end of one episode to the next, seconds.
    fn gap_s(&self) -> (f64, f64);

    /// Minimum and maximum duration, seconds.
    fn length_s(&self) -> (f64, f64);

    /// Begins an episode; `None` if it cannot affect anything at the moment.
    fn begin(&mut self, world: &mut World<'_>) -> Option<Self::Active>;

    /// The nodes that it affects directly. Effects on links and processes are recorded there.
    fn struck(&self, _active: &Self::Active) -> Vec<u64> {
        Vec::new()
    }

    /// Undoes an episode.
    fn end(&mut self, world: &mut World<'_>, active: Self::Active);
}

/// Repeats an [`Episode`].
pub struct Episodes<E: Episode> {
    class: Class,
    episode: E,
    random: StdRng,
    next: Option<Time>,
    active: Option<(Time, E::Active)>,
    injected: u64,
}

impl<E: Episode + 'static> Episodes<E> {
    /// Creates the fault that repeats `episode`.
    #[must_use]
    pub fn start(class: Class, random: StdRng, episode: E) -> Option<Box<dyn Fault>> {
        Some(Box::new(Self {
            class,
            episode,
            random,
            next: None,
            active: None,
            injected: 0,
        }))
    }

    fn draw_us(&mut self, (min_s, max_s): (f64, f64)) -> u64 {
        (self.random.random_range(min_s..=max_s) * 1e6) as u64
    }
}

impl<E: Episode> Fault for Episodes<E>
where
    E: 'static,
{
    fn class(&self) -> Class {
        self.class
    }

    fn tick(&mut self, cluster: &mut Cluster, damage_budget: &mut DamageBudget) {
        let now = cluster.now();
        if self.active.as_ref().is_some_and(|(until, _)| now >= *until)
            && let Some((_, active)) = self.active.take()
        {
            let random = &mut self.random;
            cluster.mark(Event::Over { class: self.class });
            self.episode.end(
                &mut World {
                    cluster,
                    random,
                    damage_budget,
                },
                active,
            );
        }
        let Some(next) = self.next else {
            // The first episode begins earlier, so that short runs contain one too.
            let (min_s, max_s) = self.episode.gap_s();
            let first = self.draw_us((min_s / 4.0, max_s / 2.0));
            self.next = Some(now + first);
            return;
        };
        if self.active.is_some() || now < next {
            return;
        }
        let said = cluster.trace().len();
        let random = &mut self.random;
        let begun = self.episode.begin(&mut World {
            cluster,
            random,
            damage_budget,
        });
        let length = self.draw_us(self.episode.length_s());
        let gap = self.draw_us(self.episode.gap_s());
        if let Some(active) = begun {
            cluster.mark(Event::Strikes {
                class: self.class,
                nodes: self.episode.struck(&active),
                text: cluster.trace().said_since(said),
            });
            self.injected += 1;
            self.active = Some((now + length, active));
        }
        self.next = Some(now + length + gap);
    }

    fn heal(&mut self, cluster: &mut Cluster, damage_budget: &mut DamageBudget) {
        if let Some((_, active)) = self.active.take() {
            cluster.mark(Event::Over { class: self.class });
            let random = &mut self.random;
            self.episode.end(
                &mut World {
                    cluster,
                    random,
                    damage_budget,
                },
                active,
            );
        }
    }

    fn injected(&self) -> u64 {
        self.injected
    }
}
