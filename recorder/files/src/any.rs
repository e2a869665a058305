//! Imports one file of any format, and describes the result.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use tidewire_csv::Reading;
use tidewire_store::Store;
use tidewire_text::unpack;

use crate::archive::{Input, Part, Report, TempSpace, walk};
use crate::rows::{self, Kind, Rejects, RowsError, Settings};
use crate::{Access, FilesError, Import, ImportError, Imported, LeftOut};

/// Formats a count of things for a note: `1 row`, `2 rows`.
pub type Counted = fn(u64, &str) -> String;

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

/// Imports a file of any format, a bag's folder, or all data in an archive or a workbook. A file without rows or messages
/// is an error. `progress` periodically receives `rows` or `messages`, and how many of the current part were read.
pub fn import_all(
    file: &Path,
    job: &Job<'_>,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Report<FileImport> {
    import_named(file, file, job, rejects, progress)
}

/// Imports like [`import_all`], for a process that takes files from several clients. The client knows the file as `name`.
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
    input: &Input<'_>,
    kind: Kind,
    job: &Job<'_>,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<FileImport, ImportError> {
    let of_sheet = input.sheet.map(|sheet| sheet.settings(job.rows));
    let (settings, progress) =
        (of_sheet.as_ref().unwrap_or(job.rows), &mut |n| progress("rows", n));
    let mut all =
        rows::import_input(input, kind, job.store, settings, job.access, rejects, progress)?;
    if let Some(sheet) = input.sheet {
        sheet.amend(&mut all);
    }
    if all.tables.is_empty() && all.rejected == 0 {
        return Err(nothing(input, "no row of it has a value to store", all.notes));
    }
    Ok(FileImport::Rows(all))
}

fn import_messages(
    input: &Input<'_>,
    job: &Job<'_>,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<FileImport, ImportError> {
    if job.store.is_replicated() {
        return Err(ImportError::MessagesInCluster { path: input.name.clone() });
    }
    let mut how = job.messages.clone();
    if input.path != input.name && !input.stem.is_empty() {
        how.point.get_or_insert_with(|| input.stem.split('.').next().unwrap_or_default().into());
    }
    let progress = &mut |read| progress("messages", read);
    let mut all = crate::import_as(input.path, job.store, &how, job.access, progress)?;
    let (path, name) = (input.path.to_string_lossy(), input.name.to_string_lossy());
    all.left_out.iter_mut().for_each(|left| left.why = left.why.replace(&*path, &name));
    if all.messages + all.known > 0 {
        return Ok(FileImport::Messages(all));
    }
    let counted =
        |count, thing: &str| format!("{count} {thing}{}", if count == 1 { "" } else { "s" });
    let notes: Vec<String> = all.left_out.iter().map(|left| left.note(counted)).collect();
    Err(match all.left_out.is_empty() {
        true => nothing(input, "it has no messages", notes),
        false => {
            let what = format!("none of its messages can be imported: {}", notes.join("; "));
            FilesError::Unknown { path: input.name.clone(), what }.into()
        }
    })
}

fn nothing(input: &Input<'_>, what: &str, notes: Vec<String>) -> ImportError {
    let what = [vec![what.to_owned()], notes].concat().join("; ");
    ImportError::Nothing { path: input.name.clone(), what }
}

/// Copies the CSV text of an archive or a workbook to `to`. Returns the options that read it, or `None` if the file has
/// anything but one table in CSV or in a sheet.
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
        let own = input.sheet.map_or_else(|| settings.clone(), |sheet| sheet.settings(&settings));
        let renamed = |error: RowsError| ImportError::from(error).renamed(input.path, &input.name);
        // What is no table is skipped.
        Reading::open(input.path, &own.reading).map_err(|error| renamed(error.into()))?;
        if std::mem::take(&mut is_first) {
            let text = File::open(input.path).and_then(unpack);
            let copied = text.and_then(|mut text| std::io::copy(&mut text, to));
            copied.map_err(RowsError::io("copy", &input.name))?;
        }
        Ok(Some(own.options.reading))
    });
    let mut all =
        report.parts.into_iter().map(|part| part.result).collect::<Result<Vec<_>, _>>()?;
    Ok(all.pop().flatten().filter(|_| all.is_empty()))
}

impl FileImport {
    /// Whether all its rows were rejected.
    pub fn is_rejected(&self) -> bool {
        matches!(self, Self::Rows(all) if all.tables.is_empty())
    }

    /// Notes on what was skipped or guessed.
    pub fn notes(&self, counted: Counted) -> Vec<String> {
        match self {
            Self::Messages(all) => all.left_out.iter().map(|it| it.note(counted)).collect(),
            Self::Rows(all) => [all.notes.clone(), all.rejected_notes(counted)].concat(),
        }
    }
}

impl Report<FileImport> {
    /// Notes on all parts of `file`, and their errors. Those of a member or a sheet begin with its name.
    pub fn notes(&self, file: &Path, counted: Counted) -> Vec<String> {
        let of_part = |part: &Part<FileImport>| match &part.result {
            Ok(all) if part.name == file => all.notes(counted),
            Ok(all) => {
                let named =
                    |note: String| format!("{}: {}", part.name.display(), note.trim_start());
                all.notes(counted).into_iter().map(named).collect()
            }
            Err(error) => vec![error.text()],
        };
        self.parts.iter().flat_map(of_part).chain(self.skipped.iter().cloned()).collect()
    }

    /// Fails if the recording has failed, or if no part gave a row or a message.
    ///
    /// # Errors
    /// The recording's error, else the first.
    pub fn require_data(mut self, file: &Path, counted: Counted) -> Result<Self, ImportError> {
        let has_data =
            self.parts.iter().any(|it| it.result.as_ref().is_ok_and(|it| !it.is_rejected()));
        let is_fatal = |error: &ImportError| error.is_of_recording() || !has_data;
        let errors = self.parts.iter().enumerate();
        let errors = errors.filter_map(|(at, part)| Some((at, part.result.as_ref().err()?)));
        let first = errors.filter(|(_, error)| is_fatal(error));
        if let Some((at, _)) = first.min_by_key(|(_, error)| !error.is_of_recording()) {
            self.parts.remove(at).result?;
        }
        if has_data {
            return Ok(self);
        }
        let notes = self.notes(file, counted);
        let what = notes.iter().map(|note| note.trim()).collect::<Vec<_>>().join("; ");
        Err(ImportError::Nothing { path: file.to_owned(), what: what.replace(":; ", ": ") })
    }
}

impl rows::Imported {
    /// The number of rejected rows, and the first of them.
    pub fn rejected_notes(&self, counted: Counted) -> Vec<String> {
        let count =
            (self.rejected > 0).then(|| format!("{} rejected:", counted(self.rejected, "row")));
        let first = self.rejections.iter().map(|it| format!("  line {}: {}", it.line, it.reason));
        count.into_iter().chain(first).collect()
    }
}

impl LeftOut {
    pub fn note(&self, counted: Counted) -> String {
        let Self { topic, messages, why } = self;
        match (&**topic, *messages) {
            ("", 0) => why.clone(),
            (_, messages) => format!("{topic}: {} left out: {why}", counted(messages, "message")),
        }
    }
}
