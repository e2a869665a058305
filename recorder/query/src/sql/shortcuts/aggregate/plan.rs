//! What an aggregate over a scan needs of each run and each row.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use tidewire_influxql::calendar::Buckets;

use super::buckets;
use super::function::Function;
use super::unnest::Unnesting;
use crate::source::{Role, WantedEnds};
use crate::sql::ScanExec;
use crate::sql::shortcuts::ends::Side;
use crate::sql::shortcuts::pipeline::{Expr, Pipeline};
use crate::sql::shortcuts::{Shortcut, Shortcuts, substring};

/// The index of `time` in every table.
pub(super) const TIME: usize = 0;

/// What all partitions compute.
pub(super) struct Aggregation {
    pub input: ScanExec,
    /// The columns of the table that are read for each row.
    pub columns: Vec<usize>,
    pub unnesting: Option<Unnesting>,
    /// The filter, the row keys and the functions refer to `columns`, or to the result of `unnesting`.
    pub filter: Option<Expr>,
    /// Whether each column that they refer to is needed after the filter.
    pub is_kept: Vec<bool>,
    pub row_keys: Vec<Expr>,
    pub functions: Vec<Function>,
    pub run_keys: RunKeys,
    /// The kind of each key.
    pub is_row_key: Vec<bool>,
    /// The keys, then the states of the functions.
    pub schema: SchemaRef,
}

/// The keys that are constant within a run and bucket.
pub(super) struct RunKeys {
    /// They refer to `columns`.
    pub exprs: Vec<Expr>,
    /// The columns of the table that are read once for each run.
    pub columns: Vec<usize>,
    /// Those of `columns` that are in the payload.
    pub key_members: Vec<usize>,
    pub schema: SchemaRef,
    /// Those of each key that depends on time. If there are any, the time is the first column that is read for each row.
    pub buckets: Vec<Buckets>,
}

impl RunKeys {
    fn new(keys: Vec<Expr>, buckets: Vec<Buckets>, input: &Pipeline<'_>) -> Option<Self> {
        let table = &input.scan.table;
        let columns = columns_of(input, &keys);
        let is_key_member = |column: &usize| table.role_at(*column) == Role::Key;
        let schema = Arc::new(table.scan_schema().project(&columns).ok()?);
        Some(Self {
            exprs: bound(keys, &schema)?,
            key_members: columns.iter().copied().filter(is_key_member).collect(),
            columns,
            schema,
            buckets,
        })
    }
}

/// The keys of an aggregate by kind. They still refer to the scan's columns.
#[derive(Default)]
struct Keys {
    of_runs: Vec<Expr>,
    buckets: Vec<Buckets>,
    of_rows: Vec<Expr>,
    is_row_key: Vec<bool>,
}

impl Keys {
    fn of(old: &AggregateExec, input: &Pipeline<'_>) -> Option<Self> {
        let mut keys = Self::default();
        for (key, _) in old.group_expr().expr() {
            let key = input.resolve(key)?;
            let buckets = buckets::of(&key, input);
            let is_run_key =
                buckets.is_some() || input.depends_only_on(&key, &[Role::Tag, Role::Key]);
            keys.is_row_key.push(!is_run_key);
            keys.buckets.extend(buckets);
            if is_run_key {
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

impl Aggregation {
    pub fn new(old: &AggregateExec, shortcuts: &Shortcuts) -> Option<Self> {
        let input = Pipeline::with_unnest(old.input()).filter(|input| input.hash.is_none())?;
        if input.scan.sharded().is_some() {
            // Its batches have no runs. The workers apply this shortcut.
            return None;
        }
        if input.scan.has_bundles() {
            // This shortcut reads single columns from the table.
            return None;
        }
        let keys = Keys::of(old, &input)?;
        let mut functions = Vec::new();
        for (call, filter) in old.aggr_expr().iter().zip(old.filter_expr()) {
            functions.push(Function::of(call, filter.as_ref(), &input, &keys.of_runs)?);
        }

        let after_filter = functions.iter().flat_map(Function::exprs).chain(&keys.of_rows);
        let mut kept = columns_of(&input, after_filter);
        if !keys.buckets.is_empty() {
            kept = union(&kept, &[TIME]);
        }
        let mut columns = union(&kept, &columns_of(&input, &input.filter));
        let mut is_kept: Vec<bool> = columns.iter().map(|column| kept.contains(column)).collect();
        let mut schema = Arc::new(input.scan.table.scan_schema().project(&columns).ok()?);
        let mut unnesting = None;
        if !input.unnested.is_empty() {
            schema = unnesting.insert(plan_unnesting(&input, &mut columns)?).schema.clone();
            is_kept.resize(schema.fields().len(), true);
        }

        // Blocks and the ends of runs tell nothing about groups within a run, or about the elements of lists.
        let has_whole_runs = keys.of_rows.is_empty() && unnesting.is_none();
        let by_statistics = has_whole_runs && shortcuts.has(Shortcut::Statistics);
        let by_ends = has_whole_runs && shortcuts.has(Shortcut::Ends);
        for function in &mut functions {
            function.exprs_mut().for_each(|expr| *expr = substring::with_searches(expr));
            function.bind(&schema, by_statistics, by_ends)?;
        }
        Some(Self {
            input: input.scan.clone(),
            columns,
            unnesting,
            filter: bound(input.filter.clone(), &schema)?.pop(),
            is_kept,
            row_keys: bound(keys.of_rows, &schema)?,
            functions,
            run_keys: RunKeys::new(keys.of_runs, keys.buckets, &input)?,
            is_row_key: keys.is_row_key,
            schema: old.schema(),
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
            && self.functions.iter().all(|it| it.statistic.is_some())
    }

    /// Whether only the first and last rows of each series, or of each instance, matter.
    pub fn needs_only_ends(&self) -> bool {
        !self.functions.is_empty()
            && self.functions.iter().all(|it| it.end.is_some())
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
        let mut filters = self.functions.iter().flat_map(|it| &it.filter).chain(&self.filter);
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
            wanted.first |= end.side == Side::First;
            wanted.last |= end.side == Side::Last;
        }
        Some(wanted)
    }

    fn is_constant_in_instance(&self, expr: &Expr) -> bool {
        collect_columns(expr).iter().all(|column| {
            matches!(self.input.table.role_at(self.columns[column.index()]), Role::Tag | Role::Key)
        })
    }
}

/// `columns` are those that are repeated. The other columns of the lists are added to them.
fn plan_unnesting(input: &Pipeline<'_>, columns: &mut Vec<usize>) -> Option<Unnesting> {
    let table_schema = input.scan.table.scan_schema();
    let repeated = table_schema.project(columns).ok()?;
    // Long strings could fill the memory when they are repeated. DataFusion's operator has a guard for that.
    if !repeated.fields().iter().all(|field| field.data_type().is_primitive()) {
        return None;
    }
    let lists: Vec<Expr> = input.unnested.iter().map(|it| it.list.clone()).collect();
    let mut more = columns_of(input, &lists);
    more.retain(|column| !columns.contains(column));
    columns.extend(more);
    let elements = input.unnested.iter().map(|it| it.element.clone());
    let fields: Vec<_> = repeated.fields().iter().cloned().chain(elements).collect();
    Some(Unnesting {
        lists: bound(lists, &table_schema.project(columns).ok()?)?,
        repeated_columns: repeated.fields().len(),
        schema: Arc::new(Schema::new(fields)),
    })
}

/// The columns of the table that some expressions refer to, ascending.
fn columns_of<'e>(input: &Pipeline<'_>, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<usize> {
    let all: Vec<usize> = exprs.into_iter().flat_map(|expr| input.table_columns(expr)).collect();
    union(&all, &[])
}

fn union(some: &[usize], others: &[usize]) -> Vec<usize> {
    let mut all = [some, others].concat();
    all.sort_unstable();
    all.dedup();
    all
}

/// The same expressions on the columns of another schema.
fn bound(exprs: impl IntoIterator<Item = Expr>, schema: &Schema) -> Option<Vec<Expr>> {
    exprs.into_iter().map(|expr| reassign_expr_columns(expr, schema).ok()).collect()
}
