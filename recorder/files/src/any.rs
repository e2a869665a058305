//! Imports a file of any format.
//!
//! [`walk`] finds the *parts* of the file that hold data: the file itself, the members of an
//! archive, or the sheets of a workbook. This module hands each part to the importer of rows (for
//! tables) or of messages (for topics), and turns a part without any into an error.

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use tidewire_store::Store;

use crate::archive::{InputFile, Report, TempSpace, walk};
use crate::report::count_with_noun;
use crate::rows::{self, Kind, Rejects, Settings};
use crate::{Access, FilesError, Import, ImportError, Imported};

/// The result of importing one file.
#[derive(Clone, Debug)]
pub enum FileImport {
    Messages(Imported),
    Rows(rows::Imported),
}

/// How files are imported, and into what.
#[derive(Clone, Copy)]
pub struct Job<'a> {
    pub store: &'a Store,
    pub rows: &'a Settings,
    pub messages: &'a Import,
    pub access: &'a Access,
    pub space: &'a TempSpace,
}

/// Imports a file of any format, a bag's folder, or all data in an archive or a workbook. A file
/// without rows or messages is an error. `progress` periodically receives the word `rows` or
/// `messages`, and how many of the current part were read.
pub fn import_all(
    file: &Path,
    job: &Job<'_>,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Report<FileImport> {
    import_named(file, file, job, rejects, progress)
}

/// Imports like [`import_all`], but one file at a time, for a process that takes files from several
/// clients. The client knows the file as `name`.
#[doc(hidden)]
pub fn import_in_turn(
    file: &Path,
    name: &Path,
    job: &Job<'_>,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Report<FileImport> {
    // An import must see the rows of all earlier ones, or it would store the same events twice.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    import_named(file, name, job, rejects, progress)
}

fn import_named(
    file: &Path,
    name: &Path,
    job: &Job<'_>,
    mut rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Report<FileImport> {
    walk(file, name, job.rows, job.space, &mut |input| {
        let imported = match input.kind {
            Some(kind) => import_rows(input, kind, job, rejects.as_deref_mut(), progress),
            None => import_messages(input, job, progress),
        };
        imported.map_err(|error| error.renamed(input.path, &input.name))
    })
}

fn import_rows(
    input: &InputFile<'_>,
    kind: Kind,
    job: &Job<'_>,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<FileImport, ImportError> {
    let sheet_settings = input.sheet.map(|sheet| sheet.csv_settings(job.rows));
    let settings = sheet_settings.as_ref().unwrap_or(job.rows);
    let progress = &mut |read| progress("rows", read);
    let mut imported =
        rows::import_input(input, kind, job.store, settings, job.access, rejects, progress)?;
    if let Some(sheet) = input.sheet {
        sheet.amend_report(&mut imported);
    }

    if imported.tables.is_empty() && imported.rejected == 0 {
        let mut reasons = vec!["no row of it has a value to store".to_owned()];
        reasons.extend(imported.notes);
        return Err(ImportError::nothing(&input.name, reasons.join("; ")));
    }
    Ok(FileImport::Rows(imported))
}

fn import_messages(
    input: &InputFile<'_>,
    job: &Job<'_>,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<FileImport, ImportError> {
    if job.store.is_replicated() {
        return Err(ImportError::MessagesInCluster { path: input.name.clone() });
    }

    // The importer would otherwise name the collection point after the temporary file.
    let mut options = job.messages.clone();
    let is_temporary = input.path != input.name;
    if options.point.is_none() && is_temporary && !input.stem.is_empty() {
        options.point = input.stem.split('.').next().map(str::to_owned);
    }

    let progress = &mut |read| progress("messages", read);
    let mut imported = crate::import_as(input.path, job.store, &options, job.access, progress)?;

    // The notes, too, must name the file as the user knows it.
    let real_path = input.path.to_string_lossy();
    let shown_name = input.name.to_string_lossy();
    for left_out in &mut imported.left_out {
        left_out.why = left_out.why.replace(&*real_path, &shown_name);
    }

    if imported.messages + imported.known > 0 {
        return Ok(FileImport::Messages(imported));
    }
    if imported.left_out.is_empty() {
        return Err(ImportError::nothing(&input.name, "it has no messages"));
    }
    let notes = FileImport::Messages(imported).notes(count_with_noun);
    let what = format!("none of its messages can be imported: {}", notes.join("; "));
    Err(FilesError::unknown(&input.name, what).into())
}
