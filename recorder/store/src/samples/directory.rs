//! The directory at the end of a sample file: its series and blocks.

use super::block::by_instance::is_by_instance;
use super::block::encode::Sealed;
use super::block::header::{BY_INSTANCE, BlockHeader};
use super::block::lag::ReceptionLag;
use crate::catalog::Named;
use crate::journal::record::{u32_at, u64_at};

/// The flag of a block whose compression was deferred.
const DEFERRED: u32 = 1;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Directory {
    /// Last journal seq whose samples may be in it.
    pub seq: u64,
    /// Numbers of the files that it replaces.
    pub replaces: Vec<u64>,
    pub series: Vec<Named>,
    /// By series, time and arrival.
    pub blocks: Vec<Block>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    pub series: u32,
    pub offset: u64,
    pub header: BlockHeader,
    /// See [`Sealed::is_deferred`].
    pub is_deferred: bool,
    pub is_by_instance: bool,
    pub lag: ReceptionLag,
}

impl Block {
    pub fn of(series: u32, offset: u64, sealed: &Sealed) -> Self {
        Self {
            series,
            offset,
            header: sealed.header.clone(),
            is_deferred: sealed.is_deferred,
            is_by_instance: is_by_instance(&sealed.data),
            lag: sealed.lag,
        }
    }

    /// The time from which retention counts the age of its oldest sample.
    pub fn first_date(&self) -> i64 {
        self.lag.add_to(self.header.min_time)
    }

    /// The time from which retention counts the block's age: its largest source time, or its last reception if that was later.
    pub fn last_date(&self) -> i64 {
        self.lag.add_to(self.header.max_time)
    }

    fn flags(&self) -> u32 {
        let deferred = if self.is_deferred { DEFERRED } else { 0 };
        let by_instance = if self.is_by_instance { BY_INSTANCE } else { 0 };
        deferred | by_instance | self.lag.to_flags()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Total {
    pub series: u32,
    pub samples: u64,
    pub alive: u64,
    pub bytes: u64,
    pub min: i64,
    pub max: i64,
}

impl Directory {
    pub fn totals(&self) -> Vec<Total> {
        let add = |total: Total, block: &Block| Total {
            samples: total.samples + u64::from(block.header.count),
            alive: total.alive + u64::from(block.header.alive),
            bytes: total.bytes + block.header.payload_bytes,
            min: total.min.min(block.header.min_time),
            max: total.max.max(block.header.max_time),
            ..total
        };
        let none =
            |series| Total { series, samples: 0, alive: 0, bytes: 0, min: i64::MAX, max: i64::MIN };
        let own = self.blocks.chunk_by(|a, b| a.series == b.series);
        own.map(|own| own.iter().fold(none(own[0].series), add)).collect()
    }

    /// The size of the blocks whose compression was deferred.
    pub fn deferred_bytes(&self) -> u64 {
        let deferred = self.blocks.iter().filter(|block| block.is_deferred);
        deferred.map(|block| u64::from(block.header.data_len)).sum()
    }

    pub fn of(&self, series: u32) -> std::ops::Range<usize> {
        let start = self.blocks.partition_point(|block| block.series < series);
        start..self.blocks.partition_point(|block| block.series <= series)
    }

    pub fn put(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let word = |out: &mut Vec<u8>, word: u64| out.extend_from_slice(&word.to_le_bytes());
        word(&mut out, self.seq);
        word(&mut out, self.replaces.len() as u64);
        self.replaces.iter().for_each(|number| word(&mut out, *number));
        word(&mut out, self.series.len() as u64);
        let bytes = |out: &mut Vec<u8>, bytes: &[u8]| {
            out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
            out.extend_from_slice(bytes);
        };
        for series in &self.series {
            out.extend_from_slice(&series.id.to_le_bytes());
            out.extend_from_slice(&series.topic.to_le_bytes());
            bytes(&mut out, series.name.as_bytes());
            bytes(&mut out, series.point.as_bytes());
        }
        word(&mut out, self.blocks.len() as u64);
        for block in &self.blocks {
            out.extend_from_slice(&block.series.to_le_bytes());
            word(&mut out, block.offset);
            bytes(&mut out, &block.header.write_with(block.flags()));
        }
        out
    }

    pub fn get(bytes: &[u8]) -> Result<Self, String> {
        let mut rest = Rest(bytes);
        let mut directory = Self { seq: rest.word()?, ..Self::default() };
        for _ in 0..rest.word()? {
            directory.replaces.push(rest.word()?);
        }
        for _ in 0..rest.word()? {
            let (id, topic) = (rest.half()?, rest.half()?);
            directory.series.push(Named { id, topic, name: rest.text()?, point: rest.text()? });
        }
        for _ in 0..rest.word()? {
            let (series, offset) = (rest.half()?, rest.word()?);
            let bytes = rest.bytes()?;
            let header = BlockHeader::read(bytes)?;
            let flags = BlockHeader::flags(bytes);
            let is_deferred = flags & DEFERRED != 0;
            let is_by_instance = flags & BY_INSTANCE != 0;
            let lag = ReceptionLag::from_flags(flags);
            directory.blocks.push(Block {
                series,
                offset,
                header,
                is_deferred,
                is_by_instance,
                lag,
            });
        }
        match rest.0 {
            [] => Ok(directory),
            _ => Err("the directory has bytes after its last block".into()),
        }
    }
}

struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], String> {
        let (head, rest) = self.0.split_at_checked(len).ok_or("the directory is truncated")?;
        self.0 = rest;
        Ok(head)
    }

    fn word(&mut self) -> Result<u64, String> {
        Ok(u64_at(self.take(8)?, 0))
    }

    fn half(&mut self) -> Result<u32, String> {
        Ok(u32_at(self.take(4)?, 0))
    }

    fn bytes(&mut self) -> Result<&'a [u8], String> {
        let len = self.half()?;
        self.take(len as usize)
    }

    fn text(&mut self) -> Result<String, String> {
        String::from_utf8(self.bytes()?.to_vec()).map_err(|_| "a name is not UTF-8".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::block::header::Encoding;

    #[test]
    fn comes_back_and_refuses_what_is_cut() {
        let header = BlockHeader {
            count: 1,
            alive: 1,
            first_seq: 3,
            last_seq: 3,
            min_time: 7,
            max_time: 7,
            payload_bytes: 4,
            data_len: 9,
            data_crc: 0,
            encoding: Encoding::Raw,
            stats: Vec::new(),
        };
        let block = |series| Block {
            series,
            offset: 16,
            header: header.clone(),
            is_deferred: series == 5,
            is_by_instance: series == 2,
            lag: ReceptionLag::between(7, 1 << 60),
        };
        let named = Named { id: 2, topic: 1, name: "a/b".into(), point: "ü".into() };
        let directory = Directory {
            seq: 9,
            replaces: vec![4],
            series: vec![named],
            blocks: vec![block(2), block(2), block(5)],
        };
        let bytes = directory.put();
        assert_eq!(Directory::get(&bytes), Ok(directory.clone()));
        assert_eq!((directory.of(2), directory.of(3), directory.of(5)), (0..2, 2..2, 2..3));
        for len in 0..bytes.len() {
            assert!(Directory::get(&bytes[..len]).is_err(), "cut at {len}");
        }
    }
}
