//! Finds the fields of an order or a group that are numbers in some objects and strings in others.
//!
//! All numbers precede all strings, and `5` and `"5"` are two groups. That is rarely meant, so the objects with strings are doubts then.

use banyan_api::object::ObjectDoubt;
use banyan_core::counter;
use banyan_core::keyspace::topic::put_topic_key;

use super::Field;
use super::firsts::Firsts;
use super::order::FIELDS_MAX;
use crate::condition::excerpt;
use crate::datum::Datum;

/// The fields of one object that are numbers, and those that are strings, each as a set of bits.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Types {
    pub numbers: u8,
    pub strings: u8,
}

/// See the module.
#[derive(Default)]
pub(super) struct Mixture {
    /// The numbers of objects, by [`Types::numbers`] and by [`Types::strings`].
    by_numbers: [u64; 1 << FIELDS_MAX],
    by_strings: [u64; 1 << FIELDS_MAX],
    /// For each field, the first roots with a string, by their keys.
    roots: [Firsts<Vec<u8>, String>; FIELDS_MAX],
    key: Vec<u8>,
}

impl Types {
    /// Records the `value` of the field at `place`.
    #[inline]
    pub fn note(&mut self, place: usize, field: &Field, value: Datum<'_>) {
        match value {
            Datum::Number(_) => self.numbers |= 1 << place,
            // A long integer.
            Datum::Compound(long) if long.as_number().is_some() => self.numbers |= 1 << place,
            Datum::String(_) if field.has_any_type() => self.strings |= 1 << place,
            _ => {}
        }
    }
}

impl Mixture {
    /// Keeps at most `roots_max` roots for each field.
    #[inline]
    pub fn add<'a>(&mut self, types: Types, root: impl Fn() -> &'a str, roots_max: usize) {
        self.count(types, |count| count + 1);
        if types.strings != 0 {
            self.set_key(root());
            for (_, roots) in (0..)
                .zip(&mut self.roots)
                .filter(|(place, _)| types.strings >> place & 1 == 1)
            {
                if roots.admits(&self.key) {
                    roots.insert(self.key.clone(), root().to_owned(), roots_max);
                }
            }
        }
    }

    /// Counts so many objects, whose roots it does not [list](Self::lists).
    pub fn add_many(&mut self, types: Types, added_count: u64) {
        self.count(types, |count| count + added_count);
    }

    /// Whether it would keep the root with this `key`, if that had a string in its first field.
    pub fn lists(&self, key: &Vec<u8>) -> bool {
        self.roots[0].admits(key)
    }

    /// Takes back an [`add`](Self::add).
    pub fn remove(&mut self, types: Types, root: &str) {
        self.count(types, |count| counter::subtract(count, 1));
        if types.strings != 0 {
            self.set_key(root);
            for roots in &mut self.roots {
                roots.held.remove(&self.key);
            }
        }
    }

    /// The number of objects that have a string where others have a number.
    pub fn doubt_count(&self) -> u64 {
        let with_numbers = self.with_numbers();
        let counts = (0..).zip(self.by_strings);
        counts
            .filter_map(|(strings, count)| (strings & with_numbers != 0).then_some(count))
            .sum()
    }

    /// Whether it has the first `count` of those objects, or all.
    pub fn has(&self, count: usize) -> bool {
        self.mixed().all(|(_, roots)| roots.has(count))
    }

    /// The first `count` doubts of each of the `fields`, with the keys of their roots.
    pub fn doubts(&self, fields: &[&Field], count: usize) -> impl Iterator<Item = (&Vec<u8>, ObjectDoubt)> {
        self.mixed().flat_map(move |(place, roots)| {
            let path = excerpt(fields.get(place).map_or("", |field| field.as_str()));
            let cause = format!(
                "`{path}` finds a string here, and a number in other objects: write `number({path})` or `text({path})`"
            );
            roots.held.iter().take(count).map(move |(key, root)| {
                let (topic, cause) = (root.clone(), cause.clone());
                (key, ObjectDoubt { topic, cause })
            })
        })
    }

    /// The number of roots that it holds.
    pub fn root_count(&self) -> usize {
        self.roots.iter().map(|roots| roots.held.len()).sum()
    }

    fn mixed(&self) -> impl Iterator<Item = (usize, &Firsts<Vec<u8>, String>)> {
        let with_numbers = self.with_numbers();
        self.roots
            .iter()
            .enumerate()
            .filter(move |(place, _)| with_numbers >> place & 1 == 1)
    }

    /// The fields that are a number in some object.
    fn with_numbers(&self) -> u8 {
        let used = (0..).zip(self.by_numbers).filter(|(_, count)| *count > 0);
        used.fold(0, |all, (numbers, _)| all | numbers)
    }

    #[inline]
    fn count(&mut self, types: Types, change: impl Fn(u64) -> u64) {
        for (counts, fields) in [
            (&mut self.by_numbers, types.numbers),
            (&mut self.by_strings, types.strings),
        ] {
            if let Some(count) = counts.get_mut(usize::from(fields)).filter(|_| fields != 0) {
                *count = change(*count);
            }
        }
    }

    fn set_key(&mut self, root: &str) {
        self.key.clear();
        put_topic_key(root.as_bytes(), &mut self.key);
    }
}
