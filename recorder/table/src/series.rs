//! The series index of a table: its distinct tag sets.

use std::cmp::Ordering;
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashTable};
use smallvec::SmallVec;

use crate::tag_values::TagValues;

/// The tags that a series has, with the numbers of their values.
type TagSet = SmallVec<[(u32, u32); 16]>;

/// The series of a table that this process has seen, numbered from 0 in order of arrival.
///
/// A tag without a value is the same as no tag.
///
/// ```
/// use tidewire_table::Series;
///
/// let mut series = Series::default();
/// let pump = series.add([("site", "oslo"), ("pump", "1")]);
/// assert_eq!(series.add([("pump", "1"), ("site", "oslo"), ("zone", "")]), pump);
/// let site = series.tag("site").expect("it has that tag");
/// assert_eq!(series.value(pump, site), "oslo");
/// ```
#[derive(Clone, Default)]
pub struct Series {
    tags: Vec<Tag>,
    len: u32,
    known: HashTable<u32>,
    hasher: DefaultHashBuilder,
}

/// One tag of all series.
#[derive(Clone)]
struct Tag {
    name: Arc<str>,
    /// The value number of each series. Trailing zeros may be omitted.
    of: Vec<u32>,
    values: TagValues,
}

impl Tag {
    fn number(&self, series: u32) -> u32 {
        self.of.get(series as usize).copied().unwrap_or(0)
    }
}

impl Series {
    pub fn len(&self) -> usize {
        self.len as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The tag names, in order of arrival.
    pub fn tags(&self) -> impl ExactSizeIterator<Item = &Arc<str>> {
        self.tags.iter().map(|tag| &tag.name)
    }

    /// The index of a tag.
    pub fn tag(&self, name: &str) -> Option<usize> {
        self.tags.iter().position(|tag| &*tag.name == name)
    }

    /// The same with a guess: most series have the same tags in the same order.
    fn tag_at(&self, guess: usize, name: &str) -> Option<usize> {
        let is_right = self.tags.get(guess).is_some_and(|tag| *tag.name == *name);
        if is_right { Some(guess) } else { self.tag(name) }
    }

    /// A series' value of a tag; empty if it has none.
    pub fn value(&self, series: u32, tag: usize) -> &str {
        let tag = &self.tags[tag];
        tag.values.get(tag.number(series))
    }

    /// The series with this value of a tag, ascending.
    pub fn with(&self, tag: usize, value: &str) -> Vec<u32> {
        let tag = &self.tags[tag];
        let Some(number) = tag.values.find(value) else { return Vec::new() };
        let mut found: Vec<u32> =
            (0..).zip(&tag.of).filter(|(_, of)| **of == number).map(|(series, _)| series).collect();
        if number == 0 {
            found.extend(tag.of.len() as u32..self.len);
        }
        found
    }

    /// The number of the series with these tags, if it is known.
    pub fn find<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<u32> {
        let mut set = TagSet::new();
        for (name, value) in tags.into_iter().filter(|(_, value)| !value.is_empty()) {
            let at = self.tag_at(set.len(), name)?;
            set.push((at as u32, self.tags[at].values.find(value)?));
        }
        set.sort_unstable();
        let hash = hash(&self.hasher, set.iter().copied());
        let same = |series: &u32| set_of(&self.tags, *series).eq(set.iter().copied());
        self.known.find(hash, same).copied()
    }

    /// The number of the series with these tags, which is created if it is missing.
    pub fn add<'a>(&mut self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> u32 {
        let mut set = TagSet::new();
        for (name, value) in tags {
            if value.is_empty() {
                continue;
            }
            let at = self.tag_at(set.len(), name).unwrap_or_else(|| self.place(name));
            set.push((at as u32, self.tags[at].values.add(value)));
        }
        set.sort_unstable();
        let (tags, hasher) = (&mut self.tags, &self.hasher);
        let hash = hash(hasher, set.iter().copied());
        if let Some(series) =
            self.known.find(hash, |series| set_of(tags, *series).eq(set.iter().copied()))
        {
            return *series;
        }
        let series = self.len;
        self.len += 1;
        for (tag, number) in &set {
            let of = &mut tags[*tag as usize].of;
            of.resize(series as usize, 0);
            of.push(*number);
        }
        self.known.insert_unique(hash, series, |series| self::hash(hasher, set_of(tags, *series)));
        series
    }

    /// Makes room for a total of this many series, so that the index is not rebuilt while they are added.
    pub(crate) fn reserve(&mut self, total: usize) {
        let more = total.saturating_sub(self.len());
        self.known.reserve(more, |series| hash(&self.hasher, set_of(&self.tags, *series)));
    }

    /// Declares tags that may have no value yet.
    pub fn declare<'a>(&mut self, tags: impl Iterator<Item = &'a str>) {
        for name in tags {
            self.place(name);
        }
    }

    /// The index of a tag, which is created if it is missing.
    fn place(&mut self, name: &str) -> usize {
        self.tag(name).unwrap_or_else(|| {
            self.tags.push(Tag { name: name.into(), of: Vec::new(), values: TagValues::new() });
            self.tags.len() - 1
        })
    }

    /// Sorts series into file order: by their tag values, with the tags ascending by name.
    pub fn sort(&self, series: &mut [u32]) {
        let mut tags: Vec<&Tag> = self.tags.iter().collect();
        tags.sort_by(|a, b| a.name.cmp(&b.name));
        series.sort_unstable_by(|one, other| {
            let differing = tags.iter().find(|tag| tag.number(*one) != tag.number(*other));
            differing.map_or(Ordering::Equal, |tag| {
                tag.values.get(tag.number(*one)).cmp(tag.values.get(tag.number(*other)))
            })
        });
    }

    /// Approximate bytes in memory.
    pub fn bytes(&self) -> usize {
        let tag = |tag: &Tag| 4 * tag.of.len() + tag.values.bytes();
        self.tags.iter().map(tag).sum::<usize>() + 5 * self.len()
    }
}

/// The tags that a series has, with the numbers of their values.
fn set_of(tags: &[Tag], series: u32) -> impl Iterator<Item = (u32, u32)> {
    let numbers = (0..).zip(tags).map(move |(at, tag)| (at, tag.number(series)));
    numbers.filter(|(_, number)| *number != 0)
}

fn hash(hasher: &DefaultHashBuilder, set: impl Iterator<Item = (u32, u32)>) -> u64 {
    let mut state = hasher.build_hasher();
    set.for_each(|pair| pair.hash(&mut state));
    state.finish()
}

impl std::fmt::Debug for Series {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} series of {} tags", self.len, self.tags.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_of_tags_is_one_series() {
        let mut series = Series::default();
        let text: Vec<String> = (0..1000).map(|i| format!("{i}")).collect();
        for round in 0..2 {
            for (i, text) in text.iter().enumerate() {
                let tags = [("a", text.as_str()), ("b", if i % 2 == 0 { "x" } else { "" })];
                assert_eq!(series.add(tags), i as u32, "round {round}");
            }
        }
        let b = series.tag("b").unwrap();
        assert_eq!(series.with(b, "x").len(), 500);
        assert_eq!(series.with(b, ""), (0..1000).filter(|i| i % 2 == 1).collect::<Vec<_>>());
        assert!(series.with(b, "y").is_empty());
        let none = series.add([]);
        assert_eq!((none, series.value(none, b)), (1000, ""));
    }

    #[test]
    fn the_order_is_that_of_the_values_by_name_of_tag() {
        let mut series = Series::default();
        series.add([("z", "1"), ("a", "2")]);
        series.add([("z", "2"), ("a", "1")]);
        series.add([("z", "1"), ("a", "1")]);
        series.add([("z", "3")]);
        let mut order = vec![0, 1, 2, 3];
        series.sort(&mut order);
        assert_eq!(order, [3, 2, 1, 0]);
    }
}
