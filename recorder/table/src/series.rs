//! The series index of a table, which gives a number to each distinct set of tag values.
//!
//! A table may have millions of series, so the index is stored by tag: each tag numbers its
//! distinct values, and lists the *value number* of every series. The hash table holds only series
//! numbers, and reads their keys from those lists.

use std::cmp::Ordering;
use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashTable};
use smallvec::SmallVec;

use crate::tag_values::{NO_VALUE, TagValues};

/// The key of a series: the index and the value number of each tag that it has, ascending.
type TagSet = SmallVec<(u32, u32), 16>;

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
    tags: Vec<TagColumn>,
    len: u32,
    /// All series numbers, by the hash of their [`TagSet`].
    by_tag_set: HashTable<u32>,
    hasher: DefaultHashBuilder,
}

/// One tag of all series.
#[derive(Clone)]
struct TagColumn {
    name: Arc<str>,
    /// The value number of each series. The list ends with the last series that has this tag.
    value_numbers: Vec<u32>,
    values: TagValues,
}

impl TagColumn {
    fn value_number(&self, series: u32) -> u32 {
        self.value_numbers.get(series as usize).copied().unwrap_or(NO_VALUE)
    }

    fn value(&self, series: u32) -> &str {
        self.values.get(self.value_number(series))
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

    /// The index of a tag, trying `guess` first: most series have the same tags in the same order.
    fn tag_with_guess(&self, guess: usize, name: &str) -> Option<usize> {
        let is_right = self.tags.get(guess).is_some_and(|tag| *tag.name == *name);
        if is_right { Some(guess) } else { self.tag(name) }
    }

    /// A series' value of a tag; empty if it has none.
    pub fn value(&self, series: u32, tag: usize) -> &str {
        self.tags[tag].value(series)
    }

    /// The series with this value of a tag, ascending.
    pub fn with(&self, tag: usize, value: &str) -> Vec<u32> {
        let tag = &self.tags[tag];
        let Some(number) = tag.values.find(value) else { return Vec::new() };
        let matching = (0..).zip(&tag.value_numbers).filter(|(_, other)| **other == number);
        let mut found: Vec<u32> = matching.map(|(series, _)| series).collect();
        if number == NO_VALUE {
            // The series beyond the end of the list lack the tag too.
            found.extend(tag.value_numbers.len() as u32..self.len);
        }
        found
    }

    /// The number of the series with these tags, if it is known.
    pub fn find<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<u32> {
        let mut set = TagSet::new();
        for (name, value) in tags.into_iter().filter(|(_, value)| !value.is_empty()) {
            let index = self.tag_with_guess(set.len(), name)?;
            set.push((index as u32, self.tags[index].values.find(value)?));
        }
        set.sort_unstable();
        let hash = hash_tag_set(&self.hasher, set.iter().copied());
        self.find_tag_set(hash, &set)
    }

    #[inline]
    fn find_tag_set(&self, hash: u64, set: &TagSet) -> Option<u32> {
        let has_set = |series: &u32| tag_set_of(&self.tags, *series).eq(set.iter().copied());
        self.by_tag_set.find(hash, has_set).copied()
    }

    /// The number of the series with these tags, which is created if it is missing.
    pub fn add<'a>(&mut self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> u32 {
        let mut set = TagSet::new();
        for (name, value) in tags {
            if value.is_empty() {
                continue;
            }
            let index =
                self.tag_with_guess(set.len(), name).unwrap_or_else(|| self.find_or_add_tag(name));
            set.push((index as u32, self.tags[index].values.add(value)));
        }
        set.sort_unstable();
        let hash = hash_tag_set(&self.hasher, set.iter().copied());
        if let Some(series) = self.find_tag_set(hash, &set) {
            return series;
        }

        let series = self.len;
        self.len += 1;
        for (tag, number) in &set {
            let value_numbers = &mut self.tags[*tag as usize].value_numbers;
            value_numbers.resize(series as usize, NO_VALUE);
            value_numbers.push(*number);
        }
        let rehash = |series: &u32| hash_tag_set(&self.hasher, tag_set_of(&self.tags, *series));
        self.by_tag_set.insert_unique(hash, series, rehash);
        series
    }

    /// Makes room for a total of this many series, so that the index is not rebuilt while they are
    /// added.
    pub(crate) fn reserve(&mut self, total: usize) {
        let more = total.saturating_sub(self.len());
        self.by_tag_set
            .reserve(more, |series| hash_tag_set(&self.hasher, tag_set_of(&self.tags, *series)));
    }

    /// Declares tags that may have no value yet.
    pub fn declare<'a>(&mut self, tags: impl Iterator<Item = &'a str>) {
        for name in tags {
            self.find_or_add_tag(name);
        }
    }

    /// The index of a tag, which is created if it is missing.
    fn find_or_add_tag(&mut self, name: &str) -> usize {
        if let Some(index) = self.tag(name) {
            return index;
        }
        self.tags.push(TagColumn {
            name: name.into(),
            value_numbers: Vec::new(),
            values: TagValues::new(),
        });
        self.tags.len() - 1
    }

    /// Sorts series into file order: by their tag values, with the tags ascending by name.
    pub fn sort(&self, series: &mut [u32]) {
        let mut tags: Vec<&TagColumn> = self.tags.iter().collect();
        tags.sort_by(|a, b| a.name.cmp(&b.name));
        series.sort_unstable_by(|one, other| {
            let differing =
                tags.iter().find(|tag| tag.value_number(*one) != tag.value_number(*other));
            differing.map_or(Ordering::Equal, |tag| tag.value(*one).cmp(tag.value(*other)))
        });
    }

    /// Approximate bytes in memory.
    pub fn bytes(&self) -> usize {
        let tag_bytes = |tag: &TagColumn| size_of_val(&tag.value_numbers[..]) + tag.values.bytes();
        // An entry of the hash table is a series number and a control byte.
        let table_bytes = (size_of::<u32>() + 1) * self.len();
        self.tags.iter().map(tag_bytes).sum::<usize>() + table_bytes
    }
}

/// The entries of a series' [`TagSet`].
fn tag_set_of(tags: &[TagColumn], series: u32) -> impl Iterator<Item = (u32, u32)> {
    let numbers = (0..).zip(tags).map(move |(index, tag)| (index, tag.value_number(series)));
    numbers.filter(|(_, number)| *number != NO_VALUE)
}

fn hash_tag_set(hasher: &DefaultHashBuilder, set: impl Iterator<Item = (u32, u32)>) -> u64 {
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
