//! Reads and rewrites whole shards.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::Path;

use super::key::{BLOCK, BlockKey, INDEX, SERIES, WATERMARK, Watermark, series_of};
use crate::base::StoreError;
use crate::files::{OsFiles, sync_names};
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::{View, read};
use crate::index::lmdb::write::EnvWriter;
use crate::samples::BlockHeader;

/// The contents of a shard.
#[derive(Default)]
pub struct Content {
    pub blocks: BTreeMap<BlockKey, (BlockHeader, Vec<u8>)>,
    /// The name record of each series.
    pub names: BTreeMap<u32, Vec<u8>>,
}

impl Content {
    /// Replaces the shard in a folder atomically, or removes the folder if there are no blocks. The watermarks cover only the
    /// remaining blocks, so that recovery replays what the journal still has of the others.
    pub fn put(&self, recording: &Path, dir: &Path) -> Result<(), StoreError> {
        if self.blocks.is_empty() {
            let gone = fs::remove_dir_all(dir);
            let gone = gone.and_then(|()| sync_names(&OsFiles, recording, dir));
            return gone.map_err(StoreError::io(dir, "remove"));
        }
        let new = recording.join("shard.new");
        let _ = fs::remove_dir_all(&new);
        EnvWriter::make(&OsFiles, recording, &new).map_err(StoreError::io(&new, "create"))?;
        let mut writer = EnvWriter::open(&new, 1 << 24)?;
        self.write(&mut writer)?;
        writer.close();
        let path = dir.join(DATA);
        let put = || {
            fs::rename(new.join(DATA), &path)?;
            fs::remove_dir_all(&new)?;
            sync_names(&OsFiles, recording, &path)
        };
        put().map_err(StoreError::io(&path, "write"))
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
            let key = |tag: u8, series: &u32| [&[tag][..], &series.to_be_bytes()].concat();
            for (series, name) in self.names.iter().filter(|(own, _)| marks.contains_key(own)) {
                db.put(txn, &key(SERIES, series), name)?;
            }
            marks
                .iter()
                .try_for_each(|(own, mark)| db.put(txn, &key(WATERMARK, own), &mark.write()))
        })
    }
}

impl View<'_> {
    pub fn marks(&self) -> Result<HashMap<u32, Watermark>, StoreError> {
        let mut marks = HashMap::new();
        self.range(&[WATERMARK], &[WATERMARK + 1], |key, value| {
            let mark = Watermark::read(value).map_err(|e| StoreError::damaged(self.path, 0, e))?;
            marks.extend(series_of(key).map(|series| (series, mark)));
            Ok(())
        })?;
        Ok(marks)
    }
}

/// Reads an undamaged shard.
pub fn content(dir: &Path) -> Result<Content, StoreError> {
    read(dir, |view| {
        let mut content = Content::default();
        let mut data = HashMap::new();
        view.range(&[0], &[u8::MAX], |key, value| {
            match (key.first(), BlockKey::read(key)) {
                (Some(&BLOCK), Some(key)) => drop(data.insert(key, value.to_vec())),
                (Some(&INDEX), Some(key)) => {
                    let header = BlockHeader::read(value);
                    let header = header.map_err(|what| StoreError::damaged(view.path, 0, what))?;
                    let own = data
                        .remove(&key)
                        .ok_or_else(|| StoreError::damaged(view.path, 0, "a block is missing"))?;
                    content.blocks.insert(key, (header, own));
                }
                (Some(&SERIES), _) => {
                    content.names.extend(series_of(key).map(|series| (series, value.to_vec())));
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(content)
    })
}
