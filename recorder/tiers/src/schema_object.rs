//! The schema object: an object without rows that has all columns of a table.
//!
//! pyarrow and DuckDB take the schema of a folder from its first file, and leave out columns that
//! came later. So once the objects of a table differ in their columns, this one comes first. The
//! recording has a copy: `tiers/table=NAME.columns`.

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

use crate::manifest::{FOLDER, Manifest, Object};
use crate::owner::Owner;
use crate::{ObjectStorage, TierError, local_files};

const SUFFIX: &str = ".columns";

/// The schema object in a table's `folder`. Its date precedes every time that 64 bits of
/// nanoseconds can hold, so it sorts first.
fn object_name(folder: &str) -> String {
    format!("{folder}/date=1677-01-01/columns.parquet")
}

fn local_copy(dir: &Path, folder: &str) -> PathBuf {
    dir.join(FOLDER).join(format!("{folder}{SUFFIX}"))
}

fn read_fields(parquet: Bytes) -> Result<Fields, ParquetError> {
    Ok(ParquetRecordBatchReaderBuilder::try_new(parquet)?.schema().fields().clone())
}

fn parquet_without_rows(fields: Vec<Field>) -> Result<Vec<u8>, ParquetError> {
    ArrowWriter::try_new(Vec::new(), Arc::new(Schema::new(fields)), None)?.into_inner()
}

/// Merges the columns of a new object into the schema object of its table.
pub fn add(
    dir: &Path,
    storage: &ObjectStorage,
    folder: &str,
    object: Bytes,
) -> Result<(), TierError> {
    let failed = |error: ParquetError| TierError::Parquet(error.to_string());
    let new = read_fields(object).map_err(failed)?;
    let path = local_copy(dir, folder);
    let noted = fs::read(&path).ok().and_then(|bytes| read_fields(bytes.into()).ok());
    let known = match &noted {
        Some(noted) => noted.clone(),
        None => fields_of_first_object(dir, storage, folder)?.unwrap_or_else(|| new.clone()),
    };

    // Any object may lack any column, so all are nullable.
    let added = new.iter().filter(|field| known.find(field.name()).is_none());
    let merged: Vec<Field> =
        known.iter().chain(added).map(|field| field.as_ref().clone().with_nullable(true)).collect();
    let has_grown = merged.len() > known.len();
    let objects_differ = has_grown || merged.len() > new.len();

    let schema_object = parquet_without_rows(merged).map_err(failed)?;
    if objects_differ {
        storage.put(&object_name(folder), schema_object.clone().into())?;
    }
    if has_grown || noted.is_none() {
        replace(&OsFiles, &path, &schema_object).map_err(TierError::io("write", &path))?;
    }
    Ok(())
}

/// The columns that other programs have seen so far. Returns `None` if the table has no object, or
/// if its first one cannot be read.
fn fields_of_first_object(
    dir: &Path,
    storage: &ObjectStorage,
    folder: &str,
) -> Result<Option<Fields>, TierError> {
    let manifests = Manifest::all(dir)?;
    let prefix = format!("{folder}/");
    let first = manifests
        .iter()
        .filter(|manifest| manifest.place == storage.address())
        .flat_map(|manifest| &manifest.objects)
        .filter(|object| object.name.starts_with(&prefix))
        .min_by_key(|object| &object.name);
    let Some(first) = first else { return Ok(None) };
    let Ok(bytes) = first.fetch(storage) else { return Ok(None) };
    Ok(read_fields(bytes).ok())
}

/// Removes the schema objects of tables that have no other object.
pub fn prune(dir: &Path, storage: &ObjectStorage) -> Result<(), TierError> {
    let manifests = Manifest::all(dir)?;
    let objects = manifests.iter().flat_map(|manifest| &manifest.objects);
    let used_folders: BTreeSet<&str> = objects.map(Object::folder).collect();

    for file in local_files::readable_entries(dir) {
        let file_name = file.file_name().to_string_lossy().into_owned();
        let Some(folder) = file_name.strip_suffix(SUFFIX) else { continue };
        if used_folders.contains(folder) {
            continue;
        }
        // A copy of a recording shares the schema object with the original.
        if Owner::of(dir)?.owns_all() {
            storage.remove(&object_name(folder))?;
        }
        fs::remove_file(file.path()).map_err(TierError::io("remove", &file.path()))?;
    }
    Ok(())
}
