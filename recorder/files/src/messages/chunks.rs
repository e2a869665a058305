//! The fast path for reading MCAP: it decompresses chunks in parallel.
//!
//! An MCAP file is a sequence of *records*, and a *chunk* is a record that holds further records,
//! usually compressed. One thread scans the file and hands each chunk to a pool of workers. It also
//! queues a receiver for the chunk's result, so the calling thread gets the chunks in file order.
//!
//! This handles only well-formed chunks. At the first irregularity, and at the end of the data, it
//! returns a [`FileRemainder`] for the *fallback reader* in `records`, which explains errors.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::thread;

use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded};
use mcap::MAGIC;
use mcap::read::{ChannelAccumulator, parse_record};
use mcap::records::{Record, op};

use super::ZSTD_MAGIC;
use super::records::{McapMessage, RECORD_HEADER_BYTES, RecordHeader};

/// A message begins with its channel (2 bytes), its sequence number (4) and two times (8 each).
const MESSAGE_HEADER_BYTES: usize = 22;
const LOG_TIME_OFFSET: usize = 6;
const PUBLISH_TIME_OFFSET: usize = 14;

/// This limits both the compressed and the decompressed size, since several chunks are in memory at
/// a time.
const MAX_CHUNK_BYTES: u64 = 64 << 20;
/// More threads do not help.
const MAX_THREADS: usize = 8;

pub struct DecompressedChunk {
    /// The original bytes if they are zstd, which the store may keep without compressing again.
    pub zstd_frames: Option<Bytes>,
    pub plain: Bytes,
    /// The chunk's checksum matches, or it has none.
    pub is_intact: bool,
}

/// What the fast path leaves to its caller.
pub struct FileRemainder {
    /// The offset of the first record that was not read.
    pub offset: u64,
    /// A synthetic file beginning with all schemas and channels so far. The fallback reader needs
    /// it in front of the remaining records.
    pub preamble: Vec<u8>,
    /// The attachments and metadata before `offset`.
    pub extras: Vec<RecordLocation>,
}

/// A record that was not read, since it may be large.
pub struct RecordLocation {
    pub opcode: u8,
    pub body_offset: u64,
    pub body_bytes: u64,
}

/// What the scanning thread has found at an offset.
enum ScannedRecord {
    /// A schema or a channel.
    Definition { opcode: u8, body: Vec<u8> },
    /// A worker will send the chunk here, or `None` if it is irregular.
    Chunk(Receiver<Option<DecompressedChunk>>),
    /// An attachment or metadata.
    Extra(RecordLocation),
    /// A record that an import does not need, such as an index.
    Ignored,
    /// The fallback reader continues from here.
    Stop,
}

struct DecompressionTask {
    body: Vec<u8>,
    result: Sender<Option<DecompressedChunk>>,
}

/// Passes the chunks to `visit` in order, each with its messages, which are slices of its `plain`.
pub fn read<E>(
    file: &File,
    visit: impl FnMut(DecompressedChunk, Vec<McapMessage>) -> Result<(), E>,
) -> Result<FileRemainder, E> {
    let workers = thread::available_parallelism().map_or(1, |cores| cores.get()).min(MAX_THREADS);
    let (task_sender, tasks) = bounded::<DecompressionTask>(workers);
    let (record_sender, records) = bounded(workers + 1);
    thread::scope(|scope| {
        for _ in 0..workers {
            let tasks = tasks.clone();
            scope.spawn(move || {
                for DecompressionTask { body, result } in tasks {
                    // The receiver is gone if an earlier chunk was irregular.
                    let _ = result.send(decompress(body));
                }
            });
        }
        drop(tasks);
        scope.spawn(move || scan(file, &task_sender, &record_sender));
        consume(records, visit)
    })
}

/// IMPORTANT: this owns `records`, since dropping it is what ends the scan and thus the workers.
fn consume<E>(
    records: Receiver<(u64, ScannedRecord)>,
    mut visit: impl FnMut(DecompressedChunk, Vec<McapMessage>) -> Result<(), E>,
) -> Result<FileRemainder, E> {
    let mut parser = ChunkParser::new();
    let mut resume_offset = MAGIC.len() as u64;
    let mut extras = Vec::new();
    for (offset, record) in records {
        resume_offset = offset;
        match record {
            ScannedRecord::Definition { opcode, body } => {
                if parser.add_definition(opcode, &body).is_none() {
                    break;
                }
            }
            ScannedRecord::Chunk(result) => {
                let Ok(Some(chunk)) = result.recv() else { break };
                let Some(messages) = parser.parse_chunk(&chunk.plain) else { break };
                visit(chunk, messages)?;
            }
            ScannedRecord::Extra(location) => extras.push(location),
            ScannedRecord::Ignored => {}
            ScannedRecord::Stop => break,
        }
    }
    Ok(FileRemainder { offset: resume_offset, preamble: parser.preamble, extras })
}

/// Sends the file's records with their offsets, until one needs the fallback reader or the receiver
/// is gone.
fn scan(file: &File, tasks: &Sender<DecompressionTask>, records: &Sender<(u64, ScannedRecord)>) {
    let mut offset = MAGIC.len() as u64;
    loop {
        let (record, next_offset) =
            scan_record(file, offset, tasks).unwrap_or((ScannedRecord::Stop, offset));
        if !matches!(record, ScannedRecord::Ignored) {
            let is_last = matches!(record, ScannedRecord::Stop);
            let sent = records.send((offset, record));
            if sent.is_err() || is_last {
                return;
            }
        }
        offset = next_offset;
    }
}

/// Returns the record at an offset, and where the next one begins.
fn scan_record(
    file: &File,
    offset: u64,
    tasks: &Sender<DecompressionTask>,
) -> io::Result<(ScannedRecord, u64)> {
    let RecordHeader { opcode, body_bytes } = RecordHeader::read_at(file, offset)?;
    let body_offset = offset + RECORD_HEADER_BYTES as u64;
    let next_offset = body_offset.checked_add(body_bytes).ok_or(io::ErrorKind::InvalidData)?;
    let location = RecordLocation { opcode, body_offset, body_bytes };

    let record = match opcode {
        op::MESSAGE | op::DATA_END | op::FOOTER => ScannedRecord::Stop,
        op::SCHEMA | op::CHANNEL => {
            ScannedRecord::Definition { opcode, body: location.read_body(file, MAX_CHUNK_BYTES)? }
        }
        op::ATTACHMENT | op::METADATA => ScannedRecord::Extra(location),
        op::CHUNK => {
            let body = location.read_body(file, MAX_CHUNK_BYTES)?;
            let (result, receiver) = bounded(1);
            // If the workers are gone, reading has stopped.
            let _ = tasks.send(DecompressionTask { body, result });
            ScannedRecord::Chunk(receiver)
        }
        _ => ScannedRecord::Ignored,
    };
    Ok((record, next_offset))
}

impl RecordLocation {
    /// A body beyond `max_bytes` fails with [`io::ErrorKind::FileTooLarge`].
    pub fn read_body(&self, file: &File, max_bytes: u64) -> io::Result<Vec<u8>> {
        if self.body_bytes > max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mut body = vec![0; self.body_bytes as usize];
        file.read_exact_at(&mut body, self.body_offset)?;
        Ok(body)
    }
}

/// Returns `None` if the chunk is irregular, or its compression is unknown.
fn decompress(body: Vec<u8>) -> Option<DecompressedChunk> {
    let Record::Chunk { header, data } = parse_record(op::CHUNK, &body).ok()? else { return None };
    // `data` borrows from `body`, so its position gives an owned slice without a copy.
    let start = data.as_ptr() as usize - body.as_ptr() as usize;
    let range = start..start + data.len();
    let stored = Bytes::from(body).slice(range);

    let size = usize::try_from(header.uncompressed_size).ok()?;
    let fits_memory = header.uncompressed_size <= MAX_CHUNK_BYTES;
    let (plain, zstd_frames) = match &*header.compression {
        "" => (stored, None),
        "zstd" if fits_memory && stored.starts_with(&ZSTD_MAGIC) => {
            (zstd::bulk::decompress(&stored, size).ok()?.into(), Some(stored))
        }
        "lz4" if fits_memory => {
            let mut plain = vec![0; size];
            lz4_flex::frame::FrameDecoder::new(&stored[..]).read_exact(&mut plain).ok()?;
            (plain.into(), None)
        }
        _ => return None,
    };
    if plain.len() != size {
        return None;
    }

    let is_intact =
        header.uncompressed_crc == 0 || header.uncompressed_crc == crc32fast::hash(&plain);
    Some(DecompressedChunk { zstd_frames, plain, is_intact })
}

/// Splits chunks into messages, and remembers the schemas and channels that these refer to. Its
/// methods return `None` for a malformed record.
struct ChunkParser {
    channels: ChannelAccumulator<'static>,
    /// This becomes [`FileRemainder::preamble`].
    preamble: Vec<u8>,
    /// The opcode and the ID of each record in the preamble.
    in_preamble: HashSet<(u8, u16)>,
}

impl ChunkParser {
    fn new() -> Self {
        Self {
            channels: ChannelAccumulator::default(),
            preamble: MAGIC.to_vec(),
            in_preamble: HashSet::new(),
        }
    }

    fn add_definition(&mut self, opcode: u8, body: &[u8]) -> Option<()> {
        match parse_record(opcode, body).ok()? {
            Record::Schema { header, data } => {
                self.channels.add_schema_from_slice(header, &data).ok()?;
            }
            Record::Channel(channel) => self.channels.add_channel(channel).ok()?,
            _ => return None,
        }

        // Some writers repeat a definition in each chunk. Both kinds of record begin with their ID.
        let id = u16::from_le_bytes(*body.first_chunk()?);
        if self.in_preamble.insert((opcode, id)) {
            self.preamble.push(opcode);
            self.preamble.extend_from_slice(&(body.len() as u64).to_le_bytes());
            self.preamble.extend_from_slice(body);
        }
        Some(())
    }

    fn parse_chunk(&mut self, plain: &Bytes) -> Option<Vec<McapMessage>> {
        let preamble_bytes = self.preamble.len();
        let messages = self.parse_records(plain);
        if messages.is_none() {
            // The fallback reader reads this chunk from its beginning.
            self.preamble.truncate(preamble_bytes);
        }
        messages
    }

    fn parse_records(&mut self, plain: &Bytes) -> Option<Vec<McapMessage>> {
        let mut messages = Vec::new();
        let mut offset = 0;
        while offset < plain.len() {
            let (header, rest) = plain[offset..].split_first_chunk()?;
            let RecordHeader { opcode, body_bytes } = RecordHeader::parse(*header);
            let body = rest.get(..usize::try_from(body_bytes).ok()?)?;
            offset += RECORD_HEADER_BYTES;
            match opcode {
                op::MESSAGE => {
                    let header = body.first_chunk::<MESSAGE_HEADER_BYTES>()?;
                    messages.push(McapMessage {
                        channel: self.channels.get(u16::from_le_bytes([header[0], header[1]]))?,
                        log_time: u64::from_le_bytes(*header[LOG_TIME_OFFSET..].first_chunk()?),
                        publish_time: u64::from_le_bytes(
                            *header[PUBLISH_TIME_OFFSET..].first_chunk()?,
                        ),
                        data: plain.slice(offset + MESSAGE_HEADER_BYTES..offset + body.len()),
                    });
                }
                op::SCHEMA | op::CHANNEL => self.add_definition(opcode, body)?,
                // Nothing else belongs in a chunk.
                _ => {}
            }
            offset += body.len();
        }
        Some(messages)
    }
}
