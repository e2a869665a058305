//! Presents data in many blocks, compressed or not, as one sequence of bytes.

use std::collections::HashMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use super::block::{Blocks, FormatError, HEAD, number};

const READ_BYTES: u64 = 1 << 20;

/// After decompression. The standard allows 4 MiB.
const MAX_BLOCK_BYTES: u64 = 256 << 20;

const SORT_BUFFER_BYTES: usize = 16 << 20;

#[derive(Clone, Copy)]
enum Compression {
    Plain,
    /// `stride` is the length of the records whose bytes were transposed first, or 0.
    Deflate {
        stored: u64,
        stride: usize,
    },
    Zstd {
        stored: u64,
        stride: usize,
    },
}

#[derive(Clone, Copy)]
struct Piece {
    /// Its offset in the sequence.
    begins: u64,
    len: u64,
    /// Its offset in the file.
    at: u64,
    compression: Compression,
}

/// The records of a group, or the variable-length values of a channel.
pub struct Data {
    file: Rc<File>,
    pieces: Vec<Piece>,
    /// The piece that was read last.
    cached: (Option<usize>, Vec<u8>),
    /// Why there are fewer bytes than the file says.
    pub cut: Option<FormatError>,
}

impl Data {
    fn new(file: Rc<File>) -> Self {
        Self { file, pieces: Vec::new(), cached: (None, Vec::new()), cut: None }
    }

    /// What a link leads to. With `is_open` the last block's length was never written.
    pub fn find(blocks: &Blocks, file: &Rc<File>, link: u64, is_open: bool) -> Self {
        let mut data = Self::new(file.clone());
        data.cut = data.add_all(blocks, link, is_open).err();
        data
    }

    fn add_all(
        &mut self,
        blocks: &Blocks,
        mut link: u64,
        is_open: bool,
    ) -> Result<(), FormatError> {
        if link == 0 {
            return Ok(());
        }
        if blocks.head(link)?.kind == *b"HL" {
            link = blocks.block(link, b"HL")?.link(0);
        }
        let all: Vec<u64> = if link == 0 || blocks.head(link)?.kind == *b"DL" {
            let lists = blocks.list(link, b"DL")?;
            let links = lists.iter().flat_map(|list| list.links.iter().skip(1));
            links.copied().filter(|link| *link != 0).collect()
        } else {
            vec![link]
        };
        let last = all.last().copied();
        all.into_iter().try_for_each(|at| self.add(blocks, at, is_open && Some(at) == last))
    }

    fn add(&mut self, blocks: &Blocks, at: u64, is_open: bool) -> Result<(), FormatError> {
        blocks.visit(at)?;
        let head = blocks.head(at)?;
        match &head.kind {
            b"DT" | b"SD" | b"DV" => {
                let end = if is_open { blocks.next_after(at) } else { at.saturating_add(head.len) };
                let there = end.min(blocks.len);
                for from in (at + HEAD..there).step_by(READ_BYTES as usize) {
                    self.push(from, READ_BYTES.min(there - from), Compression::Plain);
                }
                if there < end {
                    return Err(FormatError(format!("it ends at byte {there}, within a block")));
                }
            }
            b"DZ" => {
                let own = blocks.bytes(at + HEAD, 24)?;
                let (len, stored) = (number(&own[8..16]), number(&own[16..]));
                let stride = if own[2] % 2 == 1 { number(&own[4..8]) as usize } else { 0 };
                let compression = match own[2] {
                    0 | 1 => Compression::Deflate { stored, stride },
                    2 | 3 => Compression::Zstd { stored, stride },
                    _ => {
                        return Err(FormatError(format!(
                            "it is compressed with LZ4{CONVERT_HINT}"
                        )));
                    }
                };
                if len > MAX_BLOCK_BYTES || stored > blocks.len - (at + HEAD + 24) {
                    return Err(FormatError(format!("the block at byte {at} is incomplete")));
                }
                self.push(at + HEAD + 24, len, compression);
            }
            b"LD" => return Err(FormatError(format!("it is stored by column{CONVERT_HINT}"))),
            _ => return Err(FormatError(format!("the block at byte {at} has no data"))),
        }
        Ok(())
    }

    fn push(&mut self, at: u64, len: u64, compression: Compression) {
        if len > 0 {
            self.pieces.push(Piece { begins: self.len(), len, at, compression });
        }
    }

    pub fn len(&self) -> u64 {
        self.pieces.last().map_or(0, |piece| piece.begins + piece.len)
    }

    /// Replaces the contents of `into` with `len` bytes from `at` on.
    pub fn read(&mut self, mut at: u64, len: u64, into: &mut Vec<u8>) -> Result<(), FormatError> {
        into.clear();
        let end = at.checked_add(len).filter(|end| *end <= self.len() && len <= MAX_BLOCK_BYTES);
        let end = end.ok_or_else(|| FormatError("its data end within a record".to_owned()))?;
        while at < end {
            let index = self.pieces.partition_point(|piece| piece.begins <= at) - 1;
            let piece = self.pieces[index];
            if self.cached.0 != Some(index) {
                self.cached = (Some(index), piece.decompress(&self.file)?);
            }
            let until = end.min(piece.begins + piece.len);
            into.extend(
                &self.cached.1[(at - piece.begins) as usize..(until - piece.begins) as usize],
            );
            at = until;
        }
        Ok(())
    }

    /// Separates unsorted records, which begin with their group's ID, through a temporary file. `lengths` has the
    /// record length of each group; `None` where each record has its own. Afterwards `cut` has the reason if not all
    /// were read.
    pub fn sort(
        &mut self,
        id_len: u64,
        lengths: &HashMap<u64, Option<u64>>,
    ) -> Result<HashMap<u64, Self>, FormatError> {
        let file = Rc::new(tempfile::tempfile()?);
        let mut parts: HashMap<u64, (Self, Vec<u8>)> =
            lengths.keys().map(|id| (*id, (Self::new(file.clone()), Vec::new()))).collect();
        let (mut at, mut waiting, mut written, mut record) = (0, 0, 0, Vec::new());
        loop {
            let next = (at < self.len()).then(|| self.record(at, id_len, lengths, &mut record));
            let id = next.transpose().unwrap_or_else(|format_error| {
                self.cut.get_or_insert(format_error);
                None
            });
            if let Some((_, bytes)) = id.and_then(|id| parts.get_mut(&id)) {
                bytes.extend(&record);
                waiting += record.len();
                at += id_len + record.len() as u64;
            }
            if id.is_none() || waiting >= SORT_BUFFER_BYTES {
                for (data, bytes) in parts.values_mut() {
                    let bytes = std::mem::take(bytes);
                    file.write_all_at(&bytes, written).map_err(|error| {
                        FormatError(format!("its records cannot be sorted in `TMPDIR`: {error}"))
                    })?;
                    data.push(written, bytes.len() as u64, Compression::Plain);
                    written += bytes.len() as u64;
                }
                waiting = 0;
            }
            if id.is_none() {
                return Ok(parts.into_iter().map(|(id, (data, _))| (id, data)).collect());
            }
        }
    }

    /// Reads one record, and returns its group's ID separately.
    fn record(
        &mut self,
        at: u64,
        id_len: u64,
        lengths: &HashMap<u64, Option<u64>>,
        record: &mut Vec<u8>,
    ) -> Result<u64, FormatError> {
        self.read(at, id_len, record)?;
        let id = number(record);
        let len = match lengths.get(&id) {
            None => {
                return Err(FormatError(format!(
                    "a record names group {id}, which does not exist"
                )));
            }
            Some(Some(len)) => *len,
            Some(None) => {
                self.read(at + id_len, 4, record)?;
                4 + number(record)
            }
        };
        self.read(at + id_len, len, record)?;
        Ok(id)
    }
}

/// The remedy for unsupported variants of the format.
pub const CONVERT_HINT: &str = ": save it as MDF 4.10 first, as asammdf's `convert` does";

impl Piece {
    fn decompress(&self, file: &File) -> Result<Vec<u8>, FormatError> {
        let read = |len: u64| {
            let mut bytes = vec![0; len as usize];
            file.read_exact_at(&mut bytes, self.at).map(|()| bytes)
        };
        let mut bytes = Vec::new();
        let (done, stride) = match self.compression {
            Compression::Plain => return Ok(read(self.len)?),
            Compression::Deflate { stored, stride } => {
                let compressed = read(stored)?;
                let unpacked = flate2::read::ZlibDecoder::new(&compressed[..]);
                (unpacked.take(self.len + 1).read_to_end(&mut bytes), stride)
            }
            Compression::Zstd { stored, stride } => {
                let compressed = read(stored)?;
                let unpacked = zstd::Decoder::with_buffer(&compressed[..])?;
                (unpacked.take(self.len + 1).read_to_end(&mut bytes), stride)
            }
        };
        if done.is_err() || bytes.len() as u64 != self.len {
            return Err(FormatError(format!(
                "the compressed bytes from byte {} on are damaged",
                self.at
            )));
        }
        let records = bytes.len().checked_div(stride).unwrap_or(0);
        if records == 0 {
            return Ok(bytes);
        }
        // The bytes after the last whole record were not transposed.
        let mut plain = bytes.clone();
        for (byte, column) in bytes.chunks_exact(records).take(stride).enumerate() {
            column.iter().enumerate().for_each(|(at, value)| plain[at * stride + byte] = *value);
        }
        Ok(plain)
    }
}
