//! Imports and exports messages: MCAP, the container of ROS 2, Foxglove and Rerun, and ROS 2's bags
//! in SQLite files.
//!
//! A *channel* is a file's stream of messages of one topic and type. A *payload* is a message in
//! CDR, as a recording stores it. An [`import`] has these steps:
//!
//! 1. `bag` finds the files, and `mcap` or `sqlite` reads each one.
//! 2. `register` makes a topic of each channel, with the type that `channel_type` finds.
//! 3. `importer` skips the messages that are `existing`, and stores the others after their
//!    `conversion` to payloads.
//! 4. `extras` keeps the rest of an MCAP file.
//!
//! [`export`] selects samples, `exporter` writes them as MCAP, and `metadata` makes a bag of that.

mod bag;
mod channel;
mod channel_type;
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
mod register;
mod schema;
mod split;
mod sqlite;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use tidewire_store::Store;
use tidewire_text::{is_packed, unpack};

pub use bag::is_bag;
pub use earlier::EarlierDefinition;
pub use export::{Export, Exported, export, export_bag, export_bag_of_points, export_points};
pub use sqlite::{SQLITE_MAGIC, SQLITE_SIDECAR_SUFFIXES, sqlite_sidecar_path};

use crate::{Access, FilesError, Import, Imported};
use importer::MessageImporter;

/// Every zstd frame begins with these bytes.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Imports the messages of a file, or of the files of a bag.
pub fn import(
    path: &Path,
    store: &Store,
    options: &Import,
    access: &Access,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    // The importer looks on disk for the messages that the recording already has.
    store.sync()?;
    let bag = bag::find_files(path)?;
    let mut importer = MessageImporter::new(path, store, options, access, progress)?;

    for file in &bag.files {
        match import_file(file, &mut importer) {
            // An error in one file of a bag does not affect the others.
            Err(error) if bag.files.len() > 1 && !matches!(error, FilesError::Store(_)) => {
                importer.note_unreadable_file(&error);
            }
            result => result?,
        }
    }

    let mut imported = importer.finish()?;
    imported.left_out.extend(bag.missing);
    Ok(imported)
}

fn import_file(path: &Path, importer: &mut MessageImporter<'_>) -> Result<(), FilesError> {
    let file = File::open(path).map_err(FilesError::io("open", path))?;
    let signature = FileSignature::read(&file).map_err(FilesError::io("read", path))?;
    if signature.magic.starts_with(SQLITE_MAGIC) {
        sqlite::read(path, signature.is_packed, importer)
    } else if signature.magic.starts_with(::mcap::MAGIC) {
        mcap::read(path, signature.is_packed, importer)
    } else {
        let what = "this is neither an MCAP file nor a .db3 file of a ROS 2 bag";
        Err(FilesError::unknown(path, what))
    }
}

struct FileSignature {
    /// The file is compressed as a whole.
    is_packed: bool,
    /// The first bytes after decompression.
    magic: Vec<u8>,
}

impl FileSignature {
    fn read(file: &File) -> io::Result<Self> {
        let mut raw_start = Vec::new();
        file.take(ZSTD_MAGIC.len() as u64).read_to_end(&mut raw_start)?;

        let mut magic = Vec::new();
        let content = unpack(raw_start.as_slice().chain(file))?;
        content.take(SQLITE_MAGIC.len() as u64).read_to_end(&mut magic)?;
        Ok(Self { is_packed: is_packed(&raw_start), magic })
    }
}
