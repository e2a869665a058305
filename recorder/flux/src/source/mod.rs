//! Executes a *stream*: a source such as `from() |> range()`, and the steps after it.
//!
//! Data is read through InfluxQL statements. The first steps are *pushed down* into these where
//! possible: the leading filters, and then a metadata listing, an aggregate, or a `group()` with
//! the step after it. All later steps run in memory.

mod buckets;
mod condition;
mod fields;
mod list;
mod mode;
mod select;
mod tables;

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::{Expr, Listing, Measurement, Show, Statement, Which};

use crate::StatementRunner;
use crate::error::{Failure, QueryOffset, Result};
use crate::evaluate::{Bucket, Stream, StreamSource};
use crate::formula::Formula;
use crate::table::{Table, TableLimits};
use crate::time::TimeRange;
use crate::transform::{Aggregator, Step, StepContext, Transform};
use buckets::split_bucket_name;
use fields::FieldSet;
use list::ListKind;
use mode::ReadMode;

/// The columns that hold the query's time range. They come first in most tables.
const RANGE_COLUMNS: [&str; 2] = ["_start", "_stop"];

pub(crate) struct StreamReader<'a, 'b> {
    /// Runs an InfluxQL statement on a database.
    pub run_statement: &'a mut StatementRunner<'b>,
    pub limits: TableLimits,
}

/// What a stream reads.
struct ReadSpec<'a> {
    database: &'a str,
    policy: Option<&'a str>,
    range: TimeRange,
    filters: &'a [LeadingFilter<'a>],
    /// The columns that rows are grouped by, if InfluxQL is to merge series.
    group_by: Option<&'a [Arc<str>]>,
}

/// A `filter()` that comes before any other kind of step.
struct LeadingFilter<'a> {
    position: QueryOffset,
    formula: &'a Formula,
}

/// The tables that were read, and the steps that have yet to run on them.
struct PartialResult<'s> {
    tables: Vec<Table>,
    remaining: &'s [Arc<Step>],
}

impl ReadSpec<'_> {
    /// Names a measurement for `FROM`.
    fn measurement(&self, name: &str) -> Measurement {
        Measurement {
            database: None,
            policy: self.policy.map(str::to_owned),
            which: Which::Name(name.to_owned()),
        }
    }
}

impl StreamReader<'_, '_> {
    /// Returns the result tables of a stream.
    pub fn read(&mut self, stream: &Stream) -> Result<Vec<Table>> {
        match &stream.source {
            StreamSource::Bucket(bucket) => {
                let range = bucket.range.ok_or_else(|| unbounded(bucket))?;
                let partial = self.read_bucket(bucket, range, &stream.steps)?;
                self.run_in_memory(partial.tables, partial.remaining, Some(range))
            }
            StreamSource::Buckets => {
                let table = self.list_buckets()?;
                self.run_in_memory(vec![table], &stream.steps, None)
            }
            // This source is only a placeholder for the callback of `aggregateWindow()`.
            StreamSource::Windows => self.run_in_memory(Vec::new(), &stream.steps, None),
        }
    }

    fn run_in_memory(
        &self,
        mut tables: Vec<Table>,
        steps: &[Arc<Step>],
        range: Option<TimeRange>,
    ) -> Result<Vec<Table>> {
        self.limits.check(&tables)?;
        for step in steps {
            tables = step.run(tables, StepContext { limits: self.limits, range })?;
        }
        Ok(tables)
    }

    /// Reads a bucket, and pushes down as many of the first steps as possible.
    fn read_bucket<'s>(
        &mut self,
        bucket: &Bucket,
        range: TimeRange,
        steps: &'s [Arc<Step>],
    ) -> Result<PartialResult<'s>> {
        let (database, policy) = split_bucket_name(&bucket.name);
        let filters = leading_filters(steps);
        let steps = &steps[filters.len()..];
        let spec = ReadSpec { database, policy, range, filters: &filters, group_by: None };

        if let Some((first_three, remaining)) = steps.split_first_chunk()
            && let Some(kind) =
                ListKind::recognise(first_three.each_ref().map(|step| &step.transform))
        {
            return Ok(PartialResult { tables: vec![self.list(&spec, kind)?], remaining });
        }

        let sets = self.choose_fields(&spec)?;
        // A filter that InfluxQL cannot express must see the raw rows, before any other step.
        let are_filters_pushed_down = sets.iter().all(|set| set.filter.residual.is_empty());
        if are_filters_pushed_down && let [step, remaining @ ..] = steps {
            if let Some(mode) = ReadMode::for_transform(&step.transform) {
                let tables = self.select(&spec, &sets, mode, step.position)?;
                return Ok(PartialResult { tables, remaining });
            }
            if let Transform::Group { columns, except: false } = &step.transform
                && !columns.iter().any(|name| matches!(&**name, "_time" | "_value"))
            {
                return self.read_grouped(&spec, &sets, columns, step.position, remaining);
            }
        }

        let tables = self.select(&spec, &sets, ReadMode::Rows, bucket.position)?;
        Ok(PartialResult { tables, remaining: steps })
    }

    /// Runs a leading `group(columns)` at `position`, and the first of `later_steps`.
    ///
    /// InfluxDB's storage does this itself, and keeps the range in the group key. The result here
    /// has the same shape.
    fn read_grouped<'s>(
        &mut self,
        spec: &ReadSpec<'_>,
        sets: &[FieldSet],
        columns: &[Arc<str>],
        position: QueryOffset,
        later_steps: &'s [Arc<Step>],
    ) -> Result<PartialResult<'s>> {
        let mut group_key = Vec::from(RANGE_COLUMNS.map(Arc::from));
        group_key.extend_from_slice(columns);
        let group =
            Step { position, transform: Transform::Group { columns: group_key, except: false } };
        let context = StepContext { limits: self.limits, range: Some(spec.range) };

        let [next, remaining @ ..] = later_steps else {
            let rows = self.select(spec, sets, ReadMode::Rows, position)?;
            return Ok(PartialResult { tables: group.run(rows, context)?, remaining: &[] });
        };

        let is_single_field = matches!(sets, [set] if set.fields.len() == 1);
        let mut tables = match ReadMode::for_transform(&next.transform) {
            // The values of one field can be aggregated while they are read. That does not work for
            // a selector, whose row would lack the other tags.
            Some(mode) if mode.is_aggregate() && is_single_field => {
                let spec = ReadSpec { group_by: Some(columns), ..*spec };
                let aggregated = self.select(&spec, sets, mode, next.position)?;
                group.run(aggregated, context)?
            }
            _ => {
                let rows = self.select(spec, sets, ReadMode::Rows, position)?;
                let grouped = group.run(rows, context)?;
                next.run(grouped, context)?
            }
        };

        // InfluxDB puts these two aggregates right after the range.
        if let Transform::Aggregator(Aggregator::Count | Aggregator::Sum, column) = &next.transform
        {
            for table in &mut tables {
                table.move_column(column, RANGE_COLUMNS.len());
            }
        }
        Ok(PartialResult { tables, remaining })
    }

    /// Runs a `SHOW` statement. An empty `from` means all measurements.
    fn show(
        &mut self,
        database: &str,
        what: Listing,
        from: Vec<Measurement>,
        condition: Option<Expr>,
    ) -> Result<QueryResult> {
        let show = Show { what, database: None, from, condition, limit: 0, offset: 0 };
        Ok((self.run_statement)(&Statement::Show(show), database)?)
    }
}

fn leading_filters(steps: &[Arc<Step>]) -> Vec<LeadingFilter<'_>> {
    let mut filters = Vec::new();
    for step in steps {
        let Transform::Filter(formula) = &step.transform else { break };
        filters.push(LeadingFilter { position: step.position, formula });
    }
    filters
}

fn all_rows(result: &QueryResult) -> impl Iterator<Item = &[Value]> {
    result.series.iter().flat_map(|series| series.rows())
}

fn unbounded(bucket: &Bucket) -> Failure {
    let name = &bucket.name;
    let message = format!("cannot submit unbounded read to {name:?}");
    Failure::new(bucket.position, message)
        .help("give a time range, right after from(): |> range(start: -1h)")
}
