//! Verifies the data files and the index.

use std::path::Path;
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{Cache, Part};

use super::VerifyReport;
use super::shard::check_rows;
use crate::base::{Problem, StoreError};
use crate::catalog::Catalog;
use crate::index::{Entry, Kind, Listing};
use crate::rows::table_error;
use crate::samples::{Encoding, Plan, SampleFile};

const RESTORE: &str =
    "restore the file from a copy, or run `tidewire repair`: the rest can be read";

/// The remedy if the catalog has lost a topic's type.
const UNTYPED: &str =
    "run `tidewire repair` with its type in a folder of `--types`, or record the topic again";

/// Reads the index, or rebuilds a damaged one in memory.
pub fn list(dir: &Path, report: &mut VerifyReport) -> Result<Listing, StoreError> {
    match Listing::read(dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "the next writer rebuilds the index from the files that it listed";
            report.problems.push(Problem::new(&file, offset, what, remedy));
            Listing::rebuild(dir, &Registry::default(), &mut report.problems)
        }
        other => other,
    }
}

/// Verifies one file. Returns `false` if it is gone, as after a compaction.
pub fn verify(
    dir: &Path,
    entry: Entry,
    catalog: Option<&Catalog>,
    report: &mut VerifyReport,
) -> bool {
    let path = entry.path(dir);
    let found = match entry.kind {
        Kind::Samples => samples(dir, entry, catalog, report),
        Kind::Tables => tables(&path, entry, report),
    };
    match found {
        Ok(()) => true,
        Err(_) if !path.exists() => false,
        Err(StoreError::Damaged { offset, what, .. }) => {
            report.problems.push(Problem::new(&path, offset, what, "restore the file from a copy"));
            true
        }
        Err(error) => {
            let remedy = "check the disk and the file's permissions";
            report.problems.push(Problem::new(&path, 0, error.to_string(), remedy));
            true
        }
    }
}

fn samples(
    dir: &Path,
    entry: Entry,
    catalog: Option<&Catalog>,
    report: &mut VerifyReport,
) -> Result<(), StoreError> {
    let file = SampleFile::open(dir, entry, true)?;
    for series in &file.directory.series {
        let known = catalog.and_then(|catalog| catalog.series.get(series.id as usize));
        if catalog.is_some() && known.is_none_or(|known| *known.point != *series.point) {
            let what = format!("series {} has a different name in the catalog", series.id);
            let remedy = "restore catalog.twl from the same copy as the file";
            report.problems.push(Problem::new(&file.path, 0, what, remedy));
        }
    }
    let mut count = 0;
    for (number, block) in file.directory.blocks.iter().enumerate() {
        let topic = file.directory.series.iter().find(|series| series.id == block.series);
        let meta = topic.and_then(|topic| catalog?.topics.get(topic.topic as usize));
        let plan = meta.and_then(|meta| meta.descriptor.as_ref()).and_then(Plan::new);
        count += u64::from(block.header.count);
        let rows = file.rows(number, plan.as_ref()).map_err(|error| error.into_damage().1);
        match rows.and_then(|rows| check_rows(&block.header, &rows)) {
            Ok(samples) => {
                report.blocks += 1;
                report.sealed_samples += samples;
            }
            Err(what) => {
                let untyped = plan.is_none() && block.header.encoding == Encoding::Columnar;
                let remedy = if untyped { UNTYPED } else { RESTORE };
                report.problems.push(Problem::new(&file.path, block.offset, what, remedy));
            }
        }
    }
    if count != entry.rows {
        let what = format!("it has {count} samples, and the index says {}", entry.rows);
        report.problems.push(Problem::new(&file.path, 0, what, "restore the file from a copy"));
    }
    Ok(())
}

fn tables(path: &Path, entry: Entry, report: &mut VerifyReport) -> Result<(), StoreError> {
    let part = Part::open(path, entry.number, &Registry::default(), Arc::new(Cache::new(0)));
    let part = part.map_err(table_error)?;
    for table in part.tables() {
        for block in 0..table.blocks() {
            let cells =
                table.columns().iter().try_for_each(|column| table.cells(block, *column).map(drop));
            match table.block_rows(block).and(cells) {
                Ok(()) => {
                    report.blocks += 1;
                    report.rows += table.block_len(block);
                }
                Err(error) => {
                    let (offset, what) = table_error(error).into_damage();
                    report.problems.push(Problem::new(path, offset, what, RESTORE));
                }
            }
        }
    }
    Ok(())
}
