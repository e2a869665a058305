//! Arrow Flight, which sends query results as Arrow batches over gRPC.
//!
//! Two protocols share the service: Flight SQL (`sql`), for ADBC, JDBC, SQLAlchemy and Grafana, and
//! the tickets of InfluxDB 3 clients (`influxdb`). This file tells them apart, and encodes the
//! results of both.

mod grafana;
mod influxdb;
mod metadata;
mod parameters;
mod prepared;
mod sql;
mod tables;

use std::fmt::Display;
use std::sync::Arc;

use arrow_flight::encode::FlightDataEncoderBuilder;
use arrow_flight::error::FlightError;
use arrow_flight::flight_service_server::FlightService;
use arrow_flight::{
    Action, Criteria, Empty, FlightData, FlightDescriptor, FlightInfo, HandshakeRequest, PollInfo,
    SchemaResult, Ticket,
};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use hyper::HeaderMap;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::{Schema, SchemaRef};
use tonic::{Request, Response, Status, Streaming};

use crate::auth::Caller;
use crate::context::ServerContext;
use crate::query_execution::SqlRows;
use sql::FlightSqlHandler;

pub use prepared::StatementBindings;

type Reply<T> = Result<Response<T>, Status>;
type DataResult = Reply<<FlightSqlHandler as FlightService>::DoGetStream>;
type InfoResult = Reply<FlightInfo>;

/// Takes the tickets of InfluxDB 3 clients, which `arrow_flight` would fail to decode as Flight
/// SQL, and passes all other calls on.
pub struct FlightHandler(FlightSqlHandler);

impl FlightHandler {
    pub fn new(context: Arc<ServerContext>, caller: Caller, headers: &HeaderMap) -> Self {
        Self(FlightSqlHandler { context, caller, is_grafana: grafana::is_sender(headers) })
    }
}

fn internal(error: impl Display) -> Status {
    Status::internal(error.to_string())
}

fn invalid_argument(error: impl Display) -> Status {
    Status::invalid_argument(error.to_string())
}

/// Flight has no place for warnings, so the schema carries them, one in each line.
fn with_notes(schema: &Schema, notes: &[String]) -> SchemaRef {
    let mut schema = schema.clone();
    if !notes.is_empty() {
        schema.metadata.insert("tidewire:notes".to_owned(), notes.join("\n"));
    }
    Arc::new(schema)
}

/// Encodes batches as Flight data.
fn data_response(
    schema: SchemaRef,
    batches: impl Stream<Item = Result<RecordBatch, FlightError>> + Send + 'static,
) -> DataResult {
    let encoder = FlightDataEncoderBuilder::new().with_schema(schema).build(batches);
    Ok(Response::new(Box::pin(encoder.map_err(Status::from))))
}

/// The rows of a query. The stream ends with an error if damaged files were skipped.
fn batches(rows: SqlRows) -> BoxStream<'static, Result<RecordBatch, FlightError>> {
    rows.into_stream().map_err(|error| Status::from(error).into()).boxed()
}

#[tonic::async_trait]
impl FlightService for FlightHandler {
    type HandshakeStream = <FlightSqlHandler as FlightService>::HandshakeStream;
    type ListFlightsStream = <FlightSqlHandler as FlightService>::ListFlightsStream;
    type DoGetStream = <FlightSqlHandler as FlightService>::DoGetStream;
    type DoPutStream = <FlightSqlHandler as FlightService>::DoPutStream;
    type DoActionStream = <FlightSqlHandler as FlightService>::DoActionStream;
    type ListActionsStream = <FlightSqlHandler as FlightService>::ListActionsStream;
    type DoExchangeStream = <FlightSqlHandler as FlightService>::DoExchangeStream;

    async fn do_get(&self, request: Request<Ticket>) -> DataResult {
        let ticket = &request.get_ref().ticket;
        if influxdb::is_ticket(ticket) {
            return influxdb::execute(&self.0.context, &self.0.caller, ticket).await;
        }
        self.0.do_get(request).await
    }

    async fn handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Reply<Self::HandshakeStream> {
        self.0.handshake(request).await
    }

    async fn list_flights(&self, request: Request<Criteria>) -> Reply<Self::ListFlightsStream> {
        self.0.list_flights(request).await
    }

    async fn get_flight_info(&self, request: Request<FlightDescriptor>) -> InfoResult {
        self.0.get_flight_info(request).await
    }

    async fn poll_flight_info(&self, request: Request<FlightDescriptor>) -> Reply<PollInfo> {
        self.0.poll_flight_info(request).await
    }

    async fn get_schema(&self, request: Request<FlightDescriptor>) -> Reply<SchemaResult> {
        self.0.get_schema(request).await
    }

    async fn do_put(&self, request: Request<Streaming<FlightData>>) -> Reply<Self::DoPutStream> {
        self.0.do_put(request).await
    }

    async fn do_action(&self, request: Request<Action>) -> Reply<Self::DoActionStream> {
        self.0.do_action(request).await
    }

    async fn list_actions(&self, request: Request<Empty>) -> Reply<Self::ListActionsStream> {
        self.0.list_actions(request).await
    }

    async fn do_exchange(
        &self,
        request: Request<Streaming<FlightData>>,
    ) -> Reply<Self::DoExchangeStream> {
        self.0.do_exchange(request).await
    }
}
