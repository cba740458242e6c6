//! Random meshes of three clusters with wrong clocks, and pages that roam.

use proptest::prelude::*;

use super::*;
use crate::command::Put;

#[derive(Debug, Clone, Copy)]
enum Step {
    Put {
        expires: bool,
        is_read: bool,
    },
    Delete,
    Edit {
        deletes: bool,
    },
    /// The cluster pulls from the one so many places further.
    Link(usize),
    /// The page with this index syncs with the cluster.
    Visit(usize),
}

fn steps() -> impl Strategy<Value = Vec<(usize, Step)>> {
    let step = prop_oneof![
        10 => (prop::bool::weighted(0.1), any::<bool>()).prop_map(|(expires, is_read)| Step::Put { expires, is_read }),
        1 => Just(Step::Delete),
        3 => prop::bool::weighted(0.1).prop_map(|deletes| Step::Edit { deletes }),
        6 => (1..3_usize).prop_map(Step::Link),
        4 => (0..3_usize).prop_map(Step::Visit),
    ];
    prop::collection::vec((0..3_usize, step), 30..70)
}

struct Mesh {
    clusters: [Harness; 3],
    pages: [Page; 3],
}

impl Mesh {
    /// Returns the number of revisions that were sent.
    fn take(&mut self, at: usize, step: Step, payload: &str) -> usize {
        let cluster = &mut self.clusters[at];
        match step {
            Step::Put { expires, is_read } => {
                cluster.batch(&[Put {
                    expiry_s: expires.then_some(9),
                    ..put(LAMP, payload)
                }
                .into()]);
                cluster.revise(is_read.then_some(LAMP).as_slice());
            }
            Step::Delete => drop(cluster.batch(&[delete(LAMP).into()])),
            Step::Edit { deletes } => drop(self.pages[at].edit(if deletes { "" } else { payload })),
            Step::Visit(page) => return cluster.pull(&mut self.pages[page]) + self.pages[page].pull(cluster),
            Step::Link(distance) => {
                let [target, source] = self.clusters.get_disjoint_mut([at, (at + distance) % 3]).unwrap();
                return link(source, target);
            }
        }
        0
    }
}

/// Replicates, and checks that no edit which had lost to an unseen value wins because a newer value arrives.
fn link(source: &mut Harness, target: &mut Harness) -> usize {
    let before = target.tree();
    let count = target.pull(source);
    let after = target.document().tree;
    let value_us = before.live().next().and_then(Rev::value_time_us);
    let has_newer_value = value_us.is_some() && after.revs().any(|rev| rev.value_time_us() > value_us);
    let has_not_seen = |edit: &&Rev| before.path(edit).all(|rev| rev.value_time_us() < value_us);
    let has_risen = before
        .live()
        .filter(has_not_seen)
        .any(|loser| after.live().next() == Some(loser));
    assert!(
        !(has_newer_value && has_risen),
        "an older edit has replaced a value: {before:?} to {after:?}"
    );
    count
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    /// With two payloads, values often repeat the winner.
    #[test]
    fn last_value_wins_everywhere(steps in prop::collection::vec((0..3_usize, 0..6_usize), 5..30)) {
        let mut mesh = Mesh { clusters: [cluster(), cluster(), cluster()], pages: Default::default() };
        mesh.clusters.iter_mut().for_each(|cluster| cluster.verifies = false);
        let mut last = "";
        for (at, kind) in steps {
            mesh.clusters.iter_mut().for_each(|cluster| cluster.pass(1));
            if kind < 4 {
                last = ["on", "off"][kind % 2];
                mesh.take(at, Step::Put { expires: false, is_read: kind < 2 }, last);
            } else {
                mesh.take(at, Step::Link(kind - 3), "");
            }
        }
        let mut round = || (0..6).map(|turn| mesh.take(turn % 3, Step::Link(1 + turn / 3), "")).sum::<usize>();
        prop_assert!((0..12).any(|_| round() == 0), "the links do not fall silent");
        prop_assert_eq!(mesh.clusters.each_mut().map(Harness::lamp), [last; 3]);
    }

    #[test]
    #[ignore = "slow"]
    fn all_sides_end_alike_and_fall_silent(steps in steps(), skews in [0..5_u64, 0..5, 0..5]) {
        let mut mesh = Mesh { clusters: [cluster(), cluster(), cluster()], pages: Default::default() };
        mesh.clusters.iter_mut().zip(skews).for_each(|(cluster, skew)| cluster.pass(skew));
        mesh.clusters.iter_mut().for_each(|cluster| cluster.verifies = false);
        for (number, (at, step)) in steps.into_iter().enumerate() {
            mesh.clusters.iter_mut().for_each(|cluster| cluster.pass(1));
            mesh.take(at, step, &number.to_string());
        }
        let mut round = || {
            mesh.clusters.iter_mut().for_each(|cluster| cluster.pass(60));
            (0..3).map(|at| mesh.take(at, Step::Link(1), "") + mesh.take(at, Step::Visit(at), "")).sum::<usize>()
        };
        prop_assert!((0..12).any(|_| round() == 0), "the links do not fall silent");
        let tree = mesh.clusters[0].tree();
        let value = tree.live().next().map(|rev| mesh.pages[0].content(rev).payload).unwrap_or_default();
        for (cluster, page) in mesh.clusters.iter_mut().zip(&mesh.pages) {
            prop_assert_eq!((&cluster.tree(), &page.tree, cluster.lamp()), (&tree, &tree, value.clone()));
            verify(&mut cluster.state);
        }
    }
}
