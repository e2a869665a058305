//! Answers that are handed over while they are made.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use futures::TryStreamExt;
use tokio::sync::{mpsc, oneshot};

use super::execute::Outcome;
use super::runtime::QueryThreads;
use super::shared::Shared;
use crate::error::QueryError;
use crate::source::ReadScope;

/// Batches that wait for who asks for them.
const PREFETCH_BATCHES: usize = 2;

/// A statement at work, which stops when this is dropped.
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
    parts: mpsc::Receiver<Result<Part, QueryError>>,
    damaged: Vec<String>,
    /// The last part has come, or an error.
    is_over: bool,
    _threads: QueryThreads,
}

enum Part {
    Rows(RecordBatch),
    /// The last one.
    End {
        notes: Vec<String>,
        damaged: Vec<String>,
    },
}

/// What is known before the first row.
struct Head {
    schema: SchemaRef,
    notes: Vec<String>,
    tags: Vec<String>,
}

impl Running {
    pub(super) async fn start(
        shared: Arc<Shared>,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<Self, QueryError> {
        let (head, started) = oneshot::channel();
        let (sender, parts) = mpsc::channel(PREFETCH_BATCHES);
        let (sql, scope) = (sql.to_owned(), scope.clone());
        let threads = QueryThreads::new()?;
        threads.spawn(async move {
            let outcome = match shared.run(&sql, &scope).await {
                Ok(outcome) => outcome,
                Err(error) => return drop(head.send(Err(error))),
            };
            match outcome {
                Outcome::Table(table) => {
                    let schema = plain(table.schema(), table.columns());
                    let notes = table.notes().to_vec();
                    let _ = head.send(Ok(Head { schema: schema.clone(), notes, tags: Vec::new() }));
                    for batch in table.batches() {
                        let _ = sender.send(rows(batch, &schema)).await;
                    }
                    let _ = sender.send(Ok(Part::End { notes: vec![], damaged: vec![] })).await;
                }
                Outcome::Running(mut execution) => {
                    let schema = plain(&execution.stream.schema(), &execution.names);
                    let notes = std::mem::take(&mut execution.notes);
                    let tags = execution.tags();
                    let _ = head.send(Ok(Head { schema: schema.clone(), notes, tags }));
                    loop {
                        let part = match execution.stream.try_next().await {
                            Ok(Some(batch)) => rows(&batch, &schema),
                            Ok(None) => break,
                            Err(error) => Err(execution.error(error, &sql)),
                        };
                        let last = part.is_err();
                        if sender.send(part).await.is_err() || last {
                            return;
                        }
                    }
                    let end = Part::End {
                        notes: execution.last_notes(),
                        damaged: execution.diagnostics.damaged(),
                    };
                    let _ = sender.send(Ok(end)).await;
                }
            }
        });
        let Head { schema, notes, tags } = started.await.map_err(|_| QueryError::task_died())??;
        Ok(Self {
            schema,
            notes,
            tags,
            parts,
            damaged: Vec::new(),
            is_over: false,
            _threads: threads,
        })
    }

    /// The columns, with the names that a user would say.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// What a user may want to know beside the rows, such as a name read in another case. After the last row there may be
    /// more, of samples that did not decode.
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
    /// The statement failed on its way, or needs more memory than it may take.
    pub async fn next(&mut self) -> Result<Option<RecordBatch>, QueryError> {
        if self.is_over {
            return Ok(None);
        }
        // A task that has panicked must not pass for one that is done.
        let part = self.parts.recv().await.unwrap_or_else(|| Err(QueryError::task_died()));
        self.is_over = !matches!(part, Ok(Part::Rows(_)));
        match part? {
            Part::Rows(batch) => Ok(Some(batch)),
            Part::End { notes, damaged } => {
                self.notes.extend(notes);
                self.damaged = damaged;
                Ok(None)
            }
        }
    }

    /// What the rows lack, since it is damaged: each part with its file and place. It is known after the last row.
    pub fn damaged(&self) -> &[String] {
        &self.damaged
    }
}

/// The schema with our names, and with types that every reader of Arrow knows.
fn plain(schema: &Schema, names: &[String]) -> SchemaRef {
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

fn rows(batch: &RecordBatch, schema: &SchemaRef) -> Result<Part, QueryError> {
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
    batch.map(Part::Rows).map_err(|error| QueryError::Plan(error.to_string()))
}
