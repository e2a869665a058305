//! Keeps the files of offloaded volumes open between queries.
//!
//! A *volume* is a portion of old data. Once it is *offloaded*, its files come from a *source*: the
//! other recorders of a cluster, or a tier in an object store.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use super::file::RowFile;
use crate::base::StoreError;
use crate::catalog::Named;
use crate::index::{
    Content, RemoteFile, RemoteFiles, RemoteVolumes, TierAccess, TopicName, Volume,
};
use crate::samples::RemoteSampleFile;

/// The open files of one kind, by volume id.
type OpenFiles<F> = Mutex<HashMap<u64, OpenVolume<F>>>;

#[derive(Debug)]
struct OpenVolume<F> {
    /// The handles in `files` are valid while the source yields this very list.
    listed: RemoteFiles,
    files: Vec<Arc<F>>,
}

/// A cache of open remote files, for one store or reader.
#[derive(Debug, Default)]
pub struct Borrowed {
    dir: PathBuf,
    pub(crate) tier: TierAccess,
    source: RwLock<Option<Arc<dyn RemoteVolumes>>>,
    tables: OpenFiles<RowFile>,
    samples: OpenFiles<RemoteSampleFile>,
}

impl Borrowed {
    /// An empty cache for the recording in `dir`.
    pub fn of(dir: &Path, tier: TierAccess) -> Arc<Self> {
        Arc::new(Self { dir: dir.to_owned(), tier, ..Self::default() })
    }

    pub fn set_source(&self, source: Option<Arc<dyn RemoteVolumes>>) {
        *self.source.write() = source;
    }

    /// The source that was set. Without one, it looks for the recording's tier, and remembers that.
    pub fn source(&self) -> Option<Arc<dyn RemoteVolumes>> {
        let known = self.source.read().clone();
        if known.is_some() {
            return known;
        }

        let found = self.tier.find(&self.dir)?;
        // A source that was set meanwhile wins.
        Some(self.source.write().get_or_insert(found).clone())
    }

    /// See [`RemoteVolumes::generation`].
    pub(crate) fn generation(&self) -> u64 {
        self.source.read().as_ref().map_or(0, |source| source.generation())
    }

    /// Asks the source for the files of a volume. `content` gives the error its time range.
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

    /// The row files of a volume.
    pub fn tables(
        &self,
        volume: &Volume,
        content: &Content,
    ) -> Result<Vec<Arc<RowFile>>, StoreError> {
        if content.rows == 0 {
            return Ok(Vec::new());
        }
        self.cached(&self.tables, volume, content, |listed| {
            let row_files = listed.iter().filter(|remote| !remote.item.samples);
            Ok(row_files.map(|remote| RowFile::remote(remote.entry(volume.seq), remote)).collect())
        })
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
        self.cached(&self.samples, volume, content, |listed| {
            let mut files = Vec::new();
            for remote in listed.iter().filter(|remote| remote.item.samples) {
                files.push(Arc::new(RemoteSampleFile::new(remote, volume.seq, series)?));
            }
            Ok(files)
        })
    }

    /// Returns the cached files of a volume, and calls `open` only if the volume is new or has
    /// changed.
    fn cached<F>(
        &self,
        cache: &OpenFiles<F>,
        volume: &Volume,
        content: &Content,
        open: impl FnOnce(&[RemoteFile]) -> Result<Vec<Arc<F>>, StoreError>,
    ) -> Result<Vec<Arc<F>>, StoreError> {
        let listed = self.remote_files(volume, content)?;
        let mut open_volumes = cache.lock();
        if let Some(known) = open_volumes.get(&volume.id)
            && Arc::ptr_eq(&known.listed, &listed)
        {
            return Ok(known.files.clone());
        }

        let files = open(&listed)?;
        open_volumes.insert(volume.id, OpenVolume { listed, files: files.clone() });
        Ok(files)
    }
}
