//! The journal's files as recovery reads them: one at a time, since together they may not fit into
//! memory beside the buffers that they fill.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use super::coverage::SegmentContents;
use crate::base::StoreError;
use crate::journal::segment::{self, HEADER, JOURNAL_MAGIC, SegmentFile, SegmentHeader};

/// A file of the journal, of which only the header is in memory.
pub struct StoredSegment {
    pub file: SegmentFile,
    pub head: SegmentHeader,
}

impl StoredSegment {
    /// Lists the segments in a journal's folder, the oldest first.
    pub fn list(journal: &Path) -> Result<Vec<Self>, StoreError> {
        let mut segments = Vec::new();
        for file in segment::list(journal)? {
            let mut header = Vec::with_capacity(HEADER);
            File::open(&file.path)
                .and_then(|opened| opened.take(HEADER as u64).read_to_end(&mut header))
                .map_err(StoreError::io(&file.path, "read"))?;
            segments.push(Self { file, head: segment::read_header(&header, JOURNAL_MAGIC) });
        }
        Ok(segments)
    }
}

impl SegmentContents for StoredSegment {
    fn follows(&self) -> Option<u64> {
        match self.head {
            SegmentHeader::Good { follows, .. } => Some(follows),
            _ => None,
        }
    }

    fn bytes(&self) -> Result<Cow<'_, [u8]>, StoreError> {
        let path = &self.file.path;
        fs::read(path).map(Cow::Owned).map_err(StoreError::io(path, "read"))
    }
}
