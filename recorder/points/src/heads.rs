//! The series cache, which saves the readers from parsing the same tags again and again.
//!
//! The *head* of a point is its measurement and tags, byte for byte as the client wrote them, such
//! as `cpu,host=a`. The cache maps a head to the IDs of its table and series. It keeps heads in the
//! order of their arrival. Clients tend to send their series in the same order each time, so a
//! reader first tries the entry after that of its previous point, which needs no hashing.

use std::hash::BuildHasher;
use std::ops::Range;

use hashbrown::{DefaultHashBuilder, HashTable};
use parking_lot::RwLock;
use tidewire_memory::Share;

/// A cache that outgrows this size is cleared. Single entries are never evicted.
const CACHE_MEMORY: Share = Share::one_in(64).at_most(64 << 20);

/// Longer heads are not cached.
const MAX_HEAD_BYTES: usize = 4096;

/// A reader collects this many new heads before it interrupts its work to take the write lock.
pub(crate) const NEW_HEADS_PER_FLUSH: usize = 256;

/// Caches which series the head of a point stands for. The head is its measurement and tags as they
/// are written. All readers for one registry share the cache.
#[derive(Debug, Default)]
pub struct Heads {
    pub(crate) cache: RwLock<HeadCache>,
}

#[derive(Debug, Default)]
pub(crate) struct HeadCache {
    /// The ID of a namespace is its index here.
    namespaces: Vec<Namespace>,
    /// The entries, in the order in which they were added.
    heads: Vec<CachedHead>,
    /// Indices into `heads`, by the hash of the head's bytes.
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

/// The scope within which equal heads stand for the same series.
#[derive(Debug)]
struct Namespace {
    wire_format: WireFormat,
    database: String,
    policy: String,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct CachedHead {
    /// The head's bytes are `start..end` of [`HeadCache::text`].
    start: u32,
    end: u32,
    namespace: u32,
    /// The table's ID in the registry.
    pub table: u32,
    /// The series' ID in the table.
    pub series: u32,
    /// Line protocol needs this for its limit on the tags and fields of a line.
    pub tag_count: u32,
}

/// A head that a reader has resolved, and that is not cached yet.
#[derive(Debug)]
pub(crate) struct NewHead {
    /// Where the head is in the buffer that is passed to [`Heads::add`].
    pub text: Range<usize>,
    pub table: u32,
    pub series: u32,
    pub tag_count: u32,
}

impl Heads {
    /// Returns the ID of a namespace, which is created if it is missing.
    pub(crate) fn namespace(&self, wire_format: WireFormat, database: &str, policy: &str) -> u32 {
        if let Some(id) = self.cache.read().find_namespace(wire_format, database, policy) {
            return id;
        }

        let mut cache = self.cache.write();
        // Another reader may have created it between the two locks.
        if let Some(id) = cache.find_namespace(wire_format, database, policy) {
            return id;
        }
        let id = cache.namespaces.len() as u32;
        cache.namespaces.push(Namespace {
            wire_format,
            database: database.to_owned(),
            policy: policy.to_owned(),
        });
        id
    }

    /// Forgets all heads, and frees their memory.
    #[doc(hidden)]
    pub fn clear(&self) {
        let mut cache = self.cache.write();
        // Readers keep the IDs of their namespaces, so these must stay valid.
        let namespaces = std::mem::take(&mut cache.namespaces);
        *cache = HeadCache { namespaces, ..HeadCache::default() };
    }

    /// Caches heads whose bytes are in `buffer`, replacing earlier entries. The caller must not
    /// hold the read lock.
    pub(crate) fn add(
        &self,
        namespace: u32,
        buffer: &[u8],
        new_heads: impl IntoIterator<Item = NewHead>,
    ) {
        let mut cache = self.cache.write();
        for head in new_heads {
            cache.add(namespace, &buffer[head.text.clone()], &head);
        }
    }
}

impl CachedHead {
    #[inline]
    pub fn len(&self) -> usize {
        (self.end - self.start) as usize
    }

    #[inline]
    fn text<'a>(&self, cache_text: &'a [u8]) -> &'a [u8] {
        &cache_text[self.start as usize..self.end as usize]
    }
}

impl HeadCache {
    fn find_namespace(&self, wire_format: WireFormat, database: &str, policy: &str) -> Option<u32> {
        let index = self.namespaces.iter().position(|namespace| {
            namespace.wire_format == wire_format
                && namespace.database == database
                && namespace.policy == policy
        })?;
        Some(index as u32)
    }

    fn add(&mut self, namespace: u32, text: &[u8], new_head: &NewHead) {
        if text.len() > MAX_HEAD_BYTES {
            return;
        }
        if self.text.len() + size_of::<CachedHead>() * self.heads.len() > CACHE_MEMORY.bytes() {
            self.text.clear();
            self.heads.clear();
            self.indices.clear();
        }

        let NewHead { table, series, tag_count, .. } = *new_head;
        if let Some(index) = self.index_of(namespace, text) {
            let head = &mut self.heads[index as usize];
            head.table = table;
            head.series = series;
            return;
        }

        let start = self.text.len() as u32;
        self.text.extend_from_slice(text);
        let end = self.text.len() as u32;
        let index = self.heads.len() as u32;
        self.heads.push(CachedHead { start, end, namespace, table, series, tag_count });

        let rehash =
            |index: &u32| self.hasher.hash_one(self.heads[*index as usize].text(&self.text));
        self.indices.insert_unique(self.hasher.hash_one(text), index, rehash);
    }

    fn index_of(&self, namespace: u32, text: &[u8]) -> Option<u32> {
        let is_match = |index: &u32| {
            let head = &self.heads[*index as usize];
            head.namespace == namespace && head.text(&self.text) == text
        };
        self.indices.find(self.hasher.hash_one(text), is_match).copied()
    }

    /// Looks up a head by its hash. Also returns its index, from which the next head is predicted.
    pub fn find(&self, namespace: u32, text: &[u8]) -> Option<(usize, &CachedHead)> {
        let index = self.index_of(namespace, text)? as usize;
        Some((index, &self.heads[index]))
    }

    /// Returns the head at a predicted index, if `line` begins with that head and a space.
    #[inline]
    pub fn match_line(&self, index: usize, namespace: u32, line: &[u8]) -> Option<&CachedHead> {
        let head = self.heads.get(index)?;
        let text = head.text(&self.text);
        let is_match = line.get(text.len()) == Some(&b' ')
            && line.starts_with(text)
            && head.namespace == namespace;
        is_match.then_some(head)
    }

    /// Returns the head at a predicted index and the length of its tags, if it consists of
    /// `measurement` and of tags that `rest` begins with. This serves the formats in which the two
    /// need not be adjacent.
    #[inline]
    pub fn match_parts(
        &self,
        index: usize,
        namespace: u32,
        measurement: &[u8],
        rest: &[u8],
    ) -> Option<(&CachedHead, usize)> {
        let head = self.heads.get(index).filter(|head| head.namespace == namespace)?;
        let tags = head.text(&self.text).strip_prefix(measurement)?;
        let is_match = !tags.is_empty() && rest.starts_with(tags);
        is_match.then_some((head, tags.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_forgets_before_it_grows_too_large() {
        let heads = Heads::default();
        let space = |database| heads.namespace(WireFormat::Lines, database, "x");
        let (a, b) = (space("a"), space("b"));
        assert_eq!(space("a"), a);
        assert_ne!(heads.namespace(WireFormat::Json, "a", "x"), a);
        let add = |space, text: &str, table, series| {
            let new = NewHead { text: 0..text.len(), table, series, tag_count: 0 };
            heads.add(space, text.as_bytes(), [new]);
        };
        let long = "x".repeat(MAX_HEAD_BYTES - 10);
        for i in 0..40_000 {
            let text = format!("{long}{i}");
            add(a, &text, 1, i);
            let cache = heads.cache.read();
            assert_eq!(cache.find(a, text.as_bytes()).map(|(_, head)| head.series), Some(i));
            assert!(cache.find(b, text.as_bytes()).is_none());
            assert!(cache.text.len() <= CACHE_MEMORY.bytes() + MAX_HEAD_BYTES);
        }
        add(b, "m", 2, 7);
        add(b, "m", 3, 8);
        let cache = heads.cache.read();
        assert_eq!(cache.find(b, b"m").map(|(_, head)| (head.table, head.series)), Some((3, 8)));
    }
}
