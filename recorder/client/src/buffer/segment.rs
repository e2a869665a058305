//! One file of the buffer's queue: its header, its recovery after a crash, and the reading of
//! batches from it.
//!
//! A segment is [`MAGIC`], a record with its destination, and then a record for each line. The
//! *destination* is the query string for `/write`: database, retention policy and precision.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_log::{Scanner, TornWrite};

use super::record::{self, LAYOUT, SegmentBytes};
use crate::BufferError;

const MAGIC: [u8; 8] = *b"TWLINE1\n";

#[derive(Debug)]
pub struct Segment {
    pub number: u64,
    pub destination: Arc<str>,
    /// The length of the file.
    pub end: u64,
    /// The number of lines that the server has not acknowledged.
    pub lines: u64,
}

impl Segment {
    /// The first bytes of a new segment.
    pub fn header(destination: &str) -> Vec<u8> {
        let mut header = MAGIC.to_vec();
        record::put(&mut header, destination.as_bytes());
        header
    }

    pub fn first_line_offset(&self) -> u64 {
        (MAGIC.len() + record::framed_len(self.destination.as_bytes())) as u64
    }

    /// Scans the segment of an earlier process and cuts off its invalid tail. Returns `None` if it
    /// has no line beyond the `acknowledged` offset.
    pub fn recover(
        path: &Path,
        number: u64,
        acknowledged: u64,
    ) -> Result<Option<Self>, BufferError> {
        let bytes = fs::read(path).map_err(BufferError::io(path, "read it"))?;
        let mut scanner = Scanner::new(SegmentBytes(&bytes), MAGIC.len());
        // The scanner must not skip a damaged first record, or a line would pass for the
        // destination.
        let destination = match scanner.next_adjacent().map(std::str::from_utf8) {
            Some(Ok(destination)) if bytes.starts_with(&MAGIC) => Arc::from(destination),
            _ => {
                set_aside_unless_blank(path, &bytes)?;
                return Ok(None);
            }
        };

        let mut lines = 0;
        let mut damaged_bytes = 0;
        for frame in &mut scanner {
            let record_end = frame.offset + record::framed_len(frame.record);
            if record_end as u64 > acknowledged {
                lines += 1;
            }
            damaged_bytes += frame.skipped;
        }

        let end = scanner.end();
        if end < bytes.len() {
            let tail_bytes = bytes.len() - end;
            if LAYOUT.is_torn(&bytes, end, TornWrite::Lenient) {
                tracing::warn!(
                    path = %path.display(),
                    "truncated {tail_bytes} bytes that were being written when the program exited"
                );
            } else {
                damaged_bytes += tail_bytes;
            }
            tidewire_log::truncate(path, end as u64)
                .map_err(BufferError::io(path, "truncate its torn end"))?;
        }
        if damaged_bytes > 0 {
            let path = path.display();
            tracing::warn!(%path, "{damaged_bytes} bytes of lines are damaged and left out");
        }
        Ok((lines > 0).then_some(Self { number, destination, end: end as u64, lines }))
    }
}

/// Handles a file without a valid header. It is blank if the power failed before the header was on
/// disk. Otherwise it may be of another format, and is renamed so that the queue does not remove
/// it.
fn set_aside_unless_blank(path: &Path, bytes: &[u8]) -> Result<(), BufferError> {
    let is_blank = bytes.iter().all(|byte| *byte == 0) || MAGIC.starts_with(bytes);
    if is_blank {
        return Ok(());
    }
    let aside = path.with_extension("unknown");
    tracing::warn!(path = %aside.display(), "set aside: this version cannot read it");
    fs::rename(path, &aside).map_err(BufferError::io(path, "rename it"))
}

/// The bytes `from..end` of a segment, from which the next batch is read. The range is not empty.
#[derive(Clone, Debug)]
pub struct UnsentRange {
    pub segment: u64,
    pub path: PathBuf,
    pub destination: Arc<str>,
    pub from: u64,
    pub end: u64,
}

/// Lines that are sent together.
#[derive(Debug, Default)]
pub struct LineBatch {
    /// The lines, each with a line feed.
    pub text: Vec<u8>,
    pub lines: u64,
    /// The offset in the segment at which the batch ends.
    pub to: u64,
}

impl UnsentRange {
    /// Reads the first lines, up to `max_bytes` of records but at least one. The batch is empty
    /// only if the whole range is damaged.
    pub fn read(&self, max_bytes: u64) -> io::Result<LineBatch> {
        let file = File::open(&self.path)?;
        let range_bytes = self.end - self.from;
        let batch_bytes = max_bytes.clamp(1, range_bytes);

        let mut batch = self.read_prefix(&file, batch_bytes, u64::MAX)?;
        if batch.lines == 0 && batch_bytes < range_bytes {
            // The first line is damaged, or longer than a batch.
            batch = self.read_prefix(&file, range_bytes, 1)?;
        }
        if batch.lines == 0 {
            // Nothing in the range can be read, now or later, so the batch skips all of it.
            batch.to = self.end;
        }
        Ok(batch)
    }

    /// Reads at most `max_lines` from the first `length` bytes of the range.
    fn read_prefix(&self, file: &File, length: u64, max_lines: u64) -> io::Result<LineBatch> {
        let mut bytes = vec![0; length as usize];
        file.read_exact_at(&mut bytes, self.from)?;
        // A partial read may end within a record, which must not be taken for damage.
        let may_skip_damage = self.from + length == self.end;

        let mut scanner = Scanner::new(SegmentBytes(&bytes), 0);
        let mut batch = LineBatch::default();
        while batch.lines < max_lines {
            let line = if may_skip_damage {
                scanner.next().map(|frame| frame.record)
            } else {
                scanner.next_adjacent()
            };
            let Some(line) = line else { break };
            batch.text.extend_from_slice(line);
            batch.text.push(b'\n');
            batch.lines += 1;
        }
        batch.to = self.from + scanner.end() as u64;
        Ok(batch)
    }
}
