//! The commands of Flight SQL: statements, prepared statements and metadata.
//!
//! Most come in pairs. `get_flight_info_…` returns the result's schema and a *ticket*, and the
//! client passes that ticket to `do_get_…` for the rows. A ticket holds the whole statement or
//! command, so the server keeps nothing between the two calls.

use std::sync::Arc;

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
    Action, FlightDescriptor, FlightEndpoint, FlightInfo, HandshakeRequest, HandshakeResponse,
    IpcMessage, SchemaAsIpc, Ticket,
};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use prost::Message;
use tidewire_query::arrow::datatypes::{Schema, SchemaRef};
use tidewire_query::arrow::ipc::writer::IpcWriteOptions;
use tidewire_query::{ReadScope, bind_parameters, parameter_names};
use tonic::{Request, Response, Status, Streaming};

use super::metadata::{self, SQL_INFO, TYPE_INFO};
use super::prepared::StatementHandle;
use super::tables::{CATALOG, TABLE_TYPE};
use super::{
    DataResult, InfoResult, Reply, batches, data_response, grafana, internal, invalid_argument,
    parameters, with_notes,
};
use crate::api_error::ApiError;
use crate::auth::{Caller, credential};
use crate::context::ServerContext;
use crate::query_execution::SqlRows;
use crate::request::Parameters;

/// Clients name their database in one of these headers.
const DATABASE_HEADERS: [&str; 3] = ["database", "bucket-name", "iox-namespace-name"];

/// Serves one call.
pub struct FlightSqlHandler {
    pub(super) context: Arc<ServerContext>,
    pub(super) caller: Caller,
    /// Grafana reads only some column types, and expects InfluxDB's `information_schema`.
    pub(super) is_grafana: bool,
}

impl FlightSqlHandler {
    /// The caller's read scope within the database that the request names.
    fn read_scope<T>(&self, request: &Request<T>) -> Result<ReadScope, Status> {
        let database =
            DATABASE_HEADERS.iter().find_map(|name| request.metadata().get(*name)?.to_str().ok());
        Ok(self.context.read_scope(&self.caller, database)?)
    }

    /// The scope of the caller's own statements.
    fn statement_scope<T>(&self, request: &Request<T>) -> Result<ReadScope, Status> {
        let scope = self.read_scope(request)?;
        Ok(if self.is_grafana { scope.with_influxdb_schema() } else { scope })
    }

    /// The columns of a result as the caller gets them.
    pub(super) fn sent_schema(&self, rows: &SqlRows) -> SchemaRef {
        if self.is_grafana {
            with_notes(&grafana::readable_schema(rows.schema()), rows.notes())
        } else {
            with_notes(rows.schema(), rows.notes())
        }
    }

    pub(super) async fn start(&self, sql: &str, scope: &ReadScope) -> Result<SqlRows, Status> {
        Ok(self.context.start_sql(sql, scope).await?)
    }

    async fn execute(&self, sql: &str, scope: &ReadScope) -> DataResult {
        let rows = self.start(sql, scope).await?;
        let schema = self.sent_schema(&rows);
        if !self.is_grafana {
            return data_response(schema, batches(rows));
        }

        let batch_schema = schema.clone();
        let converted = batches(rows).map(move |batch| {
            Ok(grafana::readable_batch(&batch?, &batch_schema).map_err(invalid_argument)?)
        });
        data_response(schema, converted)
    }
}

#[tonic::async_trait]
impl FlightSqlService for FlightSqlHandler {
    type FlightService = Self;

    /// Some clients log in first, and send the returned bearer token with each call. Their password
    /// is that token.
    async fn do_handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Reply<BoxStream<'static, Result<HandshakeResponse, Status>>> {
        let reply = HandshakeResponse { protocol_version: 0, payload: Default::default() };
        let mut response = Response::new(stream::iter([Ok(reply)]).boxed());
        let secret = credential::secret(request.metadata().as_ref(), &Parameters::default());
        if let Some(secret) = secret
            && let Ok(bearer) = format!("Bearer {secret}").parse()
        {
            response.metadata_mut().insert("authorization", bearer);
        }
        Ok(response)
    }

    async fn get_flight_info_statement(
        &self,
        query: CommandStatementQuery,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        // The query is started only for its schema. Dropping the rows cancels it.
        let rows = self.start(&query.query, &self.statement_scope(&request)?).await?;
        let ticket = TicketStatementQuery { statement_handle: query.query.into() };
        flight_info(&self.sent_schema(&rows), ticket.as_any().encode_to_vec(), request)
    }

    async fn do_get_statement(
        &self,
        ticket: TicketStatementQuery,
        request: Request<Ticket>,
    ) -> DataResult {
        let sql = std::str::from_utf8(&ticket.statement_handle).map_err(invalid_argument)?;
        self.execute(sql, &self.statement_scope(&request)?).await
    }

    async fn do_action_create_prepared_statement(
        &self,
        query: ActionCreatePreparedStatementRequest,
        request: Request<Action>,
    ) -> Result<ActionCreatePreparedStatementResult, Status> {
        let sql = query.query;
        let scope = self.statement_scope(&request)?;
        let mut result = ActionCreatePreparedStatementResult::default();
        let handle = if parameter_names(&sql).map_err(ApiError::from)?.is_empty() {
            let rows = self.start(&sql, &scope).await?;
            result.dataset_schema = encode_schema(&self.sent_schema(&rows))?;
            StatementHandle::without_parameters(&sql)
        } else {
            // The types of the result may depend on the values, so only the parameters are
            // described.
            let parameters = self.context.sql_parameters(&sql, &scope).await?;
            result.parameter_schema = encode_schema(&parameters)?;
            StatementHandle::with_parameters(&sql)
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
        let handle = StatementHandle::decode(&query.prepared_statement_handle)?;
        // A client that misses the failure of this call must not get the result for its earlier
        // values.
        self.context.flight_bindings.forget(&handle);
        let values = parameters::one_row(request.into_inner()).await?;
        let bound = bind_parameters(handle.prepared, &values).map_err(ApiError::from)?;
        let handle = handle.with_bound(&bound);
        self.context.flight_bindings.remember(&handle);
        Ok(DoPutPreparedStatementResult { prepared_statement_handle: Some(handle.encode().into()) })
    }

    async fn do_action_close_prepared_statement(
        &self,
        query: ActionClosePreparedStatementRequest,
        _: Request<Action>,
    ) -> Result<(), Status> {
        if let Ok(handle) = StatementHandle::decode(&query.prepared_statement_handle) {
            self.context.flight_bindings.forget(&handle);
        }
        Ok(())
    }

    async fn get_flight_info_prepared_statement(
        &self,
        query: CommandPreparedStatementQuery,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let handle = StatementHandle::decode(&query.prepared_statement_handle)?;
        let sql = self.context.flight_bindings.statement(&handle);
        let statement = CommandStatementQuery { query: sql, transaction_id: None };
        self.get_flight_info_statement(statement, request).await
    }

    async fn do_get_prepared_statement(
        &self,
        query: CommandPreparedStatementQuery,
        request: Request<Ticket>,
    ) -> DataResult {
        let handle = StatementHandle::decode(&query.prepared_statement_handle)?;
        let sql = self.context.flight_bindings.statement(&handle);
        self.execute(&sql, &self.statement_scope(&request)?).await
    }

    async fn get_flight_info_catalogs(
        &self,
        query: CommandGetCatalogs,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        flight_info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_catalogs(&self, query: CommandGetCatalogs, _: Request<Ticket>) -> DataResult {
        let mut builder = query.into_builder();
        builder.append(CATALOG);
        let schema = builder.schema();
        data_response(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_schemas(
        &self,
        query: CommandGetDbSchemas,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        flight_info(&query.into_builder().schema(), ticket, request)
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
        data_response(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_tables(
        &self,
        query: CommandGetTables,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        flight_info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_tables(&self, query: CommandGetTables, request: Request<Ticket>) -> DataResult {
        let batches = self.tables(query, &self.read_scope(&request)?).await?;
        data_response(batches[0].schema(), stream::iter(batches.map(Ok)))
    }

    async fn get_flight_info_table_types(
        &self,
        query: CommandGetTableTypes,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        flight_info(&query.into_builder().schema(), ticket, request)
    }

    async fn do_get_table_types(
        &self,
        query: CommandGetTableTypes,
        _: Request<Ticket>,
    ) -> DataResult {
        let mut builder = query.into_builder();
        builder.append(TABLE_TYPE);
        let schema = builder.schema();
        data_response(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_sql_info(
        &self,
        query: CommandGetSqlInfo,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        let ticket = query.as_any().encode_to_vec();
        flight_info(&query.into_builder(&SQL_INFO).schema(), ticket, request)
    }

    async fn do_get_sql_info(&self, query: CommandGetSqlInfo, _: Request<Ticket>) -> DataResult {
        let builder = query.into_builder(&SQL_INFO);
        let schema = builder.schema();
        data_response(schema, stream::iter([builder.build()]))
    }

    async fn get_flight_info_xdbc_type_info(
        &self,
        query: CommandGetXdbcTypeInfo,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        flight_info(&TYPE_INFO.schema(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_xdbc_type_info(
        &self,
        query: CommandGetXdbcTypeInfo,
        _: Request<Ticket>,
    ) -> DataResult {
        data_response(TYPE_INFO.schema(), stream::iter([query.into_builder(&TYPE_INFO).build()]))
    }

    async fn get_flight_info_primary_keys(
        &self,
        query: CommandGetPrimaryKeys,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        flight_info(&metadata::primary_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_primary_keys(
        &self,
        _: CommandGetPrimaryKeys,
        _: Request<Ticket>,
    ) -> DataResult {
        data_response(metadata::primary_keys(), stream::empty())
    }

    async fn get_flight_info_exported_keys(
        &self,
        query: CommandGetExportedKeys,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        flight_info(&metadata::foreign_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_exported_keys(
        &self,
        _: CommandGetExportedKeys,
        _: Request<Ticket>,
    ) -> DataResult {
        data_response(metadata::foreign_keys(), stream::empty())
    }

    async fn get_flight_info_imported_keys(
        &self,
        query: CommandGetImportedKeys,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        flight_info(&metadata::foreign_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_imported_keys(
        &self,
        _: CommandGetImportedKeys,
        _: Request<Ticket>,
    ) -> DataResult {
        data_response(metadata::foreign_keys(), stream::empty())
    }

    async fn get_flight_info_cross_reference(
        &self,
        query: CommandGetCrossReference,
        request: Request<FlightDescriptor>,
    ) -> InfoResult {
        flight_info(&metadata::foreign_keys(), query.as_any().encode_to_vec(), request)
    }

    async fn do_get_cross_reference(
        &self,
        _: CommandGetCrossReference,
        _: Request<Ticket>,
    ) -> DataResult {
        data_response(metadata::foreign_keys(), stream::empty())
    }

    async fn register_sql_info(&self, _: i32, _: &SqlInfo) {}
}

/// The `FlightInfo` with the ticket for fetching the result in a second call.
fn flight_info(schema: &Schema, ticket: Vec<u8>, request: Request<FlightDescriptor>) -> InfoResult {
    let endpoint = FlightEndpoint::new().with_ticket(Ticket::new(ticket));
    let info = FlightInfo::new().try_with_schema(schema).map_err(internal)?;
    Ok(Response::new(info.with_endpoint(endpoint).with_descriptor(request.into_inner())))
}

fn encode_schema(schema: &Schema) -> Result<Bytes, Status> {
    let options = IpcWriteOptions::default();
    let IpcMessage(bytes) = SchemaAsIpc::new(schema, &options).try_into().map_err(internal)?;
    Ok(bytes)
}
