//! Points on their way from a request to the disk, whatever their format.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use serde_json::json;
use tidewire_points::{Format, Heads, Reader, Refusal, Report, Target};
use tidewire_store::store::now_ns;
use tidewire_store::{Batch, DATABASE, Store, TableName};

use super::Shared;
use super::target::Place;
use crate::answered::{Begun, Keyed, Sum, another};
use crate::gate::Turn;
use crate::reply::{Problem, done};
use crate::request::{Parameters, Received};
use crate::who::Caller;

/// The header with which a client says that it may send a request again.
const KEY: &str = "idempotency-key";

/// What a request says of its points, beside their format.
#[derive(Debug)]
pub struct Intake {
    caller: Caller,
    key: Option<String>,
    is_stream: bool,
    /// One wrong point refuses all.
    is_atomic: bool,
}

/// Says where the points go, if the caller may write there.
pub trait FindPlace: FnOnce(&Store, &Caller) -> Result<Place, Problem> + Send + 'static {}

impl<F: FnOnce(&Store, &Caller) -> Result<Place, Problem> + Send + 'static> FindPlace for F {}

/// Tables that a response names.
const MAX_NAMED_TABLES: usize = 100;

/// Points that the caller may not write, and the first of their tables.
#[derive(Debug, Default)]
struct Forbidden {
    points: u64,
    tables: Vec<TableName>,
}

/// What became of the points of a request.
#[derive(Debug)]
pub struct Outcome {
    pub report: Report,
    forbidden: Forbidden,
    /// Not even the right points are stored.
    is_discarded: bool,
}

impl Intake {
    pub fn new(
        caller: Caller,
        parameters: &Parameters,
        request: &Request,
    ) -> Result<Self, Problem> {
        let key = request.headers().get(KEY).map(|key| {
            let text = key.to_str().ok().filter(|key| !key.trim().is_empty());
            text.map(str::to_owned)
                .ok_or_else(|| Problem::new(400, "Idempotency-Key: write letters and digits"))
        });
        let (key, is_stream) = (key.transpose()?, parameters.is_on("stream"));
        if is_stream && key.is_some() {
            let text = "a stream is written while it comes, so that it can have no Idempotency-Key: \
                        send batches instead";
            return Err(Problem::new(400, text));
        }
        Ok(Self { caller, key, is_stream, is_atomic: false })
    }

    /// Stores no point if one is wrong or forbidden.
    pub fn atomic(self) -> Result<Self, Problem> {
        match self.is_stream {
            true => Err(Problem::new(
                400,
                "a stream is written while it comes, so it cannot be refused as a whole",
            )),
            false => Ok(Self { is_atomic: true, ..self }),
        }
    }

    /// For a batch that came by itself.
    pub fn of(caller: Caller, key: Option<String>) -> Self {
        Self { caller, key, is_stream: false, is_atomic: false }
    }

    /// Writes the points of a batch.
    pub async fn take_batch(
        self,
        shared: &Arc<Shared>,
        bytes: Bytes,
        place: impl FindPlace,
        format: Format,
    ) -> Result<Outcome, Problem> {
        let mut share = shared.room.share();
        share.grow(bytes.len())?;
        let turn = shared.writes.turn().await?;
        self.work(shared, Received::of(bytes, share), turn, place, format, 1).await
    }

    /// Writes rows that somebody else makes, and says how many there are.
    pub async fn take_rows(
        self,
        shared: &Arc<Shared>,
        place: impl FindPlace,
        fill: impl FnOnce(&mut Batch, &Place) -> u64 + Send + 'static,
    ) -> Result<Outcome, Problem> {
        let (here, mut forbidden) = (shared.clone(), Forbidden::default());
        let job = move || {
            let place = place(&here.store, &self.caller)?;
            let keyed = match &self.key {
                Some(key) => Some(here.answered.begin(key)?),
                None => None,
            };
            let mut batch = self.caller.batch(&here.store);
            if matches!(keyed, Some(Begun::Written(_))) {
                batch = batch.dry_run();
            }
            let report = Report { taken: fill(&mut batch, &place), ..Report::default() };
            forbidden.take_from(&mut batch);
            match keyed {
                _ if batch.is_empty() => {}
                Some(Begun::New(keyed)) => keyed.write(&here.store, batch, None)?,
                Some(Begun::Written(_)) => {}
                None => here.store.wait(here.store.write(batch)?)?,
            }
            Ok(Outcome { report, forbidden, is_discarded: false })
        };
        let outcome: Result<Outcome, Problem> = shared.writes.turn().await?.work(job).await?;
        count(shared, outcome?)
    }

    /// Reads the body and writes its points. `place` says where they go, once it is their turn.
    pub async fn take(
        self,
        shared: &Arc<Shared>,
        request: Request,
        place: impl FindPlace,
        format: Format,
        unit: i64,
    ) -> Result<Outcome, Problem> {
        let (body, turn) = if self.is_stream {
            let turn = shared.streams.turn().await?;
            let (stopping, caller) = (shared.stopping.clone(), self.caller.clone());
            let ended = async move {
                tokio::select! {
                    () = stopping.begun() => Problem::busy("the server stops"),
                    problem = caller.revoked() => problem,
                }
            };
            (
                Received::stream(
                    request,
                    shared.options.max_request_bytes,
                    shared.room.share(),
                    ended,
                )?,
                turn,
            )
        } else {
            (shared.receive(request).await?, shared.writes.turn().await?)
        };
        self.work(shared, body, turn, place, format, unit).await
    }

    async fn work(
        self,
        shared: &Arc<Shared>,
        mut body: Received,
        turn: Turn,
        place: impl FindPlace,
        format: Format,
        unit: i64,
    ) -> Result<Outcome, Problem> {
        let here = shared.clone();
        let job = move || {
            let place = place(&here.store, &self.caller)?;
            let target = place.target(unit);
            // Earlier releases stored sums without it.
            let salt = Sum::salt(target.database);
            let keyed = match self.key.as_ref().map(|key| here.answered.begin(key)).transpose()? {
                None => None,
                Some(Begun::New(keyed)) => Some(keyed),
                // Its points are there. They are read once more for what is said of them.
                Some(Begun::Written(before)) => {
                    let (outcome, sum) = self.dry_run(&here.store, &format, target, body)?;
                    return if before.is_some_and(|it| it != sum && it != sum ^ salt) {
                        Err(another())
                    } else {
                        Ok(outcome)
                    };
                }
            };
            if self.is_atomic {
                let bytes = body.whole()?;
                let copy = || Received::of(bytes.clone(), here.room.share());
                let (outcome, _) = self.dry_run(&here.store, &format, target, copy())?;
                if outcome.counts().1 > 0 {
                    return Ok(Outcome { is_discarded: true, ..outcome });
                }
                body = copy();
            }
            let reader = Reader::new(&format, &here.heads, self.caller.batch(&here.store), target);
            self.write(&here.store, reader, body, keyed.map(|keyed| (keyed, salt)))
        };
        count(shared, turn.work(job).await??)
    }

    /// What would become of the points, and the sum of the body. It changes nothing.
    fn dry_run(
        &self,
        store: &Store,
        format: &Format,
        target: Target<'_>,
        body: Received,
    ) -> Result<(Outcome, i64), Problem> {
        let (heads, batch) = (Heads::default(), || self.caller.batch(store).dry_run());
        let mut reader = Reader::new(format, &heads, batch(), target);
        let (mut forbidden, mut sum) = (Forbidden::default(), Sum::default());
        body.each(|bytes, last| {
            let mut used = reader.read(bytes, last);
            while reader.is_full() {
                forbidden.take_from(&mut reader.take(batch()));
                used += reader.read(&bytes[used..], last);
            }
            sum.add(bytes, used);
            Ok(used)
        })?;
        let (mut batch, report) = reader.end();
        forbidden.take_from(&mut batch);
        Ok((Outcome { report, forbidden, is_discarded: false }, sum.end()))
    }

    /// Writes what can be read, and returns when it is on disk.
    fn write(
        &self,
        store: &Store,
        mut reader: Reader<'_>,
        body: Received,
        keyed: Option<(Keyed<'_>, i64)>,
    ) -> Result<Outcome, Problem> {
        let (mut written, mut stored, mut forbidden) = (None, 0, Forbidden::default());
        let mut write = |mut batch: Batch| {
            forbidden.take_from(&mut batch);
            if !batch.is_empty() {
                stored += batch.len() as u64;
                written = Some(store.write(batch)?);
            }
            Ok::<_, Problem>(())
        };
        let mut sum = Sum::default();
        let ended = body.each(|bytes, last| {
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
                    return Err(Problem::new(413, text));
                }
                write(reader.take(self.caller.batch(store)))?;
                used += reader.read(&bytes[used..], last);
            }
            if self.is_stream {
                write(reader.take(self.caller.batch(store)))?;
            }
            Ok(used)
        });
        let (mut batch, report) = reader.end();
        match keyed {
            Some((keyed, salt)) => {
                ended.map_err(|problem| problem.with("stored", 0))?;
                forbidden.take_from(&mut batch);
                // If nothing is stored, the mended request may have the same key.
                if !batch.is_empty() {
                    keyed.write(store, batch, Some(sum.end() ^ salt))?;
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
        Ok(Outcome { report, forbidden, is_discarded: false })
    }
}

impl Forbidden {
    /// Removes from a batch what the caller may not write.
    fn take_from(&mut self, batch: &mut Batch) {
        for (table, points) in batch.take_refused() {
            self.points += points as u64;
            if self.tables.len() < MAX_NAMED_TABLES && !self.tables.contains(&table) {
                self.tables.push(table);
            }
        }
    }
}

fn count(shared: &Shared, outcome: Outcome) -> Result<Outcome, Problem> {
    let (stored, refused) = outcome.counts();
    shared.counts.stored.inc_by(stored);
    shared.counts.refused.inc_by(refused);
    Ok(outcome)
}

impl Outcome {
    /// Points that are stored, and others.
    pub fn counts(&self) -> (u64, u64) {
        let dropped = if self.is_discarded { self.report.taken } else { self.forbidden.points };
        (self.report.taken - dropped, self.report.refused + dropped)
    }

    /// Nothing if all is well, else what is wrong in the words that clients look for.
    pub fn reply(self) -> Result<Response, Problem> {
        self.reply_with(403)
    }

    /// The same for senders that repeat a batch after 403 for ever, ahead of all newer points, as Telegraf's `outputs.influxdb_v2`
    /// does. They drop it after 422.
    pub fn reply_to_influxdb_2(self) -> Result<Response, Problem> {
        self.reply_with(422)
    }

    fn reply_with(self, forbidden_status: u16) -> Result<Response, Problem> {
        let (stored, all_refused) = self.counts();
        let Self { report, forbidden, is_discarded } = self;
        if let Some(table) = forbidden.tables.first() {
            let (refused, others) =
                (forbidden.points, if is_discarded { "nothing is" } else { "the others are" });
            // As a pattern of the token would have it.
            let title = match table.database == DATABASE {
                true => table.name.clone(),
                false => format!("{}.{}", table.database, table.name),
            };
            let text = format!(
                "this token may not write {title:?}: {refused} points were refused, {others} stored"
            );
            let names: Vec<&str> = forbidden.tables.iter().map(|table| &*table.name).collect();
            return Err(Problem::new(forbidden_status, text)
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
        Err(Problem::new(400, text)
            .with("stored", stored)
            .with("refused", all_refused)
            .with("mistakes", json!(report.mistakes)))
    }
}
