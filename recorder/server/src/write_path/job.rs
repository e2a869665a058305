//! The blocking part of a write: parses a body into batches of rows, and returns when they are on
//! disk.
//!
//! Without an idempotency key, each batch is written as soon as it is full, so a request that fails
//! later may be stored in part. With a key, all points must fit one batch, which is written
//! atomically with that key.

use tidewire_points::{Format, Heads, Reader, Target};
use tidewire_store::Batch;
use tidewire_store::store::now_ns;

use super::PointWriter;
use super::precision::PrecisionCheck;
use super::summary::WriteSummary;
use super::units::PostedUnits;
use crate::api_error::ApiError;
use crate::context::ServerContext;
use crate::idempotency::{BodyChecksum, KeyGuard, KeyState, key_conflict};
use crate::request::RequestBody;

pub(super) struct WriteJob<'a> {
    context: &'a ServerContext,
    writer: &'a PointWriter,
    format: &'a Format,
    target: Target<'a>,
    summary: WriteSummary,
    /// The points that have been passed on for writing so far.
    stored_points: u64,
    /// The journal sequence number of the last batch that was written without a key.
    last_seq: Option<u64>,
    /// The time of the oldest line that was too old for its retention policy.
    oldest_expired: Option<i64>,
    units: PostedUnits,
}

/// The result of parsing a body without storing anything.
struct DryRun {
    summary: WriteSummary,
    checksum: i64,
}

impl<'a> WriteJob<'a> {
    pub fn new(
        context: &'a ServerContext,
        writer: &'a PointWriter,
        format: &'a Format,
        target: Target<'a>,
    ) -> Self {
        Self {
            context,
            writer,
            format,
            target,
            summary: WriteSummary::default(),
            stored_points: 0,
            last_seq: None,
            oldest_expired: None,
            units: PostedUnits::default(),
        }
    }

    pub fn run(mut self, mut body: RequestBody) -> Result<WriteSummary, ApiError> {
        let context = self.context;
        let key = match self.writer.claim_key(context)? {
            None => None,
            Some(KeyState::New(key)) => Some(key),
            Some(KeyState::Written(checksum)) => return self.repeat_summary(body, checksum),
        };

        if self.writer.is_atomic {
            let bytes = body.whole()?;
            let copy = || RequestBody::from_bytes(bytes.clone(), context.body_memory.reservation());
            let DryRun { summary, .. } = self.dry_run(copy())?;
            if summary.refused() > 0 {
                return Ok(WriteSummary { is_discarded: true, ..summary });
            }
            body = copy();
        }

        let mut reader =
            Reader::new(self.format, &context.series_heads, self.new_batch(), self.target);
        reader.keep_exact(&self.writer.exact_columns);
        self.summary.precision = PrecisionCheck::new(self.format, self.target.unit);
        match key {
            Some(key) => self.write_with_key(reader, body, key)?,
            None => self.write_without_key(reader, body)?,
        }

        if self.stored_points > 0 {
            self.units.save(&context.store, self.target.database);
        }

        // In the wrong precision, a point may look expired and never reach a batch.
        if let Some(time) = self.oldest_expired {
            self.summary.precision.look_at(time);
        }
        Ok(self.summary)
    }

    /// Answers a request that is stored already. Its body is parsed again only to repeat the
    /// report, and to detect a key that is reused for another body.
    fn repeat_summary(
        &self,
        body: RequestBody,
        stored_checksum: Option<i64>,
    ) -> Result<WriteSummary, ApiError> {
        let DryRun { summary, checksum } = self.dry_run(body)?;
        // Earlier releases stored checksums without the salt.
        if stored_checksum
            .is_some_and(|stored| stored != checksum && stored != self.salted(checksum))
        {
            return Err(key_conflict());
        }
        Ok(summary)
    }

    fn dry_run(&self, body: RequestBody) -> Result<DryRun, ApiError> {
        let heads = Heads::default();
        let mut reader = Reader::new(self.format, &heads, self.new_batch().dry_run(), self.target);
        reader.keep_exact(&self.writer.exact_columns);

        let mut summary = WriteSummary::default();
        let mut checksum = BodyChecksum::default();
        body.for_each_chunk(|bytes, is_last| {
            let mut used = reader.read(bytes, is_last);
            while reader.is_full() {
                summary.forbidden.remove_from(&mut reader.take(self.new_batch().dry_run()));
                used += reader.read(&bytes[used..], is_last);
            }
            checksum.add(bytes, used);
            Ok(used)
        })?;

        let (mut last_batch, report) = reader.end();
        summary.forbidden.remove_from(&mut last_batch);
        summary.report = report;
        Ok(DryRun { summary, checksum: checksum.end() })
    }

    fn write_with_key(
        &mut self,
        mut reader: Reader<'_>,
        body: RequestBody,
        key: KeyGuard<'_>,
    ) -> Result<(), ApiError> {
        let mut checksum = BodyChecksum::default();
        let parsed = body.for_each_chunk(|bytes, is_last| {
            let used = reader.read(bytes, is_last);
            self.units.check(&reader, &self.context.store, self.target.database)?;
            checksum.add(bytes, used);
            if reader.is_full() {
                let text = "too many points for one Idempotency-Key: send fewer at once";
                return Err(ApiError::new(413, text));
            }
            Ok(used)
        });
        let batch = self.finish_reading(reader);
        parsed.map_err(|error| error.with("stored", 0))?;

        // If nothing is stored, the corrected request may reuse the key.
        if let Some(batch) = self.prepare(batch)? {
            key.write(&self.context.store, batch, Some(self.salted(checksum.end())))?;
        }
        Ok(())
    }

    fn write_without_key(
        &mut self,
        mut reader: Reader<'_>,
        body: RequestBody,
    ) -> Result<(), ApiError> {
        let is_stream = self.writer.is_stream;
        let parsed = body.for_each_chunk(|bytes, is_last| {
            if is_stream {
                // Points without a timestamp get the time of their chunk, not that of the request.
                reader.set_now(now_ns());
            }
            let mut used = reader.read(bytes, is_last);
            if let Err(refusal) =
                self.units.check(&reader, &self.context.store, self.target.database)
            {
                // A stream would otherwise write what has been read.
                reader.take(self.new_batch());
                return Err(refusal);
            }
            while reader.is_full() {
                self.write(reader.take(self.new_batch()))?;
                used += reader.read(&bytes[used..], is_last);
            }
            if is_stream {
                // The next chunk may take long, so the points do not wait for a full batch.
                self.write(reader.take(self.new_batch()))?;
            }
            Ok(used)
        });
        let last_batch = self.finish_reading(reader);
        if parsed.is_ok() || is_stream {
            self.write(last_batch)?;
        }

        // An error, too, tells the client how many points are stored, so they must be on disk
        // first.
        if let Some(seq) = self.last_seq {
            self.context.store.wait(seq)?;
        }
        parsed.map_err(|error| error.with("stored", self.stored_points))
    }

    /// Takes over what the parser has found, and returns its last batch.
    fn finish_reading(&mut self, reader: Reader<'_>) -> Batch {
        self.summary.notes = reader.notes();
        self.oldest_expired = reader.oldest_expired();
        let (batch, report) = reader.end();
        self.summary.report = report;
        batch
    }

    /// Writes a batch without waiting for the disk.
    fn write(&mut self, batch: Batch) -> Result<(), ApiError> {
        if let Some(batch) = self.prepare(batch)? {
            self.last_seq = Some(self.context.store.write(batch)?);
        }
        Ok(())
    }

    /// Removes forbidden points, collects warnings, and applies the rules. Returns `None` if there
    /// is no point that may be written.
    fn prepare(&mut self, mut batch: Batch) -> Result<Option<Batch>, ApiError> {
        let store = &self.context.store;
        self.summary.forbidden.remove_from(&mut batch);
        if batch.is_empty() {
            return Ok(None);
        }

        self.summary.precision.look_at_batch(&batch);
        if self.summary.late_rows.is_none() {
            self.summary.late_rows = store.late_rows_warning(&batch);
        }
        self.stored_points += batch.len() as u64;
        self.writer.apply_rules(store, batch, &mut self.summary.overwriting).map(Some)
    }

    fn new_batch(&self) -> Batch {
        self.writer.caller.batch(&self.context.store)
    }

    fn salted(&self, checksum: i64) -> i64 {
        checksum ^ BodyChecksum::salt(self.target.database)
    }
}
