//! Thread-local state of a run: task numbers, randomness, panics.

use std::cell::RefCell;

use banyan_runtime::simulation;
use rand::RngExt;

use crate::components::random::stream;
use crate::faults::plan::{Class, Plan};

/// Maximum probability that a request or message between nodes is processed twice.
const REPEAT_MAX: f64 = 0.1;

/// Enables the fault points of this thread, according to `plan`.
pub(super) fn enable_fault_points(plan: &Plan) {
    let mut random = stream(plan.seed, "rare");
    let (seed, repeat) = (random.random(), random.random_range(0.0..=REPEAT_MAX));
    let repeats = plan.classes.contains(&Class::Repeat);
    simulation::enable_fault_points(
        seed,
        plan.classes.contains(&Class::Knobs),
        if repeats { repeat } else { 0.0 },
    );
}

/// tokio numbers tasks per process and distributes them over a few lists by that number, which determines the order in
/// which the tasks of a crashed host, and thus its connections, end. So every run starts with the same number modulo
/// the number of lists. Concurrent runs take numbers from each other: only a run that is alone in its process is
/// reproducible.
pub(super) fn align_task_ids() {
    const MULTIPLE: u64 = 4_096;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .expect("a runtime without input and output");
    let mut id = 1;
    while !u64::is_multiple_of(id, MULTIPLE) {
        let next = runtime.spawn(async {}).id().to_string().parse();
        id = next.expect("tokio shows a task's number");
    }
}

/// CPU time of this thread, seconds; 0 if the system does not report it.
pub(super) fn cpu_s() -> f64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = stat.split(' ').next().and_then(|nanos| nanos.parse::<f64>().ok());
    nanos.unwrap_or_default() / 1e9
}

thread_local! {
    /// The first panic of this thread's run: tokio reports a panic in a node only indirectly.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// The first panic of this thread since the last call.
pub(super) fn first_panic() -> Option<String> {
    PANIC.take()
}

/// Prefix of the line on standard error that reports a panic followed by further panics.
pub(crate) const PANIC_MARK: &str = "panic: ";

/// Stores panics for [`crate::run::Outcome::violation`] instead of printing them.
pub fn keep_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let text = panic.to_string().replace('\n', " ");
        PANIC.with_borrow_mut(|first| match first {
            None => *first = Some(text),
            // Values dropped because of the first panic may panic too, which can end the process before it has reported
            // anything.
            Some(first) => eprintln!("{PANIC_MARK}{first}"),
        });
    }));
}
