//! The open files of offloaded volumes.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use super::file::File;
use crate::StoreError;
use crate::catalog::series::Named;
use crate::index::remote::{Lend, find};
use crate::index::remote_file::{Loans, TopicName};
use crate::index::volumes::{Content, Volume};
use crate::samples::remote::LentSamples;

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
            let found = find(&self.dir)?;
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
