//! The open files of offloaded volumes.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use super::file::RowFile;
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::remote::find;
use crate::index::{Content, RemoteFiles, RemoteVolumes, TopicName, Volume};
use crate::samples::RemoteSampleFile;

/// Open files by volume, valid while the volume yields the same remote files.
type OpenFiles<F> = Mutex<HashMap<u64, (RemoteFiles, Vec<Arc<F>>)>>;

/// A cache of open remote files, for one store or reader.
#[derive(Debug, Default)]
pub struct Borrowed {
    dir: PathBuf,
    source: RwLock<Option<Arc<dyn RemoteVolumes>>>,
    tables: OpenFiles<RowFile>,
    samples: OpenFiles<RemoteSampleFile>,
}

impl Borrowed {
    pub fn of(dir: &Path) -> Arc<Self> {
        Arc::new(Self { dir: dir.to_owned(), ..Self::default() })
    }

    pub fn set_source(&self, source: Option<Arc<dyn RemoteVolumes>>) {
        *self.source.write() = source;
    }

    pub fn source(&self) -> Option<Arc<dyn RemoteVolumes>> {
        let known = self.source.read().clone();
        known.or_else(|| {
            let found = find(&self.dir)?;
            Some(self.source.write().get_or_insert(found).clone())
        })
    }

    pub(crate) fn remote_files(
        &self,
        volume: &Volume,
        content: &Content,
    ) -> Result<RemoteFiles, StoreError> {
        let Content { first, last, .. } = *content;
        match self.source() {
            Some(source) => {
                source.borrow(volume.id).map_err(|what| StoreError::Unlent { first, last, what })
            }
            None => {
                let what =
                    "query a running recorder, which reads all of them, at /api/v1/sql".into();
                Err(StoreError::Away { first, last, what })
            }
        }
    }

    pub fn tables(
        &self,
        volume: &Volume,
        content: &Content,
    ) -> Result<Vec<Arc<RowFile>>, StoreError> {
        if content.rows == 0 {
            return Ok(Vec::new());
        }
        let remote_files = self.remote_files(volume, content)?;
        let mut known = self.tables.lock();
        if let Some((_, files)) =
            known.get(&volume.id).filter(|(old, _)| Arc::ptr_eq(old, &remote_files))
        {
            return Ok(files.clone());
        }
        let own = remote_files.iter().filter(|remote| !remote.item.samples);
        let files = own.map(|remote| RowFile::remote(remote.entry(volume.seq), remote));
        let files: Vec<Arc<RowFile>> = files.collect();
        known.insert(volume.id, (remote_files, files.clone()));
        Ok(files)
    }

    /// Closes the files of a volume that has changed, which frees their part of the cache.
    pub fn forget(&self, volume: u64) {
        self.tables.lock().remove(&volume);
        self.samples.lock().remove(&volume);
    }

    /// The sample files of a volume. `series` maps their series to local ids.
    pub fn samples(
        &self,
        volume: &Volume,
        content: &Content,
        series: &mut dyn FnMut(&TopicName, &Named) -> Option<u32>,
    ) -> Result<Vec<Arc<RemoteSampleFile>>, StoreError> {
        if content.samples == 0 {
            return Ok(Vec::new());
        }
        let remote_files = self.remote_files(volume, content)?;
        let mut known = self.samples.lock();
        if let Some((_, files)) =
            known.get(&volume.id).filter(|(old, _)| Arc::ptr_eq(old, &remote_files))
        {
            return Ok(files.clone());
        }
        let mut files = Vec::new();
        for remote in remote_files.iter().filter(|remote| remote.item.samples) {
            files.push(Arc::new(RemoteSampleFile::new(remote, volume.seq, series)?));
        }
        known.insert(volume.id, (remote_files, files.clone()));
        Ok(files)
    }
}
