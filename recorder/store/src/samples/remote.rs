//! Files of samples that somebody lends, opened when their samples are asked for.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use super::directory::Total;
use super::file::SampleFile;
use crate::StoreError;
use crate::catalog::series::Named;
use crate::index::Entry;
use crate::index::remote_file::{Heard, Loan, TopicName};

/// A file of samples that somebody lends.
#[derive(Debug)]
pub struct LentSamples {
    pub entry: Entry,
    pub totals: Vec<Total>,
    loan: Loan,
    /// The number here of each series, by its topic's number there and its point.
    series: HashMap<(u32, String), u32>,
    file: OnceLock<Arc<SampleFile>>,
}

/// A file of samples, wherever it is.
#[derive(Clone, Debug)]
pub enum Stored {
    Here(Arc<SampleFile>),
    Lent(Arc<LentSamples>),
}

impl Stored {
    pub fn entry(&self) -> &Entry {
        match self {
            Self::Here(file) => &file.entry,
            Self::Lent(file) => &file.entry,
        }
    }

    pub fn totals(&self) -> &[Total] {
        match self {
            Self::Here(file) => &file.totals,
            Self::Lent(file) => &file.totals,
        }
    }

    pub fn open(&self) -> Result<Arc<SampleFile>, StoreError> {
        match self {
            Self::Here(file) => Ok(file.clone()),
            Self::Lent(file) => file.open(),
        }
    }
}

impl LentSamples {
    /// `series` gives the number that a series has here.
    pub fn new(
        loan: &Loan,
        seq: u64,
        series: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<Self, StoreError> {
        let entry = loan.entry(seq);
        let lent = Self {
            entry,
            totals: Vec::new(),
            loan: loan.clone(),
            series: HashMap::new(),
            file: OnceLock::new(),
        };
        if loan.item.series.is_empty() {
            let file = loan.samples(entry, series)?;
            return Ok(Self { totals: file.totals.clone(), file: Arc::new(file).into(), ..lent });
        }
        let (mut totals, mut numbers) = (Vec::new(), HashMap::new());
        for Heard { topic, point, samples, alive, bytes, first, last } in &loan.item.series {
            let name = loan.topic(*topic);
            let named = |name: &TopicName| Named {
                id: 0,
                topic: *topic,
                name: name.name.clone(),
                point: point.clone(),
            };
            let own = name.and_then(|name| series(name, &named(name))).ok_or_else(|| {
                let what = format!("nobody knows here whose samples these are, from {point:?}");
                StoreError::damaged(&loan.path, 0, what)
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
        Ok(Self { totals, series: numbers, ..lent })
    }

    fn open(&self) -> Result<Arc<SampleFile>, StoreError> {
        if let Some(file) = self.file.get() {
            return Ok(file.clone());
        }
        let known = |named: &Named| self.series.get(&(named.topic, named.point.clone())).copied();
        let (path, file) = (self.loan.path.clone(), self.loan.file.clone());
        let file = SampleFile::borrowed(path, self.entry, file, known)?;
        Ok(self.file.get_or_init(|| Arc::new(file)).clone())
    }
}

impl Loan {
    fn topic(&self, number: u32) -> Option<&TopicName> {
        self.item.topics.iter().find(|(id, _)| *id == number).map(|(_, name)| name)
    }

    /// Opens a file of samples with the numbers that series have here.
    pub fn samples(
        &self,
        entry: Entry,
        series: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<SampleFile, StoreError> {
        let number = |named: &Named| series(self.topic(named.topic)?, named);
        SampleFile::borrowed(self.path.clone(), entry, self.file.clone(), number)
    }
}
