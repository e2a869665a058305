//! Messages: MCAP, the container of ROS 2, Foxglove and Rerun, and ROS 2's bags in SQLite files.
//!
//! [`import`] adds them to a recording. `bag` finds the files, `mcap` and `sqlite` read them (`chunks` is the fast path
//! for MCAP), and `importer` writes their messages: `schema` finds the type, and `conversion` makes the payloads. [`export`]
//! writes topics as MCAP, and `metadata` makes a bag of that.

mod bag;
mod chunks;
mod conversion;
mod existing;
mod export;
mod identity;
mod importer;
mod json;
mod mcap;
mod metadata;
mod protobuf;
mod schema;
mod sqlite;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use tidewire_store::Store;

pub use bag::is_bag;
pub use export::{Export, Exported, export, export_bag};

use crate::{Access, FilesError, Import, Imported};
use importer::Importer;

/// First bytes of a zstd frame.
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Imports the messages of a file, or of the files of a bag.
pub fn import(
    path: &Path,
    store: &Store,
    how: &Import,
    access: &Access,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    store.sync()?;
    let bag = bag::find(path)?;
    let mut importer = Importer::new(path, store, how, access, progress)?;
    for file in &bag.files {
        match read(file, &mut importer) {
            // An error in one file of a bag does not affect the others.
            Err(error) if bag.files.len() > 1 && !matches!(error, FilesError::Store(_)) => {
                importer.lacks(&error);
            }
            read => read?,
        }
    }
    let mut all = importer.end()?;
    all.left_out.extend(bag.missing);
    Ok(all)
}

fn read(file: &Path, importer: &mut Importer<'_>) -> Result<(), FilesError> {
    let mut head = Vec::new();
    let start = File::open(file).map_err(FilesError::io("open", file))?;
    start.take(16).read_to_end(&mut head).map_err(FilesError::io("read", file))?;
    let compressed = head.starts_with(&ZSTD);
    match compressed && bag::name(file).contains(".db3") || head.starts_with(sqlite::MAGIC) {
        true => sqlite::read(file, compressed, importer),
        false => mcap::read(file, &head, importer),
    }
}
