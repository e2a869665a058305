//! The three methods of the service in `tidewire.proto`: `Write`, `Query` and `Subscribe`.
//!
//! Each is an axum handler, so that it is authorized like any other route. The handler lets tonic
//! decode the call, and passes it to a function that returns the stream of replies.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use prost::Message as _;
use tidewire_points::Format;
use tidewire_query::arrow::array::RecordBatch;
use tokio::sync::mpsc::Receiver;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::proto::{News, QueryRequest, SubscribeRequest, Table, WriteReply, WriteRequest};
use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read, Write};
use crate::context::ServerContext;
use crate::live::{LiveMessage, LiveQuery, LiveRows, MessageFormat, check_patterns};
use crate::query_execution::SqlRows;
use crate::write_path::{DestinationName, PointWriter};

type Replies<T> = BoxStream<'static, Result<T, Status>>;
type StreamResult<T> = Result<tonic::Response<Replies<T>>, Status>;

/// The interval of a live query whose request names none.
const DEFAULT_QUERY_INTERVAL: Duration = Duration::from_secs(1);

/// Writes each request, and responds when its points are on disk. Meanwhile further requests wait
/// in the connection.
pub async fn write(
    Authorized { context, caller, .. }: Authorized<Write>,
    request: Request,
) -> Response {
    let limit = context.options.max_request_bytes;
    let service = service_fn(move |call| write_each(context.clone(), caller.clone(), call));
    let codec = ProstCodec::<WriteReply, WriteRequest>::default();
    let mut grpc = Grpc::new(codec).apply_max_message_size_config(Some(limit), None);
    grpc.streaming(service, request).await.map(Body::new)
}

async fn write_each(
    context: Arc<ServerContext>,
    caller: Caller,
    call: tonic::Request<Streaming<WriteRequest>>,
) -> StreamResult<WriteReply> {
    let replies = call
        .into_inner()
        .and_then(move |request| write_one(context.clone(), caller.clone(), request));
    Ok(tonic::Response::new(replies.boxed()))
}

async fn write_one(
    context: Arc<ServerContext>,
    caller: Caller,
    request: WriteRequest,
) -> Result<WriteReply, Status> {
    let WriteRequest { points, lines, database, key, events } = request;
    if !points.is_empty() && !lines.is_empty() {
        return Err(Status::invalid_argument("give either `points` or `lines`"));
    }
    let (bytes, format) =
        if points.is_empty() { (lines.into(), Format::Lines) } else { (points, Format::Protobuf) };

    let destination = DestinationName::Bucket(non_empty(database));
    let writer = PointWriter::for_grpc(caller, destination, non_empty(key), events);
    let summary = writer.write_bytes(&context, bytes, format).await?;
    Ok(WriteReply {
        stored: summary.stored(),
        refused: summary.refused(),
        overwritten: summary.overwriting.points,
        // Refused points do not end the stream.
        error: summary.respond().err().map(|error| error.text().to_owned()).unwrap_or_default(),
    })
}

/// Protobuf decodes a missing string as an empty one.
fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Runs a SQL query and streams its rows in batches.
pub async fn query(
    Authorized { context, caller, .. }: Authorized<Read>,
    request: Request,
) -> Response {
    let service = service_fn(move |call| start_query(context.clone(), caller.clone(), call));
    let codec = ProstCodec::<Table, QueryRequest>::default();
    Grpc::new(codec).server_streaming(service, request).await.map(Body::new)
}

async fn start_query(
    context: Arc<ServerContext>,
    caller: Caller,
    call: tonic::Request<QueryRequest>,
) -> StreamResult<Table> {
    let sql = call.into_inner().sql;
    let rows = context.start_sql(&sql, &caller.read_scope()).await?;
    let reply = QueryReply { rows, sent_notes: 0, has_ended: false };
    let parts = stream::try_unfold(reply, async |mut reply| {
        Ok::<_, Status>(reply.next().await?.map(|tables| (stream::iter(tables).map(Ok), reply)))
    });
    Ok(tonic::Response::new(parts.try_flatten().boxed()))
}

/// The rest of a query's result.
struct QueryReply {
    rows: SqlRows,
    sent_notes: usize,
    has_ended: bool,
}

impl QueryReply {
    /// The messages of the next batch, with the notes that are new.
    async fn next(&mut self) -> Result<Option<Vec<Table>>, ApiError> {
        if self.has_ended {
            return Ok(None);
        }
        let batch = self.rows.next().await?;
        let notes = self.rows.notes()[self.sent_notes..].to_vec();
        self.sent_notes += notes.len();
        if batch.is_none() {
            self.has_ended = true;
            self.rows.check_complete()?;
            if notes.is_empty() {
                return Ok(None);
            }
        }

        let batch = batch.unwrap_or_else(|| RecordBatch::new_empty(self.rows.schema().clone()));
        Ok(Some(with_notes(Table::split(&batch), notes)))
    }
}

fn with_notes(mut tables: Vec<Table>, notes: Vec<String>) -> Vec<Table> {
    if let Some(first) = tables.first_mut() {
        first.notes = notes;
    }
    tables
}

/// Streams new data until the client disconnects.
pub async fn subscribe(
    Authorized { context, caller, .. }: Authorized<Read>,
    request: Request,
) -> Response {
    let service = service_fn(move |call| start_subscription(context.clone(), caller.clone(), call));
    Grpc::new(EncodedCodec).server_streaming(service, request).await.map(Body::new)
}

/// Returns a stream of encoded [`News`].
async fn start_subscription(
    context: Arc<ServerContext>,
    caller: Caller,
    call: tonic::Request<SubscribeRequest>,
) -> StreamResult<Bytes> {
    let SubscribeRequest { tables, sql, every_ms } = call.into_inner();
    let Ok(slot) = context.subscription_slots.clone().try_acquire_owned() else {
        return Err(Status::resource_exhausted("too many subscribers"));
    };
    if tables.is_empty() == sql.is_empty() {
        return Err(Status::invalid_argument("give either `tables` or `sql`"));
    }

    let shutdown = context.shutdown.clone();
    let scope = caller.read_scope();
    let news = if sql.is_empty() {
        check_patterns(&tables)?;
        table_news(context.live_hub.subscribe(tables, scope, MessageFormat::Proto)).boxed()
    } else {
        let interval = match every_ms {
            0 => DEFAULT_QUERY_INTERVAL,
            millis => Duration::from_millis(millis.into()),
        };
        query_news(LiveQuery::new(context, sql, scope, interval)).boxed()
    };

    let news = news.take_until(async move { shutdown.begun().await });
    let news = news.inspect(move |_| {
        // This closure owns the slot, so the stream holds it until the stream is dropped.
        let _ = &slot;
    });
    Ok(tonic::Response::new(news.boxed()))
}

fn table_news(messages: Receiver<LiveMessage>) -> impl Stream<Item = Result<Bytes, Status>> {
    stream::unfold(messages, async |mut messages| {
        let bytes = match messages.recv().await? {
            LiveMessage::Rows(bytes) => bytes,
            LiveMessage::Missed(missed) => encode(&News { missed, ..News::default() }),
            LiveMessage::Unavailable(unavailable) => {
                encode(&News { unavailable, ..News::default() })
            }
        };
        Some((Ok(bytes), messages))
    })
}

fn query_news(query: LiveQuery) -> impl Stream<Item = Result<Bytes, Status>> {
    stream::try_unfold(query, async |mut query| {
        let LiveRows { batches, notes } = query.next().await?;
        let tables = with_notes(batches.iter().map(Table::from_batch).collect(), notes);
        Ok(Some((encode(&News { tables, ..News::default() }), query)))
    })
}

fn encode(news: &News) -> Bytes {
    news.encode_to_vec().into()
}

/// Passes through messages that were encoded once for all subscribers.
struct EncodedCodec;

impl Codec for EncodedCodec {
    type Encode = Bytes;
    type Decode = SubscribeRequest;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for EncodedCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        bytes::BufMut::put(out, message);
        Ok(())
    }
}

impl Decoder for EncodedCodec {
    type Item = SubscribeRequest;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<SubscribeRequest>, Status> {
        let request = SubscribeRequest::decode(bytes);
        request.map(Some).map_err(|error| Status::invalid_argument(error.to_string()))
    }
}
