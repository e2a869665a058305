//! `/api/v1/import`: imports an uploaded file, as `tidewire import` does.
//!
//! This file reads the parameters, and streams the body into a temporary file. `upload` imports
//! that file, or shows a `preview` of it.

mod preview;
mod upload;

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use axum::extract::Request;
use axum::response::Response;
use hyper::body::Body as _;
use tidewire_files::rows::Settings;
use tidewire_points::CsvOptions;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Write};
use crate::request::{Parameters, RequestBody};
use crate::response;
use upload::Upload;

const MAX_FILE_BYTES: usize = 1 << 30;

/// Imports a file of rows or messages. Its table is named after it.
#[utoipa::path(
    post, path = "/api/v1/import", tag = "write", operation_id = "import",
    params(
        ("name" = String, Query, description = "The file's name, such as `tank.csv`."),
        ("table" = Option<String>, Query, description = "The table that the rows go to, instead of one named after the file."),
        ("events" = Option<bool>, Query, description = "Make an event table, also if no rows share series and time."),
        ("exact" = Option<String>, Query, description = "Comma-separated columns to store as exact decimals."),
        ("tags" = Option<String>, Query, description = "Comma-separated tag columns; without this parameter they are found from the rows. `time`, `zone` and the other CSV options of `/ingest` apply too."),
        ("header" = Option<u64>, Query, description = "The line with the names of the columns, from 1."),
        ("sheet" = Option<String>, Query, description = "The only sheet of a workbook to import."),
        ("db" = Option<String>, Query, description = "The database for line protocol and annotated CSV."),
        ("preview" = Option<bool>, Query, description = "Store nothing, and also return how the file is read and its first rows."),
    ),
    request_body(content = String, content_type = "application/octet-stream", description = "CSV, Excel, Parquet, Arrow, JSON lines, line protocol, MDF 4, Rerun, MCAP or a `.db3` bag, also in gzip, zstd or ZIP; at most 1 GiB."),
    responses((status = 200, description = "`tables` with `name` and `rows`, and `notes`.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("tank.csv")?.to_owned();
    let settings = import_settings(&parameters)?;
    let is_preview = flag(&parameters, "preview")?;
    if context.store.shards().is_some() {
        let text = "a sharded cluster imports no files: send the rows with `tidewire write`, or \
                    to POST /ingest";
        return Err(ApiError::new(501, text));
    }
    if request.body().size_hint().lower() > MAX_FILE_BYTES as u64 {
        return Err(too_large());
    }

    let permit = context.upload_limiter.acquire().await?;
    let body = context.stream_body(request, &caller)?;
    let job = move || {
        // The file keeps its name, since that names the table. So it needs a folder of its own.
        let parent = tidewire_query::spill_directory();
        let folder = tempfile::Builder::new().prefix("tidewire-upload-").tempdir_in(&parent);
        let folder = folder.map_err(|error| cannot_store(&parent, &error))?;
        let file = folder.path().join(name);
        save_body(body, &file)?;

        let upload = Upload { file: &file, settings: &settings, caller };
        let answer = if is_preview { upload.preview()? } else { upload.import(&context)? };
        Ok(response::json(&answer))
    };
    permit.run_blocking(job).await?
}

fn too_large() -> ApiError {
    let text = "an uploaded file may have at most 1 GiB: split it, or run `tidewire import` on \
                the server's machine";
    ApiError::new(413, text)
}

fn cannot_store(path: &Path, error: &std::io::Error) -> ApiError {
    let text = format!("cannot store the upload in {}: {error}", path.display());
    ApiError::new(500, text).hint("start the server with another TMPDIR")
}

fn save_body(body: RequestBody, path: &Path) -> Result<(), ApiError> {
    let failed = |error| cannot_store(path, &error);
    let mut file = File::create(path).map_err(failed)?;
    let mut bytes = 0;
    body.for_each_chunk(|chunk, _| {
        bytes += chunk.len();
        if bytes > MAX_FILE_BYTES {
            return Err(too_large());
        }
        file.write_all(chunk).map_err(failed)?;
        Ok(chunk.len())
    })?;

    if bytes == 0 {
        return Err(ApiError::new(400, "the body is empty: send the file's content"));
    }
    Ok(())
}

fn flag(parameters: &Parameters, name: &str) -> Result<bool, ApiError> {
    match parameters.get(name) {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(other) => Err(ApiError::new(400, format!("{name} is {other:?}: write true or false"))),
    }
}

fn import_settings(parameters: &Parameters) -> Result<Settings, ApiError> {
    let mut settings = Settings::default();
    settings.events = flag(parameters, "events")?;
    settings.sheet = parameters.get("sheet").map(str::to_owned);
    settings.database = parameters.get("db").map(str::to_owned);
    settings.options.table = parameters.get("table").map(str::to_owned);

    settings.header_line = parameters.get("header").map(header_line).transpose()?;
    settings.finds_tags = parameters.all().all(|(name, _)| name != "tags");

    let mut csv = CsvOptions::default();
    for (name, value) in parameters.all() {
        match name {
            // These are read elsewhere. `u` and `p` are the user and the password.
            "name" | "table" | "events" | "sheet" | "db" | "header" | "preview" | "u" | "p" => {}
            "exact" => {
                let columns = value.split(',').filter(|column| !column.is_empty());
                settings.exact.extend(columns.map(str::to_owned));
            }
            "measurement" => return Err(ApiError::new(400, "name the table with table=")),
            _ => set_csv_option(&mut csv, name, value)?,
        }
    }
    settings.options.reading = csv.reading();
    settings.options.tags = csv.tags.into_iter().filter(|tag| !tag.is_empty()).collect();
    Ok(settings)
}

fn header_line(text: &str) -> Result<u64, ApiError> {
    let line = text.parse().ok().filter(|line| *line > 0);
    line.ok_or_else(|| {
        ApiError::new(400, format!("header is {text:?}: write a line's number, from 1"))
    })
}

fn set_csv_option(csv: &mut CsvOptions, name: &str, value: &str) -> Result<(), ApiError> {
    let is_known = csv.set(name, value);
    if is_known {
        return Ok(());
    }
    let suggestion = CsvOptions::meant(name).map(|meant| format!(": did you mean {meant}?"));
    let text = format!("there is no parameter {name:?}{}", suggestion.unwrap_or_default());
    Err(ApiError::new(400, text))
}
