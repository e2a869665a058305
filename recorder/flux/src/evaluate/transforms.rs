//! Turns the call of a function such as `filter()` or `mean()` into the transforms that it adds to
//! its input stream. They run later, once data is read.
//!
//! Some of these functions take a callback. It is called only once, here, with a *symbolic*
//! argument that stands for any row, column name or window. What it returns is a formula or a list
//! of steps that describes its effect.

use std::sync::Arc;

use tidewire_influxql::Value;

use super::arguments::{Argument, Arguments};
use super::{Evaluator, Stream, StreamSource, Term, location, unknown_name};
use crate::error::{Failure, Result};
use crate::formula::Formula;
use crate::table::ColumnKind;
use crate::time::{Duration, SECOND, Windows};
use crate::transform::{
    Aggregator, ColumnSelection, MapRecord, NAME_PLACEHOLDER, Pivot, Renames, Selector, Transform,
    WindowAggregate,
};

/// Returns the transforms of a call. Only `top()` and `bottom()` have more than one.
pub(super) fn build(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Vec<Transform>> {
    let transform = match args.function {
        "filter" => {
            if args.text("onEmpty")?.is_some_and(|mode| *mode != *"drop") {
                return Err(args
                    .error("`filter` keeps no empty tables here")
                    .help("leave `onEmpty` out"));
            }
            Transform::Filter(predicate(evaluator, args.require("fn")?)?)
        }
        "map" => map(evaluator, args)?,
        "window" => {
            let create_empty = args.flag("createEmpty")?;
            Transform::Window { windows: windows(evaluator, args)?, create_empty }
        }
        "aggregateWindow" => aggregate_window(evaluator, args)?,

        "count" => Transform::Aggregator(Aggregator::Count, args.column()?),
        "sum" => Transform::Aggregator(Aggregator::Sum, args.column()?),
        "mean" => Transform::Aggregator(Aggregator::Mean, args.column()?),
        "spread" => Transform::Aggregator(Aggregator::Spread, args.column()?),
        "stddev" => {
            let is_sample = args.text("mode")?.as_deref() != Some("population");
            Transform::Aggregator(Aggregator::Stddev { is_sample }, args.column()?)
        }
        "median" => quantile(0.5, args)?,
        "quantile" => {
            let q = args.number("q")?.ok_or_else(|| args.missing("q").help("write q: 0.95"))?;
            quantile(q, args)?
        }

        "first" => Transform::Selector(Selector::First, args.column()?),
        "last" => Transform::Selector(Selector::Last, args.column()?),
        "min" => Transform::Selector(Selector::Min, args.column()?),
        "max" => Transform::Selector(Selector::Max, args.column()?),
        "distinct" => Transform::Distinct(args.column()?),
        "limit" => {
            Transform::Limit { count: row_count(args)?, offset: args.count("offset")?.unwrap_or(0) }
        }
        "tail" => {
            Transform::Tail { count: row_count(args)?, offset: args.count("offset")?.unwrap_or(0) }
        }
        "sort" => Transform::Sort { descending: args.flag("desc")?, columns: args.columns()? },
        "top" | "bottom" => {
            let descending = args.function == "top";
            let sort = Transform::Sort { columns: args.columns()?, descending };
            return Ok(vec![sort, Transform::Limit { count: row_count(args)?, offset: 0 }]);
        }

        "group" => group(args)?,
        "keep" => Transform::Keep(column_selection(evaluator, args)?),
        "drop" => Transform::Drop(column_selection(evaluator, args)?),
        "rename" => Transform::Rename(renames(evaluator, args)?),
        "duplicate" => {
            Transform::Duplicate { column: args.column()?, to: args.required_text("as")? }
        }
        "set" => match (args.text("key")?, args.text("value")?) {
            (Some(column), Some(value)) => Transform::Set { column, value },
            _ => return Err(args.error("`set` needs the arguments `key` and `value`")),
        },
        "keys" => Transform::Keys(args.column()?),
        "pivot" => Transform::Pivot(Pivot {
            row_key: args.texts("rowKey")?.unwrap_or_default(),
            column_key: args.texts("columnKey")?.unwrap_or_default(),
            value_column: args.text_or("valueColumn", "_value")?,
        }),

        "fill" => fill(args)?,
        "derivative" => derivative(args)?,
        "difference" => Transform::Difference {
            non_negative: args.flag("nonNegative")?,
            columns: args.columns()?,
        },
        "cumulativeSum" => Transform::CumulativeSum(args.columns()?),

        "toBool" => convert_values(ColumnKind::Boolean),
        "toFloat" => convert_values(ColumnKind::Double),
        "toInt" => convert_values(ColumnKind::Long),
        "toString" => convert_values(ColumnKind::Text),
        "toTime" => convert_values(ColumnKind::Time),
        "toUInt" => convert_values(ColumnKind::UnsignedLong),
        other => return Err(unknown_name(other, args.position)),
    };
    Ok(vec![transform])
}

fn quantile(q: f64, args: &mut Arguments) -> Result<Transform> {
    if !(0.0..=1.0).contains(&q) {
        return Err(args.error("`q` must be between 0 and 1"));
    }
    // This argument tunes InfluxDB's estimate. It is ignored, since nothing is estimated here.
    args.number("compression")?;

    let is_exact_mean = match args.text("method")?.as_deref() {
        None | Some("estimate_tdigest") => false,
        Some("exact_mean") => true,
        Some("exact_selector") => {
            return Ok(Transform::Selector(Selector::Quantile(q), args.column()?));
        }
        Some(other) => {
            let help = "there are estimate_tdigest, exact_mean and exact_selector";
            return Err(args.error(format!("there is no method `{other}`")).help(help));
        }
    };
    Ok(Transform::Aggregator(Aggregator::Quantile { q, is_exact_mean }, args.column()?))
}

fn row_count(args: &mut Arguments) -> Result<usize> {
    args.count("n")?.ok_or_else(|| args.missing("n").help("write n: 10"))
}

fn group(args: &mut Arguments) -> Result<Transform> {
    let except = match args.text("mode")?.as_deref() {
        None | Some("by") => false,
        Some("except") => true,
        Some(other) => {
            let message = format!("there is no mode `{other}`");
            return Err(args.error(message).help("there are by and except"));
        }
    };
    Ok(Transform::Group { columns: args.texts("columns")?.unwrap_or_default(), except })
}

fn fill(args: &mut Arguments) -> Result<Transform> {
    let column = args.column()?;
    let value = match args.take("value") {
        Some(Argument { term: Term::Value(value), .. }) => Some(value),
        Some(Argument { term, position, .. }) => {
            return Err(Failure::new(position, format!("`value` cannot be {}", term.describe())));
        }
        None => None,
    };
    if value.is_none() && !args.flag("usePrevious")? {
        return Err(args.error("`fill` needs `value` or `usePrevious: true`"));
    }
    Ok(Transform::Fill { column, value })
}

fn derivative(args: &mut Arguments) -> Result<Transform> {
    let unit = args.duration("unit")?.unwrap_or(Duration { months: 0, ns: SECOND });
    if unit.months != 0 || unit.ns <= 0 {
        return Err(args.error("`unit` must be a duration without months"));
    }
    let non_negative = args.flag("nonNegative")?;
    Ok(Transform::Derivative { unit_ns: unit.ns, non_negative, columns: args.columns()? })
}

/// `toFloat()` is a `map()` to `{r with _value: float(v: r._value)}`, and likewise for other types.
fn convert_values(kind: ColumnKind) -> Transform {
    let value = Formula::Convert(kind, Box::new(Formula::Column("_value".into())));
    Transform::Map(MapRecord { keeps_other_columns: true, members: vec![("_value".into(), value)] })
}

/// Reads the arguments that `window()` and `aggregateWindow()` share.
fn windows(evaluator: &Evaluator, args: &mut Arguments) -> Result<Windows> {
    let defaults = [("timeColumn", "_time"), ("startColumn", "_start"), ("stopColumn", "_stop")];
    for (argument, default) in defaults {
        if args.text(argument)?.is_some_and(|name| *name != *default) {
            let message = format!("`{argument}` can only be {default:?} here");
            return Err(args.error(message).help("rename the columns first"));
        }
    }

    // If one of `every` and `period` is missing or zero, it equals the other.
    let zero = Duration::default();
    let mut every = args.duration("every")?.unwrap_or(zero);
    let mut period = args.duration("period")?.unwrap_or(zero);
    if every == zero {
        every = period;
    } else if period == zero {
        period = every;
    }
    let offset = args.duration("offset")?.unwrap_or(zero);
    let zone = match args.take("location") {
        Some(argument) => location::to_zone(&argument.term, argument.position)?,
        None => evaluator.zone.clone(),
    };

    let Some(windows) = Windows::new(every, period, offset) else {
        let message = format!("`{}` needs a positive window length", args.function);
        return Err(args.error(message).help("write every: 5m, or every: 1mo without other units"));
    };
    Ok(windows.in_zone(&zone, evaluator.now))
}

fn aggregate_window(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Transform> {
    let column = Term::Value(Value::Text(args.column()?));
    let callback = args.require("fn")?;
    let position = callback.position;
    let any_window = Term::Stream(Stream::new(StreamSource::Windows));
    let returned = call_back(evaluator, callback, Some(any_window), "column", column)?;
    let Term::Stream(Stream { source: StreamSource::Windows, steps, .. }) = returned else {
        return Err(Failure::new(position, "`fn` must return the tables that it takes")
            .help("write fn: mean, or fn: (tables=<-, column) => tables |> …"));
    };

    Ok(Transform::AggregateWindow(WindowAggregate {
        steps,
        time_source: args.text_or("timeSrc", "_stop")?,
        time_destination: args.text_or("timeDst", "_time")?,
        create_empty: args.boolean("createEmpty")?.unwrap_or(true),
        windows: windows(evaluator, args)?,
    }))
}

/// Turns a callback `(r) => …` into a formula.
pub(super) fn predicate(evaluator: &mut Evaluator, callback: Argument) -> Result<Formula> {
    let position = callback.position;
    call_back(evaluator, callback, None, "r", Term::symbolic_row())?.into_formula(position)
}

fn map(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Transform> {
    // This argument is accepted, but has no effect.
    args.boolean("mergeKey")?;

    let callback = args.require("fn")?;
    let position = callback.position;
    let record = match call_back(evaluator, callback, None, "r", Term::symbolic_row())? {
        Term::Row(members) => MapRecord { keeps_other_columns: true, members: members.to_vec() },
        Term::Record(terms) => {
            let mut members = Vec::new();
            for (name, term) in terms.iter() {
                members.push((name.clone(), term.clone().into_formula(position)?));
            }
            MapRecord { keeps_other_columns: false, members }
        }
        other => {
            let message = format!("`map` expects an object, not {}", other.describe());
            let help = "write fn: (r) => ({r with _value: …})";
            return Err(Failure::new(position, message).help(help));
        }
    };
    Ok(Transform::Map(record))
}

fn column_selection(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<ColumnSelection> {
    match args.texts("columns")? {
        Some(names) => Ok(ColumnSelection::Listed(names)),
        None => name_formula(evaluator, args.require("fn")?).map(ColumnSelection::Matching),
    }
}

fn renames(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Renames> {
    let Some(Argument { term, position, .. }) = args.take("columns") else {
        return name_formula(evaluator, args.require("fn")?).map(Renames::Computed);
    };
    let Term::Record(members) = &term else {
        let message = format!("`columns` must be an object, not {}", term.describe());
        return Err(Failure::new(position, message).help("write columns: {_value: \"flow\"}"));
    };

    let to_pair = |(old_name, term): &(Arc<str>, Term)| match term {
        Term::Value(Value::Text(new_name)) => Ok((old_name.clone(), new_name.clone())),
        other => Err(Failure::new(position, format!("{} is not a name", other.describe()))),
    };
    Ok(Renames::Listed(members.iter().map(to_pair).collect::<Result<_>>()?))
}

/// Turns a callback `(column) => …`, which gets the name of a column, into a formula.
fn name_formula(evaluator: &mut Evaluator, callback: Argument) -> Result<Formula> {
    let position = callback.position;
    let any_name = Term::Formula(Formula::Column(NAME_PLACEHOLDER.into()));
    call_back(evaluator, callback, None, "column", any_name)?.into_formula(position)
}

/// Calls a callback with one named argument, and optionally an input from `|>`.
fn call_back(
    evaluator: &mut Evaluator,
    callback: Argument,
    piped: Option<Term>,
    parameter: &str,
    value: Term,
) -> Result<Term> {
    let Argument { term: function, position, .. } = callback;
    if !matches!(function, Term::Function(..) | Term::Builtin(_)) {
        let message = format!("a function is expected here, not {}", function.describe());
        return Err(Failure::new(position, message));
    }
    let argument = Argument { name: parameter.into(), position, term: value };
    evaluator.call(function, position, piped, vec![argument])
}
