//! What an aggregate over a scan needs of each run and each row.
//!
//! - A *run* is a stretch of time-ordered rows of one series.
//! - A *key member* is a column in the payload of a topic that tells its *instances* apart.
//! - A *run key* is a group key made of tags and key members, or a time bucket. It is evaluated
//!   once for each run and bucket. Any other group key is a *row key*.
//! - The *ends* of a series or instance are its first and last rows.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use tidewire_influxql::calendar::Buckets;

use super::buckets;
use super::function::AggregateCall;
use super::unnest::Unnesting;
use crate::source::{ColumnRole, WantedEnds};
use crate::sql::ScanExec;
use crate::sql::shortcuts::ends::SeriesEnd;
use crate::sql::shortcuts::pipeline::{Expr, Pipeline};
use crate::sql::shortcuts::{Shortcut, Shortcuts, substring};

/// The index of `time` in every table.
pub(super) const TIME_COLUMN: usize = 0;

/// What all partitions compute.
pub(super) struct Aggregation {
    pub input: ScanExec,
    /// The columns of the table that are read for each row.
    pub columns: Vec<usize>,
    pub unnesting: Option<Unnesting>,
    /// The filter, the row keys and the functions refer to `columns`, or to the result of
    /// `unnesting`.
    pub filter: Option<Expr>,
    /// Whether each column that they refer to is needed after the filter.
    pub is_kept: Vec<bool>,
    pub row_keys: Vec<Expr>,
    pub functions: Vec<AggregateCall>,
    pub run_keys: RunKeys,
    /// For each key in the order of `GROUP BY`, whether it is a row key.
    pub is_row_key: Vec<bool>,
    /// The keys, then the states of the functions.
    pub schema: SchemaRef,
}

/// The keys that are constant within a run and bucket.
pub(super) struct RunKeys {
    /// The keys, as expressions on `columns`.
    pub exprs: Vec<Expr>,
    /// The columns of the table that are read once for each run.
    pub columns: Vec<usize>,
    /// Those of `columns` that are in the payload.
    pub key_members: Vec<usize>,
    pub schema: SchemaRef,
    /// The buckets of each key that depends on time. If there are any, the time is the first column
    /// that is read for each row.
    pub buckets: Vec<Buckets>,
}

impl RunKeys {
    fn new(keys: Vec<Expr>, buckets: Vec<Buckets>, input: &Pipeline<'_>) -> Option<Self> {
        let table = &input.scan.table;
        let columns = columns_of(input, &keys);
        let is_key_member = |column: &usize| table.role_at(*column) == ColumnRole::Key;
        let schema = Arc::new(table.scan_schema().project(&columns).ok()?);
        Some(Self {
            exprs: bind_all(keys, &schema)?,
            key_members: columns.iter().copied().filter(is_key_member).collect(),
            columns,
            schema,
            buckets,
        })
    }
}

/// The keys of an aggregate by kind. They still refer to the scan's columns.
#[derive(Default)]
struct GroupKeys {
    of_runs: Vec<Expr>,
    buckets: Vec<Buckets>,
    of_rows: Vec<Expr>,
    is_row_key: Vec<bool>,
}

impl GroupKeys {
    fn of(original: &AggregateExec, input: &Pipeline<'_>) -> Option<Self> {
        let mut keys = Self::default();
        for (key, _) in original.group_expr().expr() {
            let key = input.resolve(key)?;
            let buckets = buckets::of_key(&key, input);
            keys.is_row_key.push(buckets.is_none());
            if let Some(buckets) = buckets {
                keys.buckets.extend(buckets);
                keys.of_runs.push(key);
            } else if input.is_time(&key) {
                // Such groups have few rows, and DataFusion then skips the partial aggregate.
                return None;
            } else {
                keys.of_rows.push(key);
            }
        }
        Some(keys)
    }
}

/// What is read for each row. See the fields of the same names in [`Aggregation`].
struct RowColumns {
    columns: Vec<usize>,
    is_kept: Vec<bool>,
    unnesting: Option<Unnesting>,
    /// The schema of the batches that the filter, the row keys and the functions get.
    schema: SchemaRef,
}

impl RowColumns {
    fn new(input: &Pipeline<'_>, keys: &GroupKeys, functions: &[AggregateCall]) -> Option<Self> {
        let after_filter = functions.iter().flat_map(AggregateCall::exprs).chain(&keys.of_rows);
        let mut kept = columns_of(input, after_filter);
        if !keys.buckets.is_empty() {
            kept = sorted_union(&kept, &[TIME_COLUMN]);
        }
        let mut columns = sorted_union(&kept, &columns_of(input, &input.filter));
        let mut is_kept: Vec<bool> = columns.iter().map(|column| kept.contains(column)).collect();
        if input.unnested.is_empty() {
            let schema = Arc::new(input.scan.table.scan_schema().project(&columns).ok()?);
            return Some(Self { columns, is_kept, unnesting: None, schema });
        }

        let unnesting = plan_unnesting(input, &mut columns)?;
        let schema = unnesting.schema.clone();
        // The elements of the lists come last, and are always kept.
        is_kept.resize(schema.fields().len(), true);
        Some(Self { columns, is_kept, unnesting: Some(unnesting), schema })
    }
}

impl Aggregation {
    /// Plans the replacement of a partial aggregate. `None` if the shortcut does not apply to it.
    pub fn new(original: &AggregateExec, shortcuts: &Shortcuts) -> Option<Self> {
        let input =
            Pipeline::with_unnest(original.input()).filter(|input| input.hash_keys.is_none())?;
        if input.scan.sharded().is_some() {
            // The batches of a sharded scan have no runs. The workers apply this shortcut.
            return None;
        }
        if input.scan.has_bundles() {
            // This shortcut reads single columns from the table.
            return None;
        }

        let keys = GroupKeys::of(original, &input)?;
        let mut functions = Vec::new();
        for (call, filter) in original.aggr_expr().iter().zip(original.filter_expr()) {
            functions.push(AggregateCall::of(call, filter.as_ref(), &input, &keys.of_runs)?);
        }

        let RowColumns { columns, is_kept, schema, unnesting } =
            RowColumns::new(&input, &keys, &functions)?;

        // Blocks and the ends of runs tell nothing about groups within a run, or about the elements
        // of lists.
        let has_whole_runs = keys.of_rows.is_empty() && unnesting.is_none();
        let by_statistics = has_whole_runs && shortcuts.is_enabled(Shortcut::Statistics);
        let by_ends = has_whole_runs && shortcuts.is_enabled(Shortcut::Ends);
        for function in &mut functions {
            for expr in function.exprs_mut() {
                *expr = substring::with_searches(expr);
            }
            function.bind(&schema, by_statistics, by_ends)?;
        }
        Some(Self {
            input: input.scan.clone(),
            columns,
            unnesting,
            filter: bind_all(input.filter.clone(), &schema)?.pop(),
            is_kept,
            row_keys: bind_all(keys.of_rows, &schema)?,
            functions,
            run_keys: RunKeys::new(keys.of_runs, keys.buckets, &input)?,
            is_row_key: keys.is_row_key,
            schema: original.schema(),
        })
    }

    pub fn is_grouped(&self) -> bool {
        !self.is_row_key.is_empty()
    }

    /// Whether all functions can be computed from the statistics of a block.
    pub fn uses_statistics(&self) -> bool {
        self.filter.is_none()
            && self.unnesting.is_none()
            && self.row_keys.is_empty()
            && self.run_keys.key_members.is_empty()
            && self.functions.iter().all(|function| function.statistic.is_some())
    }

    /// Whether only the first and last rows of each series, or of each instance, matter.
    pub fn needs_only_ends(&self) -> bool {
        !self.functions.is_empty()
            && self.functions.iter().all(|function| function.end.is_some())
            && self.run_keys.buckets.is_empty()
            && !self.uses_statistics()
    }

    /// The ends of each instance of a topic, if it groups by key members and no other rows matter.
    pub fn instance_ends(&self) -> Option<WantedEnds> {
        let has_whole_runs = self.row_keys.is_empty()
            && self.unnesting.is_none()
            && self.run_keys.buckets.is_empty();
        if !has_whole_runs || self.run_keys.key_members.is_empty() {
            return None;
        }
        let mut filters =
            self.functions.iter().flat_map(|function| &function.filter).chain(&self.filter);
        if !filters.all(|filter| self.is_constant_in_instance(filter)) {
            return None;
        }

        // Without functions, as in `SELECT DISTINCT id`, any one row of an instance will do.
        let mut wanted = WantedEnds { first: false, last: self.functions.is_empty(), rows: 1 };
        for function in &self.functions {
            let end = function.end.as_ref()?;
            if end.ignores_nulls && end.columns.is_none() {
                return None;
            }
            wanted.rows = wanted.rows.max(end.rows() as u64);
            wanted.first |= end.side == SeriesEnd::First;
            wanted.last |= end.side == SeriesEnd::Last;
        }
        Some(wanted)
    }

    fn is_constant_in_instance(&self, expr: &Expr) -> bool {
        collect_columns(expr).iter().all(|column| {
            matches!(
                self.input.table.role_at(self.columns[column.index()]),
                ColumnRole::Tag | ColumnRole::Key
            )
        })
    }
}

/// `columns` are those that are repeated for each element. The further columns that the lists are
/// computed from are appended to them.
fn plan_unnesting(input: &Pipeline<'_>, columns: &mut Vec<usize>) -> Option<Unnesting> {
    let table_schema = input.scan.table.scan_schema();
    let repeated = table_schema.project(columns).ok()?;
    // Long strings could fill the memory when they are repeated. DataFusion's operator has a guard
    // for that.
    if !repeated.fields().iter().all(|field| field.data_type().is_primitive()) {
        return None;
    }

    let lists: Vec<Expr> = input.unnested.iter().map(|unnested| unnested.list.clone()).collect();
    let mut list_columns = columns_of(input, &lists);
    list_columns.retain(|column| !columns.contains(column));
    columns.extend(list_columns);

    let elements = input.unnested.iter().map(|unnested| unnested.element.clone());
    let fields: Vec<_> = repeated.fields().iter().cloned().chain(elements).collect();
    Some(Unnesting {
        lists: bind_all(lists, &table_schema.project(columns).ok()?)?,
        repeated_columns: repeated.fields().len(),
        schema: Arc::new(Schema::new(fields)),
    })
}

/// The columns of the table that some expressions refer to, ascending.
fn columns_of<'e>(input: &Pipeline<'_>, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<usize> {
    let columns: Vec<usize> =
        exprs.into_iter().flat_map(|expr| input.table_columns(expr)).collect();
    sorted_union(&columns, &[])
}

fn sorted_union(some: &[usize], others: &[usize]) -> Vec<usize> {
    let mut columns = [some, others].concat();
    columns.sort_unstable();
    columns.dedup();
    columns
}

/// The same expressions on the columns of another schema.
fn bind_all(exprs: impl IntoIterator<Item = Expr>, schema: &Schema) -> Option<Vec<Expr>> {
    exprs.into_iter().map(|expr| reassign_expr_columns(expr, schema).ok()).collect()
}
