//! `/api/v1/import`: imports an uploaded file, as `tidewire import` does.

mod preview;

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use axum::extract::Request;
use axum::response::Response;
use hyper::body::Body as _;
use serde_json::{Value, json};
use tidewire_files::rows::{RowsError, Settings};
use tidewire_files::{
    Access, FileImport, FilesError, ImportError, Job, Report, TempSpace, import_all, import_in_turn,
};
use tidewire_points::CsvOptions;
use tidewire_store::{Store, StoreOptions};

use crate::auth::{Authorized, Caller, Permission, Write};
use crate::request::{Parameters, RequestBody};
use crate::response::{self, ApiError};
use crate::routes::Shared;

const MAX_FILE_BYTES: usize = 1 << 30;

/// Imports a file of rows or messages. Its table is named after it.
#[utoipa::path(
    post, path = "/api/v1/import", tag = "write", operation_id = "import",
    params(
        ("name" = String, Query, description = "The file's name, such as `tank.csv`."),
        ("table" = Option<String>, Query, description = "The table that the rows go to, instead of one named after the file."),
        ("events" = Option<bool>, Query, description = "Make an event table, also if no rows share series and time."),
        ("exact" = Option<String>, Query, description = "Comma-separated columns to store as exact decimals."),
        ("tags" = Option<String>, Query, description = "Comma-separated tag columns. `time`, `zone` and the other CSV options of `/ingest` apply too."),
        ("sheet" = Option<String>, Query, description = "The only sheet of a workbook to import."),
        ("db" = Option<String>, Query, description = "The database for line protocol and annotated CSV."),
        ("preview" = Option<bool>, Query, description = "Store nothing, and also return how the file is read and its first rows."),
    ),
    request_body(content = String, content_type = "application/octet-stream", description = "CSV, Excel, Parquet, Arrow, JSON lines, line protocol, MDF 4, Rerun, MCAP or a `.db3` bag, also in gzip, zstd or ZIP; at most 1 GiB."),
    responses((status = 200, description = "`tables` with `name` and `rows`, and `notes`.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("tank.csv")?.to_owned();
    let settings = settings(&parameters)?;
    let is_preview = flag(&parameters, "preview")?;
    if shared.store.shards().is_some() {
        let text = "a sharded cluster imports no files: send the rows with `tidewire write`, or to POST /ingest";
        return Err(ApiError::new(501, text));
    }
    if request.body().size_hint().lower() > MAX_FILE_BYTES as u64 {
        return Err(too_large());
    }
    let permit = shared.uploads.acquire().await?;
    let (limit, ended) = (shared.options.max_request_bytes, shared.stream_ended(&caller));
    let body = RequestBody::stream(request, limit, shared.memory.reservation(), ended)?;
    let job = move || {
        let parent = tidewire_query::spill_directory();
        let folder = tempfile::Builder::new().prefix("tidewire-upload-").tempdir_in(&parent);
        let folder = folder.map_err(|error| cannot_store(&parent, &error))?;
        let file = folder.path().join(name);
        receive(body, &file)?;
        let upload = Upload { file: &file, settings: &settings, caller };
        let answer = if is_preview { upload.preview()? } else { upload.import(&shared)? };
        Ok(response::value(&answer))
    };
    permit.work(job).await?
}

fn too_large() -> ApiError {
    let text = "an uploaded file may have at most 1 GiB: split it, or run `tidewire import` on the server's machine";
    ApiError::new(413, text)
}

fn cannot_store(path: &Path, error: &std::io::Error) -> ApiError {
    let text = format!("cannot store the upload in {}: {error}", path.display());
    ApiError::new(500, text).hint("start the server with another TMPDIR")
}

fn receive(body: RequestBody, path: &Path) -> Result<(), ApiError> {
    let failed = |error| cannot_store(path, &error);
    let (mut file, mut bytes) = (File::create(path).map_err(failed)?, 0);
    body.for_each_chunk(|chunk, _| {
        bytes += chunk.len();
        if bytes > MAX_FILE_BYTES {
            return Err(too_large());
        }
        file.write_all(chunk).map_err(failed)?;
        Ok(chunk.len())
    })?;
    match bytes {
        0 => Err(ApiError::new(400, "the body is empty: send the file's content")),
        _ => Ok(()),
    }
}

fn flag(parameters: &Parameters, name: &str) -> Result<bool, ApiError> {
    match parameters.get(name) {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(other) => Err(ApiError::new(400, format!("{name} is {other:?}: write true or false"))),
    }
}

fn settings(parameters: &Parameters) -> Result<Settings, ApiError> {
    let mut settings = Settings::default();
    settings.events = flag(parameters, "events")?;
    let mut csv = CsvOptions::default();
    for (name, value) in parameters.all() {
        match name {
            "name" | "table" | "events" | "sheet" | "db" | "preview" | "u" | "p" => {}
            "exact" => settings
                .exact
                .extend(value.split(',').filter(|it| !it.is_empty()).map(str::to_owned)),
            "measurement" => return Err(ApiError::new(400, "name the table with table=")),
            _ if csv.set(name, value) => {}
            _ => {
                let meant = CsvOptions::meant(name).map(|it| format!(": did you mean {it}?"));
                let text = format!("there is no parameter {name:?}{}", meant.unwrap_or_default());
                return Err(ApiError::new(400, text));
            }
        }
    }
    (settings.options.reading, settings.options.tags) = (csv.reading(), csv.tags);
    settings.sheet = parameters.get("sheet").map(str::to_owned);
    settings.database = parameters.get("db").map(str::to_owned);
    settings.options.table = parameters.get("table").map(str::to_owned);
    Ok(settings)
}

/// A file that has arrived in a temporary folder.
struct Upload<'a> {
    file: &'a Path,
    settings: &'a Settings,
    caller: Caller,
}

impl Upload<'_> {
    fn import(&self, shared: &Shared) -> Result<Value, ApiError> {
        let report = self.run_job(&shared.store, |job| {
            let report = import_in_turn(self.file, self.file, job, None, &mut |_, _| {});
            for part in &report.parts {
                if let Ok(FileImport::Rows(all)) = &part.result {
                    shared.counts.stored.inc_by(all.rows);
                    shared.counts.refused.inc_by(all.rejected);
                }
            }
            report
        })?;
        Ok(summary(&report, self.file))
    }

    /// Imports into a temporary recording, so that a preview reads every format exactly as the import will.
    fn preview(&self) -> Result<Value, ApiError> {
        let parent = self.file.parent().unwrap_or(self.file);
        let recording =
            tempfile::tempdir_in(parent).map_err(|error| cannot_store(parent, &error))?;
        let store = Store::open(recording.path(), StoreOptions::default())?;
        let report =
            self.run_job(&store, |job| import_all(self.file, job, None, &mut |_, _| {}))?;
        store.close()?;
        let preview = preview::of(&report, recording.path())
            .map_err(|error| ApiError::new(500, format!("cannot show the rows: {error}")))?;
        let mut answer = summary(&report, self.file);
        answer["preview"] = json!(preview);
        Ok(answer)
    }

    /// Runs an import with the caller's permissions. It fails unless the file has data.
    fn run_job(
        &self,
        store: &Store,
        import: impl FnOnce(&Job<'_>) -> Report<FileImport>,
    ) -> Result<Report<FileImport>, ApiError> {
        let file = self.file;
        let caller = self.caller.clone();
        let writer = self.caller.clone();
        let forbidden = Arc::new(OnceLock::new());
        let first_forbidden = forbidden.clone();
        let may_write = move |name: &str| {
            let may = writer.may_write(name);
            if !may {
                first_forbidden.get_or_init(|| name.to_owned());
            }
            may
        };
        let is_admin = caller.authorize(Permission::Admin("create retention policies")).is_ok();
        let access = &Access::new(may_write, move |name| caller.may_read(name)).admin(is_admin);
        let space =
            &TempSpace { dir: tidewire_query::spill_directory(), max_bytes: MAX_FILE_BYTES as u64 };
        let job = Job { store, rows: self.settings, messages: &Default::default(), access, space };
        import(&job).require_data(file, counted).map_err(|error| match (error, forbidden.get()) {
            (
                ImportError::Rows(RowsError::Store(error))
                | ImportError::Messages(FilesError::Store(error)),
                _,
            ) => error.into(),
            (_, Some(name)) => ApiError::new(403, format!("this token may not write {name:?}")),
            (error @ ImportError::TooLarge { .. }, _) => {
                ApiError::new(413, without_folder(file, &error.text()))
            }
            (error @ ImportError::MessagesInCluster { .. }, _) => {
                ApiError::new(501, without_folder(file, &error.text()))
            }
            (error, _) => ApiError::new(400, without_folder(file, &error.text())),
        })
    }
}

/// The user knows the file by its name alone.
fn without_folder(file: &Path, text: &str) -> String {
    let folder = format!("{}/", file.parent().unwrap_or(file).display());
    text.replace(&folder, "")
}

fn summary(report: &Report<FileImport>, file: &Path) -> Value {
    let (mut notes, mut known, mut tables) = (report.notes(file, counted), 0, Vec::new());
    // Several members of an archive may have rows of one table.
    let mut add = |name: &str, rows: u64| match tables.iter_mut().find(|(own, _)| own == name) {
        Some((_, all)) => *all += rows,
        None => tables.push((name.to_owned(), rows)),
    };
    for imported in report.parts.iter().filter_map(|part| part.result.as_ref().ok()) {
        match imported {
            FileImport::Rows(all) => {
                all.tables.iter().for_each(|it| add(&it.name, it.rows));
                known += all.known;
            }
            FileImport::Messages(all) => {
                notes.extend(all.topics.iter().filter_map(|it| {
                    Some(format!("{}: its fields are not known: {}", it.name, it.opaque.as_ref()?))
                }));
                all.topics.iter().for_each(|it| add(&it.name, it.messages));
                known += all.known;
            }
        }
    }
    notes.extend((known > 0).then(|| format!("{} already imported", counted(known, "row"))));
    let notes: Vec<String> =
        notes.iter().map(|note| without_folder(file, note.trim_start())).collect();
    let tables: Vec<_> =
        tables.iter().map(|(name, rows)| json!({ "name": name, "rows": rows })).collect();
    json!({ "tables": tables, "notes": notes })
}

fn counted(count: u64, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}
