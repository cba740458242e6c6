//! The clock of a single node jumps by a month, and back.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use banyan_runtime::clock::{Clock, SystemClock};
use banyan_service::components::Components;
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait::until;

use super::{resume, session, session_once};
use crate::in_process::{Node, components};

const MONTH_US: u64 = 30 * 86_400 * 1_000_000;

#[derive(Default)]
struct WrongClock(AtomicU64);

impl Clock for WrongClock {
    fn now_us(&self) -> u64 {
        SystemClock.now_us() + self.0.load(Ordering::Relaxed)
    }
}

#[test]
fn a_sleeping_session_expires_only_if_the_jump_lasts() {
    for (wait_s, returns) in [(300, true), (7, false)] {
        let clock = Arc::new(WrongClock::default());
        let with_clock = |_| Components {
            clock: clock.clone(),
            ..components()
        };
        let [node] = Node::cluster_on(|settings| settings.clock_jump_wait_s = wait_s, with_clock);
        drop(resume(node.mqtt(), &session("sleeper"), false));
        session_once(&node, "sleeper", |session| !session.connected);
        let set_ahead = |ahead_us| {
            clock.0.store(ahead_us, Ordering::Relaxed);
            let is_followed = || node.service().log_time_us().abs_diff(clock.now_us()) < MONTH_US / 2;
            until("log time of the clock", READY_TIMEOUT, || is_followed().then_some(()));
        };
        set_ahead(MONTH_US);
        if returns {
            set_ahead(0);
            resume(node.mqtt(), &session("sleeper"), true);
        } else {
            until("expiry", READY_TIMEOUT, || {
                (node.get("/v1/sessions/sleeper").0 == 404).then_some(())
            });
        }
    }
}
