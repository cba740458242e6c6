//! Records outages, and jumps and resets of log time, so that alerts do not take them for the silence of devices.

use super::JobState;
use crate::feature::RECORDS_LAPSES;
use crate::keyspace::job::lapse::{Lapse, LapseKind, Lapses};
use crate::keyspace::sync::Table;
use crate::limits::OUTAGE_MIN_US;
use crate::planted::{Bug, planted};
use crate::state::rows::Rows;

impl JobState {
    /// Records that writes are refused from now on.
    pub(in crate::state) fn begin_refusal(&mut self, rows: &mut Rows) {
        if self.lapses.refused_since_us == 0 {
            let now_us = rows.log_time_us();
            self.change_lapses(rows, |lapses| lapses.refused_since_us = now_us);
        }
    }

    /// Ends a refusal. Records an outage, if nothing shows that clients could write for a while after `available_until_us`.
    pub(in crate::state) fn resume(&mut self, rows: &mut Rows, mut available_until_us: u64) {
        if self.lapses.refused_since_us > 0 {
            available_until_us = available_until_us.min(self.lapses.refused_since_us);
            self.change_lapses(rows, |lapses| lapses.refused_since_us = 0);
        }
        if !planted(Bug::OutageAsSilence) {
            self.end_lapse(rows, LapseKind::Outage, available_until_us);
        }
    }

    /// Records a lapse from `from_us` until now, unless it is short.
    pub(in crate::state) fn end_lapse(&mut self, rows: &mut Rows, kind: LapseKind, from_us: u64) {
        let now_us = rows.log_time_us();
        if now_us.saturating_sub(from_us) >= OUTAGE_MIN_US {
            self.add_lapse(rows, kind, from_us, now_us);
            self.move_ages(rows, |_| now_us);
        }
    }

    /// Log time was `from_us` before this entry has set it back. No time of an alert stays in the future.
    pub(in crate::state) fn follow_reset(&mut self, rows: &mut Rows, from_us: u64) {
        let now_us = rows.log_time_us();
        self.add_lapse(rows, LapseKind::Reset, from_us, self.lapses.end_us.min(now_us));
        self.move_ages(rows, |end_us| end_us.min(now_us));
    }

    /// Below [`RECORDS_LAPSES`], the state has only `end_us`.
    fn add_lapse(&mut self, rows: &mut Rows, kind: LapseKind, from_us: u64, end_us: u64) {
        let lapse = Lapse {
            kind,
            from_us,
            to_us: rows.log_time_us(),
            revision: rows.revision(),
        };
        match rows.level() >= RECORDS_LAPSES {
            true => self.change_lapses(rows, |lapses| lapses.push(lapse)),
            false => self.change_lapses(rows, |lapses| *lapses = Lapses::ending_at(end_us)),
        }
    }

    fn change_lapses(&mut self, rows: &mut Rows, change: impl FnOnce(&mut Lapses)) {
        let former = self.lapses.clone();
        change(&mut self.lapses);
        let [former, new] = [&former, &self.lapses].map(|lapses| (*lapses != Lapses::default()).then_some(lapses));
        rows.replace(Table::Outage.key(&[]), former, new);
    }

    /// Replaces the end of the last lapse in each alert. That refuses the transitions which were judged without it.
    fn move_ages(&mut self, rows: &mut Rows, moved: impl Fn(u64) -> u64) {
        for (name, mut alert) in self.alerts.clone() {
            alert.input.ages_from_us = moved(alert.input.ages_from_us);
            alert.input.pending_from_us = alert.input.pending_from_us.min(rows.log_time_us());
            self.store_alert(rows, name, Some(alert));
        }
    }
}
