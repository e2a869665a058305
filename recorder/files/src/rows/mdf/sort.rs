//! Separates the records of *unsorted* MDF data, in which several groups share one stream and each
//! record begins with its group's ID. The records are copied to a temporary file, without the IDs.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use super::block::little_endian;
use super::data::{DataStream, LENGTH_PREFIX_BYTES};
use super::error::MdfError;

/// So many bytes of all groups together are collected before they are written.
const BUFFER_BYTES: usize = 16 << 20;

#[derive(Clone, Copy)]
pub enum RecordLength {
    Fixed(u64),
    /// Each record begins with its own length.
    Variable,
}

/// Returns a stream for each ID in `lengths`. If not all records can be read, `mixed.damage` has
/// the reason afterwards.
pub fn by_group(
    mixed: &mut DataStream,
    id_bytes: u64,
    lengths: &HashMap<u64, RecordLength>,
) -> Result<HashMap<u64, DataStream>, MdfError> {
    let mut sorter = RecordSorter::new(lengths.keys().copied())?;
    let mut offset = 0;
    let mut record = Vec::new();
    while offset < mixed.len() {
        match read_record(mixed, offset, id_bytes, lengths, &mut record) {
            Ok(id) => sorter.add(id, &record)?,
            Err(error) => {
                mixed.damage.get_or_insert(error);
                break;
            }
        }
        offset += id_bytes + record.len() as u64;
    }

    sorter.flush()?;
    Ok(sorter.groups.into_iter().map(|(id, group)| (id, group.stream)).collect())
}

/// Reads one record into `record`, and returns its group's ID separately.
fn read_record(
    mixed: &mut DataStream,
    offset: u64,
    id_bytes: u64,
    lengths: &HashMap<u64, RecordLength>,
    record: &mut Vec<u8>,
) -> Result<u64, MdfError> {
    mixed.read(offset, id_bytes, record)?;
    let id = little_endian(record);

    let start = offset + id_bytes;
    let length = match lengths.get(&id) {
        Some(RecordLength::Fixed(length)) => *length,
        Some(RecordLength::Variable) => {
            LENGTH_PREFIX_BYTES + mixed.read_length_prefix(start, record)?
        }
        None => return Err(MdfError::UnknownGroup { id }),
    };
    mixed.read(start, length, record)?;
    Ok(id)
}

struct RecordSorter {
    file: Rc<File>,
    groups: HashMap<u64, SortedGroup>,
    buffered_bytes: usize,
    written_bytes: u64,
}

struct SortedGroup {
    stream: DataStream,
    buffer: Vec<u8>,
}

impl RecordSorter {
    fn new(ids: impl Iterator<Item = u64>) -> Result<Self, MdfError> {
        let file = Rc::new(tempfile::tempfile()?);
        let mut groups = HashMap::new();
        for id in ids {
            let stream = DataStream::empty(file.clone());
            groups.insert(id, SortedGroup { stream, buffer: Vec::new() });
        }
        Ok(Self { file, groups, buffered_bytes: 0, written_bytes: 0 })
    }

    fn add(&mut self, id: u64, record: &[u8]) -> Result<(), MdfError> {
        if let Some(group) = self.groups.get_mut(&id) {
            group.buffer.extend(record);
            self.buffered_bytes += record.len();
        }
        if self.buffered_bytes >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    /// Appends each group's buffer to the file, as a further segment of its stream.
    fn flush(&mut self) -> Result<(), MdfError> {
        for group in self.groups.values_mut() {
            let bytes = std::mem::take(&mut group.buffer);
            self.file.write_all_at(&bytes, self.written_bytes).map_err(MdfError::Sorting)?;
            group.stream.push_plain(self.written_bytes, bytes.len() as u64);
            self.written_bytes += bytes.len() as u64;
        }
        self.buffered_bytes = 0;
        Ok(())
    }
}
