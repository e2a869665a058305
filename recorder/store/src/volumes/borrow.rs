//! Files of volumes that others keep.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tidewire_table::TableName;
use tidewire_table::part::ReadAt;

use super::lend::{self, Lend};
use super::lent::LentSamples;
use super::{Content, Volume};
use crate::StoreError;
use crate::agree::Table;
use crate::samples::Named;
use crate::tables::File;
use crate::tables::index::{Entry, Kind};

/// Numbers of borrowed files: far above those of own ones.
static NEXT: AtomicU64 = AtomicU64::new(1 << 63);

/// A file of a volume, as the recorder that has it tells of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// Its number there.
    pub number: u64,
    /// Whether it has samples of topics, not rows.
    pub samples: bool,
    /// First time.
    pub first: i64,
    /// Last time.
    pub last: i64,
    /// Rows or samples.
    pub rows: u64,
    /// Its length.
    pub bytes: u64,
    /// The topics of its samples, by their numbers there.
    #[serde(default)]
    pub topics: Vec<(u32, TopicName)>,
    /// The tables of its rows, if that is known: it is not opened for others then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<Table>,
    /// The series of its samples, if they are known: it is only opened once somebody asks for them then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub series: Vec<Heard>,
}

/// What a file has of the samples of one topic from one collection point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// The topic's number in [`Item::topics`].
    pub topic: u32,
    /// The collection point.
    pub point: String,
    /// Samples, disposes and unregisters included.
    pub samples: u64,
    /// Data samples.
    pub alive: u64,
    /// Payload bytes.
    pub bytes: u64,
    /// The first source time, in ns since the Unix epoch.
    pub first: i64,
    /// The last one.
    pub last: i64,
}

/// What tells a topic from others, to any store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicName {
    /// Its name.
    pub name: String,
    /// Its type's name.
    pub type_name: String,
    /// Whether it has keys.
    pub keyed: bool,
    /// Tells descriptions of the type apart.
    pub sum: u32,
}

/// A file that somebody lends.
#[derive(Clone, Debug)]
pub struct Loan {
    /// What is known of it.
    pub item: Item,
    /// Who has it, and where, for errors.
    pub path: PathBuf,
    /// Its bytes.
    pub file: Arc<dyn ReadAt>,
}

/// All files of a volume. As long as nothing in it is changed, the same ones are lent again.
pub type Loans = Arc<Vec<Loan>>;

/// Open files of volumes, as long as the same ones are lent.
type Known<F> = Mutex<HashMap<u64, (Loans, Vec<Arc<F>>)>>;

/// What is borrowed for one registry of tables, or for one reader.
#[derive(Debug, Default)]
pub struct Borrowed {
    /// The recording that has given something away.
    dir: PathBuf,
    lender: RwLock<Option<Arc<dyn Lend>>>,
    tables: Known<File>,
    samples: Known<LentSamples>,
}

impl Borrowed {
    pub fn of(dir: &Path) -> Arc<Self> {
        Arc::new(Self { dir: dir.to_owned(), ..Self::default() })
    }

    pub fn lend_from(&self, lender: Option<Arc<dyn Lend>>) {
        *self.lender.write() = lender;
    }

    /// Who lends, if anybody does.
    pub fn lender(&self) -> Option<Arc<dyn Lend>> {
        let known = self.lender.read().clone();
        known.or_else(|| {
            let found = lend::find(&self.dir)?;
            Some(self.lender.write().get_or_insert(found).clone())
        })
    }

    fn loans(&self, volume: &Volume, content: &Content) -> Result<Loans, StoreError> {
        let Content { first, last, .. } = *content;
        match self.lender() {
            Some(lender) => {
                lender.borrow(volume.id).map_err(|what| StoreError::Unlent { first, last, what })
            }
            None => {
                let what = "a running one answers for all of them, at /api/v1/sql".into();
                Err(StoreError::Away { first, last, what })
            }
        }
    }

    /// The files of a volume that have rows.
    pub fn tables(&self, volume: &Volume, content: &Content) -> Result<Vec<Arc<File>>, StoreError> {
        if content.rows == 0 {
            return Ok(Vec::new());
        }
        let loans = self.loans(volume, content)?;
        let mut known = self.tables.lock();
        if let Some((_, files)) = known.get(&volume.id).filter(|(old, _)| Arc::ptr_eq(old, &loans))
        {
            return Ok(files.clone());
        }
        let own = loans.iter().filter(|loan| !loan.item.samples);
        let files = own.map(|loan| File::borrowed(loan.entry(volume.seq), loan));
        let files: Vec<Arc<File>> = files.collect();
        known.insert(volume.id, (loans, files.clone()));
        Ok(files)
    }

    /// Closes the files of a volume that has changed, which frees their part of the cache.
    pub fn forget(&self, volume: u64) {
        self.tables.lock().remove(&volume);
        self.samples.lock().remove(&volume);
    }

    /// The files of a volume that have samples. `series` gives the number that a series has here.
    pub fn samples(
        &self,
        volume: &Volume,
        content: &Content,
        series: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<Vec<Arc<LentSamples>>, StoreError> {
        if content.samples == 0 {
            return Ok(Vec::new());
        }
        let loans = self.loans(volume, content)?;
        let mut known = self.samples.lock();
        if let Some((_, files)) = known.get(&volume.id).filter(|(old, _)| Arc::ptr_eq(old, &loans))
        {
            return Ok(files.clone());
        }
        let mut files = Vec::new();
        for loan in loans.iter().filter(|loan| loan.item.samples) {
            files.push(Arc::new(LentSamples::new(loan, volume.seq, series)?));
        }
        known.insert(volume.id, (loans, files.clone()));
        Ok(files)
    }
}

impl Item {
    /// Whether it may have rows of a table.
    pub fn may_have(&self, table: &TableName) -> bool {
        let is_it = |own: &Table| {
            (&own.database, &own.policy, &own.name) == (&table.database, &table.policy, &table.name)
        };
        self.tables.is_empty() || self.tables.iter().any(is_it)
    }
}

impl Loan {
    /// As if it were listed here.
    pub fn entry(&self, seq: u64) -> Entry {
        let Item { samples, first: min, last: max, rows, bytes, .. } = self.item;
        let kind = if samples { Kind::Samples } else { Kind::Tables };
        Entry { kind, number: NEXT.fetch_add(1, Ordering::Relaxed), seq, min, max, rows, bytes }
    }
}
