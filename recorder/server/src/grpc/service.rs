//! The service of `tidewire.proto`.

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
use tidewire_store::Store;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::proto::{News, QueryRequest, SubscribeRequest, Table, WriteReply, WriteRequest};
use crate::live::{Changes, Form, Message, check_patterns};
use crate::paths::Shared;
use crate::paths::intake::Intake;
use crate::paths::target::Place;
use crate::reply::Problem;
use crate::who::{Authorized, Caller, Read, Write};

type Replies<T> = BoxStream<'static, Result<T, Status>>;
type Answer<T> = Result<tonic::Response<Replies<T>>, Status>;

/// Writes each request, and answers it when its points are on disk. Requests wait in the connection meanwhile.
pub async fn write(
    Authorized { shared, caller, .. }: Authorized<Write>,
    request: Request,
) -> Response {
    let most = shared.options.max_request_bytes;
    let service = service_fn(move |requests: tonic::Request<Streaming<WriteRequest>>| {
        let (shared, caller) = (shared.clone(), caller.clone());
        async move {
            let replies = requests.into_inner().then(move |request| {
                let (shared, caller) = (shared.clone(), caller.clone());
                async move { Ok(store(&shared, caller, request?).await?) }
            });
            Ok(tonic::Response::new(replies.boxed())) as Answer<WriteReply>
        }
    });
    let codec = ProstCodec::<WriteReply, WriteRequest>::default();
    let mut grpc = Grpc::new(codec).apply_max_message_size_config(Some(most), None);
    grpc.streaming(service, request).await.map(Body::new)
}

async fn store(
    shared: &Arc<Shared>,
    caller: Caller,
    request: WriteRequest,
) -> Result<WriteReply, Problem> {
    let WriteRequest { points, lines, database, key } = request;
    let intake = Intake::of(caller, (!key.is_empty()).then_some(key));
    let place = move |store: &Store, caller: &Caller| {
        Place::bucket(store, caller, Some(database.as_str()).filter(|name| !name.is_empty()))
    };
    if !points.is_empty() && !lines.is_empty() {
        return Err(Problem::new(400, "give either `points` or `lines`"));
    }
    let (bytes, format) = match points.is_empty() {
        true => (lines.into(), Format::Lines),
        false => (points, Format::Protobuf),
    };
    let outcome = intake.take_batch(shared, bytes, place, format).await?;
    let (stored, refused) = outcome.counts();
    let error = outcome.reply().err().map(|problem| problem.text().to_owned());
    Ok(WriteReply { stored, refused, error: error.unwrap_or_default() })
}

/// Answers SQL, some rows in each message.
pub async fn query(
    Authorized { shared, caller, .. }: Authorized<Read>,
    request: Request,
) -> Response {
    let service = service_fn(move |request: tonic::Request<QueryRequest>| {
        let (shared, caller) = (shared.clone(), caller.clone());
        async move {
            let sql = request.into_inner().sql;
            let rows = shared.start(&sql, &caller.sight()).await?;
            let tables = stream::try_unfold(rows, async |mut rows| {
                let next = rows.next().await?;
                if next.is_none() {
                    rows.check()?;
                }
                Ok::<_, Status>(
                    next.map(|batch| (stream::iter(Table::split(&batch)).map(Ok), rows)),
                )
            });
            let tables = tables.try_flatten();
            Ok(tonic::Response::new(tables.boxed())) as Answer<Table>
        }
    });
    let codec = ProstCodec::<Table, QueryRequest>::default();
    Grpc::new(codec).server_streaming(service, request).await.map(Body::new)
}

/// Tells what comes in, until the client goes.
pub async fn subscribe(
    Authorized { shared, caller, .. }: Authorized<Read>,
    request: Request,
) -> Response {
    let service = service_fn(move |request: tonic::Request<SubscribeRequest>| {
        let (shared, caller) = (shared.clone(), caller.clone());
        async move {
            let SubscribeRequest { tables, sql, every_ms } = request.into_inner();
            let place = shared.watchers.clone().try_acquire_owned();
            let place = place.map_err(|_| Status::resource_exhausted("too many subscribe"))?;
            let stopping = shared.stopping.clone();
            let news: Replies<Bytes> = match (tables.is_empty(), sql.is_empty()) {
                (false, true) => {
                    check_patterns(&tables)?;
                    let messages = shared.hub.subscribe(tables, caller.sight(), Form::Proto);
                    stream::unfold(messages, async |mut messages| {
                        let bytes = match messages.recv().await? {
                            Message::Rows(bytes) => bytes,
                            Message::Missed(missed) => {
                                News { missed, tables: Vec::new() }.encode_to_vec().into()
                            }
                        };
                        Some((Ok(bytes), messages))
                    })
                    .boxed()
                }
                (true, false) => {
                    let every = match every_ms {
                        0 => Duration::from_secs(1),
                        some => Duration::from_millis(some.into()),
                    };
                    let changes = Changes::new(shared, sql, caller.sight(), every);
                    answers(changes).boxed()
                }
                _ => return Err(Status::invalid_argument("give either `tables` or `sql`")),
            };
            let news = news.take_until(async move { stopping.begun().await });
            let news = news.inspect(move |_| {
                // It is somebody else's when the stream ends.
                let _ = &place;
            });
            Ok(tonic::Response::new(news.boxed())) as Answer<Bytes>
        }
    });
    Grpc::new(Ready).server_streaming(service, request).await.map(Body::new)
}

fn answers(changes: Changes) -> impl Stream<Item = Result<Bytes, Status>> {
    stream::try_unfold(changes, async |mut changes| {
        let tables = changes.next().await?.iter().map(Table::of).collect();
        Ok(Some((News { tables, missed: 0 }.encode_to_vec().into(), changes)))
    })
}

/// Messages that are encoded already, once for all who get them.
struct Ready;

impl Codec for Ready {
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

impl Encoder for Ready {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        bytes::BufMut::put(out, message);
        Ok(())
    }
}

impl Decoder for Ready {
    type Item = SubscribeRequest;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<SubscribeRequest>, Status> {
        let request = SubscribeRequest::decode(bytes);
        request.map(Some).map_err(|error| Status::invalid_argument(error.to_string()))
    }
}
