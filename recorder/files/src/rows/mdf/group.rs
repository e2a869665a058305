//! The groups of a file: channels that are measured together, and their records.

use std::collections::HashMap;
use std::rc::Rc;

use super::block::{Block, Blocks, FormatError, number};
use super::channel::{Channel, Channels, Place};
use super::conversion::{Cell, Conversions};
use super::data::Data;

/// The finalisation steps that a logger has left undone when it was switched off.
#[derive(Clone, Copy, Default)]
pub struct UnfinishedSteps(pub u64);

impl UnfinishedSteps {
    fn counts(self) -> bool {
        self.0 & 1 != 0
    }

    fn last_length(self) -> bool {
        self.0 & 1 << 2 != 0
    }

    fn offsets(self) -> bool {
        self.0 & 1 << 6 != 0
    }
}

/// Variable-length values, each prefixed with its length.
struct Values {
    data: Data,
    /// The offset of the next one, if records do not hold it.
    next: Option<u64>,
}

pub struct Group {
    pub name: String,
    pub channels: Vec<Channel>,
    /// Channels that cannot be read, each with the reason.
    pub left_out: Vec<String>,
    /// Records that can be read.
    pub count: u64,
    /// Why there are fewer than there should be.
    pub cut: Option<FormatError>,
    /// Bytes of a record's values, and of the whole record.
    values: usize,
    len: u64,
    records: Data,
    apart: HashMap<u64, Values>,
    record: Vec<u8>,
}

/// All groups, in the order of the file.
pub fn groups(
    blocks: &Blocks,
    header: &Block,
    unfinished: UnfinishedSteps,
) -> Result<Vec<Group>, FormatError> {
    let (file, mut conversions) = (Rc::new(blocks.file.try_clone()?), Conversions::default());
    // All metadata first: a block without a length ends where the next one begins.
    let mut described = Vec::new();
    for shared in blocks.list(header.link(0), b"DG")? {
        let mut own = Vec::new();
        for block in blocks.list(shared.link(1), b"CG")? {
            let (record, conversions) = (block.number(24, 4)?, &mut conversions);
            let mut channels =
                Channels { blocks, conversions, record, all: Vec::new(), left_out: Vec::new() };
            channels.add(block.link(1), 0)?;
            own.push((block, channels.all, channels.left_out));
        }
        described.push((shared, own));
    }
    let mut all = Vec::new();
    for (shared, own) in described {
        let mut data = Data::find(blocks, &file, shared.link(2), unfinished.last_length());
        let (mut lengths, mut ids) = (HashMap::new(), HashMap::new());
        for (block, ..) in &own {
            let is_fixed = block.number(16, 2)? & 1 == 0;
            let len = block.number(24, 4)? + block.number(28, 4)?;
            lengths.insert(block.number(0, 8)?, is_fixed.then_some(len));
            ids.insert(block.at, block.number(0, 8)?);
        }
        let (mut cut, mut parts) = match (shared.number(0, 1)?, &own[..]) {
            (_, []) => continue,
            (0, [(block, ..)]) => (data.cut.take(), HashMap::from([(ids[&block.at], data)])),
            (id_len @ (1 | 2 | 4 | 8), _) => {
                let parts = data.sort(id_len, &lengths)?;
                (data.cut.take(), parts)
            }
            _ => {
                return Err(FormatError(format!(
                    "the groups at byte {} cannot be distinguished",
                    shared.at
                )));
            }
        };
        for (block, channels, left_out) in own {
            let Some(len) = lengths[&ids[&block.at]] else { continue };
            let Some(records) = parts.remove(&ids[&block.at]) else { continue };
            let mut apart = HashMap::new();
            for channel in &channels {
                let Place::Apart(link) = channel.place else { continue };
                apart.entry(link).or_insert_with(|| {
                    match ids.get(&link).and_then(|id| parts.remove(id)) {
                        Some(data) => Values { data, next: unfinished.offsets().then_some(0) },
                        None => Values { data: Data::find(blocks, &file, link, false), next: None },
                    }
                });
            }
            let (there, declared) =
                (records.len().checked_div(len).unwrap_or(0), block.number(8, 8)?);
            let is_short = len > 0 && there < declared && !unfinished.counts();
            let short = || FormatError(format!("it has {there} of its {declared} records"));
            all.push(Group {
                name: blocks.text(block.link(2))?,
                channels,
                left_out,
                count: if unfinished.counts() { there } else { there.min(declared) },
                cut: cut.take().or_else(|| is_short.then(short)),
                values: block.number(24, 4)? as usize,
                len,
                records,
                apart,
                record: Vec::new(),
            });
        }
    }
    Ok(all)
}

impl Group {
    /// Loads a record.
    pub fn select(&mut self, index: u64) -> Result<(), FormatError> {
        self.records.read(index * self.len, self.len, &mut self.record)
    }

    /// A channel's raw value in the loaded record, whose number is `index`.
    pub fn stored(&mut self, channel: usize, index: u64) -> Result<Cell, FormatError> {
        let (channel, record) = (&self.channels[channel], &self.record);
        let cell = match channel.place {
            Place::Count => Cell::Unsigned(index),
            Place::Record => channel.stored(channel.bytes(record)),
            Place::Measured(link) => {
                let len =
                    self.channels.iter().find(|it| it.at == link && it.place == Place::Record);
                let len = len.and_then(|len| len.stored(len.bytes(record)).number());
                let bytes = channel.bytes(record);
                channel.stored(len.and_then(|len| bytes.get(..len as usize)).unwrap_or(bytes))
            }
            Place::Apart(link) => {
                let Some(values) = self.apart.get_mut(&link) else { return Ok(Cell::None) };
                let at = values.next.unwrap_or_else(|| number(channel.bytes(record)));
                let mut bytes = Vec::new();
                values.data.read(at, 4, &mut bytes)?;
                let len = number(&bytes);
                values.data.read(at + 4, len, &mut bytes)?;
                values.next = values.next.map(|_| at + 4 + len);
                channel.stored(&bytes)
            }
        };
        Ok(if channel.is_valid(&record[self.values..]) { cell } else { Cell::None })
    }
}
