//! Messages: MCAP, the container of ROS 2, Foxglove and Rerun, and ROS 2's bags in SQLite files.
//!
//! [`import`] takes them into a recording. `bag` finds the files, `mcap` and `sqlite` read them (`chunks` does most of an MCAP file), and
//! `intake` puts what they have where it belongs: `schema` finds its type, `form`
//! makes its payloads. [`export`] writes topics as MCAP, and `metadata` makes a bag of that.

mod bag;
mod chunks;
mod export;
mod form;
mod identity;
mod intake;
mod json;
mod known;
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

use crate::{FilesError, Import, Imported};
use intake::Intake;

/// First bytes of a zstd frame.
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Takes the messages of a file, or of the files of a bag, into a recording.
pub fn import(
    path: &Path,
    store: &Store,
    how: &Import,
    told: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    store.sync()?;
    let bag = bag::find(path)?;
    let mut intake = Intake::new(path, store, how, told)?;
    for file in &bag.files {
        match read(file, &mut intake) {
            // What is wrong with one file of a bag costs only that.
            Err(error) if bag.files.len() > 1 && !matches!(error, FilesError::Store(_)) => {
                intake.lacks(&error);
            }
            read => read?,
        }
    }
    let mut all = intake.end()?;
    all.left_out.extend(bag.missing);
    Ok(all)
}

fn read(file: &Path, intake: &mut Intake<'_>) -> Result<(), FilesError> {
    let mut head = Vec::new();
    let start = File::open(file).map_err(FilesError::io("open", file))?;
    start.take(16).read_to_end(&mut head).map_err(FilesError::io("read", file))?;
    let compressed = head.starts_with(&ZSTD);
    match compressed && bag::name(file).contains(".db3") || head.starts_with(sqlite::MAGIC) {
        true => sqlite::read(file, compressed, intake),
        false => mcap::read(file, &head, intake),
    }
}
