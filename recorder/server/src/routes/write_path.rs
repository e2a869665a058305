//! The write path shared by all routes and formats: from a request body to the disk.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use serde_json::json;
use tidewire_points::{Format, Heads, Reader, Refusal, Report, Target};
use tidewire_store::store::now_ns;
use tidewire_store::{Batch, DATABASE, Store, TableName};

use super::Shared;
use super::destination::Destination;
use super::overwriting::{OVERWRITTEN_HEADER, Overwriting};
use super::precision::PrecisionCheck;
use crate::admission::Permit;
use crate::auth::Caller;
use crate::idempotency::{BodyChecksum, KeyGuard, KeyState, key_conflict};
use crate::request::{Parameters, RequestBody};
use crate::response::{ApiError, add_notes, done};

const IDEMPOTENCY_HEADER: &str = "idempotency-key";

/// The caller and the write options of a request.
#[derive(Debug)]
pub struct WriteContext {
    caller: Caller,
    key: Option<String>,
    is_stream: bool,
    /// One invalid point rejects the whole request.
    is_atomic: bool,
    /// Its tables become event tables.
    is_events: bool,
    /// Columns of CSV that are exact decimals.
    exact: Vec<String>,
}

/// Resolves the destination of the points, and checks that the caller may write there.
pub trait FindDestination:
    FnOnce(&Store, &Caller) -> Result<Destination, ApiError> + Send + 'static
{
}

impl<F: FnOnce(&Store, &Caller) -> Result<Destination, ApiError> + Send + 'static> FindDestination
    for F
{
}

/// Maximum number of tables named in a response.
const MAX_NAMED_TABLES: usize = 100;

/// Points that the caller may not write, and the first of their tables.
#[derive(Debug, Default)]
struct Forbidden {
    points: u64,
    tables: Vec<TableName>,
}

/// The outcome of a write request.
#[derive(Debug, Default)]
pub struct Outcome {
    pub report: Report,
    forbidden: Forbidden,
    pub overwriting: Overwriting,
    precision: PrecisionCheck,
    /// The warning about the first rows for a time that is left only in rollups.
    late_rows: Option<String>,
    /// How ambiguous CSV was read.
    pub notes: Vec<String>,
    /// The valid points were not stored either.
    is_discarded: bool,
}

impl WriteContext {
    pub fn new(
        caller: Caller,
        parameters: &Parameters,
        request: &Request,
    ) -> Result<Self, ApiError> {
        let key = request.headers().get(IDEMPOTENCY_HEADER).map(|key| {
            let text = key.to_str().ok().filter(|key| !key.trim().is_empty());
            text.map(str::to_owned)
                .ok_or_else(|| ApiError::new(400, "Idempotency-Key: write letters and digits"))
        });
        let (key, is_stream) = (key.transpose()?, parameters.is_on("stream"));
        if is_stream && key.is_some() {
            let text = "a stream is written while it arrives, so it can have no Idempotency-Key: \
                        send batches instead";
            return Err(ApiError::new(400, text));
        }
        let is_events = match parameters.get("events") {
            None | Some("false") => false,
            Some("true") => true,
            Some(other) => {
                return Err(ApiError::new(
                    400,
                    format!("events={other}: write events=true or events=false"),
                ));
            }
        };
        let exact = parameters.get("exact").into_iter().flat_map(|it| it.split(','));
        let exact = exact.map(|name| name.trim().to_owned()).collect();
        Ok(Self { caller, key, is_stream, is_atomic: false, is_events, exact })
    }

    /// Stores nothing if any point is invalid or forbidden.
    pub fn atomic(self) -> Result<Self, ApiError> {
        match self.is_stream {
            true => Err(ApiError::new(
                400,
                "a stream is written while it arrives, so it cannot be refused as a whole",
            )),
            false => Ok(Self { is_atomic: true, ..self }),
        }
    }

    /// For a batch that is not an HTTP body.
    pub fn of(caller: Caller, key: Option<String>, is_events: bool) -> Self {
        Self { caller, key, is_stream: false, is_atomic: false, is_events, exact: Vec::new() }
    }

    /// Writes the points of a batch.
    pub async fn write_batch(
        self,
        shared: &Arc<Shared>,
        bytes: Bytes,
        dest: impl FindDestination,
        format: Format,
    ) -> Result<Outcome, ApiError> {
        let mut share = shared.memory.reservation();
        share.grow(bytes.len())?;
        let permit = shared.writes.acquire().await?;
        self.work(shared, RequestBody::of(bytes, share), permit, dest, format, 1).await
    }

    /// Writes rows that a callback adds and counts.
    pub async fn write_rows(
        self,
        shared: &Arc<Shared>,
        dest: impl FindDestination,
        fill: impl FnOnce(&mut Batch, &Destination) -> u64 + Send + 'static,
    ) -> Result<Outcome, ApiError> {
        let (here, mut forbidden) = (shared.clone(), Forbidden::default());
        let job = move || {
            let dest = dest(&here.store, &self.caller)?;
            let keyed = match &self.key {
                Some(key) => Some(here.idempotency_keys.begin(key)?),
                None => None,
            };
            let mut batch = self.caller.batch(&here.store);
            if matches!(keyed, Some(KeyState::Written(_))) {
                batch = batch.dry_run();
            }
            let report = Report { taken: fill(&mut batch, &dest), ..Report::default() };
            forbidden.remove_from(&mut batch);
            let mut overwriting = Overwriting::default();
            let mut checked = |batch| self.checked(&here.store, batch, &mut overwriting);
            match keyed {
                _ if batch.is_empty() => {}
                Some(KeyState::New(keyed)) => keyed.write(&here.store, checked(batch)?, None)?,
                Some(KeyState::Written(_)) => {}
                None => here.store.wait(here.store.write(checked(batch)?)?)?,
            }
            Ok(Outcome { report, forbidden, overwriting, ..Outcome::default() })
        };
        let outcome: Result<Outcome, ApiError> = shared.writes.acquire().await?.work(job).await?;
        count(shared, outcome?)
    }

    /// Reads the body and writes its points. `dest` resolves their destination once the request is admitted.
    pub async fn take(
        self,
        shared: &Arc<Shared>,
        request: Request,
        dest: impl FindDestination,
        format: Format,
        unit: i64,
    ) -> Result<Outcome, ApiError> {
        let (body, permit) = if self.is_stream {
            let permit = shared.streams.acquire().await?;
            let ended = shared.stream_ended(&self.caller);
            (
                RequestBody::stream(
                    request,
                    shared.options.max_request_bytes,
                    shared.memory.reservation(),
                    ended,
                )?,
                permit,
            )
        } else {
            (shared.receive(request).await?, shared.writes.acquire().await?)
        };
        self.work(shared, body, permit, dest, format, unit).await
    }

    async fn work(
        self,
        shared: &Arc<Shared>,
        mut body: RequestBody,
        permit: Permit,
        dest: impl FindDestination,
        format: Format,
        unit: i64,
    ) -> Result<Outcome, ApiError> {
        let here = shared.clone();
        let job = move || {
            let dest = dest(&here.store, &self.caller)?;
            let target = dest.target(unit);
            // Earlier releases stored checksums without the salt.
            let salt = BodyChecksum::salt(target.database);
            let keyed =
                match self.key.as_ref().map(|key| here.idempotency_keys.begin(key)).transpose()? {
                    None => None,
                    Some(KeyState::New(keyed)) => Some(keyed),
                    // Already stored. The body is parsed again only to repeat the report.
                    Some(KeyState::Written(before)) => {
                        let (outcome, sum) = self.dry_run(&here.store, &format, target, body)?;
                        return if before.is_some_and(|it| it != sum && it != sum ^ salt) {
                            Err(key_conflict())
                        } else {
                            Ok(outcome)
                        };
                    }
                };
            if self.is_atomic {
                let bytes = body.whole()?;
                let copy = || RequestBody::of(bytes.clone(), here.memory.reservation());
                let (outcome, _) = self.dry_run(&here.store, &format, target, copy())?;
                if outcome.counts().1 > 0 {
                    return Ok(Outcome { is_discarded: true, ..outcome });
                }
                body = copy();
            }
            let mut reader =
                Reader::new(&format, &here.heads, self.caller.batch(&here.store), target);
            reader.keep_exact(&self.exact);
            let precision = PrecisionCheck::new(&format, unit);
            self.write(&here.store, reader, body, precision, keyed.map(|keyed| (keyed, salt)))
        };
        count(shared, permit.work(job).await??)
    }

    /// Parses and checksums the body without storing anything.
    fn dry_run(
        &self,
        store: &Store,
        format: &Format,
        target: Target<'_>,
        body: RequestBody,
    ) -> Result<(Outcome, i64), ApiError> {
        let (heads, batch) = (Heads::default(), || self.caller.batch(store).dry_run());
        let mut reader = Reader::new(format, &heads, batch(), target);
        reader.keep_exact(&self.exact);
        let (mut forbidden, mut sum) = (Forbidden::default(), BodyChecksum::default());
        body.for_each_chunk(|bytes, last| {
            let mut used = reader.read(bytes, last);
            while reader.is_full() {
                forbidden.remove_from(&mut reader.take(batch()));
                used += reader.read(&bytes[used..], last);
            }
            sum.add(bytes, used);
            Ok(used)
        })?;
        let (mut batch, report) = reader.end();
        forbidden.remove_from(&mut batch);
        Ok((Outcome { report, forbidden, ..Outcome::default() }, sum.end()))
    }

    /// A batch as it will be stored: after the rules, and with the arrival numbers of events.
    fn checked(
        &self,
        store: &Store,
        batch: Batch,
        overwriting: &mut Overwriting,
    ) -> Result<Batch, ApiError> {
        let mut batch =
            if self.is_events { store.as_events(batch) } else { store.run_write_hook(batch) }?;
        overwriting.count(&mut batch);
        Ok(batch)
    }

    /// Writes the valid points, and returns when they are on disk.
    fn write(
        &self,
        store: &Store,
        mut reader: Reader<'_>,
        body: RequestBody,
        mut precision: PrecisionCheck,
        keyed: Option<(KeyGuard<'_>, i64)>,
    ) -> Result<Outcome, ApiError> {
        let (mut written, mut stored, mut forbidden) = (None, 0, Forbidden::default());
        let mut overwriting = Overwriting::default();
        let mut late_rows = None;
        let mut write = |mut batch: Batch| {
            forbidden.remove_from(&mut batch);
            if !batch.is_empty() {
                precision.look_at_batch(&batch);
                late_rows = late_rows.take().or_else(|| store.late_rows_warning(&batch));
                stored += batch.len() as u64;
                written = Some(store.write(self.checked(store, batch, &mut overwriting)?)?);
            }
            Ok::<_, ApiError>(())
        };
        let mut sum = BodyChecksum::default();
        let ended = body.for_each_chunk(|bytes, last| {
            if self.is_stream {
                reader.set_now(now_ns());
            }
            let mut used = reader.read(bytes, last);
            if keyed.is_some() {
                sum.add(bytes, used);
            }
            while reader.is_full() {
                if keyed.is_some() {
                    let text = "too many points for one Idempotency-Key: send fewer at once";
                    return Err(ApiError::new(413, text));
                }
                write(reader.take(self.caller.batch(store)))?;
                used += reader.read(&bytes[used..], last);
            }
            if self.is_stream {
                write(reader.take(self.caller.batch(store)))?;
            }
            Ok(used)
        });
        let notes = reader.notes();
        let expired = reader.oldest_expired();
        let (mut batch, report) = reader.end();
        match keyed {
            Some((keyed, salt)) => {
                ended.map_err(|problem| problem.with("stored", 0))?;
                forbidden.remove_from(&mut batch);
                // If nothing is stored, the corrected request may reuse the key.
                if !batch.is_empty() {
                    precision.look_at_batch(&batch);
                    late_rows = store.late_rows_warning(&batch);
                    keyed.write(
                        store,
                        self.checked(store, batch, &mut overwriting)?,
                        Some(sum.end() ^ salt),
                    )?;
                }
            }
            None => {
                if ended.is_ok() || self.is_stream {
                    write(batch)?;
                }
                if let Some(written) = written {
                    store.wait(written)?;
                }
                ended.map_err(|problem| problem.with("stored", stored))?;
            }
        }
        if let Some(time) = expired {
            precision.look_at(time);
        }
        Ok(Outcome {
            report,
            forbidden,
            overwriting,
            precision,
            late_rows,
            notes,
            is_discarded: false,
        })
    }
}

impl Forbidden {
    /// Removes from a batch what the caller may not write.
    fn remove_from(&mut self, batch: &mut Batch) {
        for (table, points) in batch.take_refused() {
            self.points += points as u64;
            if self.tables.len() < MAX_NAMED_TABLES && !self.tables.contains(&table) {
                self.tables.push(table);
            }
        }
    }
}

fn count(shared: &Shared, outcome: Outcome) -> Result<Outcome, ApiError> {
    let (stored, refused) = outcome.counts();
    shared.counts.stored.inc_by(stored);
    shared.counts.refused.inc_by(refused);
    let before = shared.counts.overwriting.inc_by(outcome.overwriting.points);
    // Clients of InfluxDB read no header. The log is not flooded, since the count must double for the next line.
    if let Some(warning) = outcome.overwriting.warning()
        && before.checked_ilog2() != (before + outcome.overwriting.points).checked_ilog2()
    {
        tracing::warn!("{warning}");
    }
    if let Some(warning) = outcome.precision.warning() {
        let requests = shared.counts.suspect_precision.inc() + 1;
        if requests.is_power_of_two() {
            tracing::warn!("{warning}");
        }
    }
    Ok(outcome)
}

impl Outcome {
    /// The numbers of stored and rejected points.
    pub fn counts(&self) -> (u64, u64) {
        let dropped = if self.is_discarded { self.report.taken } else { self.forbidden.points };
        (self.report.taken - dropped, self.report.refused + dropped)
    }

    /// Status 204, or an error in the wording that clients match on.
    pub fn reply(self) -> Result<Response, ApiError> {
        self.reply_with(403)
    }

    /// The same for senders that repeat a batch after 403 for ever, ahead of all newer points, as Telegraf's `outputs.influxdb_v2`
    /// does. They drop it after 422.
    pub fn reply_to_influxdb_2(self) -> Result<Response, ApiError> {
        self.reply_with(422)
    }

    fn reply_with(self, forbidden_status: u16) -> Result<Response, ApiError> {
        let points = self.overwriting.points;
        let warnings =
            Vec::from_iter(self.precision.warning().into_iter().chain(self.late_rows.clone()));
        let reply = match self.status(forbidden_status) {
            reply if warnings.is_empty() => reply,
            Ok(mut reply) => {
                add_notes(&mut reply, &warnings);
                Ok(reply)
            }
            Err(problem) => Err(problem.with("warning", warnings.join("; "))),
        };
        match reply {
            reply if points == 0 => reply,
            Ok(mut reply) => {
                reply.headers_mut().insert(OVERWRITTEN_HEADER, points.into());
                Ok(reply)
            }
            Err(problem) => Err(problem.with("overwritten", points)),
        }
    }

    fn status(self, forbidden_status: u16) -> Result<Response, ApiError> {
        let (stored, all_refused) = self.counts();
        let Self { report, forbidden, is_discarded, .. } = self;
        if let Some(table) = forbidden.tables.first() {
            let (refused, peers) =
                (forbidden.points, if is_discarded { "nothing is" } else { "the others are" });
            // The name as a token's pattern would spell it.
            let title = match table.database == DATABASE {
                true => table.name.clone(),
                false => format!("{}.{}", table.database, table.name),
            };
            let text = format!(
                "this token may not write {title:?}: {refused} points were refused, {peers} stored"
            );
            let names: Vec<&str> = forbidden.tables.iter().map(|table| &*table.name).collect();
            return Err(ApiError::new(forbidden_status, text)
                .with("stored", stored)
                .with("refused", all_refused)
                .with("mistakes", json!(report.mistakes))
                .with("measurements", names));
        }
        if report.refused == 0 {
            return Ok(done());
        }
        let unparsable = |refusal: &Refusal| matches!(refusal, Refusal::Unparsable { .. });
        let is_lines = !report.refusals.is_empty();
        let text = match is_lines && !(report.taken == 0 && report.refusals.iter().all(unparsable))
        {
            _ if is_discarded => format!("nothing is stored: {report}"),
            true => format!("partial write: {report} dropped={}", report.refused),
            false => report.to_string(),
        };
        Err(ApiError::new(400, text)
            .with("stored", stored)
            .with("refused", all_refused)
            .with("mistakes", json!(report.mistakes)))
    }
}
