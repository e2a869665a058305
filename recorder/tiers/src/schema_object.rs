//! The schema object: an object without rows that has all columns of a table.
//!
//! pyarrow and DuckDB take the schema of a folder from its first file, and leave out columns that came later. So once the objects of
//! a table differ in their columns, this one comes first. The recording has a copy: `tiers/table=NAME.columns`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::datatypes::{Field, Fields, Schema};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::errors::ParquetError;
use tidewire_store::files::{OsFiles, replace};

use crate::manifest::{FOLDER, Manifest};
use crate::owner::Owner;
use crate::{ObjectStorage, TierError};

const SUFFIX: &str = ".columns";

fn name(folder: &str) -> String {
    format!("{folder}/date=1677-01-01/columns.parquet")
}

fn path(dir: &Path, folder: &str) -> PathBuf {
    dir.join(FOLDER).join(format!("{folder}{SUFFIX}"))
}

fn fields(parquet: Bytes) -> Result<Fields, ParquetError> {
    Ok(ParquetRecordBatchReaderBuilder::try_new(parquet)?.schema().fields().clone())
}

/// Merges the columns of a new object into the schema object of its table.
pub fn add(
    dir: &Path,
    place: &ObjectStorage,
    folder: &str,
    object: Bytes,
) -> Result<(), TierError> {
    let failed = |error: ParquetError| TierError::Parquet(error.to_string());
    let (new, path) = (fields(object).map_err(failed)?, path(dir, folder));
    let noted = fs::read(&path).ok().and_then(|bytes| fields(bytes.into()).ok());
    let known = match &noted {
        Some(known) => known.clone(),
        None => first_object(dir, place, folder)?.unwrap_or_else(|| new.clone()),
    };
    let added = new.iter().filter(|field| known.find(field.name()).is_none());
    let all = known.iter().chain(added).map(|field| field.as_ref().clone().with_nullable(true));
    let all: Vec<Field> = all.collect();
    let (has_grown, differs) = (all.len() > known.len(), all.len() > known.len().min(new.len()));
    let empty = ArrowWriter::try_new(Vec::new(), Arc::new(Schema::new(all)), None);
    let empty = empty.and_then(ArrowWriter::into_inner).map_err(failed)?;
    if differs {
        place.put(&name(folder), empty.clone().into())?;
    }
    if has_grown || noted.is_none() {
        replace(&OsFiles, &path, &empty).map_err(TierError::io("write", &path))?;
    }
    Ok(())
}

/// The columns that readers have seen so far.
fn first_object(
    dir: &Path,
    place: &ObjectStorage,
    folder: &str,
) -> Result<Option<Fields>, TierError> {
    let (all, prefix) = (Manifest::all(dir)?, format!("{folder}/"));
    let objects = all.iter().filter(|it| it.place == place.address()).flat_map(|it| &it.objects);
    let first = objects.filter(|it| it.name.starts_with(&prefix)).min_by_key(|it| &it.name);
    Ok(first.and_then(|object| fields(object.fetch(place).ok()?).ok()))
}

/// Removes the schema objects of tables that have no other object.
pub fn prune(dir: &Path, place: &ObjectStorage) -> Result<(), TierError> {
    let all = Manifest::all(dir)?;
    let used: BTreeSet<&str> =
        all.iter().flat_map(|it| &it.objects).filter_map(|it| it.name.split('/').next()).collect();
    for file in fs::read_dir(dir.join(FOLDER)).into_iter().flatten().flatten() {
        let file_name = file.file_name().to_string_lossy().into_owned();
        let Some(folder) = file_name.strip_suffix(SUFFIX).filter(|it| !used.contains(it)) else {
            continue;
        };
        if Owner::of(dir)?.owns_all() {
            place.remove(&name(folder))?;
        }
        fs::remove_file(file.path()).map_err(TierError::io("remove", &file.path()))?;
    }
    Ok(())
}
