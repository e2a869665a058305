//! Imports or previews an uploaded file with its sender's permissions, and reports the result as
//! JSON.
//!
//! A file has either *rows* for tables, as CSV does, or *messages* for topics, as MCAP does. The
//! import's report has a *part* for each member of an archive.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use serde::Serialize;
use serde_json::{Value, json};
use tidewire_files::rows::{RowsError, Settings};
use tidewire_files::{
    Access, FileImport, FilesError, ImportError, Job, Report, TempSpace, import_all, import_in_turn,
};
use tidewire_store::{Store, StoreOptions};

use super::{MAX_FILE_BYTES, cannot_store, preview};
use crate::api_error::ApiError;
use crate::auth::{Caller, Permission};
use crate::context::ServerContext;

/// A file that has arrived in a temporary folder.
pub struct Upload<'a> {
    pub file: &'a Path,
    pub settings: &'a Settings,
    pub caller: Caller,
}

impl Upload<'_> {
    pub fn import(&self, context: &ServerContext) -> Result<Value, ApiError> {
        let report = self.run_job(&context.store, |job| {
            let report = import_in_turn(self.file, self.file, job, None, &mut |_, _| {});
            for part in &report.parts {
                if let Ok(FileImport::Rows(imported)) = &part.result {
                    context.metrics.points_stored.inc_by(imported.rows);
                    context.metrics.points_refused.inc_by(imported.rejected);
                }
            }
            report
        })?;
        Ok(summary(&report, self.file))
    }

    /// Imports into a temporary recording, so that a preview reads every format exactly as the
    /// import will.
    pub fn preview(&self) -> Result<Value, ApiError> {
        let parent = self.file.parent().unwrap_or(self.file);
        let recording =
            tempfile::tempdir_in(parent).map_err(|error| cannot_store(parent, &error))?;
        let store = Store::open(recording.path(), StoreOptions::default())?;
        let report =
            self.run_job(&store, |job| import_all(self.file, job, None, &mut |_, _| {}))?;
        store.close()?;

        let preview = preview::describe(&report, recording.path())
            .map_err(|error| ApiError::new(500, format!("cannot show the rows: {error}")))?;
        let mut summary = summary(&report, self.file);
        summary["preview"] = json!(preview);
        Ok(summary)
    }

    /// Runs an import with the caller's permissions. It fails unless the file has data.
    fn run_job(
        &self,
        store: &Store,
        import: impl FnOnce(&Job<'_>) -> Report<FileImport>,
    ) -> Result<Report<FileImport>, ApiError> {
        let first_forbidden = Arc::new(OnceLock::new());
        let job = Job {
            store,
            rows: self.settings,
            messages: &Default::default(),
            access: &self.access(first_forbidden.clone()),
            space: &TempSpace {
                dir: tidewire_query::spill_directory(),
                max_bytes: MAX_FILE_BYTES as u64,
            },
        };
        import(&job)
            .require_data(self.file, counted)
            .map_err(|error| self.api_error(error, first_forbidden.get()))
    }

    /// The caller's permissions. They note the first table that they refuse, so that an import that
    /// then fails can get status 403.
    fn access(&self, first_forbidden: Arc<OnceLock<String>>) -> Access {
        let writer = self.caller.clone();
        let may_write = move |name: &str| {
            let is_allowed = writer.may_write(name);
            if !is_allowed {
                first_forbidden.get_or_init(|| name.to_owned());
            }
            is_allowed
        };
        let reader = self.caller.clone();
        let may_read = move |name: &str| reader.may_read(name);
        let is_admin =
            self.caller.authorize(Permission::Admin("create retention policies")).is_ok();
        Access::new(may_write, may_read).admin(is_admin)
    }

    fn api_error(&self, error: ImportError, forbidden_table: Option<&String>) -> ApiError {
        if let ImportError::Rows(RowsError::Store(error))
        | ImportError::Messages(FilesError::Store(error)) = error
        {
            return error.into();
        }
        if let Some(name) = forbidden_table {
            return ApiError::new(403, format!("this token may not write {name:?}"));
        }
        let status = match error {
            ImportError::TooLarge { .. } => 413,
            ImportError::MessagesInCluster { .. } => 501,
            _ => 400,
        };
        ApiError::new(status, without_folder(self.file, &error.text()))
    }
}

/// The user knows the file by its name alone.
fn without_folder(file: &Path, text: &str) -> String {
    let folder = format!("{}/", file.parent().unwrap_or(file).display());
    text.replace(&folder, "")
}

#[derive(Serialize)]
struct TableCount {
    name: String,
    rows: u64,
}

/// Several members of an archive may have rows of one table, which is listed only once.
fn add_rows(tables: &mut Vec<TableCount>, name: &str, rows: u64) {
    match tables.iter_mut().find(|table| table.name == name) {
        Some(table) => table.rows += rows,
        None => tables.push(TableCount { name: name.to_owned(), rows }),
    }
}

/// The response: `tables` with their row counts, and `notes`.
fn summary(report: &Report<FileImport>, file: &Path) -> Value {
    let mut notes = report.notes(file, counted);
    let mut tables = Vec::new();
    let mut already_imported = 0;
    for part in &report.parts {
        match &part.result {
            Ok(FileImport::Rows(imported)) => {
                for table in &imported.tables {
                    add_rows(&mut tables, &table.name, table.rows);
                }
                already_imported += imported.known;
            }
            Ok(FileImport::Messages(imported)) => {
                for topic in &imported.topics {
                    add_rows(&mut tables, &topic.name, topic.messages);
                    if let Some(reason) = &topic.opaque {
                        notes.push(format!("{}: its fields are not known: {reason}", topic.name));
                    }
                }
                already_imported += imported.known;
            }
            Err(_) => {}
        }
    }
    if already_imported > 0 {
        notes.push(format!("{} already imported", counted(already_imported, "row")));
    }

    let notes: Vec<String> =
        notes.iter().map(|note| without_folder(file, note.trim_start())).collect();
    json!({ "tables": tables, "notes": notes })
}

fn counted(count: u64, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}
