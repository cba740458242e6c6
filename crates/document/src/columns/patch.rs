//! Replaces the cells of an object from the new record of one topic, without the other topics.
//!
//! That is possible for a value that comes from this topic alone, and for a time that the record advances.

use std::sync::Arc;

use banyan_core::planted::{Bug, planted};

use super::cells::{Cells, FROM_ABOVE};
use super::rows::Layout;
use super::table::Table;
use crate::datum::Datum;
use crate::input::Reading;
use crate::reach::INPUT_BYTES;
use crate::{Folded, Input, Need, Object, Part};

/// A fleet writes few kinds of topics.
const ENDINGS_MAX: usize = 8;

/// The latest write of one topic.
#[derive(Clone, Copy)]
pub struct Written<'a> {
    /// The root of its object.
    pub root: &'a str,
    /// The topic and its record.
    pub part: Part<'a>,
    /// Whether the table may be from a time before the topic existed.
    pub is_created: bool,
}

/// What the patches of one table have in common.
#[derive(Default)]
pub struct Patcher {
    /// What the inputs need of the topics that end in the same way after their roots, as if those were empty.
    needs: Vec<(String, Vec<Need>)>,
    new: Cells,
}

/// What a write does to one cell.
enum Effect {
    None,
    /// The record alone gives the new value.
    Replaces,
    MakesUnknown,
}

impl Table {
    /// Brings the object of `written` to `revision`, as far as that topic goes. Returns `false` if the object must be
    /// [read again](Self::update), whatever this has changed of it. The columns must not change while it has one `patcher`.
    pub fn patch(&mut self, patcher: &mut Patcher, written: Written<'_>, revision: u64) -> bool {
        let Written { root, part, .. } = written;
        let Some((place, row)) = self.position_of(root) else {
            return false;
        };
        if part.is_alert || self.roots.get(place).has_only_alerts(row) {
            return false;
        }
        let layout = Arc::clone(&self.layout);
        let ending = part.fields.topic.get(root.len()..).unwrap_or_default();
        let Patcher { needs, new } = patcher;
        let needs = needs_of(needs, &layout, ending);
        let mut folded = None::<Folded>;
        for (((input, _), need), column) in layout.inputs.iter().zip(needs).zip(self.columns.values_mut()) {
            let Some(cells) = column.all.get(place) else {
                return false;
            };
            new.clear();
            if input.reading == Reading::Revision {
                new.push(Datum::Number(revision as f64), || None);
            } else {
                match effect(written, input, (*need, ending.len()), (cells, row)) {
                    None => return false,
                    Some(Effect::None) => continue,
                    Some(Effect::MakesUnknown) => new.push_unknown(),
                    Some(Effect::Replaces) => {
                        if folded.is_none() {
                            folded = Object::new(root, &[part]).map(|object| object.parse_alone(&layout.reach));
                        }
                        let Some(folded) = &folded else { return false };
                        folded.with_source(|source| new.push_input(input, source));
                    }
                }
            }
            if !cells.equals(row, new, 0) {
                column.change(place, Cells::bytes, |cells| cells.set(row, new));
            }
        }
        true
    }
}

fn needs_of<'a>(known: &'a mut Vec<(String, Vec<Need>)>, layout: &Layout, ending: &str) -> &'a [Need] {
    let at = known.iter().position(|(other, _)| other == ending).unwrap_or_else(|| {
        known.truncate(ENDINGS_MAX - 1);
        let needs = layout.inputs.iter().map(|(_, reach)| reach.need(0, ending));
        known.push((ending.to_owned(), needs.collect()));
        known.len() - 1
    });
    known.get(at).map_or(&[], |(_, needs)| needs)
}

/// `None` if that depends on the other topics. `need` is that of the last `ending_bytes` of the topic.
fn effect(
    written: Written<'_>,
    input: &Input,
    (need, ending_bytes): (Need, usize),
    (cells, row): (&Cells, usize),
) -> Option<Effect> {
    let Written { part, is_created, .. } = written;
    match (
        need,
        if planted(Bug::PatchedSharedCell) {
            0
        } else {
            cells.marks(row)
        },
    ) {
        (Need::Nothing, _) => Some(Effect::None),
        (Need::Value, 0 | FROM_ABOVE) if !is_created => Some(match part.bytes > INPUT_BYTES {
            true => Effect::MakesUnknown,
            false => Effect::Replaces,
        }),
        (Need::Time(_), 0) if input.is_time() => match cells.get(row) {
            Datum::Number(newest_us) if newest_us > part.fields.timestamp_us as f64 => None,
            _ => Some(Effect::Replaces),
        },
        // A child decides a simple value only if its parent has none.
        (Need::Time(_), _) if input.reading.needs_value() => None,
        (Need::Time(bytes), 0) => Some(match input.reading {
            Reading::HoldsDate if bytes != ending_bytes => Effect::None,
            _ => Effect::Replaces,
        }),
        _ => None,
    }
}
