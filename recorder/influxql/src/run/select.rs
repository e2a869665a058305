//! Executes the plan of a `SELECT`.
//!
//! Subqueries run first, and their results become tables in memory. The series of all tables are
//! then grouped by measurement and by the tags of `GROUP BY`, and each group that has rows becomes
//! one series of the result.

use tidewire_memory::Share;

use crate::error::QueryError;
use crate::plan::SelectPlan;
use crate::plan::input::Input;
use crate::plan::times::TimeRange;
use crate::result::Series;
use crate::run::bind::BoundTable;
use crate::run::calls::{CallEvaluator, with_lookback};
use crate::run::group::{Grouping, OpenTable, SeriesGroup};
use crate::run::raw::{MemoryLimits, read_raw_rows};
use crate::run::rows::{join_by_time, memory_bytes};
use crate::run::series::has_rows;
use crate::run::subquery::SubqueryTable;
use crate::value::Value;

/// What the series of a result may take beside their values, which have a limit of their own.
const SERIES_MEMORY: Share = Share::one_in(8);

/// What a series takes without its tags, and what each tag adds beside its text. Most of it is small
/// allocations.
const BYTES_PER_SERIES: usize = 400;
const BYTES_PER_TAG: usize = 100;

/// What the caller imposes on a query, or an outer query on its subquery.
pub(super) struct OuterConstraints<'a> {
    pub times: TimeRange,
    /// The query groups by these tags as well as by its own.
    pub group_tags: &'a [String],
    pub max_rows: usize,
    pub max_bytes: usize,
}

/// The series of a result. Each row begins with its time.
pub(super) fn run_select(
    plan: &SelectPlan<'_>,
    outer: &OuterConstraints<'_>,
) -> Result<Vec<Series>, QueryError> {
    let times = plan.times.intersection(outer.times);
    if selects_only_unknown_names(plan) || times.range().is_empty() {
        return Ok(Vec::new());
    }
    let group_tags = &sorted_union(&plan.group_tags, outer.group_tags);

    // A transformation such as `derivative()` also reads windows before the range.
    let scanned_times = with_lookback(plan, times, plan.max_lookback());
    for input in &plan.inputs {
        if let Input::Table { table, .. } = input {
            table.prepare(&scanned_times.range()).map_err(QueryError::Read)?;
        }
    }
    let subqueries =
        run_subqueries(plan, &OuterConstraints { times: scanned_times, group_tags, ..*outer })?;
    let tables = bind_tables(plan, &subqueries);

    let builder = ResultBuilder {
        plan,
        tables: &tables,
        constraints: OuterConstraints { times, group_tags, ..*outer },
        used_rows: 0,
        used_bytes: 0,
        series_bytes: 0,
    };
    builder.build()
}

fn selects_only_unknown_names(plan: &SelectPlan<'_>) -> bool {
    plan.calls.is_empty() && plan.bare_reads.iter().all(|read| plan.reads[*read].kind.is_none())
}

fn sorted_union(a: &[String], b: &[String]) -> Vec<String> {
    let mut tags = [a, b].concat();
    tags.sort_unstable();
    tags.dedup();
    tags
}

/// The results of the subqueries, as a name and a table for each measurement in them.
fn run_subqueries(
    plan: &SelectPlan<'_>,
    constraints: &OuterConstraints<'_>,
) -> Result<Vec<(String, SubqueryTable)>, QueryError> {
    let mut tables = Vec::new();
    for input in &plan.inputs {
        let Input::Subquery(subquery) = input else { continue };
        let mut remaining = run_select(subquery, constraints)?;
        let tags = sorted_union(&subquery.group_tags, constraints.group_tags);

        // The series of one measurement are adjacent.
        while let Some(name) = remaining.first().and_then(|series| series.name.clone()) {
            let count =
                remaining.iter().take_while(|series| series.name.as_ref() == Some(&name)).count();
            let series = remaining.drain(..count).collect();
            tables.push((name, SubqueryTable::new(subquery, &tags, series)));
        }
    }
    Ok(tables)
}

fn bind_tables<'a>(
    plan: &'a SelectPlan<'_>,
    subqueries: &'a [(String, SubqueryTable)],
) -> Vec<OpenTable<'a>> {
    let mut tables = Vec::new();
    for input in &plan.inputs {
        if let Input::Table { name, table } = input {
            let bound = BoundTable::stored(&**table, &plan.reads);
            tables.push(OpenTable { name: name.clone(), bound });
        }
    }
    for (name, table) in subqueries {
        let bound = BoundTable::subquery(table, &plan.reads);
        tables.push(OpenTable { name: name.clone(), bound });
    }
    tables
}

/// Computes the groups one by one, within the limits on rows and bytes.
struct ResultBuilder<'a> {
    plan: &'a SelectPlan<'a>,
    tables: &'a [OpenTable<'a>],
    /// These include the plan's own time range and tags.
    constraints: OuterConstraints<'a>,
    used_rows: usize,
    used_bytes: usize,
    series_bytes: usize,
}

impl ResultBuilder<'_> {
    fn build(mut self) -> Result<Vec<Series>, QueryError> {
        let plan = self.plan;
        let mut result = Vec::new();
        // SLIMIT and SOFFSET count the groups of each measurement that have rows in the time range,
        // even if none of these is selected.
        let counts_groups = plan.slimit > 0 || plan.soffset > 0;
        let mut measurement = String::new();
        let mut group_count = 0;
        let grouping = Grouping::new(self.tables, &plan.filter, self.constraints.group_tags);
        for group in grouping.groups() {
            if measurement != group.measurement {
                measurement.clone_from(&group.measurement);
                group_count = 0;
            }
            if plan.slimit > 0 && group_count >= plan.soffset.saturating_add(plan.slimit) {
                continue;
            }

            let cells = self.compute_rows(&group)?;
            if counts_groups && (!cells.is_empty() || self.has_any_rows(&group)?) {
                group_count += 1;
                if group_count <= plan.soffset {
                    continue;
                }
            }
            if !cells.is_empty() {
                self.charge(&cells)?;
                self.charge_series(&group)?;
                result.push(self.series_of(group, cells));
            }
        }

        if plan.descending {
            result.reverse();
        }
        Ok(result)
    }

    /// The rows of a group, concatenated.
    fn compute_rows(&self, group: &SeriesGroup) -> Result<Vec<Value>, QueryError> {
        let Self { plan, tables, .. } = *self;
        let OuterConstraints { times, max_rows, max_bytes, .. } = self.constraints;
        let remaining =
            MemoryLimits { rows: max_rows - self.used_rows, bytes: max_bytes - self.used_bytes };
        if plan.calls.is_empty() {
            return read_raw_rows(plan, tables, group, times.range(), remaining);
        }

        // Wide rows reach the limit on bytes before that on rows, and the error has to say so.
        let row_bytes = plan.columns.len().max(1) * size_of::<Value>();
        let fitting_rows = remaining.bytes / row_bytes;
        let max_rows = remaining.rows.min(fitting_rows);
        let evaluator = CallEvaluator { plan, tables, group, times, max_rows };
        match evaluator.evaluate() {
            Ok(calls) => Ok(join_by_time(plan, calls)),
            Err(QueryError::TooLarge { .. }) if fitting_rows < remaining.rows => {
                Err(QueryError::TooLong { most: max_bytes })
            }
            Err(error) => Err(error),
        }
    }

    /// Whether a group has rows in the time range, whatever their fields.
    fn has_any_rows(&self, group: &SeriesGroup) -> Result<bool, QueryError> {
        for member in &group.members {
            let table = self.tables[member.table].bound.table;
            for series in &member.series {
                if has_rows(table, *series, self.constraints.times)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Counts the rows of one more series against the limits.
    fn charge(&mut self, cells: &[Value]) -> Result<(), QueryError> {
        let columns = &self.plan.columns;
        let width_with_time = columns.len() + 1;
        self.used_rows += cells.len() / width_with_time;
        if self.used_rows > self.constraints.max_rows {
            return Err(QueryError::TooLarge { most: self.constraints.max_rows });
        }

        // Each series has the names of all columns, which take more memory than a row of values.
        let header_bytes: usize =
            columns.iter().map(|column| size_of::<String>() + column.name.len()).sum();
        self.used_bytes += memory_bytes(cells) + header_bytes;
        if self.used_bytes > self.constraints.max_bytes {
            return Err(QueryError::TooLong { most: self.constraints.max_bytes });
        }
        Ok(())
    }

    fn charge_series(&mut self, group: &SeriesGroup) -> Result<(), QueryError> {
        let tag_bytes: usize =
            group.tag_values.iter().map(|value| BYTES_PER_TAG + value.len()).sum();
        self.series_bytes += BYTES_PER_SERIES + tag_bytes;
        if self.series_bytes > SERIES_MEMORY.bytes() {
            return Err(QueryError::new(
                "the result would have more series than fit into the memory limit",
                "group by fewer tags, or add SLIMIT",
            ));
        }
        Ok(())
    }

    fn series_of(&self, group: SeriesGroup, values: Vec<Value>) -> Series {
        let names = self.plan.columns.iter().map(|column| column.name.clone());
        Series {
            name: Some(group.measurement),
            tags: self.constraints.group_tags.iter().cloned().zip(group.tag_values).collect(),
            columns: std::iter::once(self.plan.time_name.clone()).chain(names).collect(),
            values,
        }
    }
}
