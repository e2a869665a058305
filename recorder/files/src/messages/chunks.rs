//! The fast path for MCAP: decompresses chunks in parallel.
//!
//! It handles only well-formed files. From the first irregularity on the `mcap` crate reads, and explains errors.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::thread;

use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded};
use mcap::read::{ChannelAccumulator, parse_record};
use mcap::records::{Record, op};
use mcap::{Channel, MAGIC};

use super::ZSTD;

/// Opcode and length of a record.
const RECORD_HEADER_BYTES: usize = 9;
/// The channel, sequence and times before a message's data.
const MESSAGE_HEADER_BYTES: usize = 22;
/// Both compressed and decompressed: several chunks are in memory at a time.
const MAX_CHUNK_BYTES: u64 = 64 << 20;
/// More threads do not help.
const MAX_THREADS: usize = 8;

pub struct Message {
    pub channel: Arc<Channel<'static>>,
    /// ns since the Unix epoch.
    pub log_time: u64,
    pub publish_time: u64,
    /// A slice of the chunk's `plain`.
    pub data: Bytes,
}

pub struct Chunk {
    /// The compressed bytes, if they are zstd.
    pub compressed: Option<Bytes>,
    pub plain: Bytes,
    pub messages: Vec<Message>,
    /// Whether its checksum matches, if it has one.
    pub is_sound: bool,
}

/// Where the fallback reader has to continue.
pub struct Remainder {
    /// Offset of the first record that was not read.
    pub offset: u64,
    /// A synthetic file beginning with all schemas and channels so far.
    pub before: Vec<u8>,
    /// The attachments and metadata so far.
    pub extras: Vec<RecordPlace>,
}

/// A record that was not read, since it may be large.
pub struct RecordPlace {
    pub opcode: u8,
    /// The offset of its body.
    pub start: u64,
    pub length: u64,
}

/// One record of the file.
enum Item {
    /// A schema or a channel.
    Record(u8, Vec<u8>),
    Chunk(Receiver<Option<RawChunk>>),
    /// An attachment or metadata.
    Extra(RecordPlace),
    /// Anything else: the fallback reader continues from here.
    Other,
}

/// A chunk before its records are parsed.
struct RawChunk {
    compressed: Option<Bytes>,
    plain: Bytes,
    is_sound: bool,
}

struct Task {
    body: Vec<u8>,
    done: Sender<Option<RawChunk>>,
}

/// Passes the chunks to `take`, in order.
pub fn read<E>(file: &File, mut take: impl FnMut(Chunk) -> Result<(), E>) -> Result<Remainder, E> {
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get()).min(MAX_THREADS);
    let (tasks, waiting) = bounded::<Task>(cores);
    let (items, order) = bounded(cores + 1);
    thread::scope(|scope| {
        for _ in 0..cores {
            let waiting = waiting.clone();
            scope.spawn(move || {
                for Task { body, done } in waiting {
                    // The receiver is gone if an earlier chunk was irregular.
                    let _ = done.send(decompress(body));
                }
            });
        }
        drop(waiting);
        scope.spawn(move || walk(file, &tasks, &items));
        let (channels, seen) = (ChannelAccumulator::default(), HashSet::new());
        let mut known = Definitions { channels, before: MAGIC.to_vec(), seen };
        let (mut last, mut extras) = (MAGIC.len() as u64, Vec::new());
        for (offset, item) in order {
            last = offset;
            let chunk = match item {
                Item::Extra(place) => {
                    extras.push(place);
                    continue;
                }
                Item::Record(op, body) if known.add(op, &body).is_some() => continue,
                Item::Chunk(compressed) => compressed.recv().ok().flatten(),
                _ => None,
            };
            let Some(chunk) = chunk.and_then(|compressed| known.messages(compressed)) else {
                break;
            };
            take(chunk)?;
        }
        Ok(Remainder { offset: last, before: known.before, extras })
    })
}

/// Reads the file's records until one needs the fallback reader, or the receiver is gone.
fn walk(file: &File, tasks: &Sender<Task>, items: &Sender<(u64, Item)>) {
    let mut offset = MAGIC.len() as u64;
    loop {
        let (item, next) = record(file, offset, tasks).unwrap_or((Item::Other, offset));
        let is_other = matches!(item, Item::Other);
        let is_skipped =
            matches!(&item, Item::Record(op, _) if !matches!(*op, op::SCHEMA | op::CHANNEL));
        if !is_skipped && items.send((offset, item)).is_err() || is_other {
            break;
        }
        offset = next;
    }
}

/// The record at an offset, and where the next one begins.
fn record(file: &File, offset: u64, tasks: &Sender<Task>) -> io::Result<(Item, u64)> {
    let mut head = [0; RECORD_HEADER_BYTES];
    file.read_exact_at(&mut head, offset)?;
    let [op, length @ ..] = head;
    let (start, length) = (offset + RECORD_HEADER_BYTES as u64, u64::from_le_bytes(length));
    let next = start.checked_add(length).ok_or(io::ErrorKind::InvalidData)?;
    let body = || {
        if length > MAX_CHUNK_BYTES {
            return Err(io::Error::from(io::ErrorKind::FileTooLarge));
        }
        let mut body = vec![0; length as usize];
        file.read_exact_at(&mut body, start)?;
        Ok(body)
    };
    let item = match op {
        op::MESSAGE | op::DATA_END | op::FOOTER => Item::Other,
        op::SCHEMA | op::CHANNEL => Item::Record(op, body()?),
        op::ATTACHMENT | op::METADATA => Item::Extra(RecordPlace { opcode: op, start, length }),
        op::CHUNK => {
            let (done, compressed) = bounded(1);
            // If the workers are gone, reading has stopped.
            let _ = tasks.send(Task { body: body()?, done });
            Item::Chunk(compressed)
        }
        _ => Item::Record(op, Vec::new()),
    };
    Ok((item, next))
}

/// `None` if the chunk is irregular, or its compression is unknown.
fn decompress(body: Vec<u8>) -> Option<RawChunk> {
    let Record::Chunk { header, data } = parse_record(op::CHUNK, &body).ok()? else { return None };
    let start = data.as_ptr() as usize - body.as_ptr() as usize;
    let range = start..start + data.len();
    let compressed = Bytes::from(body).slice(range);
    let size = usize::try_from(header.uncompressed_size).ok()?;
    let is_sound = |plain: &[u8]| {
        header.uncompressed_crc == 0 || header.uncompressed_crc == crc32fast::hash(plain)
    };
    match &*header.compression {
        "" if size == compressed.len() => {
            Some(RawChunk { is_sound: is_sound(&compressed), compressed: None, plain: compressed })
        }
        "zstd" if header.uncompressed_size <= MAX_CHUNK_BYTES && compressed.starts_with(&ZSTD) => {
            let plain =
                zstd::bulk::decompress(&compressed, size).ok().filter(|it| it.len() == size)?;
            Some(RawChunk {
                is_sound: is_sound(&plain),
                compressed: Some(compressed),
                plain: plain.into(),
            })
        }
        "lz4" if header.uncompressed_size <= MAX_CHUNK_BYTES => {
            let mut plain = vec![0; size];
            lz4_flex::frame::FrameDecoder::new(&compressed[..]).read_exact(&mut plain).ok()?;
            Some(RawChunk { is_sound: is_sound(&plain), compressed: None, plain: plain.into() })
        }
        _ => None,
    }
}

/// The schemas and channels so far.
struct Definitions {
    channels: ChannelAccumulator<'static>,
    /// The same as records, for the fallback reader.
    before: Vec<u8>,
    seen: HashSet<(u8, u8, u8)>,
}

impl Definitions {
    fn add(&mut self, op: u8, body: &[u8]) -> Option<()> {
        match parse_record(op, body).ok()? {
            Record::Schema { header, data } => {
                self.channels.add_schema_from_slice(header, &data).ok()?;
            }
            Record::Channel(channel) => self.channels.add_channel(channel).ok()?,
            _ => return None,
        }
        // Some writers repeat it in each chunk. Both kinds of record begin with their ID.
        let [low, high, ..] = *body else { return None };
        if self.seen.insert((op, low, high)) {
            self.before.push(op);
            self.before.extend_from_slice(&(body.len() as u64).to_le_bytes());
            self.before.extend_from_slice(body);
        }
        Some(())
    }

    /// All messages of a chunk, or `None` if one of its records is malformed.
    fn messages(&mut self, RawChunk { compressed, plain, is_sound }: RawChunk) -> Option<Chunk> {
        let known = self.before.len();
        let messages = self.records(&plain);
        if messages.is_none() {
            // The fallback reader reads this chunk from its beginning.
            self.before.truncate(known);
        }
        Some(Chunk { compressed, messages: messages?, plain, is_sound })
    }

    fn records(&mut self, plain: &Bytes) -> Option<Vec<Message>> {
        let (mut messages, mut at) = (Vec::new(), 0);
        while at < plain.len() {
            let (head, rest) = plain[at..].split_first_chunk::<RECORD_HEADER_BYTES>()?;
            let [op, length @ ..] = *head;
            let length = usize::try_from(u64::from_le_bytes(length)).ok()?;
            let body = rest.get(..length)?;
            at += RECORD_HEADER_BYTES;
            match op {
                op::MESSAGE => {
                    let (head, _) = body.split_first_chunk::<MESSAGE_HEADER_BYTES>()?;
                    let time = |at: usize| {
                        let mut time = [0; 8];
                        time.copy_from_slice(&head[at..at + 8]);
                        u64::from_le_bytes(time)
                    };
                    let channel = self.channels.get(u16::from_le_bytes([head[0], head[1]]))?;
                    let data = plain.slice(at + MESSAGE_HEADER_BYTES..at + length);
                    let (log_time, publish_time) = (time(6), time(14));
                    messages.push(Message { channel, log_time, publish_time, data });
                }
                op::SCHEMA | op::CHANNEL => self.add(op, body)?,
                // Nothing else belongs there.
                _ => {}
            }
            at += length;
        }
        Some(messages)
    }
}
