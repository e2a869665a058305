//! Verifies the index and the data files that it lists, by decoding every block.
//!
//! A damaged block is one problem in the report, and the rest of its file is still checked.

use std::path::Path;
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{Cache, Part};

use super::VerifyReport;
use super::block::check_block;
use crate::base::{Problem, StoreError};
use crate::catalog::Catalog;
use crate::index::{Entry, FileKind, Listing, TierAccess};
use crate::rows::table_error;
use crate::samples::{Encoding, Plan, SampleFile};

/// The remedy if a file is wrong as a whole.
const RESTORE_FILE: &str = "restore the file from a copy";

/// The remedy for a damaged block.
const RESTORE_OR_REPAIR: &str =
    "restore the file from a copy, or run `tidewire repair`: the rest can be read";

/// The remedy if the catalog has lost a topic's type.
const SUPPLY_TYPE: &str =
    "run `tidewire repair` with its type in a folder of `--types`, or record the topic again";

/// Reads the index, or rebuilds a damaged one in memory.
pub fn read_listing(dir: &Path, report: &mut VerifyReport) -> Result<Listing, StoreError> {
    match Listing::read(dir) {
        Err(StoreError::Damaged { file, offset, what }) => {
            let remedy = "the next writer rebuilds the index from the files that it listed";
            report.problems.push(Problem::new(&file, offset, what, remedy));
            // A tier would add only the names of tables, which are not verified.
            Listing::rebuild(dir, TierAccess::default(), &Registry::default(), &mut report.problems)
        }
        other => other,
    }
}

/// Verifies one file. Returns `false` if it is gone, as after a compaction.
pub fn verify_file(
    dir: &Path,
    entry: Entry,
    catalog: Option<&Catalog>,
    report: &mut VerifyReport,
) -> bool {
    let path = entry.path(dir);
    let result = match entry.kind {
        FileKind::Samples => verify_sample_file(dir, entry, catalog, report),
        FileKind::Tables => verify_row_file(&path, entry, report),
    };
    match result {
        Ok(()) => true,
        Err(_) if !path.exists() => false,
        Err(StoreError::Damaged { offset, what, .. }) => {
            report.problems.push(Problem::new(&path, offset, what, RESTORE_FILE));
            true
        }
        Err(error) => {
            let remedy = "check the disk and the file's permissions";
            report.problems.push(Problem::new(&path, 0, error.to_string(), remedy));
            true
        }
    }
}

/// The problem of a file that is gone although the index still lists it.
pub fn missing_file(path: &Path) -> Problem {
    Problem::new(path, 0, "the file is missing", RESTORE_FILE)
}

fn verify_sample_file(
    dir: &Path,
    entry: Entry,
    catalog: Option<&Catalog>,
    report: &mut VerifyReport,
) -> Result<(), StoreError> {
    let file = SampleFile::open(dir, entry, true)?;
    if let Some(catalog) = catalog {
        compare_series(&file, catalog, report);
    }

    let mut count = 0;
    for (position, block) in file.directory.blocks.iter().enumerate() {
        count += u64::from(block.header.count);
        let plan = catalog.and_then(|catalog| column_plan(&file, block.series, catalog));
        match check_block(&file, position, plan.as_ref()) {
            Ok(samples) => {
                report.blocks += 1;
                report.sealed_samples += samples;
            }
            Err(fault) => {
                let lacks_type = plan.is_none() && block.header.encoding == Encoding::Columnar;
                let remedy = if lacks_type { SUPPLY_TYPE } else { RESTORE_OR_REPAIR };
                report.problems.push(Problem::new(
                    &file.path,
                    block.offset,
                    fault.to_string(),
                    remedy,
                ));
            }
        }
    }

    if count != entry.rows {
        let what = format!("it has {count} samples, and the index says {}", entry.rows);
        report.problems.push(Problem::new(&file.path, 0, what, RESTORE_FILE));
    }
    Ok(())
}

/// Checks that the series ids of a file mean the same collection points in the catalog.
fn compare_series(file: &SampleFile, catalog: &Catalog, report: &mut VerifyReport) {
    for series in &file.directory.series {
        let in_catalog = catalog.series.get(series.id as usize);
        if in_catalog.is_none_or(|known| *known.point != *series.point) {
            let what = format!("series {} has a different name in the catalog", series.id);
            let remedy = "restore catalog.twl from the same copy as the file";
            report.problems.push(Problem::new(&file.path, 0, what, remedy));
        }
    }
}

fn column_plan(file: &SampleFile, series_id: u32, catalog: &Catalog) -> Option<Plan> {
    let series = file.directory.series.iter().find(|series| series.id == series_id)?;
    let topic = catalog.topics.get(series.topic as usize)?;
    Plan::new(topic.descriptor.as_ref()?)
}

fn verify_row_file(path: &Path, entry: Entry, report: &mut VerifyReport) -> Result<(), StoreError> {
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
                    report.problems.push(Problem::new(path, offset, what, RESTORE_OR_REPAIR));
                }
            }
        }
    }
    Ok(())
}
