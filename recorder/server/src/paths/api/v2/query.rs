//! Flux, as InfluxDB 2 takes it.

use std::io::{self, Write};
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{CONTENT_ENCODING, HeaderValue};
use parking_lot::Mutex;
use tidewire_flux::{FluxError, Options, Question};
use tidewire_influxql::QueryError;
use tidewire_influxql::statement::Statement;
use tidewire_query::influx::{DAMAGE, Stopped};
use tokio::sync::{mpsc, oneshot};

use crate::asked::Patience;
use crate::paths::Shared;
use crate::paths::query::{accepts_gzip, content_type};
use crate::reply::{Body, Problem, add_notes, typed};
use crate::who::{Authorized, Caller, Read};

/// Shorter answers go out whole, so that an error in the middle still has a status of its own.
const WHOLE: usize = 1 << 20;

/// Shorter answers are not packed: they fit into one packet anyway.
const SHORT: usize = 1400;

/// Different notes that the header of a response has.
const MAX_NOTES: usize = 16;

const CSV: &str = "text/csv; charset=utf-8";

/// Answers Flux, the everyday part of it.
#[utoipa::path(
    post, path = "/api/v2/query", tag = "ask", operation_id = "ask_flux",
    params(("org" = Option<String>, Query, description = "Anything: there are no organisations.")),
    request_body(content(
        (serde_json::Value = "application/json", example = json!({"query": "from(bucket: \"tidewire\") |> range(start: -1h)"})),
        (String = "application/vnd.flux"),
    ), description = "The question in `query`, and how the answer is written in `dialect`; or the text alone."),
    responses(
        (status = 200, description = "Annotated CSV.", body = String, content_type = "text/csv"),
        (status = "4XX", description = "`message` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Ask again later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Read>,
    request: Request,
) -> Result<Response, Problem> {
    answer(shared, caller, request).await.map_err(Problem::of_influxdb_2)
}

async fn answer(
    shared: Arc<Shared>,
    caller: Caller,
    request: Request,
) -> Result<Response, Problem> {
    let packed = accepts_gzip(request.headers());
    let kind = content_type(request.headers());
    let body = shared.receive(request).await?.whole()?;
    let question = match kind.as_str() {
        "application/vnd.flux" => Question::new(String::from_utf8_lossy(&body)),
        _ => Question::read(&body)?,
    };
    let turn = shared.queries.turn().await?;
    let patience = Patience::new(shared.options.max_query_time);
    let (wanted, sight) = (patience.wanted(), caller.sight());
    let (pieces, body) = mpsc::channel(4);
    let (long, is_long) = oneshot::channel();
    let mut out = Out { bytes: Vec::new(), long: Some(long), pieces, packer: None, packed };
    let notes = Arc::new(Mutex::new(Vec::new()));
    let found = notes.clone();
    let mut done = Box::pin(turn.work(move || {
        let options = Options {
            most_rows: shared.options.max_answer_rows,
            most_bytes: shared.options.max_answer_bytes,
            computes: true,
            ..Options::default()
        };
        let stop = || wanted.is_over();
        let mut ask = |statement: &Statement, database: &str| {
            let database = Some(database).filter(|database| !database.is_empty());
            let answer = shared.influx.run_for(statement, database, &options, &sight, &stop)?;
            if let Some(damage) = answer.warnings.iter().find(|it| it.starts_with(DAMAGE)) {
                return Err(QueryError::Read(damage.as_str().into()));
            }
            let mut notes = found.lock();
            for warning in &answer.warnings {
                if notes.len() < MAX_NOTES && !notes.contains(warning) {
                    notes.push(warning.clone());
                }
            }
            Ok(answer)
        };
        tidewire_flux::answer(&question, &options, &mut ask, &mut out)?;
        out.end().map_err(FluxError::from)
    }));
    let mut reply = tokio::select! {
        biased;
        whole = &mut done => reply(Body::Whole(Some(whole??.into())), packed),
        Ok(()) = is_long => {
            tokio::spawn(async move {
                if let Ok(Err(error)) = done.await {
                    tracing::info!(%error, "an answer in Flux was cut off");
                }
            });
            reply(Body::Pieces { pieces: body, _query: Some(patience) }, packed)
        }
    };
    add_notes(&mut reply, &notes.lock());
    Ok(reply)
}

fn reply(body: Body, packed: bool) -> Response {
    let packed = match &body {
        Body::Whole(Some(bytes)) => bytes.starts_with(&[0x1f, 0x8b]),
        _ => packed,
    };
    let mut reply = typed(body, CSV);
    if packed {
        reply.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    reply
}

/// Where an answer goes: it is kept until it is known to be long, then it goes out in pieces.
struct Out {
    bytes: Vec<u8>,
    long: Option<oneshot::Sender<()>>,
    pieces: mpsc::Sender<io::Result<Bytes>>,
    packer: Option<GzEncoder<Vec<u8>>>,
    packed: bool,
}

impl Write for Out {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.extend_from_slice(bytes);
        if self.long.is_none() || self.bytes.len() >= WHOLE {
            if let Some(long) = self.long.take() {
                let _ = long.send(());
            }
            let piece = self.pack(false)?;
            self.send(piece)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Out {
    /// What was written since the last piece, as it goes out.
    fn pack(&mut self, is_last: bool) -> io::Result<Vec<u8>> {
        let bytes = std::mem::take(&mut self.bytes);
        if !self.packed {
            return Ok(bytes);
        }
        let new = || GzEncoder::new(Vec::new(), Compression::fast());
        let mut packer = self.packer.take().unwrap_or_else(new);
        packer.write_all(&bytes)?;
        if is_last {
            return packer.finish();
        }
        packer.flush()?;
        let piece = std::mem::take(packer.get_mut());
        self.packer = Some(packer);
        Ok(piece)
    }

    fn send(&self, piece: Vec<u8>) -> io::Result<()> {
        let gone = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        self.pieces.blocking_send(Ok(piece.into())).map_err(gone)
    }

    /// Sends the last piece, or gives back all of a short answer.
    fn end(mut self) -> io::Result<Vec<u8>> {
        let is_long = self.long.is_none();
        self.packed &= is_long || self.bytes.len() > SHORT;
        let last = self.pack(true)?;
        if is_long {
            self.send(last)?;
            return Ok(Vec::new());
        }
        Ok(last)
    }
}

impl From<FluxError> for Problem {
    fn from(error: FluxError) -> Self {
        let status = match &error {
            FluxError::NoBucket(_) => 404,
            FluxError::Query(QueryError::Read(error)) if error.is::<Stopped>() => 408,
            FluxError::Query(QueryError::Read(_)) => 500,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}
