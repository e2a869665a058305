//! The planner: from a `SELECT` to what has to be read and computed.

pub(crate) mod constant;
pub(crate) mod expand;
pub(crate) mod input;
pub(crate) mod node;
pub(crate) mod times;

mod check;
pub(crate) mod compile;
mod group;
mod names;

use jiff::tz::TimeZone;

use crate::error::QueryError;
use crate::formula::Formula;
use crate::run::Options;
use crate::run::filter::Filter;
use crate::run::window::Grid;
use crate::source::Source;
use crate::statement::{Fill, Order, Origin, Select, Selected};
use crate::value::FieldType;
use constant::{Clock, fold};
use input::{Input, Kind};
use node::{Leaf, Node};
use times::TimeRange;

/// The plan of a `SELECT`.
pub(crate) struct Query<'s> {
    pub inputs: Vec<Input<'s>>,
    /// Whether another query or the caller computes with its rows.
    pub is_input: bool,
    /// All fields and tags it needs.
    pub reads: Vec<Read>,
    /// Those that appear in a column outside of functions, as indices into `reads`.
    pub direct: Vec<usize>,
    pub leaves: Vec<Leaf>,
    pub calls: Vec<Node>,
    /// The types of the values that formulas use: those of the calls, then the direct ones.
    pub kinds: Vec<Option<FieldType>>,
    pub columns: Vec<Column>,
    /// The name of the time column.
    pub time_name: String,
    pub filter: Filter,
    /// Its own range; that of the outer query applies as well.
    pub times: TimeRange,
    /// The tags of GROUP BY, ascending.
    pub by: Vec<String>,
    pub grid: Option<Grid>,
    pub fill: Fill,
    pub descending: bool,
    pub limit: usize,
    pub offset: usize,
    pub slimit: usize,
    pub soffset: usize,
    pub zone: Option<TimeZone>,
}

/// A field or a tag to read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Read {
    pub name: String,
    /// `None` if no input has it.
    pub kind: Option<Kind>,
}

/// A column of the result, after the time.
pub(crate) struct Column {
    pub name: String,
    pub formula: Formula,
    pub kind: Option<Kind>,
}

/// What a subquery inherits from the outer query.
#[derive(Clone, Copy, Default)]
pub(crate) struct Outer<'a> {
    pub grid: Option<&'a Grid>,
    /// `None` if there is no outer query.
    pub descending: Option<bool>,
}

/// Resolves the names of a `SELECT`, and rejects it if it is semantically invalid.
pub(crate) fn plan<'s>(
    select: &Select,
    source: &'s dyn Source,
    options: &Options,
    outer: Outer<'_>,
) -> Result<Query<'s>, QueryError> {
    let clock = Clock { now: options.now, zone: select.zone.as_ref() };
    let (mut times, condition) = times::split(select.condition.as_ref(), clock)?;
    let mut grouping = group::read(&select.group, clock)?;
    if grouping.grid.is_some() && times.last.is_none() {
        times.last = Some(options.end.unwrap_or(options.now));
    }
    let descending = direction(select.order, outer.descending)?;
    let mut fill = select.fill;
    if outer.descending.is_some() && fill == Fill::Null {
        // Empty windows would not be rows for the outer query.
        fill = Fill::None;
    }

    let (selected, time_name) = without_time(select, clock);
    let own_windows = grouping.grid.is_some();
    let grid = grouping.grid.take().or_else(|| outer.grid.cloned());
    let setting = check::Context {
        windows: grid.is_some(),
        inherited: !own_windows,
        fill: select.fill,
        limit: select.limit,
    };
    check::columns(&selected, setting)?;

    let mut inputs = Vec::new();
    for from in &select.from {
        match from {
            Origin::Measurement(measurement) => {
                inputs.extend(input::open(source, measurement)?);
            }
            Origin::Select(inner) => {
                let around = Outer { grid: grid.as_ref(), descending: Some(descending) };
                inputs.push(Input::Query(Box::new(plan(inner, source, options, around)?)));
            }
        }
    }

    let by = grouping.tags(&inputs);
    let columns = expand::columns(&selected, &inputs, &select.group)?;
    let compiled = compile::columns(&columns, grid.as_ref())?;
    let mut reads = compiled.reads;
    let shown = reads.len();
    let condition = condition.map(|condition| expand::typed(&condition, &inputs));
    let filter = Filter::new(condition.as_ref(), &mut reads);
    let reads = Vec::from_iter(reads);
    if options.strict {
        names::check(&reads, shown, &by, &inputs)?;
    }
    Ok(Query {
        inputs,
        is_input: options.computes || outer.descending.is_some(),
        reads,
        direct: compiled.direct,
        leaves: compiled.leaves,
        calls: compiled.calls,
        kinds: compiled.kinds,
        columns: compiled.columns,
        time_name,
        filter,
        times,
        by,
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

fn direction(order: Option<Order>, outer: Option<bool>) -> Result<bool, QueryError> {
    let wanted = order.map(|order| order == Order::Descending);
    match (wanted, outer) {
        (Some(wanted), Some(outer)) if wanted != outer => Err(QueryError::new(
            "a subquery's ORDER BY differs from that of the outer query",
            "omit it in the subquery: the outer one applies to both",
        )),
        (wanted, outer) => Ok(outer.or(wanted).unwrap_or(false)),
    }
}

/// The columns except `time`, which always comes first, and the name of that.
fn without_time(select: &Select, clock: Clock<'_>) -> (Vec<Selected>, String) {
    let mut time_name = "time".to_owned();
    let mut selected = Vec::with_capacity(select.selected.len());
    for column in &select.selected {
        if column.expr.as_name().is_some_and(|name| name.name == "time") {
            if let Some(alias) = &column.alias {
                time_name.clone_from(alias);
            }
        } else {
            let expr = fold(&column.expr, clock);
            selected.push(Selected { expr, alias: column.alias.clone() });
        }
    }
    (selected, time_name)
}
