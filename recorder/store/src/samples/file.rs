//! A file of samples (`.tws`), which is written in one piece and read block by block.
//!
//! ```text
//! header | block | block | … | directory | trailer
//! ```
//!
//! A *block* has encoded samples of one series. The *directory* lists the blocks, and stays in
//! memory while the file is open. Methods name a block by its position there.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tidewire_table::part::{Cache, ReadAt, Repaired};
use tidewire_table::stream::DecodeError;

use super::block::decode::{self, Decoded};
use super::block::encode::Sealed;
use super::block::pick;
use super::block::plan::Plan;
use super::directory::{BlockEntry, Directory, SeriesTotal};
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::{Entry, FileKind};
use crate::journal::record::{array_at, put_at, u32_at, u64_at};

/// First and last bytes of a file.
const MAGIC: [u8; 8] = *b"TWSAMP\r\n";
/// Bytes in front of the first block: the magic, the version (u32) and zero.
const HEADER: usize = 16;
const VERSION_OFFSET: usize = MAGIC.len();
const VERSION: u32 = 1;
/// Bytes after the directory.
const TRAILER: usize = 32;

/// Offsets in the trailer, which describes the directory. The other bytes are zero.
mod trailer_field {
    pub const OFFSET: usize = 0;
    pub const STORED_BYTES: usize = 8;
    /// If this equals the stored size, the directory is not compressed.
    pub const PLAIN_BYTES: usize = 12;
    /// The CRC-32 covers the stored bytes.
    pub const CRC: usize = 16;
    pub const MAGIC: usize = 24;
}

const DIRECTORY_ZSTD_LEVEL: i32 = 1;
/// The highest compression ratio of a valid directory. It bounds what a damaged size can allocate.
const MAX_COMPRESSION_RATIO: usize = 1 << 12;

/// An open sample file.
#[derive(Debug)]
pub struct SampleFile {
    pub entry: Entry,
    pub path: PathBuf,
    pub directory: Directory,
    pub totals: Vec<SeriesTotal>,
    /// A handle is kept if compaction may soon remove the file. Without one, each read opens
    /// `path`.
    file: Option<Arc<dyn ReadAt>>,
    /// For each block, whether all its payloads were found to decode as their type.
    decodes: OnceLock<Box<[AtomicBool]>>,
    /// The columns that queries have decoded, by block. They are evicted with the file.
    pub(crate) cache: OnceLock<Cache>,
}

/// Builds a whole file from blocks, each with its series id. The other arguments go into its
/// [`Directory`]. Returns the bytes, and the first and last time in them.
pub fn image(
    seq: u64,
    replaces: Vec<u64>,
    mut series: Vec<Named>,
    mut blocks: Vec<(u32, &Sealed)>,
) -> (Vec<u8>, (i64, i64)) {
    blocks
        .sort_by_key(|(series, sealed)| (*series, sealed.header.min_time, sealed.header.first_seq));
    series.sort_by_key(|series| series.id);
    series.dedup();

    // Some files are large: growing one would copy it several times.
    let size: usize = blocks.iter().map(|(_, sealed)| sealed.data.len()).sum();
    let directory_estimate = size / 64 + (64 << 10);
    let mut out = Vec::with_capacity(size + directory_estimate);
    out.extend_from_slice(&start());

    let mut directory = Directory { seq, replaces, series, blocks: Vec::new() };
    let mut first = i64::MAX;
    let mut last = i64::MIN;
    for (series, sealed) in blocks {
        directory.blocks.push(BlockEntry::of(series, out.len() as u64, sealed));
        out.extend_from_slice(&sealed.data);
        first = first.min(sealed.header.min_time);
        last = last.max(sealed.header.max_time);
    }

    let offset = out.len() as u64;
    out.extend(end(&directory, offset));
    (out, (first, last))
}

/// The header of a file.
pub fn start() -> [u8; HEADER] {
    let mut out = [0; HEADER];
    put_at(&mut out, 0, MAGIC);
    put_at(&mut out, VERSION_OFFSET, VERSION.to_le_bytes());
    out
}

/// The directory and the trailer of a file whose last block ends at `offset`.
pub fn end(directory: &Directory, offset: u64) -> Vec<u8> {
    let plain = directory.encode();
    let mut out = pack_directory(&plain);

    let mut trailer = [0; TRAILER];
    put_at(&mut trailer, trailer_field::OFFSET, offset.to_le_bytes());
    put_at(&mut trailer, trailer_field::STORED_BYTES, (out.len() as u32).to_le_bytes());
    put_at(&mut trailer, trailer_field::PLAIN_BYTES, (plain.len() as u32).to_le_bytes());
    put_at(&mut trailer, trailer_field::CRC, crc32fast::hash(&out).to_le_bytes());
    put_at(&mut trailer, trailer_field::MAGIC, MAGIC);
    out.extend_from_slice(&trailer);
    out
}

impl SampleFile {
    fn new(
        entry: Entry,
        path: PathBuf,
        directory: Directory,
        file: Option<Arc<dyn ReadAt>>,
    ) -> Self {
        let totals = directory.totals();
        Self {
            entry,
            path,
            directory,
            totals,
            file,
            decodes: OnceLock::new(),
            cache: OnceLock::new(),
        }
    }

    /// Opens a file that the index of the recording in `dir` lists. With `hold`, it keeps a handle,
    /// and so stays readable after a compaction has replaced it.
    pub fn open(dir: &Path, entry: Entry, hold: bool) -> Result<Arc<Self>, StoreError> {
        let path = entry.path(dir);
        let file = File::open(&path).map_err(StoreError::io(&path, "open"))?;
        let directory = read_directory(&path, &file)?;
        let handle: Option<Arc<dyn ReadAt>> = if hold { Some(Arc::new(file)) } else { None };
        Ok(Arc::new(Self::new(entry, path, directory, handle)))
    }

    /// Opens an unlisted file and derives its index entry from its directory.
    pub fn at(path: &Path, number: u64) -> Result<Self, StoreError> {
        let file = File::open(path).map_err(StoreError::io(path, "open"))?;
        let bytes = file.metadata().map_err(StoreError::io(path, "read"))?.len();
        let directory = read_directory(path, &file)?;

        let totals = directory.totals();
        let min = totals.iter().map(|total| total.min).min().unwrap_or_default();
        let max = totals.iter().map(|total| total.max).max().unwrap_or_default();
        let rows = totals.iter().map(|total| total.samples).sum();
        let entry =
            Entry { kind: FileKind::Samples, number, seq: directory.seq, min, max, rows, bytes };
        Ok(Self::new(entry, path.to_owned(), directory, Some(Arc::new(file))))
    }

    /// Opens a file of another recording. `local_id` maps its series to those of this one.
    pub fn remote(
        path: PathBuf,
        entry: Entry,
        file: Arc<dyn ReadAt>,
        mut local_id: impl FnMut(&Named) -> Option<u32>,
    ) -> Result<Self, StoreError> {
        let mut directory = read_directory(&path, &*file)?;

        let mut local_by_remote = HashMap::new();
        for named in &mut directory.series {
            let Some(id) = local_id(named) else {
                let what = format!("{:?} at {:?} is not known here", named.name, named.point);
                return Err(StoreError::damaged(&path, 0, what));
            };
            local_by_remote.insert(named.id, id);
            named.id = id;
        }
        for block in &mut directory.blocks {
            block.series = local_by_remote.get(&block.series).copied().unwrap_or(block.series);
        }

        // Blocks are searched by series, and the local ids may have another order.
        directory
            .blocks
            .sort_by_key(|block| (block.series, block.header.min_time, block.header.first_seq));
        Ok(Self::new(entry, path, directory, Some(file)))
    }

    /// Reads a block and passes it to `decode`, which has to verify the checksum. An error of
    /// `decode` is reported as damage.
    pub fn read<R>(
        &self,
        block: usize,
        decode: impl FnOnce(&BlockEntry, &[u8]) -> Result<R, DecodeError>,
    ) -> Result<R, StoreError> {
        self.read_start(block, self.directory.blocks[block].header.data_len as usize, decode)
    }

    /// Reads like [`Self::read`], but only the first `len` bytes of the block.
    pub fn read_start<R>(
        &self,
        block: usize,
        len: usize,
        decode: impl FnOnce(&BlockEntry, &[u8]) -> Result<R, DecodeError>,
    ) -> Result<R, StoreError> {
        let read = self.read_bytes(block, 0..len);
        let block = &self.directory.blocks[block];
        match read {
            Ok(data) => decode(block, &data).map_err(|what| self.damaged(block, what)),
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                Err(self.damaged(block, "the file is truncated"))
            }
            Err(e) => Err(StoreError::io(&self.path, "read")(e)),
        }
    }

    fn damaged(&self, block: &BlockEntry, what: &str) -> StoreError {
        let series = self.directory.series.iter().find(|series| series.id == block.series);
        let name = series.map_or("?", |series| &series.name);
        let what = format!("block of {name} at {} ns: {what}", block.header.min_time);
        StoreError::damaged(&self.path, block.offset, what)
    }

    /// Reads some bytes of a block, without any check.
    pub fn read_bytes(&self, block: usize, bytes: Range<usize>) -> io::Result<Vec<u8>> {
        let offset = self.directory.blocks[block].offset + bytes.start as u64;
        let mut data = vec![0; bytes.len()];
        match &self.file {
            Some(file) => file.read_at(&mut data, offset)?,
            None => File::open(&self.path)?.read_at(&mut data, offset)?,
        }
        Ok(data)
    }

    /// Whether a block is intact and all its payloads decode. Once that is known, the block is not
    /// read again.
    pub fn decodes(&self, block: usize, plan: &Plan) -> bool {
        let known = self
            .decodes
            .get_or_init(|| self.directory.blocks.iter().map(|_| false.into()).collect());
        let known_to_decode = &known[block];
        if !known_to_decode.load(Ordering::Relaxed) {
            let decodes = self.read(block, |block, data| pick::decodes(&block.header, data, plan));
            known_to_decode.store(decodes.unwrap_or(false), Ordering::Relaxed);
        }
        known_to_decode.load(Ordering::Relaxed)
    }

    /// Reads a block without decoding it, and verifies its checksum.
    pub fn copy(&self, block: usize) -> Result<Sealed, StoreError> {
        self.read(block, |block, data| {
            if crc32fast::hash(data) != block.header.data_crc {
                return Err("the block's checksum is wrong");
            }
            Ok(Sealed {
                header: block.header.clone(),
                data: data.to_vec(),
                is_deferred: block.is_deferred,
                lag: block.lag,
            })
        })
    }

    /// Decodes all samples of a block. A columnar block needs the plan of its type.
    pub fn rows(&self, block: usize, plan: Option<&Plan>) -> Result<Decoded, StoreError> {
        self.read(block, |block, data| decode::rows(&block.header, data, plan))
    }
}

/// A view of a sample file with flipped bits corrected: at most one in each block and one in the
/// directory.
pub fn salvage(file: Arc<dyn ReadAt>) -> io::Result<Repaired> {
    let mut corrected = Repaired { file, flips: Vec::new() };
    let repaired_directory = corrected.ends(MAGIC, VERSION, TRAILER, trailer_field::CRC)?;
    if repaired_directory.is_none() {
        return Ok(corrected);
    }

    // The path is only for the error, which is dropped.
    let path = Path::new("");
    let Ok(directory) = read_directory(path, &corrected) else { return Ok(corrected) };
    for BlockEntry { offset, header, .. } in &directory.blocks {
        corrected.check(*offset, header.data_len as usize, header.data_crc)?;
    }
    Ok(corrected)
}

/// Reads and checks everything but the blocks.
fn read_directory(path: &Path, file: &dyn ReadAt) -> Result<Directory, StoreError> {
    let damaged = |offset, what: &str| StoreError::damaged(path, offset, what);
    let len = file.size().map_err(StoreError::io(path, "read"))?;
    if len < (HEADER + TRAILER) as u64 {
        return Err(damaged(0, "the file is too short for a sample file"));
    }
    check_header(path, file)?;

    let trailer_offset = len - TRAILER as u64;
    let mut trailer = [0; TRAILER];
    file.read_at(&mut trailer, trailer_offset).map_err(StoreError::io(path, "read"))?;
    let offset = u64_at(&trailer, trailer_field::OFFSET);
    let stored_bytes = u32_at(&trailer, trailer_field::STORED_BYTES);
    let ends_at_trailer = offset.checked_add(stored_bytes.into()) == Some(trailer_offset);
    if array_at(&trailer, trailer_field::MAGIC) != MAGIC || !ends_at_trailer {
        return Err(damaged(trailer_offset, "the file ends in the middle"));
    }

    let mut stored = vec![0; stored_bytes as usize];
    file.read_at(&mut stored, offset).map_err(StoreError::io(path, "read"))?;
    let plain = unpack_directory(stored, &trailer).map_err(|what| damaged(offset, what))?;
    let directory =
        Directory::decode(&plain).map_err(|error| damaged(offset, &error.to_string()))?;

    for block in &directory.blocks {
        let block_end = block.offset.checked_add(block.header.data_len.into());
        if block_end.is_none_or(|end| end > offset) {
            return Err(damaged(offset, "a block lies outside of the file"));
        }
    }
    Ok(directory)
}

fn check_header(path: &Path, file: &dyn ReadAt) -> Result<(), StoreError> {
    let mut header = [0; HEADER];
    file.read_at(&mut header, 0).map_err(StoreError::io(path, "read"))?;
    if !header.starts_with(&MAGIC) {
        return Err(StoreError::damaged(path, 0, "the first bytes are not those of a sample file"));
    }
    if u32_at(&header, VERSION_OFFSET) != VERSION {
        let what = "the file has an unknown version";
        return Err(StoreError::damaged(path, VERSION_OFFSET as u64, what));
    }
    Ok(())
}

/// Compresses a directory, unless that leaves its length equal, which marks an uncompressed one.
fn pack_directory(plain: &[u8]) -> Vec<u8> {
    match zstd::bulk::compress(plain, DIRECTORY_ZSTD_LEVEL) {
        Ok(compressed) if compressed.len() != plain.len() => compressed,
        _ => plain.to_vec(),
    }
}

/// Verifies the stored bytes of a directory, and decompresses them.
fn unpack_directory(stored: Vec<u8>, trailer: &[u8]) -> Result<Vec<u8>, DecodeError> {
    if crc32fast::hash(&stored) != u32_at(trailer, trailer_field::CRC) {
        return Err("the directory's checksum is wrong");
    }

    let plain_bytes = u32_at(trailer, trailer_field::PLAIN_BYTES) as usize;
    if plain_bytes == stored.len() {
        // Release 0.1 also stored a compressed directory that had this length by chance.
        return Ok(zstd::bulk::decompress(&stored, plain_bytes).unwrap_or(stored));
    }
    if plain_bytes / MAX_COMPRESSION_RATIO > stored.len() {
        return Err("the directory is too long");
    }
    zstd::bulk::decompress(&stored, plain_bytes).map_err(|_| "the directory cannot be decompressed")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compress(plain: &[u8]) -> Vec<u8> {
        zstd::bulk::compress(plain, DIRECTORY_ZSTD_LEVEL).unwrap()
    }

    #[test]
    fn a_directory_that_compresses_to_its_own_length_is_read() {
        let mut candidates = (1..100).map(|length| vec![7; length]);
        let plain = candidates.find(|plain| compress(plain).len() == plain.len()).unwrap();
        assert_eq!(pack_directory(&plain), plain);

        for stored in [compress(&plain), plain.clone()] {
            let mut trailer = [0; TRAILER];
            put_at(&mut trailer, trailer_field::PLAIN_BYTES, (plain.len() as u32).to_le_bytes());
            put_at(&mut trailer, trailer_field::CRC, crc32fast::hash(&stored).to_le_bytes());
            assert_eq!(unpack_directory(stored, &trailer).unwrap(), plain);
        }
    }
}
