//! Treats recordings as folders: copies them, lists their files, and counts what can be read.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use tidewire_store::{Scan, StoreReader, Want};

use super::ALL;

/// Copies a folder with all that is below it.
pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Returns all files below `dir` except lock files, sorted.
pub fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let is_lock =
            entry.file_name().is_some_and(|name| name.to_str().unwrap().starts_with("lock"));
        if entry.is_dir() {
            found.extend(files(&entry));
        } else if !is_lock {
            found.push(entry);
        }
    }
    found.sort();
    found
}

/// How much of a recording can be read.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Readable {
    /// The samples of all topics.
    pub samples: u64,
    /// The field values of all tables.
    pub values: u64,
}

/// Counts what can be read of a recording that may be damaged.
pub fn readable(dir: &Path) -> Readable {
    let Ok(reader) = StoreReader::open(dir) else { return Readable::default() };
    Readable { samples: readable_samples(&reader), values: readable_values(&reader) }
}

fn readable_samples(reader: &StoreReader) -> u64 {
    let mut samples = 0;
    let mut names: Vec<String> =
        reader.topics().iter().map(|topic| topic.meta.name.clone()).collect();
    names.dedup();
    for name in names {
        for chunk in reader.scan(&Scan::topic(&name)).unwrap() {
            samples +=
                chunk.and_then(|chunk| chunk.samples()).map_or(0, |found| found.len() as u64);
        }
    }
    samples
}

fn readable_values(reader: &StoreReader) -> u64 {
    let mut values = 0;
    let tables = reader.tables();
    for name in &tables.catalog().tables {
        let view = tables.view_past_damage(name, &ALL, &mut |_| {});
        let Ok(Some(view)) = view else { continue };
        let fields: Vec<usize> = (0..view.fields().len()).collect();
        // A damaged file ends the scan: count the values before it.
        let _ = view.read(&Want::new(&view.series_in(&ALL), &fields), &mut |_, piece| {
            for cells in piece.cells.iter().flatten() {
                values += piece.rows.clone().filter(|row| cells.get(*row).is_some()).count() as u64;
            }
            ControlFlow::Continue(())
        });
    }
    values
}

/// Returns the data files of a recording, which are in `parts/`, sorted.
pub fn parts(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir.join("parts")).unwrap();
    let mut files: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}
