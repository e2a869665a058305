//! Streams the result of a SQL statement to the caller.
//!
//! A task on the query's own threads sends a header, and then the batches through a bounded
//! channel, so a slow consumer holds the query back. [`Running`] is the receiving end.

use std::sync::{Arc, Weak};

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};

use super::execute::{Execution, StartedQuery};
use super::runtime::{IdleThreads, QueryThreads, is_last_task};
use super::state::EngineState;
use crate::error::{MissingData, QueryError};
use crate::output::Table;
use crate::source::ReadScope;

/// The query computes this many batches ahead of the consumer.
const PREFETCH_BATCHES: usize = 2;

/// A running query. Dropping it cancels the query.
///
/// ```
/// # let runtime = tokio::runtime::Runtime::new()?;
/// # runtime.block_on(async {
/// use tidewire_query::{Engine, ReadScope};
///
/// let dir = tempfile::tempdir()?;
/// tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
/// let engine = Engine::open(dir.path())?;
/// let mut running = engine.start("SELECT 1 AS one", &ReadScope::all()).await?;
/// assert_eq!(running.schema().field(0).name(), "one");
/// while let Some(batch) = running.next().await? {
///     assert_eq!(batch.num_rows(), 1);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Running {
    schema: SchemaRef,
    notes: Vec<String>,
    tags: Vec<String>,
    messages: mpsc::Receiver<Result<ResultMessage, QueryError>>,
    missing: MissingData,
    /// The end or an error was received.
    is_finished: bool,
    /// Dropping the threads cancels the query. After a clean end they go back to the engine.
    threads: Option<QueryThreads>,
    idle_threads: Weak<IdleThreads>,
}

enum ResultMessage {
    Rows(RecordBatch),
    /// The result is complete. The threads can be reused if no other task is left on them.
    End {
        notes: Vec<String>,
        missing: MissingData,
        can_reuse_threads: bool,
    },
}

/// What is known of a result before its first row.
struct ResultHeader {
    schema: SchemaRef,
    notes: Vec<String>,
    tags: Vec<String>,
}

impl Running {
    pub(super) async fn start(
        state: Arc<EngineState>,
        idle_threads: &Arc<IdleThreads>,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<Self, QueryError> {
        let (header_sender, header) = oneshot::channel();
        let (message_sender, messages) = mpsc::channel(PREFETCH_BATCHES);
        let sender = ResultSender { header: header_sender, messages: message_sender };
        let threads = idle_threads.take()?;
        threads.spawn(sender.run(state, sql.to_owned(), scope.clone()));

        let ResultHeader { schema, notes, tags } =
            header.await.map_err(|_| QueryError::task_died())??;
        Ok(Self {
            schema,
            notes,
            tags,
            messages,
            missing: MissingData::default(),
            is_finished: false,
            threads: Some(threads),
            idle_threads: Arc::downgrade(idle_threads),
        })
    }

    /// The result's columns, with user-facing names.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Notes for the user, such as a name matched in another case. Notes on undecodable samples are
    /// added after the last row.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The names of the tags of the tables that it reads.
    pub fn tags(&self) -> &[String] {
        &self.tags
    }

    /// The next rows; `None` when there are no more.
    ///
    /// # Errors
    /// The query failed, or exceeded its memory limit.
    pub async fn next(&mut self) -> Result<Option<RecordBatch>, QueryError> {
        if self.is_finished {
            return Ok(None);
        }
        // A task that has panicked must not look like one that has finished.
        let message = self.messages.recv().await.unwrap_or_else(|| Err(QueryError::task_died()));
        self.is_finished = !matches!(message, Ok(ResultMessage::Rows(_)));
        match message? {
            ResultMessage::Rows(batch) => Ok(Some(batch)),
            ResultMessage::End { notes, missing, can_reuse_threads } => {
                self.notes.extend(notes);
                self.missing = missing;
                if can_reuse_threads
                    && let (Some(idle_threads), Some(threads)) =
                        (self.idle_threads.upgrade(), self.threads.take())
                {
                    idle_threads.give_back(threads);
                }
                Ok(None)
            }
        }
    }

    /// The damaged parts that were skipped, each with file and offset. Complete after the last row.
    pub fn damaged(&self) -> &[String] {
        &self.missing.reports
    }

    pub(super) fn missing_data(&self) -> &MissingData {
        &self.missing
    }
}

/// The query's end of the channels. Sending fails only if the consumer is gone, which is no error.
struct ResultSender {
    header: oneshot::Sender<Result<ResultHeader, QueryError>>,
    messages: mpsc::Sender<Result<ResultMessage, QueryError>>,
}

impl ResultSender {
    /// Runs a statement and sends its result. The future is boxed for the same reason as that of
    /// [`EngineState::plan`].
    fn run(self, state: Arc<EngineState>, sql: String, scope: ReadScope) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            match state.run(&sql, &scope).await {
                Ok(StartedQuery::Table(table)) => self.send_table(table).await,
                Ok(StartedQuery::Running(execution)) => self.send_stream(execution, &sql).await,
                Err(error) => self.send_failure(error),
            }
        })
    }

    fn send_failure(self, error: QueryError) {
        let _ = self.header.send(Err(error));
    }

    async fn send_table(self, table: Table) {
        let schema = public_schema(table.schema(), table.columns());
        let header = ResultHeader {
            schema: schema.clone(),
            notes: table.notes().to_vec(),
            tags: Vec::new(),
        };
        let _ = self.header.send(Ok(header));

        for batch in table.batches() {
            let _ = self.messages.send(rows_message(batch, &schema)).await;
        }
        let end = ResultMessage::End {
            notes: Vec::new(),
            missing: table.missing_data().clone(),
            can_reuse_threads: true,
        };
        let _ = self.messages.send(Ok(end)).await;
    }

    async fn send_stream(self, mut execution: Execution, sql: &str) {
        let schema = public_schema(&execution.stream.schema(), &execution.column_names);
        // The execution keeps these notes, so that its last notes do not repeat them.
        let notes = execution.notes.clone();
        let header = ResultHeader { schema: schema.clone(), notes, tags: execution.tags() };
        let _ = self.header.send(Ok(header));

        loop {
            let message = match execution.stream.try_next().await {
                Ok(Some(batch)) => rows_message(&batch, &schema),
                Ok(None) => break,
                Err(error) => Err(execution.error(error, sql)),
            };
            let has_failed = message.is_err();
            let is_consumer_gone = self.messages.send(message).await.is_err();
            if has_failed || is_consumer_gone {
                return;
            }
        }

        let notes = execution.last_notes();
        let missing = execution.diagnostics.missing_data();
        // Dropping the stream aborts its tasks, which must not count as running below.
        drop(execution);
        let end = ResultMessage::End { notes, missing, can_reuse_threads: is_last_task().await };
        let _ = self.messages.send(Ok(end)).await;
    }
}

/// The schema with user-facing names, and without view types, which not all Arrow readers know.
fn public_schema(schema: &Schema, names: &[String]) -> SchemaRef {
    let fields = schema.fields().iter().zip(names).map(|(field, name)| {
        let data_type = match field.data_type() {
            DataType::Utf8View => DataType::Utf8,
            DataType::BinaryView => DataType::Binary,
            other => other.clone(),
        };
        Field::new(name, data_type, true).with_metadata(field.metadata().clone())
    });
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

fn rows_message(batch: &RecordBatch, schema: &SchemaRef) -> Result<ResultMessage, QueryError> {
    let batch = cast_batch(batch, schema).map_err(|error| QueryError::Plan(error.to_string()))?;
    Ok(ResultMessage::Rows(batch))
}

fn cast_batch(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    let mut columns = Vec::with_capacity(batch.num_columns());
    for (column, field) in batch.columns().iter().zip(schema.fields()) {
        if column.data_type() == field.data_type() {
            columns.push(column.clone());
        } else {
            columns.push(cast(column, field.data_type())?);
        }
    }
    // A batch without columns still has a number of rows.
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options)
}
