//! Recordings as folders: copied, listed, and read as far as they can be.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use tidewire_store::{Scan, StoreReader, Want};

use super::ALL;

pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to),
            false => drop(fs::copy(entry.path(), to).unwrap()),
        }
    }
}

pub fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let is_lock =
            entry.file_name().is_some_and(|name| name.to_str().unwrap().starts_with("lock"));
        match entry.is_dir() {
            true => found.extend(files(&entry)),
            false if !is_lock => found.push(entry),
            false => {}
        }
    }
    found.sort();
    found
}

/// Samples of all topics, and values of all tables, that can be read.
pub fn readable(dir: &Path) -> (u64, u64) {
    let Ok(reader) = StoreReader::open(dir) else { return (0, 0) };
    let (mut samples, mut values) = (0, 0);
    let mut names: Vec<String> = reader.topics().iter().map(|it| it.meta.name.clone()).collect();
    names.dedup();
    for name in names {
        for chunk in reader.scan(&Scan::topic(&name)).unwrap() {
            samples +=
                chunk.and_then(|chunk| chunk.samples()).map_or(0, |found| found.len() as u64);
        }
    }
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
    (samples, values)
}

/// Everything in `parts/`, sorted.
pub fn parts(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir.join("parts")).unwrap();
    let mut files: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}
