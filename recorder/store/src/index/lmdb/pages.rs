//! A reader of LMDB's file format that does not use LMDB (LMDB 0.9, data version 1, 64-bit
//! little-endian).
//!
//! LMDB maps the file and trusts its pages: a truncated file kills the process with SIGBUS. Its
//! readers also write to a lock file, which is impossible in another user's recording or a
//! read-only folder. So this module uses plain reads and checks each page.
//!
//! The file begins with two *meta* pages, which commits overwrite in turn. Each has the roots of
//! two B-trees: the main one, and one that lists the free pages. The *nodes* of a *branch* page
//! point to child pages, and those of a *leaf* page are the entries. A large value has *overflow*
//! pages of its own.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use crate::journal::record::{u32_at, u64_at};

/// A callback that gets the key, the value and the file offset of each entry.
type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8], u64);

/// Decides by its key whether to read a large value. One that is not read is visited as empty.
type ValueFilter<'a> = &'a dyn Fn(&[u8]) -> bool;

const MAGIC: u32 = 0xBEEF_C0DE;
const DATA_VERSION: u32 = 1;
const PAGE_HEADER_BYTES: usize = 16;
const NODE_HEADER_BYTES: usize = 8;
const META_BYTES: usize = 136;
const META_PAGES: u64 = 2;

// The flags of a page.
const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const OVERFLOW: u16 = 0x04;
const META: u16 = 0x08;

/// The flag of a leaf's node that has the number of an overflow page in place of its value.
const BIG_DATA: u16 = 0x01;
/// The root of an empty tree.
const NO_PAGE: u64 = u64::MAX;
/// B-trees of 4 KiB pages with more levels than this do not exist.
const MAX_DEPTH: usize = 24;

/// LMDB makes a file with one write of two pages. A reader may come between them, so it retries.
const MAX_OPEN_ATTEMPTS: u32 = 4;

/// Offsets in the header of a page.
mod page_field {
    pub const NUMBER: usize = 0;
    pub const FLAGS: usize = 10;
    /// A tree page has a u16 offset for each node, then free space, and then the nodes.
    pub const FREE_START: usize = 12;
    pub const FREE_END: usize = 14;
    /// The first overflow page of a value has the number of its pages there instead.
    pub const OVERFLOW_PAGES: usize = 12;
}

/// Offsets in the header of a node.
mod node_field {
    pub const SIZE_OR_CHILD: usize = 0;
    pub const FLAGS: usize = 4;
    pub const KEY_BYTES: usize = 6;
}

/// Offsets after the header of a meta page, which describes each of the two trees in 48 bytes.
mod meta_field {
    const FREE_TREE: usize = 24;
    const MAIN_TREE: usize = 72;

    pub const MAGIC: usize = 0;
    pub const VERSION: usize = 4;
    pub const PAGE_SIZE: usize = FREE_TREE;
    pub const FREE_ROOT: usize = FREE_TREE + 40;
    pub const ENTRIES: usize = MAIN_TREE + 32;
    pub const ROOT: usize = MAIN_TREE + 40;
    pub const LAST_PAGE: usize = 120;
    pub const TXN: usize = 128;
}

/// The contents of a meta page, which describes one commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The number of the commit.
    pub txn: u64,
    pub page_size: usize,
    /// Highest page number in use.
    pub last_page: u64,
    /// The number of entries in the main tree.
    pub entries: u64,
    free_root: u64,
    root: u64,
}

/// An invalid page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadPage {
    /// Byte offset of the page.
    pub offset: u64,
    pub what: String,
}

#[derive(Debug)]
pub enum PageError {
    Io(io::Error),
    Bad(BadPage),
}

impl From<io::Error> for PageError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

fn bad<T>(offset: u64, what: impl Into<String>) -> Result<T, PageError> {
    Err(PageError::Bad(BadPage { offset, what: what.into() }))
}

/// An LMDB data file, as of the commit that was the newest when it was opened.
pub struct PageFile {
    file: File,
    len: u64,
    pub meta: Meta,
    /// Where `meta` was read.
    meta_offset: u64,
}

/// Reads the newest valid meta page; cheap enough to poll.
pub fn read_meta(path: &Path) -> Result<Meta, PageError> {
    Ok(PageFile::open(path)?.meta)
}

impl PageFile {
    pub fn open(path: &Path) -> Result<Self, PageError> {
        let mut attempt = 1;
        loop {
            match Self::try_open(path) {
                Err(PageError::Bad(_)) if attempt < MAX_OPEN_ATTEMPTS => {
                    std::thread::sleep(Duration::from_millis(attempt.into()));
                    attempt += 1;
                }
                other => return other,
            }
        }
    }

    fn try_open(path: &Path) -> Result<Self, PageError> {
        let file = File::open(path)?;
        // LMDB alternates between its two meta pages, and refuses a file in which either is
        // invalid.
        let first = read_meta_page(&file, 0)?;
        let page_size = first.page_size as u64;
        let second = read_meta_page(&file, page_size)?;
        if second.page_size != first.page_size {
            return bad(page_size, "the two meta pages differ in page size");
        }

        if second.txn > first.txn {
            Self::at_commit(file, second, page_size)
        } else {
            Self::at_commit(file, first, 0)
        }
    }

    /// Opens the newest commit that can be read, even if one of the meta pages is damaged.
    pub fn past_damage(path: &Path) -> Result<Self, PageError> {
        let damage = match Self::try_open(path) {
            Err(PageError::Bad(page)) => page,
            other => return other,
        };

        let file = File::open(path)?;
        // Without the first page the page size is unknown, so try the usual sizes for the second.
        // LMDB takes the kernel's page size, but at most 32 KiB.
        for offset in [0, 4 << 10, 16 << 10, 32 << 10, 64 << 10] {
            if let Some(meta) = intact_meta_page(&file, offset)?
                && (offset == 0 || offset == meta.page_size as u64)
            {
                return Self::at_commit(file, meta, offset);
            }
        }
        Err(PageError::Bad(damage))
    }

    fn at_commit(file: File, meta: Meta, meta_offset: u64) -> Result<Self, PageError> {
        // Read the length last: a writer extends the file before a meta page refers to the new
        // pages.
        let len = file.metadata()?.len();
        Ok(Self { file, len, meta, meta_offset })
    }

    /// Whether everything read so far belongs to the commit that was opened.
    ///
    /// A writer that knows of no reader reuses the pages which commit N+1 freed from commit N+3 on,
    /// and commit N+2 overwrites the meta page of commit N. So while that page is intact, all pages
    /// of commit N are.
    pub fn is_current(&self) -> io::Result<bool> {
        Ok(intact_meta_page(&self.file, self.meta_offset)? == Some(self.meta))
    }

    /// Checks both trees, and visits every entry of the main one.
    pub fn walk(&self, wants_value: ValueFilter<'_>, visit: Visitor<'_>) -> Result<(), PageError> {
        let mut walk = TreeWalk::new(KeyRange::ALL, wants_value);
        let mut entries = 0;
        self.walk_tree(self.meta.root, 0, &mut walk, &mut |key, value, offset| {
            entries += 1;
            visit(key, value, offset);
        })?;
        if entries != self.meta.entries {
            let what =
                format!("the tree has {entries} entries, its root says {}", self.meta.entries);
            return bad(self.page_offset(self.meta.root), what);
        }

        // The same walk continues, so that it notices a page that is in both trees.
        walk.wants_value = &|_| false;
        self.walk_tree(self.meta.free_root, 0, &mut walk, &mut |_, _, _| {})
    }

    /// Visits the entries with keys in `from..to`, in order.
    pub fn range(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), PageError> {
        let mut walk = TreeWalk::new(KeyRange { from, to: Some(to) }, &|_| true);
        self.walk_tree(self.meta.root, 0, &mut walk, visit)
    }

    /// Visits every entry that can be read, and returns the damaged pages.
    pub fn salvage(
        &self,
        wants_value: ValueFilter<'_>,
        visit: Visitor<'_>,
    ) -> Result<Vec<BadPage>, PageError> {
        let mut walk = TreeWalk::new(KeyRange::ALL, wants_value);
        walk.skipped_damage = Some(Vec::new());
        let result = self.walk_tree(self.meta.root, 0, &mut walk, visit);
        walk.skip_damage(result)?;
        Ok(walk.skipped_damage.unwrap_or_default())
    }

    /// Walks the subtree whose root is the page `number`, at `depth` levels below the tree's root.
    fn walk_tree(
        &self,
        number: u64,
        depth: usize,
        walk: &mut TreeWalk<'_>,
        visit: Visitor<'_>,
    ) -> Result<(), PageError> {
        if number == NO_PAGE {
            return Ok(());
        }

        let page = self.read_page(number)?;
        if !walk.seen_pages.insert(number) || depth > MAX_DEPTH {
            return bad(page.offset, format!("page {number} is in the tree twice"));
        }
        page.check_header()?;

        for i in 0..page.node_count() {
            let node = page.node(i)?;
            if page.flags() & BRANCH != 0 {
                // The first key of a branch stands for everything below the second.
                let first_key = (i > 0).then_some(node.key);
                if walk.keys.overlaps(first_key, page.key_after(i)?) {
                    let result = self.walk_tree(node.child_page(), depth + 1, walk, visit);
                    walk.skip_damage(result)?;
                }
            } else if walk.keys.contains(node.key) {
                let result = self.visit_entry(&page, i, &node, walk.wants_value, visit);
                walk.skip_damage(result)?;
            }
        }
        Ok(())
    }

    /// Visits `node`, which is the node `i` of a leaf page.
    fn visit_entry(
        &self,
        page: &TreePage,
        i: usize,
        node: &TreeNode<'_>,
        wants_value: ValueFilter<'_>,
        visit: Visitor<'_>,
    ) -> Result<(), PageError> {
        let TreePage { number, offset, .. } = *page;
        let len = node.size_or_child as usize;
        if node.flags & BIG_DATA != 0 {
            if node.after_key.len() < size_of::<u64>() {
                return bad(offset, format!("page {number}: entry {i} is outside the page"));
            }
            let first_page = u64_at(node.after_key, 0);
            let value = self.read_large_value(first_page, len, wants_value(node.key))?;
            visit(node.key, &value, self.page_offset(first_page));
        } else {
            let Some(value) = node.after_key.get(..len) else {
                return bad(offset, format!("page {number}: value {i} is outside the page"));
            };
            visit(node.key, value, offset + node.offset_in_page as u64);
        }
        Ok(())
    }

    /// Checks the overflow pages from `number` on, and reads their value if it is wanted.
    fn read_large_value(
        &self,
        number: u64,
        len: usize,
        is_wanted: bool,
    ) -> Result<Vec<u8>, PageError> {
        let offset = self.page_offset(number);
        let pages = (PAGE_HEADER_BYTES + len).div_ceil(self.meta.page_size) as u64;
        self.check_bounds(number, pages)?;

        let mut header = [0; PAGE_HEADER_BYTES];
        self.file.read_exact_at(&mut header, offset)?;
        let is_overflow = u16_at(&header, page_field::FLAGS) & OVERFLOW != 0;
        if u64_at(&header, page_field::NUMBER) != number || !is_overflow {
            return bad(offset, format!("page {number} should begin a large value"));
        }
        if u64::from(u32_at(&header, page_field::OVERFLOW_PAGES)) != pages {
            return bad(offset, format!("the large value on page {number} has a wrong length"));
        }

        let mut value = Vec::new();
        if is_wanted {
            value.resize(len, 0);
            self.file.read_exact_at(&mut value, offset + PAGE_HEADER_BYTES as u64)?;
        }
        Ok(value)
    }

    fn read_page(&self, number: u64) -> Result<TreePage, PageError> {
        self.check_bounds(number, 1)?;
        let offset = self.page_offset(number);
        let mut bytes = vec![0; self.meta.page_size];
        self.file.read_exact_at(&mut bytes, offset)?;

        let stored_number = u64_at(&bytes, page_field::NUMBER);
        if stored_number != number {
            return bad(offset, format!("page {number} says it is page {stored_number}"));
        }
        Ok(TreePage { number, offset, bytes })
    }

    /// Checks that `count` pages from `number` on belong to the commit, and are in the file.
    fn check_bounds(&self, number: u64, count: u64) -> Result<(), PageError> {
        let offset = self.page_offset(number);
        if number < META_PAGES || number.saturating_add(count - 1) > self.meta.last_page {
            let total = self.meta.last_page + 1;
            return bad(offset, format!("page {number} is outside the file's {total} pages"));
        }

        let end = offset.saturating_add(count * self.meta.page_size as u64);
        if end > self.len {
            let what = format!("the file ends at {} bytes, inside page {number}", self.len);
            return bad(offset, what);
        }
        Ok(())
    }

    fn page_offset(&self, number: u64) -> u64 {
        number.saturating_mul(self.meta.page_size as u64)
    }
}

/// What a walk looks for, and what it has met so far.
struct TreeWalk<'a> {
    keys: KeyRange<'a>,
    wants_value: ValueFilter<'a>,
    seen_pages: HashSet<u64>,
    /// The unreadable pages if the walk continues past damage, and `None` if it fails there.
    skipped_damage: Option<Vec<BadPage>>,
}

impl<'a> TreeWalk<'a> {
    fn new(keys: KeyRange<'a>, wants_value: ValueFilter<'a>) -> Self {
        Self { keys, wants_value, seen_pages: HashSet::new(), skipped_damage: None }
    }

    /// Records damage instead of failing, if the walk continues past it.
    fn skip_damage(&mut self, result: Result<(), PageError>) -> Result<(), PageError> {
        match (result, &mut self.skipped_damage) {
            (Err(PageError::Bad(page)), Some(skipped)) => {
                skipped.push(page);
                Ok(())
            }
            (other, _) => other,
        }
    }
}

/// The keys `from..to`, where the end may be open.
struct KeyRange<'a> {
    from: &'a [u8],
    to: Option<&'a [u8]>,
}

impl KeyRange<'_> {
    const ALL: KeyRange<'static> = KeyRange { from: &[], to: None };

    /// Whether some of the keys `start..end` may be in the range. `None` is an open end.
    fn overlaps(&self, start: Option<&[u8]>, end: Option<&[u8]>) -> bool {
        start.is_none_or(|start| self.ends_after(start)) && end.is_none_or(|end| end > self.from)
    }

    fn contains(&self, key: &[u8]) -> bool {
        key >= self.from && self.ends_after(key)
    }

    fn ends_after(&self, key: &[u8]) -> bool {
        self.to.is_none_or(|to| key < to)
    }
}

/// A branch or a leaf. Its nodes may be read only after [`Self::check_header`] has succeeded.
struct TreePage {
    number: u64,
    offset: u64,
    bytes: Vec<u8>,
}

impl TreePage {
    fn flags(&self) -> u16 {
        u16_at(&self.bytes, page_field::FLAGS)
    }

    fn free_space(&self) -> Range<usize> {
        let start = u16_at(&self.bytes, page_field::FREE_START);
        let end = u16_at(&self.bytes, page_field::FREE_END);
        start.into()..end.into()
    }

    fn check_header(&self) -> Result<(), PageError> {
        let Self { number, offset, .. } = *self;
        let Range { start, end } = self.free_space();
        if start < PAGE_HEADER_BYTES || start > end || end > self.bytes.len() || start % 2 != 0 {
            return bad(offset, format!("page {number}: its free space runs {start}..{end}"));
        }

        let flags = self.flags();
        if flags & (BRANCH | LEAF) == 0 || flags & OVERFLOW != 0 {
            return bad(offset, format!("page {number} is not a tree page (flags {flags:#x})"));
        }
        Ok(())
    }

    fn node_count(&self) -> usize {
        (self.free_space().start - PAGE_HEADER_BYTES) / size_of::<u16>()
    }

    fn node(&self, i: usize) -> Result<TreeNode<'_>, PageError> {
        let start = usize::from(u16_at(&self.bytes, PAGE_HEADER_BYTES + i * size_of::<u16>()));
        if start < self.free_space().end || start + NODE_HEADER_BYTES > self.bytes.len() {
            return bad(self.offset, format!("entry {i} is outside page {}", self.number));
        }

        let (header, body) = self.bytes[start..].split_at(NODE_HEADER_BYTES);
        let key_len = usize::from(u16_at(header, node_field::KEY_BYTES));
        let Some((key, after_key)) = body.split_at_checked(key_len) else {
            return bad(self.offset, format!("key {i} is outside page {}", self.number));
        };
        Ok(TreeNode {
            size_or_child: u32_at(header, node_field::SIZE_OR_CHILD),
            flags: u16_at(header, node_field::FLAGS),
            key,
            after_key,
            offset_in_page: start,
        })
    }

    /// The key of the node that follows the node `i`, unless that is the last one.
    fn key_after(&self, i: usize) -> Result<Option<&[u8]>, PageError> {
        if i + 1 < self.node_count() { Ok(Some(self.node(i + 1)?.key)) } else { Ok(None) }
    }
}

struct TreeNode<'a> {
    /// The length of the value in a leaf, or the low 32 bits of the child's page number in a
    /// branch.
    size_or_child: u32,
    flags: u16,
    key: &'a [u8],
    /// The rest of the page. In a leaf, it begins with the value or with its first overflow page.
    after_key: &'a [u8],
    offset_in_page: usize,
}

impl TreeNode<'_> {
    fn child_page(&self) -> u64 {
        // In a branch the flags are the page number's top 16 bits.
        u64::from(self.size_or_child) | u64::from(self.flags) << 32
    }
}

/// Reads a meta page, or returns `None` if it is damaged.
fn intact_meta_page(file: &File, offset: u64) -> io::Result<Option<Meta>> {
    match read_meta_page(file, offset) {
        Ok(meta) => Ok(Some(meta)),
        Err(PageError::Bad(_)) => Ok(None),
        Err(PageError::Io(error)) => Err(error),
    }
}

fn read_meta_page(file: &File, offset: u64) -> Result<Meta, PageError> {
    let mut page = [0; PAGE_HEADER_BYTES + META_BYTES];
    match file.read_exact_at(&mut page, offset) {
        Ok(()) => {}
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
            return bad(offset, "the file ends inside its first pages");
        }
        Err(e) => return Err(e.into()),
    }

    let meta = &page[PAGE_HEADER_BYTES..];
    if u32_at(meta, meta_field::MAGIC) != MAGIC || u16_at(&page, page_field::FLAGS) & META == 0 {
        return bad(offset, "this is not an LMDB file");
    }
    let version = u32_at(meta, meta_field::VERSION);
    if version != DATA_VERSION {
        return bad(offset, format!("LMDB data version {version} is not 1"));
    }
    let page_size = u32_at(meta, meta_field::PAGE_SIZE) as usize;
    if !page_size.is_power_of_two() || !(512..=65536).contains(&page_size) {
        return bad(offset, format!("a page size of {page_size} bytes is invalid"));
    }

    Ok(Meta {
        txn: u64_at(meta, meta_field::TXN),
        page_size,
        last_page: u64_at(meta, meta_field::LAST_PAGE),
        entries: u64_at(meta, meta_field::ENTRIES),
        free_root: u64_at(meta, meta_field::FREE_ROOT),
        root: u64_at(meta, meta_field::ROOT),
    })
}

fn u16_at(bytes: &[u8], offset: usize) -> u16 {
    u16::from_le_bytes([bytes[offset], bytes[offset + 1]])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_meta_page_is_found_whatever_kernel_wrote_the_file() {
        for page_size in [4usize << 10, 16 << 10, 32 << 10] {
            let mut bytes = vec![0; 2 * page_size];
            let mut put = |offset: usize, value: &[u8]| {
                bytes[page_size + offset..][..value.len()].copy_from_slice(value);
            };
            put(page_field::FLAGS, &META.to_le_bytes());
            put(PAGE_HEADER_BYTES + meta_field::MAGIC, &MAGIC.to_le_bytes());
            put(PAGE_HEADER_BYTES + meta_field::VERSION, &DATA_VERSION.to_le_bytes());
            put(PAGE_HEADER_BYTES + meta_field::PAGE_SIZE, &(page_size as u32).to_le_bytes());
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();

            let opened = PageFile::past_damage(file.path()).ok();
            assert_eq!(opened.map(|file| file.meta.page_size), Some(page_size));
        }
    }
}
