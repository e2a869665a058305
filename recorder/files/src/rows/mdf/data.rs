//! Bytes that lie in many blocks, compressed or not, as if they were one row of bytes.

use std::collections::HashMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use super::block::{Blocks, Flaw, HEAD, number};

/// Bytes that are read at once.
const PIECE: u64 = 1 << 20;

/// Bytes of a compressed block when it is unpacked, at most. The standard allows 4 MiB.
const UNPACKED: u64 = 256 << 20;

/// Bytes that wait in memory while records are sorted.
const WAITING: usize = 16 << 20;

#[derive(Clone, Copy)]
enum Packing {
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
    /// Its first byte among all.
    begins: u64,
    len: u64,
    /// Its place in the file.
    at: u64,
    packing: Packing,
}

/// The records of a group, or the values of a channel that differ in length.
pub struct Data {
    file: Rc<File>,
    pieces: Vec<Piece>,
    /// The piece that was read last.
    held: (Option<usize>, Vec<u8>),
    /// Why there are fewer bytes than the file says.
    pub cut: Option<Flaw>,
}

impl Data {
    fn new(file: Rc<File>) -> Self {
        Self { file, pieces: Vec::new(), held: (None, Vec::new()), cut: None }
    }

    /// What a link leads to. With `is_open` the last block's length was never written.
    pub fn find(blocks: &Blocks, file: &Rc<File>, link: u64, is_open: bool) -> Self {
        let mut data = Self::new(file.clone());
        data.cut = data.add_all(blocks, link, is_open).err();
        data
    }

    fn add_all(&mut self, blocks: &Blocks, mut link: u64, is_open: bool) -> Result<(), Flaw> {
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

    fn add(&mut self, blocks: &Blocks, at: u64, is_open: bool) -> Result<(), Flaw> {
        blocks.visit(at)?;
        let head = blocks.head(at)?;
        match &head.kind {
            b"DT" | b"SD" | b"DV" => {
                let end = if is_open { blocks.next_after(at) } else { at.saturating_add(head.len) };
                let there = end.min(blocks.len);
                for from in (at + HEAD..there).step_by(PIECE as usize) {
                    self.push(from, PIECE.min(there - from), Packing::Plain);
                }
                if there < end {
                    return Err(Flaw(format!("it ends at byte {there}, within a block")));
                }
            }
            b"DZ" => {
                let own = blocks.bytes(at + HEAD, 24)?;
                let (len, stored) = (number(&own[8..16]), number(&own[16..]));
                let stride = if own[2] % 2 == 1 { number(&own[4..8]) as usize } else { 0 };
                let packing = match own[2] {
                    0 | 1 => Packing::Deflate { stored, stride },
                    2 | 3 => Packing::Zstd { stored, stride },
                    _ => return Err(Flaw(format!("it is compressed with LZ4{CONVERT}"))),
                };
                if len > UNPACKED || stored > blocks.len - (at + HEAD + 24) {
                    return Err(Flaw(format!("the block at byte {at} is not whole")));
                }
                self.push(at + HEAD + 24, len, packing);
            }
            b"LD" => return Err(Flaw(format!("it is stored by column{CONVERT}"))),
            _ => return Err(Flaw(format!("the block at byte {at} has no data"))),
        }
        Ok(())
    }

    fn push(&mut self, at: u64, len: u64, packing: Packing) {
        if len > 0 {
            self.pieces.push(Piece { begins: self.len(), len, at, packing });
        }
    }

    pub fn len(&self) -> u64 {
        self.pieces.last().map_or(0, |piece| piece.begins + piece.len)
    }

    /// Puts `len` bytes from `at` on in the place of what `into` has.
    pub fn read(&mut self, mut at: u64, len: u64, into: &mut Vec<u8>) -> Result<(), Flaw> {
        into.clear();
        let end = at.checked_add(len).filter(|end| *end <= self.len() && len <= UNPACKED);
        let end = end.ok_or_else(|| Flaw("its data end within a record".to_owned()))?;
        while at < end {
            let index = self.pieces.partition_point(|piece| piece.begins <= at) - 1;
            let piece = self.pieces[index];
            if self.held.0 != Some(index) {
                self.held = (Some(index), piece.unpack(&self.file)?);
            }
            let until = end.min(piece.begins + piece.len);
            into.extend(
                &self.held.1[(at - piece.begins) as usize..(until - piece.begins) as usize],
            );
            at = until;
        }
        Ok(())
    }

    /// Parts records that begin with the number of their group, by way of a temporary file. `lengths` has the bytes of each group's
    /// records; `None` where each says so itself. Afterwards `cut` says why not all were read.
    pub fn sort(
        &mut self,
        id_len: u64,
        lengths: &HashMap<u64, Option<u64>>,
    ) -> Result<HashMap<u64, Self>, Flaw> {
        let file = Rc::new(tempfile::tempfile()?);
        let mut parts: HashMap<u64, (Self, Vec<u8>)> =
            lengths.keys().map(|id| (*id, (Self::new(file.clone()), Vec::new()))).collect();
        let (mut at, mut waiting, mut written, mut record) = (0, 0, 0, Vec::new());
        loop {
            let next = (at < self.len()).then(|| self.record(at, id_len, lengths, &mut record));
            let id = next.transpose().unwrap_or_else(|flaw| {
                self.cut.get_or_insert(flaw);
                None
            });
            if let Some((_, bytes)) = id.and_then(|id| parts.get_mut(&id)) {
                bytes.extend(&record);
                waiting += record.len();
                at += id_len + record.len() as u64;
            }
            if id.is_none() || waiting >= WAITING {
                for (data, bytes) in parts.values_mut() {
                    let bytes = std::mem::take(bytes);
                    file.write_all_at(&bytes, written).map_err(|error| {
                        Flaw(format!("its records cannot be sorted in `TMPDIR`: {error}"))
                    })?;
                    data.push(written, bytes.len() as u64, Packing::Plain);
                    written += bytes.len() as u64;
                }
                waiting = 0;
            }
            if id.is_none() {
                return Ok(parts.into_iter().map(|(id, (data, _))| (id, data)).collect());
            }
        }
    }

    /// Reads one record without the number of its group, and returns that.
    fn record(
        &mut self,
        at: u64,
        id_len: u64,
        lengths: &HashMap<u64, Option<u64>>,
        record: &mut Vec<u8>,
    ) -> Result<u64, Flaw> {
        self.read(at, id_len, record)?;
        let id = number(record);
        let len = match lengths.get(&id) {
            None => return Err(Flaw(format!("a record names group {id}, which is not there"))),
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

/// What helps with files that are written in a way that is not read.
pub const CONVERT: &str = ": save it as MDF 4.10 first, as asammdf's `convert` does";

impl Piece {
    fn unpack(&self, file: &File) -> Result<Vec<u8>, Flaw> {
        let read = |len: u64| {
            let mut bytes = vec![0; len as usize];
            file.read_exact_at(&mut bytes, self.at).map(|()| bytes)
        };
        let mut bytes = Vec::new();
        let (done, stride) = match self.packing {
            Packing::Plain => return Ok(read(self.len)?),
            Packing::Deflate { stored, stride } => {
                let packed = read(stored)?;
                let unpacked = flate2::read::ZlibDecoder::new(&packed[..]);
                (unpacked.take(self.len + 1).read_to_end(&mut bytes), stride)
            }
            Packing::Zstd { stored, stride } => {
                let packed = read(stored)?;
                let unpacked = zstd::Decoder::with_buffer(&packed[..])?;
                (unpacked.take(self.len + 1).read_to_end(&mut bytes), stride)
            }
        };
        if done.is_err() || bytes.len() as u64 != self.len {
            return Err(Flaw(format!("the compressed bytes from byte {} on are damaged", self.at)));
        }
        let records = bytes.len().checked_div(stride).unwrap_or(0);
        if records == 0 {
            return Ok(bytes);
        }
        // What is left behind the last whole record was not transposed.
        let mut plain = bytes.clone();
        for (byte, column) in bytes.chunks_exact(records).take(stride).enumerate() {
            column.iter().enumerate().for_each(|(at, value)| plain[at * stride + byte] = *value);
        }
        Ok(plain)
    }
}
