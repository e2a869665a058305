//! Reads and rewrites a whole *v1 environment*, an LMDB environment in which format 1 kept blocks
//! of samples.
//!
//! Repair and deletion load a v1 environment into a [`V1EnvContent`], change that, and put it back.
//! A v1 environment's *watermarks* say up to which journal record it has the samples of each
//! series.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::{fs, io};

use super::key::{BLOCK, BlockKey, INDEX, SERIES, WATERMARK, Watermark, series_of};
use crate::base::StoreError;
use crate::files::{OsFiles, sync_names};
use crate::index::lmdb::read::{View, read};
use crate::index::lmdb::write::{EnvWriter, scratch_dir};
use crate::index::lmdb::{DATA, numbered_key};
use crate::samples::BlockHeader;

/// The contents of a v1 environment.
#[derive(Default)]
pub struct V1EnvContent {
    /// The header and the encoded data of each block.
    pub blocks: BTreeMap<BlockKey, (BlockHeader, Vec<u8>)>,
    /// The name record of each series.
    pub names: BTreeMap<u32, Vec<u8>>,
}

impl V1EnvContent {
    /// Replaces the v1 environment in a folder atomically, or removes the folder if there are no
    /// blocks. The watermarks cover only the remaining blocks, so that recovery replays what the
    /// journal still has of the others.
    pub fn put(&self, recording: &Path, dir: &Path) -> Result<(), StoreError> {
        if self.blocks.is_empty() {
            fs::remove_dir_all(dir).map_err(StoreError::io(dir, "remove"))?;
            return sync_names(&OsFiles, recording, dir).map_err(StoreError::io(dir, "remove"));
        }

        let mut writer = EnvWriter::create_scratch(recording)?;
        self.write(&mut writer)?;
        writer.close();

        let path = dir.join(DATA);
        replace_with_scratch(recording, &path).map_err(StoreError::io(&path, "write"))
    }

    fn write(&self, writer: &mut EnvWriter) -> Result<(), StoreError> {
        let mut marks: BTreeMap<u32, Watermark> = BTreeMap::new();
        for (key, (header, _)) in &self.blocks {
            marks.entry(key.series).or_default().add(header);
        }

        writer.write(|txn, db| {
            for (key, (_, data)) in &self.blocks {
                db.put(txn, &key.bytes(BLOCK), data)?;
            }
            for (key, (header, _)) in &self.blocks {
                db.put(txn, &key.bytes(INDEX), &header.write())?;
            }
            for (series, name) in &self.names {
                if marks.contains_key(series) {
                    db.put(txn, &numbered_key(SERIES, *series), name)?;
                }
            }
            for (series, mark) in &marks {
                db.put(txn, &numbered_key(WATERMARK, *series), &mark.write())?;
            }
            Ok(())
        })
    }
}

/// Moves the data file of the scratch environment to `path`, durably.
fn replace_with_scratch(recording: &Path, path: &Path) -> io::Result<()> {
    let scratch = scratch_dir(recording);
    fs::rename(scratch.join(DATA), path)?;
    fs::remove_dir_all(&scratch)?;
    sync_names(&OsFiles, recording, path)
}

impl View<'_> {
    /// The watermarks of a v1 environment, by series id.
    pub fn marks(&self) -> Result<HashMap<u32, Watermark>, StoreError> {
        let mut marks = HashMap::new();
        self.range(&[WATERMARK], &[WATERMARK + 1], |key, value| {
            let mark = Watermark::read(value).map_err(|e| StoreError::damaged(self.path, 0, e))?;
            if let Some(series) = series_of(key) {
                marks.insert(series, mark);
            }
            Ok(())
        })?;
        Ok(marks)
    }
}

/// Reads an undamaged v1 environment.
pub fn content(dir: &Path) -> Result<V1EnvContent, StoreError> {
    read(dir, |view| {
        let mut content = V1EnvContent::default();
        // In key order, the data of all blocks comes before their headers.
        let mut awaiting_header = HashMap::new();
        view.range(&[0], &[u8::MAX], |key, value| {
            match (key.first(), BlockKey::read(key)) {
                (Some(&BLOCK), Some(key)) => {
                    awaiting_header.insert(key, value.to_vec());
                }
                (Some(&INDEX), Some(key)) => {
                    let header = BlockHeader::read(value);
                    let header = header.map_err(|what| StoreError::damaged(view.path, 0, what))?;
                    let Some(data) = awaiting_header.remove(&key) else {
                        return Err(StoreError::damaged(view.path, 0, "a block is missing"));
                    };
                    content.blocks.insert(key, (header, data));
                }
                (Some(&SERIES), _) => {
                    if let Some(series) = series_of(key) {
                        content.names.insert(series, value.to_vec());
                    }
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(content)
    })
}
