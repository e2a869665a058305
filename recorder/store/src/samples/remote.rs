//! Remote sample files, opened on first use.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use super::directory::Total;
use super::file::SampleFile;
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::{Entry, RemoteFile, SeriesSummary, TopicName};

#[derive(Debug)]
pub struct RemoteSampleFile {
    pub entry: Entry,
    pub totals: Vec<Total>,
    remote: RemoteFile,
    /// The local id of each series, by remote topic id and point.
    series: HashMap<(u32, String), u32>,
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

    pub fn totals(&self) -> &[Total] {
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
    /// `series` maps a series to its local id.
    pub fn new(
        remote: &RemoteFile,
        seq: u64,
        series: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<Self, StoreError> {
        let entry = remote.entry(seq);
        let this = Self {
            entry,
            totals: Vec::new(),
            remote: remote.clone(),
            series: HashMap::new(),
            file: OnceLock::new(),
        };
        if remote.item.series.is_empty() {
            let file = remote.samples(entry, series)?;
            return Ok(Self { totals: file.totals.clone(), file: Arc::new(file).into(), ..this });
        }
        let (mut totals, mut numbers) = (Vec::new(), HashMap::new());
        for SeriesSummary { topic, point, samples, alive, bytes, first, last } in
            &remote.item.series
        {
            let name = remote.topic(*topic);
            let named = |name: &TopicName| Named {
                id: 0,
                topic: *topic,
                name: name.name.clone(),
                point: point.clone(),
            };
            let own = name.and_then(|name| series(name, &named(name))).ok_or_else(|| {
                let what = format!("unknown series of the collection point {point:?}");
                StoreError::damaged(&remote.path, 0, what)
            })?;
            numbers.insert((*topic, point.clone()), own);
            totals.push(Total {
                series: own,
                samples: *samples,
                alive: *alive,
                bytes: *bytes,
                min: *first,
                max: *last,
            });
        }
        Ok(Self { totals, series: numbers, ..this })
    }

    fn open(&self) -> Result<Arc<SampleFile>, StoreError> {
        if let Some(file) = self.file.get() {
            return Ok(file.clone());
        }
        let known = |named: &Named| self.series.get(&(named.topic, named.point.clone())).copied();
        let (path, file) = (self.remote.path.clone(), self.remote.file.clone());
        let file = SampleFile::remote(path, self.entry, file, known)?;
        Ok(self.file.get_or_init(|| Arc::new(file)).clone())
    }
}

impl RemoteFile {
    fn topic(&self, number: u32) -> Option<&TopicName> {
        self.item.topics.iter().find(|(id, _)| *id == number).map(|(_, name)| name)
    }

    /// Opens a sample file and maps its series to local ids.
    pub fn samples(
        &self,
        entry: Entry,
        series: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<SampleFile, StoreError> {
        let number = |named: &Named| series(self.topic(named.topic)?, named);
        SampleFile::remote(self.path.clone(), entry, self.file.clone(), number)
    }
}
