//! Extracts the single table of an archive or a workbook as CSV text, without importing it.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use tidewire_csv::Reading;
use tidewire_text::unpack;

use crate::ImportError;
use crate::archive::{TempSpace, walk};
use crate::rows::{self, Kind, RowsError, Settings};

/// Copies the CSV text of an archive or a workbook to `to`. Returns the options that read it, or
/// `None` if the file has anything but one table in CSV or in a sheet. Even then, `to` may have
/// received the first table.
///
/// # Errors
/// The file cannot be read, or `to` not written.
pub fn only_table(
    file: &Path,
    options: &tidewire_csv::Options,
    space: &TempSpace,
    to: &mut dyn Write,
) -> Result<Option<tidewire_csv::Options>, ImportError> {
    let settings = Settings::from(rows::Options { reading: options.clone(), ..Default::default() });
    let mut is_first = true;
    let report = walk(file, file, &settings, space, &mut |input| {
        if input.kind != Some(Kind::Csv) {
            return Ok(None);
        }
        let part_settings = match input.sheet {
            Some(sheet) => sheet.csv_settings(&settings),
            None => settings.clone(),
        };

        // Text that is not a table fails here, which lets the walk skip it.
        if let Err(error) = Reading::open(input.path, &part_settings.reading) {
            return Err(ImportError::Rows(error.into()).renamed(input.path, &input.name));
        }
        if is_first {
            is_first = false;
            copy_unpacked(input.path, to).map_err(RowsError::io("copy", &input.name))?;
        }
        Ok(Some(part_settings.options.reading))
    });

    let results = report.parts.into_iter().map(|part| part.result);
    let mut part_options = results.collect::<Result<Vec<_>, _>>()?;
    Ok(if part_options.len() == 1 { part_options.remove(0) } else { None })
}

fn copy_unpacked(path: &Path, to: &mut dyn Write) -> io::Result<u64> {
    let mut text = unpack(File::open(path)?)?;
    io::copy(&mut text, to)
}
