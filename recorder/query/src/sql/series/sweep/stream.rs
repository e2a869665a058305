//! Runs a [`Sweep`] as a stream: pulls the rows of one partition, and returns batches of spans.
//!
//! A span is a part of one series' time, with the totals that accrued in it. The [`Walk`] makes
//! spans of rows. This file feeds it, and pauses it whenever a batch is full, because a few rows
//! that are far apart can give very many spans.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::common::{DFSchema, Result};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::physical_expr::PhysicalExpr;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::hold::HeldRows;
use super::merge::SortedMerge;
use super::operator::{OperatorTask, ReadingOperator};
use super::turns::Activity;
use super::walk::{EvaluatedRows, Walk};
use super::{SPAN_TIME, Sweep, context_name, total_names};
use crate::source::time_type;
use crate::sql::shortcuts::pipeline::evaluate_all;

impl ReadingOperator for Sweep {
    fn name(&self) -> &'static str {
        "SweepSeries"
    }

    fn fields(&self, input: &DFSchema, exprs: &[Expr]) -> Result<Vec<Field>> {
        let mut fields = vec![Field::new(SPAN_TIME, time_type(), true)];
        for (index, context) in exprs[..self.contexts.len()].iter().enumerate() {
            fields.push(Field::new(context_name(index), context.get_type(input)?, true));
        }
        let totals = (0..self.totals.len()).flat_map(total_names);
        fields.extend(totals.map(|name| Field::new(name, DataType::Float64, true)));
        Ok(fields)
    }

    fn partition_columns(&self) -> Option<usize> {
        Some(self.layout.series)
    }

    fn sort_columns(&self, input: usize) -> usize {
        // A scan needs no sort, as long as it is asked only for the order that it has.
        let needs_arrival = self.has_arrivals || input > 0;
        let last_column = if needs_arrival { self.layout.arrival() } else { self.layout.time() };
        last_column + 1
    }

    fn run(self: Arc<Self>, task: OperatorTask) -> BoxStream<'static, Result<RecordBatch>> {
        let batches = stream::once(SpanStream::start(self, task)).map_ok(|started| {
            stream::try_unfold(started, async |spans: Option<SpanStream>| {
                let Some(mut spans) = spans else { return Ok(None) };
                Ok(spans.next_batch().await?.map(|batch| (batch, Some(spans))))
            })
        });
        batches.try_flatten().boxed()
    }
}

impl Sweep {
    fn report_turns(&self, partition: usize, partitions: usize, series: Vec<Activity>) {
        if let Some(watch) = &self.turns
            && let Some(note) = watch.finish(partition, partitions, series)
        {
            self.diagnostics.warn(note);
        }
    }
}

struct SpanStream {
    input: SortedMerge,
    /// What is computed for each row: the contexts, which the statement groups and filters by, and
    /// then the values of the totals.
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    /// The batch that is being walked. `None` after the last row.
    rows: Option<EvaluatedRows>,
    walk: Walk,
    schema: SchemaRef,
    batch_rows: usize,
    partition: usize,
    partitions: usize,
    memory: MemoryReservation,
}

impl SpanStream {
    /// Reads the first batch. Returns `None` if there are no rows.
    async fn start(sweep: Arc<Sweep>, task: OperatorTask) -> Result<Option<Self>> {
        let OperatorTask { inputs, mut exprs, schema, context, partition, partitions } = task;
        let mut input = SortedMerge::new(inputs, sweep.layout.time() + 1);
        let Some(first) = input.next_batch().await? else {
            sweep.report_turns(partition, partitions, Vec::new());
            return Ok(None);
        };

        // The remaining expressions are constant times, such as the bounds of the range. They need
        // a row, since one with a subquery arrives as a column.
        let constants = exprs.split_off(sweep.contexts.len() + sweep.totals.len());
        let constants = evaluate_all(&constants, &first.slice(0, 1))?;

        let held = HeldRows::new(&first, None, sweep.layout)?;
        Ok(Some(Self {
            input,
            rows: Some(EvaluatedRows::new(held, &exprs, &sweep)?),
            exprs,
            walk: Walk::new(sweep, &constants)?,
            schema,
            batch_rows: context.session_config().batch_size(),
            partition,
            partitions,
            memory: MemoryConsumer::new("SweepSeries").register(context.memory_pool()),
        }))
    }

    async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        while self.walk.ledger.span_count() < self.batch_rows {
            let Some(rows) = &mut self.rows else { break };
            if rows.has_unvisited() {
                self.walk.advance(rows, self.batch_rows)?;
            } else if let Some(batch) = self.input.next_batch().await? {
                let held = HeldRows::new(&batch, Some(&rows.held), self.walk.sweep.layout)?;
                *rows = EvaluatedRows::new(held, &self.exprs, &self.walk.sweep)?;
            } else {
                self.rows = None;
                let series = self.walk.finish()?;
                self.walk.sweep.report_turns(self.partition, self.partitions, series);
            }
            self.memory.try_resize(self.walk.ledger.bytes())?;
        }
        self.walk.ledger.take(self.batch_rows, &self.schema)
    }
}
