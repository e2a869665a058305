//! `/api/v1/import`: imports an uploaded file, as `tidewire import` does.

use std::error::Error;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use axum::extract::Request;
use axum::response::Response;
use hyper::body::Body as _;
use serde_json::json;
use tidewire_files::rows::{Kind, RowsError};
use tidewire_files::{Access, FileImport, FilesError, import_file};

use crate::auth::{Authorized, Caller, Write};
use crate::request::{Parameters, RequestBody};
use crate::response::{self, ApiError};
use crate::routes::Shared;

const MAX_FILE_BYTES: usize = 1 << 30;

/// Imports a file of rows or messages. Its table is named after it.
#[utoipa::path(
    post, path = "/api/v1/import", tag = "write", operation_id = "import",
    params(("name" = String, Query, description = "The file's name, such as `tank.csv`.")),
    request_body(content = String, content_type = "application/octet-stream", description = "CSV, Parquet, Arrow, JSON lines, line protocol, MDF 4, Rerun, MCAP or a `.db3` bag; at most 1 GiB."),
    responses((status = 200, description = "`tables` with `name` and `rows`, and `notes`.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("tank.csv")?.to_owned();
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
        import(&shared, caller, &file)
    };
    permit.work(job).await?
}

fn too_large() -> ApiError {
    let text = "an uploaded file may have at most 1 GiB: split it, or stop the server and run `tidewire import`";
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

fn import(shared: &Shared, caller: Caller, file: &Path) -> Result<Response, ApiError> {
    // The user knows the file by its name alone.
    let folder = format!("{}/", file.parent().unwrap_or(file).display());
    let shown = |text: &str| text.replace(&folder, "");
    if shared.store.is_replicated() && matches!(Kind::of(file), Ok(None)) {
        let text = "this is no table, and a cluster imports no messages: run `tidewire import` into another folder, and \
                    `tidewire replay` that to its recorders";
        return Err(ApiError::new(501, text));
    }
    let (forbidden, writer) = (Arc::new(OnceLock::new()), caller.clone());
    let first_forbidden = forbidden.clone();
    let may_write = move |name: &str| {
        let may = writer.may_write(name);
        if !may {
            first_forbidden.get_or_init(|| name.to_owned());
        }
        may
    };
    let access = Access::new(may_write, move |name| caller.may_read(name));
    let (rows, messages) = Default::default();
    let alone = shared.importing.lock();
    let imported = import_file::<ApiError>(
        file,
        &shared.store,
        (&rows, &messages),
        &access,
        None,
        &mut |_, _| {},
    );
    drop(alone);
    let imported = imported.map_err(|problem| match forbidden.get() {
        _ if problem.status() != 400 => problem,
        Some(name) => ApiError::new(403, format!("this token may not write {name:?}")),
        None => ApiError::new(400, shown(problem.text())),
    })?;

    let table = |name: &str, rows: u64| json!({ "name": name, "rows": rows });
    let mut notes = imported.notes(counted);
    let (tables, known): (Vec<_>, _) = match &imported {
        FileImport::Rows(all) => {
            shared.counts.stored.inc_by(all.rows);
            shared.counts.refused.inc_by(all.rejected);
            (all.tables.iter().map(|it| table(&it.name, it.rows)).collect(), all.known)
        }
        FileImport::Messages(all) => {
            notes.extend(all.topics.iter().filter_map(|it| {
                Some(format!("{}: its fields are not known: {}", it.name, it.opaque.as_ref()?))
            }));
            (all.topics.iter().map(|it| table(&it.name, it.messages)).collect(), all.known)
        }
    };
    notes.extend((known > 0).then(|| format!("{} already imported", counted(known, "row"))));
    let notes: Vec<String> = notes.iter().map(|note| shown(note.trim_start())).collect();
    Ok(response::value(&json!({ "tables": tables, "notes": notes })))
}

fn counted(count: u64, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}

impl From<RowsError> for ApiError {
    fn from(error: RowsError) -> Self {
        match error {
            RowsError::Store(error) => error.into(),
            error => Self::new(400, error.to_string()),
        }
    }
}

impl From<FilesError> for ApiError {
    fn from(error: FilesError) -> Self {
        match error {
            FilesError::Store(error) => error.into(),
            error => {
                let cause = error.source().map(|it| format!(": {it}")).unwrap_or_default();
                Self::new(400, format!("{error}{cause}"))
            }
        }
    }
}
