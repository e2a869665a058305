//! The planner: from a `SELECT` to what has to be read and computed. [`plan_select`] has the steps.
//!
//! For `SELECT 2 * max(v), w FROM m WHERE host = 'a'`, the parts of a [`SelectPlan`] are:
//!
//! - the *reads* `v`, `w` and `host`, which the rest of the plan refers to by their index;
//! - the *call* `max(v)`, which needs several rows. Its innermost part is its *leaf*;
//! - the *bare read* `w`, which a column has outside of any call;
//! - a formula for each column. Its inputs are the *slots*: the calls, and then the bare reads.

mod aliases;
mod check;
mod compile;
pub(crate) mod constant;
mod expand;
pub(crate) mod filter;
mod group;
pub(crate) mod input;
mod names;
pub(crate) mod node;
pub(crate) mod times;
mod types;

use jiff::tz::TimeZone;

use crate::error::QueryError;
use crate::formula::Formula;
use crate::run::Options;
use crate::run::window::WindowGrid;
use crate::source::Source;
use crate::statement::{Fill, Order, Origin, Select, Selected};
use crate::value::FieldType;
use constant::{QueryClock, fold_constants};
use filter::Filter;
use input::{ColumnKind, Input};
use node::{CallLeaf, CallNode};
use times::TimeRange;

/// The plan of a `SELECT`.
pub(crate) struct SelectPlan<'s> {
    pub inputs: Vec<Input<'s>>,
    /// Whether an outer query or the caller computes with the rows of the result.
    pub feeds_computation: bool,
    /// All fields and tags that the columns and the filter need.
    pub reads: Vec<ColumnRead>,
    /// The indices into `reads` of those that a column has outside of any call.
    pub bare_reads: Vec<usize>,
    pub leaves: Vec<CallLeaf>,
    pub calls: Vec<CallNode>,
    /// The type of each slot, where it is known.
    pub slot_types: Vec<Option<FieldType>>,
    pub columns: Vec<OutputColumn>,
    /// The name of the time column.
    pub time_name: String,
    /// WHERE without its comparisons of the time.
    pub filter: Filter,
    /// The time range of WHERE. That of an outer query applies as well.
    pub times: TimeRange,
    /// The tags of GROUP BY, ascending.
    pub group_tags: Vec<String>,
    /// The windows of `GROUP BY time(…)`, in this query or in an outer one.
    pub grid: Option<WindowGrid>,
    pub fill: Fill,
    pub descending: bool,
    /// LIMIT and OFFSET count the rows of each series. A limit of 0 is none.
    pub limit: usize,
    pub offset: usize,
    /// SLIMIT and SOFFSET count the series of each measurement. A limit of 0 is none.
    pub slimit: usize,
    pub soffset: usize,
    pub zone: Option<TimeZone>,
}

impl SelectPlan<'_> {
    /// How many rows of a series LIMIT and OFFSET need together, or `usize::MAX` without a limit.
    pub fn rows_needed(&self) -> usize {
        match self.limit {
            0 => usize::MAX,
            limit => limit.saturating_add(self.offset),
        }
    }

    /// The most windows that any leaf needs before the time range.
    pub fn max_lookback(&self) -> usize {
        self.leaves.iter().map(|leaf| leaf.lookback).max().unwrap_or(0)
    }

    /// The type of the values that a leaf reads. An unknown name counts as a float.
    pub fn input_type(&self, leaf: &CallLeaf) -> FieldType {
        self.reads[leaf.read].kind.map_or(FieldType::Float, ColumnKind::field_type)
    }
}

/// A field or a tag to read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ColumnRead {
    pub name: String,
    /// `None` if no input has it.
    pub kind: Option<ColumnKind>,
}

/// A column of the result, after the time.
pub(crate) struct OutputColumn {
    pub name: String,
    pub formula: Formula,
    pub kind: Option<ColumnKind>,
}

/// What a subquery inherits from the outer query.
#[derive(Clone, Copy, Default)]
pub(crate) struct InheritedClauses<'a> {
    pub grid: Option<&'a WindowGrid>,
    /// `None` if there is no outer query.
    pub descending: Option<bool>,
}

/// Resolves the names of a `SELECT`, and rejects it if it is semantically invalid.
pub(crate) fn plan_select<'s>(
    select: &Select,
    source: &'s dyn Source,
    options: &Options,
    outer: InheritedClauses<'_>,
) -> Result<SelectPlan<'s>, QueryError> {
    let clock = QueryClock { now: options.now, zone: select.zone.as_ref() };
    let is_subquery = outer.descending.is_some();

    let (mut times, condition) = times::split_time_range(select.condition.as_ref(), clock)?;
    let mut grouping = group::plan_grouping(&select.group, clock)?;
    let has_own_windows = grouping.grid.is_some();
    if has_own_windows && times.last.is_none() {
        times.last = Some(options.end.unwrap_or(options.now));
    }
    let grid = grouping.grid.take().or_else(|| outer.grid.cloned());
    let descending = is_descending(select.order, outer.descending)?;
    // Empty windows would not be rows for the outer query.
    let fill = if is_subquery && select.fill == Fill::Null { Fill::None } else { select.fill };

    let (selected, time_name) = split_time_column(select, clock);
    let clauses = check::SelectClauses {
        has_windows: grid.is_some(),
        has_own_windows,
        fill: select.fill,
        limit: select.limit,
    };
    check::check_columns(&selected, clauses)?;

    let inherited = InheritedClauses { grid: grid.as_ref(), descending: Some(descending) };
    let inputs = open_inputs(&select.from, source, options, inherited)?;
    let group_tags = grouping.resolve_tags(&inputs);
    let columns = expand::expand_columns(&selected, &inputs, &select.group)?;
    let compiled = compile::compile_columns(&columns, grid.as_ref())?;

    // The filter appends the names that only the condition has.
    let mut reads = compiled.reads;
    let selected_count = reads.len();
    let condition = condition.map(|condition| types::annotate_types(&condition, &inputs));
    let filter = Filter::new(condition.as_ref(), &mut reads);
    let reads = Vec::from_iter(reads);
    if options.strict {
        names::reject_unknown(&reads, selected_count, &group_tags, &inputs)?;
    }

    Ok(SelectPlan {
        inputs,
        feeds_computation: options.computes || is_subquery,
        reads,
        bare_reads: compiled.bare_reads,
        leaves: compiled.leaves,
        calls: compiled.calls,
        slot_types: compiled.slot_types,
        columns: compiled.columns,
        time_name,
        filter,
        times,
        group_tags,
        grid,
        fill,
        descending,
        limit: select.limit,
        offset: select.offset,
        slimit: select.slimit,
        soffset: select.soffset,
        zone: select.zone.clone(),
    })
}

/// Opens the measurements of FROM, and plans its subqueries.
fn open_inputs<'s>(
    from: &[Origin],
    source: &'s dyn Source,
    options: &Options,
    inherited: InheritedClauses<'_>,
) -> Result<Vec<Input<'s>>, QueryError> {
    let mut inputs = Vec::new();
    for origin in from {
        match origin {
            Origin::Measurement(measurement) => {
                inputs.extend(input::open_measurements(source, measurement)?);
            }
            Origin::Select(subquery) => {
                inputs.push(Input::Subquery(Box::new(plan_select(
                    subquery, source, options, inherited,
                )?)));
            }
        }
    }
    Ok(inputs)
}

/// Whether the newest row comes first. A subquery has the order of its outer query.
fn is_descending(order: Option<Order>, outer: Option<bool>) -> Result<bool, QueryError> {
    let wanted = order.map(|order| order == Order::Descending);
    match (wanted, outer) {
        (Some(wanted), Some(outer)) if wanted != outer => Err(QueryError::new(
            "a subquery's ORDER BY differs from that of the outer query",
            "omit it in the subquery: the outer one applies to both",
        )),
        (wanted, outer) => Ok(outer.or(wanted).unwrap_or(false)),
    }
}

/// Returns the columns other than `time` with their constants folded, and the name of the time
/// column. Every result begins with the time, so selecting it can only give it an alias.
fn split_time_column(select: &Select, clock: QueryClock<'_>) -> (Vec<Selected>, String) {
    let mut time_name = "time".to_owned();
    let mut selected = Vec::with_capacity(select.selected.len());
    for column in &select.selected {
        if column.expr.as_name().is_some_and(|name| name.name == "time") {
            if let Some(alias) = &column.alias {
                time_name.clone_from(alias);
            }
        } else {
            let expr = fold_constants(&column.expr, clock);
            selected.push(Selected { expr, alias: column.alias.clone() });
        }
    }
    (selected, time_name)
}
