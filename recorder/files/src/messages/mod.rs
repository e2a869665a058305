//! Messages: MCAP, the container of ROS 2, Foxglove and Rerun, and ROS 2's bags in SQLite files.
//!
//! [`import`] adds them to a recording. `bag` finds the files, `mcap` and `sqlite` read them (`chunks` is the fast path
//! for MCAP), and `importer` writes their messages: `schema` finds the type, and `conversion` makes the payloads. `extras`
//! keeps the rest of an MCAP file. [`export`] selects samples, `exporter` writes them as MCAP, and `metadata` makes a bag of that.

mod bag;
mod channel;
mod chunks;
mod conversion;
mod earlier;
mod existing;
mod export;
mod exporter;
mod extras;
mod identity;
mod importer;
mod json;
mod mcap;
mod metadata;
mod protobuf;
mod records;
mod schema;
mod sqlite;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use tidewire_store::Store;
use tidewire_text::{is_packed, unpack};

pub use bag::is_bag;
pub use earlier::EarlierDefinition;
pub use export::{Export, Exported, export, export_bag};
pub use sqlite::MAGIC as SQLITE_MAGIC;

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
    let start = File::open(file).map_err(FilesError::io("open", file))?;
    let (mut first, mut head) = (Vec::new(), Vec::new());
    let read = (&start)
        .take(4)
        .read_to_end(&mut first)
        .and_then(|_| unpack(first.as_slice().chain(&start))?.take(16).read_to_end(&mut head));
    read.map_err(FilesError::io("read", file))?;
    if head.starts_with(SQLITE_MAGIC) {
        return sqlite::read(file, is_packed(&first), importer);
    }
    if !head.starts_with(::mcap::MAGIC) {
        let what = "this is neither an MCAP file nor a .db3 file of a ROS 2 bag".to_owned();
        return Err(FilesError::Unknown { path: file.to_owned(), what });
    }
    mcap::read(file, is_packed(&first), importer)
}
