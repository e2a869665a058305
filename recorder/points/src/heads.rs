//! The series cache: maps the head of a point, which is its unparsed measurement and tags, to a series ID.

use std::hash::BuildHasher;
use std::ops::Range;

use hashbrown::{DefaultHashBuilder, HashTable};
use parking_lot::RwLock;

/// Beyond it the cache is cleared.
const MAX_CACHE_BYTES: usize = 64 << 20;

/// Longer heads are not cached.
const MAX_HEAD_BYTES: usize = 4096;

/// Caches which series the head of a point stands for. The head is its measurement and tags as they are written. All
/// readers for one registry share the cache.
#[derive(Debug, Default)]
pub struct Heads {
    pub(crate) known: RwLock<HeadCache>,
}

#[derive(Debug, Default)]
pub(crate) struct HeadCache {
    /// The namespaces of heads.
    spaces: Vec<Space>,
    heads: Vec<Head>,
    indices: HashTable<u32>,
    hasher: DefaultHashBuilder,
    /// The bytes of all heads, concatenated.
    text: Vec<u8>,
}

/// The format of a head. The same bytes can mean different things in two formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WireFormat {
    Lines,
    Json,
    Protobuf,
    Prometheus,
    Csv,
}

/// A format, a database and a retention policy.
type Space = (WireFormat, String, String);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    start: u32,
    end: u32,
    space: u32,
    /// The table's ID in the registry.
    pub table: u32,
    /// The series' ID in the table.
    pub series: u32,
    /// How many tags it has.
    pub tags: u32,
}

/// A head that is not cached yet.
#[derive(Debug)]
pub(crate) struct NewHead {
    /// Its range in the input.
    pub text: Range<usize>,
    pub table: u32,
    pub series: u32,
    pub tags: u32,
}

impl Heads {
    pub(crate) fn space(&self, wire_format: WireFormat, database: &str, policy: &str) -> u32 {
        let is_it =
            |(how, of, name): &Space| *how == wire_format && of == database && name == policy;
        let find = |known: &HeadCache| known.spaces.iter().position(is_it);
        if let Some(space) = find(&self.known.read()) {
            return space as u32;
        }
        let mut known = self.known.write();
        let space = find(&known).unwrap_or_else(|| {
            known.spaces.push((wire_format, database.to_owned(), policy.to_owned()));
            known.spaces.len() - 1
        });
        space as u32
    }

    /// Forgets all heads, and frees their memory.
    #[doc(hidden)]
    pub fn clear(&self) {
        let mut known = self.known.write();
        // Readers keep the numbers of their namespaces.
        let spaces = std::mem::take(&mut known.spaces);
        *known = HeadCache { spaces, ..HeadCache::default() };
    }

    /// Caches heads whose bytes are in `all`, replacing earlier entries.
    pub(crate) fn add(&self, space: u32, all: &[u8], new: impl IntoIterator<Item = NewHead>) {
        let mut known = self.known.write();
        new.into_iter().for_each(|new| known.add(space, &all[new.text.clone()], &new));
    }
}

impl Head {
    #[inline]
    pub fn len(&self) -> usize {
        (self.end - self.start) as usize
    }

    #[inline]
    fn text<'a>(&self, all: &'a [u8]) -> &'a [u8] {
        &all[self.start as usize..self.end as usize]
    }
}

impl HeadCache {
    fn add(&mut self, space: u32, text: &[u8], new: &NewHead) {
        if text.len() > MAX_HEAD_BYTES {
            return;
        }
        if self.text.len() + size_of::<Head>() * self.heads.len() > MAX_CACHE_BYTES {
            self.text.clear();
            self.heads.clear();
            self.indices.clear();
        }
        let NewHead { table, series, tags, .. } = *new;
        if let Some(index) = self.place(space, text) {
            let head = &mut self.heads[index as usize];
            (head.table, head.series) = (table, series);
            return;
        }
        let start = self.text.len() as u32;
        self.text.extend_from_slice(text);
        let head = Head { start, end: self.text.len() as u32, space, table, series, tags };
        let index = self.heads.len() as u32;
        self.heads.push(head);
        let Self { heads, indices, hasher, text: all, .. } = self;
        let hash = |index: &u32| hasher.hash_one(heads[*index as usize].text(all));
        indices.insert_unique(hasher.hash_one(text), index, hash);
    }

    fn place(&self, space: u32, text: &[u8]) -> Option<u32> {
        let same = |index: &u32| {
            let head = &self.heads[*index as usize];
            head.space == space && head.text(&self.text) == text
        };
        self.indices.find(self.hasher.hash_one(text), same).copied()
    }

    pub fn find(&self, space: u32, text: &[u8]) -> Option<(usize, &Head)> {
        self.place(space, text).map(|index| (index as usize, &self.heads[index as usize]))
    }

    /// The head at a predicted index, if the line begins with it. Clients send their series in the same order each
    /// time, so the head after the previous one usually matches.
    #[inline]
    pub fn expect(&self, index: usize, space: u32, line: &[u8]) -> Option<&Head> {
        let head = self.heads.get(index)?;
        let text = head.text(&self.text);
        (line.get(text.len()) == Some(&b' ') && line.starts_with(text) && head.space == space)
            .then_some(head)
    }

    /// The same for heads in two parts, which need not be adjacent: `first`, and a prefix of `rest`. Also returns the
    /// length of the second part.
    #[inline]
    pub fn expect_parts(
        &self,
        index: usize,
        space: u32,
        first: &[u8],
        rest: &[u8],
    ) -> Option<(&Head, usize)> {
        let head = self.heads.get(index).filter(|head| head.space == space)?;
        let second = head.text(&self.text).strip_prefix(first)?;
        (!second.is_empty() && rest.starts_with(second)).then_some((head, second.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_forgets_before_it_grows_too_large() {
        let heads = Heads::default();
        let space = |database| heads.space(WireFormat::Lines, database, "x");
        let (a, b) = (space("a"), space("b"));
        assert_eq!(space("a"), a);
        assert_ne!(heads.space(WireFormat::Json, "a", "x"), a);
        let add = |space, text: &str, table, series| {
            let new = NewHead { text: 0..text.len(), table, series, tags: 0 };
            heads.add(space, text.as_bytes(), [new]);
        };
        let long = "x".repeat(MAX_HEAD_BYTES - 10);
        for i in 0..40_000 {
            let text = format!("{long}{i}");
            add(a, &text, 1, i);
            let known = heads.known.read();
            assert_eq!(known.find(a, text.as_bytes()).map(|(_, head)| head.series), Some(i));
            assert!(known.find(b, text.as_bytes()).is_none());
            assert!(known.text.len() <= MAX_CACHE_BYTES + MAX_HEAD_BYTES);
        }
        add(b, "m", 2, 7);
        add(b, "m", 3, 8);
        let known = heads.known.read();
        assert_eq!(known.find(b, b"m").map(|(_, head)| (head.table, head.series)), Some((3, 8)));
    }
}
