//! Presents MDF data that lie in many blocks, compressed or not, as one stream of bytes.
//!
//! A link to data leads to one block (DT, SD or DV, or DZ if it is compressed), or to a chain of
//! lists (DL) of such blocks, perhaps behind a header (HL). The stream indexes them as *segments*,
//! and holds one at a time in memory.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use super::block::{BlockField, BlockReader, HEADER_BYTES, little_endian};
use super::error::MdfError;

/// An uncompressed block may have any size, so it is divided into segments.
const PLAIN_SEGMENT_BYTES: u64 = 1 << 20;

/// This limits a decompressed block, and a single read. The standard allows blocks of 4 MiB.
const MAX_BLOCK_BYTES: u64 = 256 << 20;

/// A value of variable length begins with that length.
pub const LENGTH_PREFIX_BYTES: u64 = 4;

// A DZ block has these fields before its compressed bytes.
const DZ_FIELD_BYTES: u64 = 24;
const DZ_METHOD: BlockField = BlockField { offset: 2, bytes: 1 };
const DZ_RECORD_BYTES: BlockField = BlockField { offset: 4, bytes: 4 };
const DZ_PLAIN_BYTES: BlockField = BlockField { offset: 8, bytes: 8 };
const DZ_STORED_BYTES: BlockField = BlockField { offset: 16, bytes: 8 };

#[derive(Clone, Copy)]
enum BlockCodec {
    Deflate,
    Zstd,
}

#[derive(Clone, Copy)]
struct BlockCompression {
    codec: BlockCodec,
    stored_bytes: u64,
    /// The length of the records whose bytes were transposed before compression, or 0.
    transposed_record_bytes: usize,
}

#[derive(Clone, Copy)]
struct DataSegment {
    stream_offset: u64,
    /// The length in the stream, after decompression.
    length: u64,
    file_offset: u64,
    compression: Option<BlockCompression>,
}

/// The records of a group, or the variable-length values of a channel.
pub struct DataStream {
    file: Rc<File>,
    segments: Vec<DataSegment>,
    /// The index and the content of the segment that was read last.
    cached_segment: Option<usize>,
    cached_bytes: Vec<u8>,
    /// Why there are fewer bytes than the file says.
    pub damage: Option<MdfError>,
}

impl DataStream {
    pub fn empty(file: Rc<File>) -> Self {
        Self {
            file,
            segments: Vec::new(),
            cached_segment: None,
            cached_bytes: Vec::new(),
            damage: None,
        }
    }

    /// Indexes the data that a link leads to, up to any damage. With `lacks_last_length`, the
    /// length of the last block was never written.
    pub fn open(blocks: &BlockReader, file: &Rc<File>, link: u64, lacks_last_length: bool) -> Self {
        let mut stream = Self::empty(file.clone());
        stream.damage = stream.add_blocks(blocks, link, lacks_last_length).err();
        stream
    }

    pub fn len(&self) -> u64 {
        self.segments.last().map_or(0, |segment| segment.stream_offset + segment.length)
    }

    /// Replaces the contents of `into` with `length` bytes from `offset` on.
    pub fn read(
        &mut self,
        mut offset: u64,
        length: u64,
        into: &mut Vec<u8>,
    ) -> Result<(), MdfError> {
        into.clear();
        let end = match offset.checked_add(length) {
            Some(end) if end <= self.len() && length <= MAX_BLOCK_BYTES => end,
            _ => return Err(MdfError::EndsWithinRecord),
        };
        while offset < end {
            let index =
                self.segments.partition_point(|segment| segment.stream_offset <= offset) - 1;
            let segment = self.segments[index];
            if self.cached_segment != Some(index) {
                self.cached_bytes = segment.load(&self.file)?;
                self.cached_segment = Some(index);
            }

            let from = offset - segment.stream_offset;
            let until = (end - segment.stream_offset).min(segment.length);
            into.extend(&self.cached_bytes[from as usize..until as usize]);
            offset = segment.stream_offset + until;
        }
        Ok(())
    }

    /// Returns the length of the variable-length value at `offset`. It overwrites `buffer`.
    pub fn read_length_prefix(
        &mut self,
        offset: u64,
        buffer: &mut Vec<u8>,
    ) -> Result<u64, MdfError> {
        self.read(offset, LENGTH_PREFIX_BYTES, buffer)?;
        Ok(little_endian(buffer))
    }

    /// Appends some uncompressed bytes of the file to the stream.
    pub fn push_plain(&mut self, file_offset: u64, length: u64) {
        self.push(file_offset, length, None);
    }

    fn push(&mut self, file_offset: u64, length: u64, compression: Option<BlockCompression>) {
        if length > 0 {
            let stream_offset = self.len();
            self.segments.push(DataSegment { stream_offset, length, file_offset, compression });
        }
    }

    fn add_blocks(
        &mut self,
        blocks: &BlockReader,
        link: u64,
        lacks_last_length: bool,
    ) -> Result<(), MdfError> {
        let offsets = data_block_offsets(blocks, link)?;
        for &offset in &offsets {
            blocks.mark_visited(offset)?;
            let header = blocks.header(offset)?;
            match &header.kind {
                b"DT" | b"SD" | b"DV" => {
                    let end = if lacks_last_length && offsets.last() == Some(&offset) {
                        blocks.next_visited_after(offset)
                    } else {
                        offset.saturating_add(header.block_bytes)
                    };
                    self.add_plain_block(offset + HEADER_BYTES, end, blocks.file_bytes)?;
                }
                b"DZ" => self.add_compressed_block(blocks, offset)?,
                b"LD" => return Err(MdfError::ColumnOriented),
                _ => return Err(MdfError::NotData { offset }),
            }
        }
        Ok(())
    }

    /// If the file ends within the block, the bytes up to there are added before this fails.
    fn add_plain_block(&mut self, start: u64, end: u64, file_bytes: u64) -> Result<(), MdfError> {
        let readable_end = end.min(file_bytes);
        for offset in (start..readable_end).step_by(PLAIN_SEGMENT_BYTES as usize) {
            self.push_plain(offset, PLAIN_SEGMENT_BYTES.min(readable_end - offset));
        }
        if readable_end < end {
            return Err(MdfError::EndsWithinBlock { offset: readable_end });
        }
        Ok(())
    }

    fn add_compressed_block(&mut self, blocks: &BlockReader, offset: u64) -> Result<(), MdfError> {
        let fields = blocks.bytes(offset + HEADER_BYTES, DZ_FIELD_BYTES)?;
        let record_bytes = DZ_RECORD_BYTES.read(&fields) as usize;
        let (codec, transposed_record_bytes) = match DZ_METHOD.read(&fields) {
            0 => (BlockCodec::Deflate, 0),
            1 => (BlockCodec::Deflate, record_bytes),
            2 => (BlockCodec::Zstd, 0),
            3 => (BlockCodec::Zstd, record_bytes),
            _ => return Err(MdfError::Lz4),
        };

        let start = offset + HEADER_BYTES + DZ_FIELD_BYTES;
        let plain_bytes = DZ_PLAIN_BYTES.read(&fields);
        let stored_bytes = DZ_STORED_BYTES.read(&fields);
        if plain_bytes > MAX_BLOCK_BYTES || stored_bytes > blocks.file_bytes - start {
            return Err(MdfError::IncompleteBlock { offset });
        }
        let compression = BlockCompression { codec, stored_bytes, transposed_record_bytes };
        self.push(start, plain_bytes, Some(compression));
        Ok(())
    }
}

fn data_block_offsets(blocks: &BlockReader, mut link: u64) -> Result<Vec<u64>, MdfError> {
    if link != 0 && blocks.has_kind(link, b"HL")? {
        link = blocks.block(link, b"HL")?.link(0);
    }
    if link != 0 && !blocks.has_kind(link, b"DL")? {
        return Ok(vec![link]);
    }
    let lists = blocks.list(link, b"DL")?;
    // The first link of a list leads to the next list.
    let links = lists.iter().flat_map(|list| list.links.iter().skip(1));
    Ok(links.copied().filter(|link| *link != 0).collect())
}

impl DataSegment {
    fn load(&self, file: &File) -> Result<Vec<u8>, MdfError> {
        let stored_bytes =
            self.compression.map_or(self.length, |compression| compression.stored_bytes);
        let mut stored = vec![0; stored_bytes as usize];
        file.read_exact_at(&mut stored, self.file_offset)?;
        let Some(compression) = self.compression else { return Ok(stored) };

        // One byte more than declared shows whether the block is too long.
        let limit = self.length + 1;
        let mut plain = Vec::new();
        let result = match compression.codec {
            BlockCodec::Deflate => {
                flate2::read::ZlibDecoder::new(&stored[..]).take(limit).read_to_end(&mut plain)
            }
            BlockCodec::Zstd => {
                zstd::Decoder::with_buffer(&stored[..])?.take(limit).read_to_end(&mut plain)
            }
        };
        drop(stored);
        if result.is_err() || plain.len() as u64 != self.length {
            return Err(MdfError::DamagedCompression { offset: self.file_offset });
        }
        Ok(untranspose(plain, compression.transposed_record_bytes))
    }
}

/// Restores records that were stored as all their first bytes, then all their second ones, and so
/// on.
fn untranspose(transposed: Vec<u8>, record_bytes: usize) -> Vec<u8> {
    let records = transposed.len().checked_div(record_bytes).unwrap_or(0);
    if records == 0 {
        return transposed;
    }
    // The bytes after the last whole record were not transposed.
    let mut plain = transposed.clone();
    for (position, column) in transposed.chunks_exact(records).take(record_bytes).enumerate() {
        for (record, byte) in column.iter().enumerate() {
            plain[record * record_bytes + position] = *byte;
        }
    }
    plain
}
