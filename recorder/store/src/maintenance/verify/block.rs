//! Checks one block of samples: it has to decode, and to be what its header says.
//!
//! Verification and repair share these checks, for sample files and for LMDB environments of
//! format 1. Each returns the number of samples. A columnar block needs the column [`Plan`] of its
//! topic's type.

use tidewire_idl::InstanceState;

use crate::base::StoreError;
use crate::samples::block::decode::{self, Decoded};
use crate::samples::{BlockHeader, Plan, SampleFile};
use crate::v1::BlockKey;

/// What is wrong with a block. The messages call its header its index entry.
#[derive(Debug, thiserror::Error)]
pub enum BlockFault {
    #[error("a block is missing")]
    Missing,
    #[error("the block's checksum is wrong")]
    WrongChecksum,
    #[error("{0}")]
    Unreadable(String),
    #[error("its key is not that of its index entry")]
    WrongKey,
    #[error("its times are not those of its index entry")]
    WrongTimes,
    #[error("its samples are not in time order")]
    Unsorted,
    #[error("its number of data samples does not match its index entry")]
    WrongCount,
}

/// Checks the block at a position in the directory of a sample file.
pub fn check_block(
    file: &SampleFile,
    position: usize,
    plan: Option<&Plan>,
) -> Result<u64, BlockFault> {
    let samples = file.rows(position, plan).map_err(unreadable)?;
    compare_with_header(&file.directory.blocks[position].header, &samples)
}

/// Checks only the checksum of a block in a sample file, which needs no type.
pub fn check_block_checksum(file: &SampleFile, position: usize) -> Result<u64, BlockFault> {
    let block = file.copy(position).map_err(unreadable)?;
    Ok(block.header.count.into())
}

fn unreadable(error: StoreError) -> BlockFault {
    let (_offset, what) = error.into_damage();
    BlockFault::Unreadable(what)
}

/// Checks a block that is in memory.
pub fn check_block_data(
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
) -> Result<u64, BlockFault> {
    let samples = decode_block(header, data, plan)?;
    compare_with_header(header, &samples)
}

/// Checks a block of a v1 environment, and the key under which it is stored.
pub fn check_v1_env_block(
    key: &BlockKey,
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
) -> Result<u64, BlockFault> {
    let samples = decode_block(header, data, plan)?;
    if key.start != header.min_time || key.seq != header.first_seq {
        return Err(BlockFault::WrongKey);
    }
    compare_with_header(header, &samples)
}

fn decode_block(
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
) -> Result<Decoded, BlockFault> {
    decode::rows(header, data, plan).map_err(|error| BlockFault::Unreadable(error.to_string()))
}

fn compare_with_header(header: &BlockHeader, samples: &Decoded) -> Result<u64, BlockFault> {
    let times = &samples.source;
    if times.first() != Some(&header.min_time) || times.last() != Some(&header.max_time) {
        return Err(BlockFault::WrongTimes);
    }
    if !times.is_sorted() {
        return Err(BlockFault::Unsorted);
    }
    let alive = samples.state.iter().filter(|&&state| state == InstanceState::Alive as u8).count();
    if alive != header.alive as usize {
        return Err(BlockFault::WrongCount);
    }
    Ok(samples.len() as u64)
}
