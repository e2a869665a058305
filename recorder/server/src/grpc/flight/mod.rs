//! Arrow Flight SQL, for ADBC, JDBC, SQLAlchemy and Grafana. InfluxDB 3 clients also query over Flight, with their own tickets.

mod grafana;
mod metadata;
mod parameters;
mod prepared;
mod tables;

use std::pin::Pin;
use std::sync::Arc;

use arrow_flight::encode::FlightDataEncoderBuilder;
use arrow_flight::error::FlightError;
use arrow_flight::flight_service_server::FlightService;
use arrow_flight::sql::server::{FlightSqlService, PeekableFlightDataStream};
use arrow_flight::sql::{
    ActionClosePreparedStatementRequest, ActionCreatePreparedStatementRequest,
    ActionCreatePreparedStatementResult, CommandGetCatalogs, CommandGetCrossReference,
    CommandGetDbSchemas, CommandGetExportedKeys, CommandGetImportedKeys, CommandGetPrimaryKeys,
    CommandGetSqlInfo, CommandGetTableTypes, CommandGetTables, CommandGetXdbcTypeInfo,
    CommandPreparedStatementQuery, CommandStatementQuery, DoPutPreparedStatementResult,
    ProstMessageExt, SqlInfo, TicketStatementQuery,
};
use arrow_flight::{
    Action, Criteria, Empty, FlightData, FlightDescriptor, FlightEndpoint, FlightInfo,
    HandshakeRequest, HandshakeResponse, IpcMessage, PollInfo, SchemaAsIpc, SchemaResult, Ticket,
};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use hyper::HeaderMap;
use prost::Message;
use serde::Deserialize;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use tidewire_query::arrow::ipc::writer::IpcWriteOptions;
use tidewire_query::influxql::DAMAGE;
use tidewire_query::{ReadScope, bind_parameters, parameter_names};
use tonic::{Request, Response, Status, Streaming};

use crate::auth::{Caller, credential};
use crate::request::Parameters;
use crate::response::ApiError;
use crate::routes::Shared;
use crate::running_queries::Rows;
use metadata::{SQL_INFO, TYPE_INFO};
pub use prepared::Bindings;
use prepared::Handle;
use tables::{CATALOG, TABLE_TYPE};

type Reply<T> = Result<Response<T>, Status>;
type DataResult = Reply<<Sql as FlightService>::DoGetStream>;
type InfoResult = Reply<FlightInfo>;

/// Serves Flight SQL and the tickets of InfluxDB 3 clients.
pub struct FlightHandler(Sql);

pub struct Sql {
    shared: Arc<Shared>,
    caller: Caller,
    is_grafana: bool,
}

impl Sql {
    /// The caller's read scope within the database that the request names.
    fn read_scope<T>(&self, request: &Request<T>) -> Result<ReadScope, Status> {
        let names = ["database", "bucket-name", "iox-namespace-name"];
        let mut named =
            names.iter().filter_map(|name| request.metadata().get(*name)?.to_str().ok());
        Ok(self.shared.read_scope(&self.caller, named.next())?)
    }

    /// The scope of the caller's own statements.
    fn statement_scope<T>(&self, request: &Request<T>) -> Result<ReadScope, Status> {
        let scope = self.read_scope(request)?;
        Ok(if self.is_grafana { scope.with_influxdb_schema() } else { scope })
    }

    /// The columns of a result as the caller gets them.
    fn sent_schema(&self, rows: &Rows) -> SchemaRef {
        if self.is_grafana {
            grafana::readable_schema(rows.schema())
        } else {
            rows.schema().clone()
        }
    }
}

/// The ticket of an InfluxDB 3 client.
#[derive(Deserialize)]
struct InfluxTicket {
    #[serde(alias = "namespace_name")]
    database: String,
    sql_query: String,
    #[serde(default)]
    query_type: String,
    /// The values of `$name` in SQL.
    #[serde(default)]
    params: Option<serde_json::Map<String, serde_json::Value>>,
}

impl FlightHandler {
    pub fn new(shared: Arc<Shared>, caller: Caller, headers: &HeaderMap) -> Self {
        Self(Sql { shared, caller, is_grafana: grafana::is_sender(headers) })
    }
}

fn failed(error: &dyn std::fmt::Display) -> Status {
    Status::internal(error.to_string())
}

/// Encodes batches as Flight data.
fn encoded(
    schema: SchemaRef,
    batches: impl Stream<Item = Result<RecordBatch, FlightError>> + Send + 'static,
) -> DataResult {
    let encoder = FlightDataEncoderBuilder::new().with_schema(schema).build(batches);
    Ok(Response::new(Box::pin(encoder.map_err(Status::from))))
}

/// The rows of a query. The stream ends with an error if damaged files were skipped.
fn batches(rows: Rows) -> BoxStream<'static, Result<RecordBatch, FlightError>> {
    let batches = stream::try_unfold(rows, async |mut rows| {
        let next = rows.next().await.map_err(Status::from)?;
        if next.is_none() {
            rows.check().map_err(Status::from)?;
        }
        Ok(next.map(|batch| (batch, rows)))
    });
    batches.boxed()
}

impl Sql {
    async fn start(&self, sql: &str, scope: &ReadScope) -> Result<Rows, Status> {
        Ok(self.shared.start(sql, scope).await?)
    }

    async fn execute(&self, sql: &str, scope: &ReadScope) -> DataResult {
        let rows = self.start(sql, scope).await?;
        let schema = self.sent_schema(&rows);
        if !self.is_grafana {
            return encoded(schema, batches(rows));
        }
        encoded(
            schema.clone(),
            batches(rows).map(move |batch| {
                let readable = grafana::readable_batch(&batch?, &schema);
                readable.map_err(|error| Status::invalid_argument(error.to_string()).into())
            }),
        )
    }

    /// For InfluxDB 3 clients, which distinguish tags from fields by column metadata.
    async fn execute_with_kinds(&self, sql: &str, scope: &ReadScope) -> DataResult {
        let rows = self.start(sql, scope).await?;
        let schema = with_kinds(rows.schema(), rows.tags());
        encoded(schema, batches(rows))
    }

    async fn influxql(&self, text: String, scope: ReadScope) -> DataResult {
        let here = self.shared.clone();
        let permit = self.shared.admit_query().await?;
        let cancel = self.shared.register_query("influxql", &text);
        let wanted = cancel.cancellation();
        let ask = move || {
            here.store.sync_for_readers()?;
            let table = here.engine.influxql_until(&text, &scope, &|| wanted.is_cancelled())?;
            match table.damaged() {
                [] => Ok(table),
                damaged => Err(ApiError::new(500, format!("{DAMAGE}{}", damaged.join("; ")))),
            }
        };
        let table = permit.work(ask).await?;
        let table = table?;
        let fields = table.schema().fields().iter().zip(table.columns());
        let fields = fields.map(|(field, name)| field.as_ref().clone().with_name(name));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let batches: Vec<_> = (table.batches().iter())
            .map(|batch| Ok(batch.clone().with_schema(schema.clone())?))
            .collect();
        encoded(schema, stream::iter(batches))
    }
}

fn with_kinds(schema: &Schema, tags: &[String]) -> SchemaRef {
    let field = |field: &FieldRef| {
        let kind = match field.data_type() {
            DataType::Timestamp(..) if field.name() == "time" => "timestamp",
            DataType::Utf8 if tags.contains(field.name()) => "tag",
            DataType::Utf8 => "field::string",
            DataType::Boolean => "field::boolean",
            DataType::Int64 => "field::integer",
            DataType::UInt64 => "field::uinteger",
            DataType::Float64 => "field::float",
            _ => return field.clone(),
        };
        let mut metadata = field.metadata().clone();
        metadata.insert("iox::column::type".into(), format!("iox::column_type::{kind}"));
        Arc::new(field.as_ref().clone().with_metadata(metadata))
    };
    Arc::new(Schema::new(schema.fields().iter().map(field).collect::<Vec<_>>()))
}

/// The `FlightInfo` with the ticket for fetching the result in a second call.
fn info(schema: &Schema, ticket: Vec<u8>, request: Request<FlightDescriptor>) -> InfoResult {
    let endpoint = FlightEndpoint::new().with_ticket(Ticket::new(ticket));
    let info = FlightInfo::new().try_with_schema(schema).map_err(|error| failed(&error))?;
    Ok(Response::new(info.with_endpoint(endpoint).with_descriptor(request.into_inner())))
}

fn text(bytes: &[u8]) -> Result<&str, Status> {
    std::str::from_utf8(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

#[tonic::async_trait]
impl FlightSqlService for Sql {
    type FlightService = Self;

    /// Some clients log in first, and send the returned bearer token with each call. Their password is that token.
    async fn do_handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Result<
        Response<Pin<Box<dyn Stream<Item = Result<HandshakeResponse, Status>> + Send>>>,
        Status,
    > {
        let secret = credential::secret(request.metadata().as_ref(), &Parameters::default());
        let way = secret.and_then(|secret| format!("Bearer {secret}").parse().ok());
        let reply = HandshakeResponse { protocol_version: 0, payload: Default::default() };
        let mut response: Response<
            Pin<Box<dyn Stream<Item = Result<HandshakeResponse, Status>> + Send>>,
        > = Response::new(Box::pin(stream::iter([Ok(reply)])));
        if let Some(way) = way {
            response.metadata_mut().insert("authorization", way);
        }
        Ok(response)
    }

    async fn get_flight_info_statement(
        &self,
        query: CommandStatementQuery,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let rows = self.start(&query.query, &self.statement_scope(&request)?).await?;
        let ticket = TicketStatementQuery { statement_handle: query.query.into() };
        info(&self.sent_schema(&rows), ticket.as_any().encode_to_vec(), request)
    }

    async fn do_get_statement(
        &self,
        ticket: TicketStatementQuery,
        request: Request<Ticket>,
    ) -> DataResult {
        self.execute(text(&ticket.statement_handle)?, &self.statement_scope(&request)?).await
    }

    async fn do_action_create_prepared_statement(
        &self,
        query: ActionCreatePreparedStatementRequest,
        request: Request<Action>,
    ) -> Result<ActionCreatePreparedStatementResult, Status> {
        let (sql, scope) = (query.query, self.statement_scope(&request)?);
        let ipc = |schema: &Schema| {
            let message =
                IpcMessage::try_from(SchemaAsIpc::new(schema, &IpcWriteOptions::default()));
            message.map(|message| message.0).map_err(|error| failed(&error))
        };
        let mut result = ActionCreatePreparedStatementResult::default();
        let handle = if parameter_names(&sql).map_err(ApiError::from)?.is_empty() {
            result.dataset_schema = ipc(&self.sent_schema(&self.start(&sql, &scope).await?))?;
            Handle::without_parameters(&sql)
        } else {
            // The types of the result may depend on the values.
            result.parameter_schema = ipc(&self.shared.parameters(&sql, &scope).await?)?;
            Handle::with_parameters(&sql)
        };
        result.prepared_statement_handle = handle.encode().into();
        Ok(result)
    }

    /// Returns a new handle, which has the statement with these values too.
    async fn do_put_prepared_statement_query(
        &self,
        query: CommandPreparedStatementQuery,
        request: Request<PeekableFlightDataStream>,
    ) -> Result<DoPutPreparedStatementResult, Status> {
        let handle = Handle::decode(&query.prepared_statement_handle)?;
        // A client that misses the failure of this call must not get the result for its earlier values.
        self.shared.flight_bindings.forget(&handle);
        let values = parameters::one_row(request.into_inner()).await?;
        let bound = bind_parameters(handle.prepared, &values).map_err(ApiError::from)?;
        let handle = handle.with_bound(&bound);
        self.shared.flight_bindings.remember(&handle);
        Ok(DoPutPreparedStatementResult { prepared_statement_handle: Some(handle.encode().into()) })
    }

    async fn do_action_close_prepared_statement(
        &self,
        query: ActionClosePreparedStatementRequest,
        _: Request<Action>,
    ) -> Result<(), Status> {
        if let Ok(handle) = Handle::decode(&query.prepared_statement_handle) {
            self.shared.flight_bindings.forget(&handle);
        }
        Ok(())
    }

    async fn get_flight_info_prepared_statement(
        &self,
        query: CommandPreparedStatementQuery,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let handle = Handle::decode(&query.prepared_statement_handle)?;
        let sql = self.shared.flight_bindings.statement(&handle);
        self.get_flight_info_statement(
            CommandStatementQuery { query: sql, transaction_id: None },
            request,
        )
        .await
    }

    async fn do_get_prepared_statement(
        &self,
        query: CommandPreparedStatementQuery,
        request: Request<Ticket>,
    ) -> DataResult {
        let handle = Handle::decode(&query.prepared_statement_handle)?;
        let sql = self.shared.flight_bindings.statement(&handle);
        self.execute(&sql, &self.statement_scope(&request)?).await
    }

    async fn get_flight_info_catalogs(
        &self,
        query: CommandGetCatalogs,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_catalogs(&self, query: CommandGetCatalogs, _: Request<Ticket>) -> DataResult {
        let mut builder = query.into_builder();
        builder.append(CATALOG);
        let schema = builder.schema();
        encoded(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_schemas(
        &self,
        query: CommandGetDbSchemas,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_schemas(
        &self,
        query: CommandGetDbSchemas,
        request: Request<Ticket>,
    ) -> DataResult {
        let name = self.schema_name(&self.read_scope(&request)?).await?;
        let mut builder = query.into_builder();
        builder.append(CATALOG, name);
        let schema = builder.schema();
        encoded(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_tables(
        &self,
        query: CommandGetTables,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_tables(&self, query: CommandGetTables, request: Request<Ticket>) -> DataResult {
        let batches = self.tables(query, &self.read_scope(&request)?).await?;
        encoded(batches[0].schema(), stream::iter(batches.map(Ok)))
    }

    async fn get_flight_info_table_types(
        &self,
        query: CommandGetTableTypes,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_table_types(
        &self,
        query: CommandGetTableTypes,
        _: Request<Ticket>,
    ) -> DataResult {
        let mut builder = query.into_builder();
        builder.append(TABLE_TYPE);
        let schema = builder.schema();
        encoded(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_sql_info(
        &self,
        query: CommandGetSqlInfo,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        info(&query.into_builder(&SQL_INFO).schema(), ticket, request)
    }

    async fn do_get_sql_info(&self, query: CommandGetSqlInfo, _: Request<Ticket>) -> DataResult {
        let builder = query.into_builder(&SQL_INFO);
        let schema = builder.schema();
        encoded(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_xdbc_type_info(
        &self,
        query: CommandGetXdbcTypeInfo,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        info(&TYPE_INFO.schema(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_xdbc_type_info(
        &self,
        query: CommandGetXdbcTypeInfo,
        _: Request<Ticket>,
    ) -> DataResult {
        encoded(TYPE_INFO.schema(), stream::iter([query.into_builder(&TYPE_INFO).build()]))
    }

    async fn get_flight_info_primary_keys(
        &self,
        query: CommandGetPrimaryKeys,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        info(&metadata::primary_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_primary_keys(
        &self,
        _: CommandGetPrimaryKeys,
        _: Request<Ticket>,
    ) -> DataResult {
        encoded(metadata::primary_keys(), stream::empty())
    }

    async fn get_flight_info_exported_keys(
        &self,
        query: CommandGetExportedKeys,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        info(&metadata::foreign_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_exported_keys(
        &self,
        _: CommandGetExportedKeys,
        _: Request<Ticket>,
    ) -> DataResult {
        encoded(metadata::foreign_keys(), stream::empty())
    }

    async fn get_flight_info_imported_keys(
        &self,
        query: CommandGetImportedKeys,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        info(&metadata::foreign_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_imported_keys(
        &self,
        _: CommandGetImportedKeys,
        _: Request<Ticket>,
    ) -> DataResult {
        encoded(metadata::foreign_keys(), stream::empty())
    }

    async fn get_flight_info_cross_reference(
        &self,
        query: CommandGetCrossReference,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        info(&metadata::foreign_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_cross_reference(
        &self,
        _: CommandGetCrossReference,
        _: Request<Ticket>,
    ) -> DataResult {
        encoded(metadata::foreign_keys(), stream::empty())
    }

    async fn register_sql_info(&self, _: i32, _: &SqlInfo) {}
}

#[tonic::async_trait]
impl FlightService for FlightHandler {
    type HandshakeStream = <Sql as FlightService>::HandshakeStream;
    type ListFlightsStream = <Sql as FlightService>::ListFlightsStream;
    type DoGetStream = <Sql as FlightService>::DoGetStream;
    type DoPutStream = <Sql as FlightService>::DoPutStream;
    type DoActionStream = <Sql as FlightService>::DoActionStream;
    type ListActionsStream = <Sql as FlightService>::ListActionsStream;
    type DoExchangeStream = <Sql as FlightService>::DoExchangeStream;

    async fn do_get(&self, request: Request<Ticket>) -> DataResult {
        let ticket = &request.get_ref().ticket;
        if !ticket.starts_with(b"{") {
            return self.0.do_get(request).await;
        }
        let ticket: InfluxTicket = serde_json::from_slice(ticket)
            .map_err(|error| Status::invalid_argument(format!("invalid ticket: {error}")))?;
        let scope = self.0.shared.read_scope(&self.0.caller, Some(&ticket.database))?;
        match ticket.query_type.as_str() {
            "influxql" => self.0.influxql(ticket.sql_query, scope).await,
            _ => match ticket.params.filter(|values| !values.is_empty()) {
                Some(values) => {
                    let sql = bind_parameters(&ticket.sql_query, &parameters::of_json(&values)?)
                        .map_err(ApiError::from)?;
                    self.0.execute_with_kinds(&sql, &scope).await
                }
                None => self.0.execute_with_kinds(&ticket.sql_query, &scope).await,
            },
        }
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
