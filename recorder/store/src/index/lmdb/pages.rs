//! A reader of LMDB's file format that does not use LMDB (LMDB 0.9, data version 1, 64-bit little-endian).
//!
//! LMDB maps the file and trusts its pages: a truncated file kills the process with SIGBUS. Its readers also write to a lock file,
//! which is impossible in another user's recording or a read-only folder. So this module uses plain reads and checks each page.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use crate::journal::record::{u32_at, u64_at};

/// Gets the key, value and offset of an entry.
type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8], u64);

/// Decides by its key whether to read a large value.
type Wanted<'a> = &'a dyn Fn(&[u8]) -> bool;

const MAGIC: u32 = 0xBEEF_C0DE;
const DATA_VERSION: u32 = 1;
const HEADER: usize = 16;
const NODE: usize = 8;
const META_AT: usize = HEADER;
const META_LEN: usize = 136;
const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const OVERFLOW: u16 = 0x04;
const META: u16 = 0x08;
const BIG_DATA: u16 = 0x01;
const NO_PAGE: u64 = u64::MAX;
/// B-trees of 4 KiB pages with more levels than this do not exist.
const MAX_DEPTH: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    pub txn: u64,
    pub page_size: usize,
    /// Highest page number in use.
    pub last_page: u64,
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

pub struct PageFile {
    file: File,
    len: u64,
    pub meta: Meta,
    meta_at: u64,
}

/// Which entries a walk visits: keys from `from` on, up to and without `to`.
#[derive(Clone, Copy)]
struct Span<'a> {
    from: &'a [u8],
    to: Option<&'a [u8]>,
}

impl Span<'_> {
    const ALL: Span<'static> = Span { from: &[], to: None };

    /// Whether keys from `first` on and before `next` may lie in it; `None` is no bound.
    fn meets(&self, first: Option<&[u8]>, next: Option<&[u8]>) -> bool {
        let begins = first.is_none_or(|first| self.to.is_none_or(|to| first < to));
        begins && next.is_none_or(|next| next > self.from)
    }

    fn holds(&self, key: &[u8]) -> bool {
        key >= self.from && self.to.is_none_or(|to| key < to)
    }
}

struct Node<'a> {
    /// Length of a leaf's value, or a child's page number without its top 16 bits.
    low: u64,
    flags: u16,
    key: &'a [u8],
    rest: &'a [u8],
    at: usize,
}

/// Reads the newest valid meta page; cheap enough to poll.
pub fn read_meta(path: &Path) -> Result<Meta, PageError> {
    Ok(PageFile::open(path)?.meta)
}

#[derive(Default)]
struct Walked {
    pages: HashSet<u64>,
    /// The unreadable pages, if the walk continues past damage.
    lost: Option<Vec<BadPage>>,
}

impl Walked {
    /// Records damage instead of failing, if the walk continues past it.
    fn pass(&mut self, result: Result<(), PageError>) -> Result<(), PageError> {
        match (result, &mut self.lost) {
            (Err(PageError::Bad(page)), Some(lost)) => {
                lost.push(page);
                Ok(())
            }
            (other, _) => other,
        }
    }
}

/// LMDB makes a file with one write of two pages; a reader may come between them.
const MAX_ATTEMPTS: u32 = 4;

impl PageFile {
    pub fn open(path: &Path) -> Result<Self, PageError> {
        let mut attempt = 1;
        loop {
            match Self::try_open(path) {
                Err(PageError::Bad(_)) if attempt < MAX_ATTEMPTS => {
                    std::thread::sleep(Duration::from_millis(attempt.into()));
                    attempt += 1;
                }
                other => return other,
            }
        }
    }

    fn try_open(path: &Path) -> Result<Self, PageError> {
        let file = File::open(path)?;
        // LMDB alternates between its two meta pages, and refuses a file in which either is invalid.
        let first = match meta_at(&file, 0)? {
            Ok(meta) => meta,
            Err(what) => return bad(0, what),
        };
        let page_size = first.page_size as u64;
        let (meta, meta_at) = match meta_at(&file, page_size)? {
            Ok(second) if second.page_size != first.page_size => {
                return bad(page_size, "the two meta pages differ in page size");
            }
            Ok(second) if second.txn > first.txn => (second, page_size),
            Ok(_) => (first, 0),
            Err(what) => return bad(page_size, what),
        };
        // Read the length last: a writer extends the file before a meta page refers to the new pages.
        let len = file.metadata()?.len();
        Ok(Self { file, len, meta, meta_at })
    }

    /// Whether everything read so far belongs to the commit that was opened.
    ///
    /// A writer that knows of no reader reuses the pages which commit N+1 freed from commit N+3 on, and commit N+2 overwrites the
    /// meta page of commit N. So while that page is intact, all pages of commit N are.
    pub fn is_current(&self) -> io::Result<bool> {
        Ok(meta_at(&self.file, self.meta_at)?.is_ok_and(|meta| meta == self.meta))
    }

    /// Walks both trees; `each(key, value, offset)` sees every entry of the main one. Large values
    /// whose key `values` does not want come empty.
    pub fn walk(&self, values: Wanted<'_>, each: Visit<'_>) -> Result<(), PageError> {
        let mut seen = Walked::default();
        let mut entries = 0;
        let mut count = |key: &[u8], value: &[u8], offset| {
            entries += 1;
            each(key, value, offset);
        };
        self.tree(self.meta.root, 0, Span::ALL, values, &mut seen, &mut count)?;
        if entries != self.meta.entries {
            let what =
                format!("the tree has {entries} entries, its root says {}", self.meta.entries);
            return bad(self.meta.root.saturating_mul(self.meta.page_size as u64), what);
        }
        self.tree(self.meta.free_root, 0, Span::ALL, &|_| false, &mut seen, &mut |_, _, _| {})
    }

    /// The entries from `from` on, up to and without `to`, in order.
    pub fn range(&self, from: &[u8], to: &[u8], each: Visit<'_>) -> Result<(), PageError> {
        let span = Span { from, to: Some(to) };
        self.tree(self.meta.root, 0, span, &|_| true, &mut Walked::default(), each)
    }

    /// The newest commit that can be read where a meta page is damaged.
    pub fn past_damage(path: &Path) -> Result<Self, PageError> {
        let whole = Self::try_open(path);
        let Err(PageError::Bad(_)) = &whole else { return whole };
        let file = File::open(path)?;
        // Without the first page, the page size is unknown.
        for meta_at in [0, 4096, 16384, 65536] {
            if let Ok(meta) = self::meta_at(&file, meta_at)?
                && [0, meta.page_size as u64].contains(&meta_at)
            {
                let len = file.metadata()?.len();
                return Ok(Self { file, len, meta, meta_at });
            }
        }
        whole
    }

    /// Every entry that can be read, and what is damaged. Large values that are not wanted come empty.
    pub fn salvage(&self, values: Wanted<'_>, each: Visit<'_>) -> Result<Vec<BadPage>, PageError> {
        let mut walked = Walked { lost: Some(Vec::new()), ..Walked::default() };
        let tree = self.tree(self.meta.root, 0, Span::ALL, values, &mut walked, each);
        walked.pass(tree)?;
        Ok(walked.lost.unwrap_or_default())
    }

    fn page(&self, number: u64) -> Result<(Vec<u8>, u64), PageError> {
        let size = self.meta.page_size;
        let offset = number.saturating_mul(size as u64);
        self.inside(number, 1, offset)?;
        let mut page = vec![0; size];
        self.file.read_exact_at(&mut page, offset)?;
        if u64_at(&page, 0) != number {
            return bad(offset, format!("page {number} says it is page {}", u64_at(&page, 0)));
        }
        Ok((page, offset))
    }

    fn inside(&self, number: u64, pages: u64, offset: u64) -> Result<(), PageError> {
        if number < 2 || number.saturating_add(pages - 1) > self.meta.last_page {
            return bad(
                offset,
                format!("page {number} is outside the file's {} pages", self.pages()),
            );
        }
        let end = offset.saturating_add(pages * self.meta.page_size as u64);
        if end > self.len {
            let what = format!("the file ends at {} bytes, inside page {number}", self.len);
            return bad(offset, what);
        }
        Ok(())
    }

    fn pages(&self) -> u64 {
        self.meta.last_page + 1
    }

    fn tree(
        &self,
        number: u64,
        depth: usize,
        span: Span<'_>,
        values: Wanted<'_>,
        seen: &mut Walked,
        each: Visit<'_>,
    ) -> Result<(), PageError> {
        if number == NO_PAGE {
            return Ok(());
        }
        let (page, offset) = self.page(number)?;
        if !seen.pages.insert(number) || depth > MAX_DEPTH {
            return bad(offset, format!("page {number} is in the tree twice"));
        }
        let flags = u16_at(&page, 10);
        let lower = usize::from(u16_at(&page, 12));
        let upper = usize::from(u16_at(&page, 14));
        if lower < HEADER || lower > upper || upper > page.len() || lower % 2 != 0 {
            return bad(offset, format!("page {number}: its free space runs {lower}..{upper}"));
        }
        if flags & (BRANCH | LEAF) == 0 || flags & OVERFLOW != 0 {
            return bad(offset, format!("page {number} is not a tree page (flags {flags:#x})"));
        }
        let count = (lower - HEADER) / 2;
        for i in 0..count {
            let node = node(&page, i, upper).or_else(|what| bad(offset, what))?;
            if flags & BRANCH != 0 {
                let next = (i + 1 < count).then(|| self::node(&page, i + 1, upper));
                let next = next.transpose().or_else(|what| bad(offset, what))?;
                // The first key of a branch stands for everything below the second.
                if span.meets((i > 0).then_some(node.key), next.map(|next| next.key)) {
                    // In a branch the flags are the page number's top 16 bits.
                    let child = node.low | u64::from(node.flags) << 32;
                    let below = self.tree(child, depth + 1, span, values, seen, each);
                    seen.pass(below)?;
                }
            } else if span.holds(node.key) {
                let entry = self.leaf(&node, i, number, offset, values, each);
                seen.pass(entry)?;
            }
        }
        Ok(())
    }

    fn leaf(
        &self,
        node: &Node<'_>,
        i: usize,
        number: u64,
        offset: u64,
        values: Wanted<'_>,
        each: Visit<'_>,
    ) -> Result<(), PageError> {
        let Node { key, rest, at, .. } = *node;
        let len = node.low as usize;
        if node.flags & BIG_DATA != 0 {
            if rest.len() < 8 {
                return bad(offset, format!("page {number}: entry {i} is outside the page"));
            }
            let value = self.overflow(u64_at(rest, 0), len, values(key))?;
            each(key, &value, u64_at(rest, 0).saturating_mul(self.meta.page_size as u64));
        } else {
            let Some(value) = rest.get(..len) else {
                return bad(offset, format!("page {number}: value {i} is outside the page"));
            };
            each(key, value, offset + at as u64);
        }
        Ok(())
    }

    fn overflow(&self, number: u64, len: usize, values: bool) -> Result<Vec<u8>, PageError> {
        let offset = number.saturating_mul(self.meta.page_size as u64);
        let pages = (HEADER + len).div_ceil(self.meta.page_size) as u64;
        self.inside(number, pages, offset)?;
        let mut header = [0; HEADER];
        self.file.read_exact_at(&mut header, offset)?;
        if u64_at(&header, 0) != number || u16_at(&header, 10) & OVERFLOW == 0 {
            return bad(offset, format!("page {number} should begin a large value"));
        }
        if u64::from(u32_at(&header, 12)) != pages {
            return bad(offset, format!("the large value on page {number} has a wrong length"));
        }
        let mut value = Vec::new();
        if values {
            value.resize(len, 0);
            self.file.read_exact_at(&mut value, offset + HEADER as u64)?;
        }
        Ok(value)
    }
}

/// Entry `i` of a tree page whose entries begin at `upper`.
fn node(page: &[u8], i: usize, upper: usize) -> Result<Node<'_>, String> {
    let at = usize::from(u16_at(page, HEADER + 2 * i));
    let node = page.get(at..).filter(|n| at >= upper && n.len() >= NODE);
    let node = node.ok_or_else(|| format!("entry {i} is outside page {}", u64_at(page, 0)))?;
    let key_len = usize::from(u16_at(node, 6));
    let key = node.get(NODE..NODE + key_len);
    let key = key.ok_or_else(|| format!("key {i} is outside page {}", u64_at(page, 0)))?;
    let low = u64::from(u16_at(node, 0)) | u64::from(u16_at(node, 2)) << 16;
    Ok(Node { low, flags: u16_at(node, 4), key, rest: &node[NODE + key_len..], at })
}

fn meta_at(file: &File, offset: u64) -> io::Result<Result<Meta, String>> {
    let mut page = [0; META_AT + META_LEN];
    match file.read_exact_at(&mut page, offset) {
        Ok(()) => {}
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
            return Ok(Err("the file ends inside its first pages".into()));
        }
        Err(e) => return Err(e),
    }
    let meta = &page[META_AT..];
    if u32_at(meta, 0) != MAGIC || u16_at(&page, 10) & META == 0 {
        return Ok(Err("this is not an LMDB file".into()));
    }
    if u32_at(meta, 4) != DATA_VERSION {
        return Ok(Err(format!("LMDB data version {} is not 1", u32_at(meta, 4))));
    }
    // magic 4, version 4, address 8, map size 8, then two 48-byte trees: free pages and main.
    let (free, main) = (24, 72);
    let page_size = u32_at(meta, free) as usize;
    if !page_size.is_power_of_two() || !(512..=65536).contains(&page_size) {
        return Ok(Err(format!("a page size of {page_size} bytes is invalid")));
    }
    Ok(Ok(Meta {
        txn: u64_at(meta, 128),
        page_size,
        last_page: u64_at(meta, 120),
        entries: u64_at(meta, main + 32),
        free_root: u64_at(meta, free + 40),
        root: u64_at(meta, main + 40),
    }))
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}
