//! The write path shared by all routes and formats: from a request body to the disk.
//!
//! A handler makes a [`PointWriter`] from the options of its request. The writer waits for
//! admission, and then resolves the `destination` and runs the `job` on a blocking thread. The
//! resulting `summary` becomes the response, with the warnings of `overwriting` and `precision`.

mod destination;
mod job;
mod overwriting;
mod precision;
mod summary;
mod units;

use std::sync::Arc;

use axum::extract::Request;
use bytes::Bytes;
use hyper::HeaderMap;
use tidewire_points::{Format, Report};
use tidewire_store::{Batch, Store};

use crate::admission::Permit;
use crate::api_error::ApiError;
use crate::auth::Caller;
use crate::context::ServerContext;
use crate::idempotency::KeyState;
use crate::request::{Parameters, RequestBody};
use job::WriteJob;
use overwriting::Overwriting;
use summary::WriteSummary;

pub use destination::{Destination, DestinationName};
pub use precision::precision_nanos;

const IDEMPOTENCY_HEADER: &str = "idempotency-key";

/// The default unit of timestamps in line protocol. Other formats ignore the unit that is passed.
pub const NANOSECOND: i64 = 1;

/// Writes the points of one request.
#[derive(Debug)]
pub struct PointWriter {
    caller: Caller,
    destination: DestinationName,
    idempotency_key: Option<String>,
    /// Points are written while the body arrives. Such a request has no key, and is not atomic.
    is_stream: bool,
    /// One invalid point rejects the whole request.
    is_atomic: bool,
    /// The tables become event tables, which keep several points with the same tags and time.
    is_events: bool,
    /// The columns of CSV that are exact decimals.
    exact_columns: Vec<String>,
}

impl PointWriter {
    /// Reads the options that all HTTP routes for writing share.
    pub fn new(
        caller: Caller,
        destination: DestinationName,
        parameters: &Parameters,
        request: &Request,
    ) -> Result<Self, ApiError> {
        let idempotency_key = idempotency_key(request.headers())?;
        let is_stream = parameters.is_on("stream");
        if is_stream && idempotency_key.is_some() {
            let text = "a stream is written while it arrives, so it can have no Idempotency-Key: \
                        send batches instead";
            return Err(ApiError::new(400, text));
        }

        let is_events = match parameters.get("events") {
            None | Some("false") => false,
            Some("true") => true,
            Some(other) => {
                let text = format!("events={other}: write events=true or events=false");
                return Err(ApiError::new(400, text));
            }
        };
        let exact_columns = match parameters.get("exact") {
            Some(names) => names.split(',').map(|name| name.trim().to_owned()).collect(),
            None => Vec::new(),
        };
        Ok(Self {
            caller,
            destination,
            idempotency_key,
            is_stream,
            is_atomic: false,
            is_events,
            exact_columns,
        })
    }

    pub fn for_grpc(
        caller: Caller,
        destination: DestinationName,
        idempotency_key: Option<String>,
        is_events: bool,
    ) -> Self {
        Self {
            caller,
            destination,
            idempotency_key,
            is_stream: false,
            is_atomic: false,
            is_events,
            exact_columns: Vec::new(),
        }
    }

    /// Stores nothing if any point is invalid or forbidden.
    pub fn atomic(self) -> Result<Self, ApiError> {
        if self.is_stream {
            let text = "a stream is written while it arrives, so it cannot be refused as a whole";
            return Err(ApiError::new(400, text));
        }
        Ok(Self { is_atomic: true, ..self })
    }

    /// Receives a request's body, and writes its points. `unit_ns` is the unit of timestamps in
    /// line protocol.
    pub async fn write_request(
        self,
        context: &Arc<ServerContext>,
        request: Request,
        format: Format,
        unit_ns: i64,
    ) -> Result<WriteSummary, ApiError> {
        if self.is_stream {
            let permit = context.stream_limiter.acquire().await?;
            let body = context.stream_body(request, &self.caller)?;
            return self.write_body(context, body, permit, format, unit_ns).await;
        }

        // The body comes first, so that a slow client holds no permit.
        let body = context.read_body(request).await?;
        let permit = context.write_limiter.acquire().await?;
        self.write_body(context, body, permit, format, unit_ns).await
    }

    /// Writes points that are in memory already.
    pub async fn write_bytes(
        self,
        context: &Arc<ServerContext>,
        bytes: Bytes,
        format: Format,
    ) -> Result<WriteSummary, ApiError> {
        let mut reservation = context.body_memory.reservation();
        reservation.grow(bytes.len())?;
        let permit = context.write_limiter.acquire().await?;
        let body = RequestBody::from_bytes(bytes, reservation);
        self.write_body(context, body, permit, format, NANOSECOND).await
    }

    async fn write_body(
        self,
        context: &Arc<ServerContext>,
        body: RequestBody,
        permit: Permit,
        format: Format,
        unit_ns: i64,
    ) -> Result<WriteSummary, ApiError> {
        let job_context = context.clone();
        let job = move || {
            let destination = self.destination.resolve(&job_context.store, &self.caller)?;
            WriteJob::new(&job_context, &self, &format, destination.target(unit_ns)).run(body)
        };
        let summary = permit.run_blocking(job).await??;
        summary.record(&context.metrics);
        Ok(summary)
    }

    /// Writes points that the handler has parsed itself. `fill` adds them to a batch, and reports
    /// on them.
    pub async fn write_rows(
        self,
        context: &Arc<ServerContext>,
        fill: impl FnOnce(&mut Batch, &Destination) -> Report + Send + 'static,
    ) -> Result<WriteSummary, ApiError> {
        let job_context = context.clone();
        let job = move || self.fill_and_write(&job_context, fill);
        let summary = context.write_limiter.run_blocking(job).await??;
        summary.record(&context.metrics);
        Ok(summary)
    }

    fn fill_and_write(
        &self,
        context: &ServerContext,
        fill: impl FnOnce(&mut Batch, &Destination) -> Report,
    ) -> Result<WriteSummary, ApiError> {
        let store = &context.store;
        let destination = self.destination.resolve(store, &self.caller)?;
        let key = self.claim_key(context)?;
        let is_stored_already = matches!(key, Some(KeyState::Written(_)));

        let mut batch = self.caller.batch(store);
        if is_stored_already {
            batch = batch.dry_run();
        }
        let report = fill(&mut batch, &destination);
        let mut summary = WriteSummary { report, ..WriteSummary::default() };
        summary.forbidden.remove_from(&mut batch);
        if batch.is_empty() || is_stored_already {
            return Ok(summary);
        }

        let batch = self.apply_rules(store, batch, &mut summary.overwriting)?;
        if let Some(KeyState::New(key)) = key {
            key.write(store, batch, None)?;
        } else {
            store.wait(store.write(batch)?)?;
        }
        Ok(summary)
    }

    /// Returns `None` for a request without an idempotency key.
    fn claim_key<'c>(&self, context: &'c ServerContext) -> Result<Option<KeyState<'c>>, ApiError> {
        let Some(key) = &self.idempotency_key else { return Ok(None) };
        context.idempotency_keys.begin(key).map(Some)
    }

    /// Makes a batch what will be stored: runs the store's rules on it, and gives events their
    /// arrival numbers. Only then can the points that overwrite each other be counted.
    fn apply_rules(
        &self,
        store: &Store,
        batch: Batch,
        overwriting: &mut Overwriting,
    ) -> Result<Batch, ApiError> {
        let mut batch =
            if self.is_events { store.as_events(batch)? } else { store.run_write_hook(batch)? };
        overwriting.count(&mut batch);
        Ok(batch)
    }
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let Some(value) = headers.get(IDEMPOTENCY_HEADER) else { return Ok(None) };
    match value.to_str() {
        Ok(key) if !key.trim().is_empty() => Ok(Some(key.to_owned())),
        _ => Err(ApiError::new(400, "Idempotency-Key: write letters and digits")),
    }
}
