//! A file of samples: written in one piece, read block by block.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tidewire_table::part::{Cache, ReadAt, Repaired};

use super::block::decode::{self, Decoded};
use super::block::encode::Sealed;
use super::block::pick;
use super::block::plan::Plan;
use super::directory::{Block, Directory, Total};
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::{Entry, Kind};
use crate::journal::record::{u32_at, u64_at};

/// First and last bytes of a file.
const MAGIC: [u8; 8] = *b"TWSAMP\r\n";
/// Bytes in front of the first block: the magic, the version (u32) and zero.
const HEADER: usize = 16;
/// Bytes after the directory: its offset (u64), its length as it stands there, its length
/// uncompressed and the CRC-32 of what stands there (u32 each), zero (u32) and the magic.
const TRAILER: usize = 32;
const VERSION: u32 = 1;
/// The highest compression ratio of a valid directory.
const MAX_COMPRESSION_RATIO: usize = 1 << 12;

/// An open sample file.
#[derive(Debug)]
pub struct SampleFile {
    pub entry: Entry,
    pub path: PathBuf,
    pub directory: Directory,
    pub totals: Vec<Total>,
    /// Held open if compaction may soon remove the file.
    file: Option<Arc<dyn ReadAt>>,
    /// Of each block: whether all its payloads were found to decode.
    decodes: OnceLock<Box<[AtomicBool]>>,
    /// Decoded leaves, by block. They are evicted with the file.
    pub(crate) cache: OnceLock<Cache>,
}

/// The bytes of a file, and the first and last time in it.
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
    let mut out = Vec::with_capacity(size + size / 64 + (64 << 10));
    out.extend_from_slice(&start());
    let mut directory = Directory { seq, replaces, series, blocks: Vec::new() };
    let mut times = (i64::MAX, i64::MIN);
    for (series, sealed) in blocks {
        directory.blocks.push(Block::of(series, out.len() as u64, sealed));
        out.extend_from_slice(&sealed.data);
        times = (times.0.min(sealed.header.min_time), times.1.max(sealed.header.max_time));
    }
    let offset = out.len() as u64;
    out.extend(end(&directory, offset));
    (out, times)
}

pub fn start() -> [u8; HEADER] {
    let mut out = [0; HEADER];
    out[..8].copy_from_slice(&MAGIC);
    out[8..12].copy_from_slice(&VERSION.to_le_bytes());
    out
}

/// What comes behind the last block, which ends at `offset`.
pub fn end(directory: &Directory, offset: u64) -> Vec<u8> {
    let plain = directory.put();
    let mut out = zstd::bulk::compress(&plain, 1).unwrap_or_else(|_| plain.clone());
    let (small, crc) = (out.len() as u32, crc32fast::hash(&out));
    out.extend_from_slice(&offset.to_le_bytes());
    for word in [small, plain.len() as u32, crc, 0] {
        out.extend_from_slice(&word.to_le_bytes());
    }
    out.extend_from_slice(&MAGIC);
    out
}

impl SampleFile {
    /// With `hold`, the file stays open, and so readable after a compaction has replaced it.
    pub fn open(dir: &Path, entry: Entry, hold: bool) -> Result<Arc<Self>, StoreError> {
        let path = entry.path(dir);
        let file = File::open(&path).map_err(StoreError::io(&path, "open"))?;
        let directory = read_directory(&path, &file)?;
        let (file, totals) = (hold.then(|| Arc::new(file) as _), directory.totals());
        Ok(Arc::new(Self {
            entry,
            path,
            directory,
            totals,
            file,
            decodes: OnceLock::new(),
            cache: OnceLock::new(),
        }))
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
            Entry { kind: Kind::Samples, number, seq: directory.seq, min, max, rows, bytes };
        Ok(Self {
            entry,
            path: path.to_owned(),
            directory,
            totals,
            file: Some(Arc::new(file)),
            decodes: OnceLock::new(),
            cache: OnceLock::new(),
        })
    }

    /// Opens a file of another recording. `number` maps its series to local ids.
    pub fn remote(
        path: PathBuf,
        entry: Entry,
        file: Arc<dyn ReadAt>,
        mut number: impl FnMut(&Named) -> Option<u32>,
    ) -> Result<Self, StoreError> {
        let mut directory = read_directory(&path, &*file)?;
        let mut numbers = HashMap::new();
        for named in &mut directory.series {
            let unknown = || {
                let what = format!("{:?} at {:?} is not known here", named.name, named.point);
                StoreError::damaged(&path, 0, what)
            };
            let own = number(named).ok_or_else(unknown)?;
            numbers.insert(named.id, own);
            named.id = own;
        }
        for block in &mut directory.blocks {
            block.series = numbers.get(&block.series).copied().unwrap_or(block.series);
        }
        let place = |block: &Block| (block.series, block.header.min_time, block.header.first_seq);
        directory.blocks.sort_by_key(place);
        let totals = directory.totals();
        Ok(Self {
            entry,
            path,
            directory,
            totals,
            file: Some(file),
            decodes: OnceLock::new(),
            cache: OnceLock::new(),
        })
    }

    pub fn read<R>(
        &self,
        block: usize,
        decode: impl FnOnce(&Block, &[u8]) -> Result<R, &'static str>,
    ) -> Result<R, StoreError> {
        self.read_start(block, self.directory.blocks[block].header.data_len as usize, decode)
    }

    /// Reads the first bytes of a block.
    pub fn read_start<R>(
        &self,
        block: usize,
        len: usize,
        decode: impl FnOnce(&Block, &[u8]) -> Result<R, &'static str>,
    ) -> Result<R, StoreError> {
        let read = self.read_bytes(block, 0..len);
        let block = &self.directory.blocks[block];
        let damaged = |what: &str| {
            let series = self.directory.series.iter().find(|series| series.id == block.series);
            let name = series.map_or("?", |series| &series.name);
            let what = format!("block of {name} at {} ns: {what}", block.header.min_time);
            StoreError::damaged(&self.path, block.offset, what)
        };
        match read {
            Ok(data) => decode(block, &data).map_err(damaged),
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                Err(damaged("the file is truncated"))
            }
            Err(e) => Err(StoreError::io(&self.path, "read")(e)),
        }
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

    /// Whether a block is intact and all its payloads decode. Once that is known, the block is not read again.
    pub fn decodes(&self, block: usize, plan: &Plan) -> bool {
        let all = self
            .decodes
            .get_or_init(|| self.directory.blocks.iter().map(|_| false.into()).collect());
        if !all[block].load(Ordering::Relaxed) {
            let decodes = self.read(block, |block, data| pick::decodes(&block.header, data, plan));
            all[block].store(decodes.unwrap_or(false), Ordering::Relaxed);
        }
        all[block].load(Ordering::Relaxed)
    }

    /// Reads a block without decoding it, and verifies its checksum.
    pub fn copy(&self, block: usize) -> Result<Sealed, StoreError> {
        self.read(block, |block, data| match crc32fast::hash(data) == block.header.data_crc {
            true => Ok(Sealed {
                header: block.header.clone(),
                data: data.to_vec(),
                is_deferred: block.is_deferred,
                lag: block.lag,
            }),
            false => Err("the block's checksum is wrong"),
        })
    }

    pub fn rows(&self, block: usize, plan: Option<&Plan>) -> Result<Decoded, StoreError> {
        self.read(block, |block, data| decode::rows(&block.header, data, plan))
    }
}

/// A view of a sample file with flipped bits corrected: at most one in each block and one in the directory.
pub fn salvage(file: Arc<dyn ReadAt>) -> io::Result<Repaired> {
    let mut mended = Repaired { file, flips: Vec::new() };
    if mended.ends(MAGIC, VERSION, TRAILER, 16)?.is_none() {
        return Ok(mended);
    }
    let path = Path::new("");
    let Ok(directory) = read_directory(path, &mended) else { return Ok(mended) };
    for Block { offset, header, .. } in &directory.blocks {
        mended.check(*offset, header.data_len as usize, header.data_crc)?;
    }
    Ok(mended)
}

fn read_directory(path: &Path, file: &dyn ReadAt) -> Result<Directory, StoreError> {
    let failed = || StoreError::io(path, "read");
    let len = file.size().map_err(failed())?;
    let bad = |offset, what: &str| StoreError::damaged(path, offset, what);
    if len < (HEADER + TRAILER) as u64 {
        return Err(bad(0, "the file is too short for a sample file"));
    }
    let mut header = [0; HEADER];
    file.read_at(&mut header, 0).map_err(failed())?;
    if header[..8] != MAGIC {
        return Err(bad(0, "the first bytes are not those of a sample file"));
    }
    if u32_at(&header, 8) != VERSION {
        return Err(bad(8, "the file has an unknown version"));
    }
    let end = len - TRAILER as u64;
    let mut trailer = [0; TRAILER];
    file.read_at(&mut trailer, end).map_err(failed())?;
    let (offset, size) = (u64_at(&trailer, 0), u32_at(&trailer, 8) as usize);
    if trailer[24..] != MAGIC || offset.checked_add(size as u64) != Some(end) {
        return Err(bad(end, "the file ends in the middle"));
    }
    let mut small = vec![0; size];
    file.read_at(&mut small, offset).map_err(failed())?;
    if crc32fast::hash(&small) != u32_at(&trailer, 16) {
        return Err(bad(offset, "the directory's checksum is wrong"));
    }
    let plain = u32_at(&trailer, 12) as usize;
    let bytes = match plain == size {
        true => small,
        false if plain / MAX_COMPRESSION_RATIO > size => {
            return Err(bad(offset, "the directory is too long"));
        }
        false => zstd::bulk::decompress(&small, plain)
            .map_err(|_| bad(offset, "the directory cannot be decompressed"))?,
    };
    let directory = Directory::get(&bytes).map_err(|what| bad(offset, &what))?;
    let inside = |block: &Block| {
        block.offset.checked_add(block.header.data_len.into()).is_some_and(|end| end <= offset)
    };
    match directory.blocks.iter().all(inside) {
        true => Ok(directory),
        false => Err(bad(offset, "a block lies outside of the file")),
    }
}
