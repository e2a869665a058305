//! Sample files that another recorder or an object store holds.
//!
//! Opening one is expensive, so it waits until samples are read if the holder has described the
//! file's series. The file numbers its topics and series in its own way, so they are matched to the
//! local ones by name.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use super::directory::SeriesTotal;
use super::file::SampleFile;
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::{Entry, RemoteFile, SeriesSummary, TopicName};

/// A remote sample file that may not be open yet.
#[derive(Debug)]
pub struct RemoteSampleFile {
    pub entry: Entry,
    /// The totals of each series, under its local id.
    pub totals: Vec<SeriesTotal>,
    remote: RemoteFile,
    /// The local id of each series, by remote topic id and point.
    local_ids: HashMap<(u32, String), u32>,
    file: OnceLock<Arc<SampleFile>>,
}

/// A local or remote sample file.
#[derive(Clone, Debug)]
pub enum SampleSource {
    Local(Arc<SampleFile>),
    Remote(Arc<RemoteSampleFile>),
}

impl SampleSource {
    pub fn entry(&self) -> &Entry {
        match self {
            Self::Local(file) => &file.entry,
            Self::Remote(file) => &file.entry,
        }
    }

    pub fn totals(&self) -> &[SeriesTotal] {
        match self {
            Self::Local(file) => &file.totals,
            Self::Remote(file) => &file.totals,
        }
    }

    pub fn open(&self) -> Result<Arc<SampleFile>, StoreError> {
        match self {
            Self::Local(file) => Ok(file.clone()),
            Self::Remote(file) => file.open(),
        }
    }
}

impl RemoteSampleFile {
    /// Describes a remote file with samples up to the journal's sequence number `seq`. `local_id`
    /// finds the id of a series in this recording.
    pub fn new(
        remote: &RemoteFile,
        seq: u64,
        local_id: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<Self, StoreError> {
        let entry = remote.entry(seq);
        let mut this = Self {
            entry,
            totals: Vec::new(),
            remote: remote.clone(),
            local_ids: HashMap::new(),
            file: OnceLock::new(),
        };
        if remote.item.series.is_empty() {
            // Without summaries, only the file itself has the totals.
            let file = remote.samples(entry, local_id)?;
            return Ok(Self { totals: file.totals.clone(), file: Arc::new(file).into(), ..this });
        }

        for summary in &remote.item.series {
            let Some(series) = remote.match_series(summary, local_id) else {
                let what = format!("unknown series of the collection point {:?}", summary.point);
                return Err(StoreError::damaged(&remote.path, 0, what));
            };
            this.local_ids.insert((summary.topic, summary.point.clone()), series);
            this.totals.push(SeriesTotal {
                series,
                samples: summary.samples,
                alive: summary.alive,
                bytes: summary.bytes,
                min: summary.first,
                max: summary.last,
            });
        }
        Ok(this)
    }

    fn open(&self) -> Result<Arc<SampleFile>, StoreError> {
        if let Some(file) = self.file.get() {
            return Ok(file.clone());
        }

        let RemoteFile { path, file, .. } = &self.remote;
        let file = SampleFile::remote(path.clone(), self.entry, file.clone(), |named| {
            self.local_ids.get(&(named.topic, named.point.clone())).copied()
        })?;
        // If another thread has opened the file meanwhile, both use that one.
        Ok(self.file.get_or_init(|| Arc::new(file)).clone())
    }
}

impl RemoteFile {
    fn topic(&self, number: u32) -> Option<&TopicName> {
        self.item.topics.iter().find(|(id, _)| *id == number).map(|(_, name)| name)
    }

    /// The local id of the series that a summary describes.
    fn match_series(
        &self,
        summary: &SeriesSummary,
        local_id: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Option<u32> {
        let topic = self.topic(summary.topic)?;
        // A summary does not have the remote id of its series.
        let named = Named {
            id: 0,
            topic: summary.topic,
            name: topic.name.clone(),
            point: summary.point.clone(),
        };
        local_id(topic, &named)
    }

    /// Opens a sample file and maps its series to local ids.
    pub fn samples(
        &self,
        entry: Entry,
        local_id: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<SampleFile, StoreError> {
        SampleFile::remote(self.path.clone(), entry, self.file.clone(), |named| {
            local_id(self.topic(named.topic)?, named)
        })
    }
}
