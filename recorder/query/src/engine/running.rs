//! Streaming results.

use std::sync::{Arc, Weak};

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use futures::TryStreamExt;
use tokio::sync::{mpsc, oneshot};

use super::execute::Outcome;
use super::runtime::{IdleThreads, QueryThreads, is_last_task};
use super::shared::Shared;
use crate::error::QueryError;
use crate::source::ReadScope;

/// Batches that are computed ahead of the consumer.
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
    messages: mpsc::Receiver<Result<Message, QueryError>>,
    damaged: Vec<String>,
    /// The end or an error was received.
    is_finished: bool,
    /// `None` once they are given back.
    threads: Option<QueryThreads>,
    idle: Weak<IdleThreads>,
}

enum Message {
    Rows(RecordBatch),
    End { notes: Vec<String>, damaged: Vec<String>, is_idle: bool },
}

struct Header {
    schema: SchemaRef,
    notes: Vec<String>,
    tags: Vec<String>,
}

impl Running {
    pub(super) async fn start(
        shared: Arc<Shared>,
        idle: &Arc<IdleThreads>,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<Self, QueryError> {
        let (header, started) = oneshot::channel();
        let (sender, messages) = mpsc::channel(PREFETCH_BATCHES);
        let (sql, scope) = (sql.to_owned(), scope.clone());
        let threads = idle.take()?;
        threads.spawn(async move {
            let outcome = match shared.run(&sql, &scope).await {
                Ok(outcome) => outcome,
                Err(error) => return drop(header.send(Err(error))),
            };
            match outcome {
                Outcome::Table(table) => {
                    let schema = public_schema(table.schema(), table.columns());
                    let notes = table.notes().to_vec();
                    let _ =
                        header.send(Ok(Header { schema: schema.clone(), notes, tags: Vec::new() }));
                    for batch in table.batches() {
                        let _ = sender.send(rows(batch, &schema)).await;
                    }
                    let end = Message::End {
                        notes: vec![],
                        damaged: table.damaged().to_vec(),
                        is_idle: true,
                    };
                    let _ = sender.send(Ok(end)).await;
                }
                Outcome::Running(mut execution) => {
                    let schema = public_schema(&execution.stream.schema(), &execution.names);
                    let notes = std::mem::take(&mut execution.notes);
                    let tags = execution.tags();
                    let _ = header.send(Ok(Header { schema: schema.clone(), notes, tags }));
                    loop {
                        let message = match execution.stream.try_next().await {
                            Ok(Some(batch)) => rows(&batch, &schema),
                            Ok(None) => break,
                            Err(error) => Err(execution.error(error, &sql)),
                        };
                        let last = message.is_err();
                        if sender.send(message).await.is_err() || last {
                            return;
                        }
                    }
                    let (notes, damaged) =
                        (execution.last_notes(), execution.diagnostics.damaged());
                    drop(execution);
                    let end = Message::End { notes, damaged, is_idle: is_last_task().await };
                    let _ = sender.send(Ok(end)).await;
                }
            }
        });
        let Header { schema, notes, tags } =
            started.await.map_err(|_| QueryError::task_died())??;
        Ok(Self {
            schema,
            notes,
            tags,
            messages,
            damaged: Vec::new(),
            is_finished: false,
            threads: Some(threads),
            idle: Arc::downgrade(idle),
        })
    }

    /// The result's columns, with user-facing names.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Notes for the user, such as a name matched in another case. Notes on undecodable samples are added after the last row.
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
        self.is_finished = !matches!(message, Ok(Message::Rows(_)));
        match message? {
            Message::Rows(batch) => Ok(Some(batch)),
            Message::End { notes, damaged, is_idle } => {
                self.notes.extend(notes);
                self.damaged = damaged;
                if is_idle
                    && let (Some(idle), Some(threads)) = (self.idle.upgrade(), self.threads.take())
                {
                    idle.give_back(threads);
                }
                Ok(None)
            }
        }
    }

    /// The damaged parts that were skipped, each with file and offset. Complete after the last row.
    pub fn damaged(&self) -> &[String] {
        &self.damaged
    }
}

/// The schema with user-facing names, and without view types, which not all Arrow readers know.
fn public_schema(schema: &Schema, names: &[String]) -> SchemaRef {
    let fields = schema.fields().iter().zip(names).map(|(field, name)| {
        let ty = match field.data_type() {
            DataType::Utf8View => DataType::Utf8,
            DataType::BinaryView => DataType::Binary,
            other => other.clone(),
        };
        Field::new(name, ty, true).with_metadata(field.metadata().clone())
    });
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

fn rows(batch: &RecordBatch, schema: &SchemaRef) -> Result<Message, QueryError> {
    let convert = |(column, field): (&ArrayRef, &Arc<Field>)| match column.data_type() {
        same if same == field.data_type() => Ok(column.clone()),
        _ => cast(column, field.data_type()),
    };
    let columns = batch.columns().iter().zip(schema.fields()).map(convert);
    let batch = columns.collect::<Result<Vec<_>, _>>().and_then(|columns| {
        let options = datafusion::arrow::array::RecordBatchOptions::new()
            .with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(schema.clone(), columns, &options)
    });
    batch.map(Message::Rows).map_err(|error| QueryError::Plan(error.to_string()))
}
