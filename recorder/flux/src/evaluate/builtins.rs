//! The built-in functions.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::calendar::{Buckets, Length};

use super::arguments::Arguments;
use super::location;
use super::{Bucket, Evaluator, Source, Stream, Term, invalid, schema};
use crate::error::{Failure, Offset, Result};
use crate::formula::{Formula, convert};
use crate::table::Kind;
use crate::time::{Duration, Windows};
use crate::transform::{
    Aggregate, Aggregator, ColumnSelection, MapRecord, Renames, Selector, Step, Transform,
};

const MAX_STEPS: usize = 200;

#[rustfmt::skip]
const BUILTINS: [&str; 52] = [
    "aggregateWindow", "bool", "bottom", "buckets", "contains", "count", "cumulativeSum",
    "derivative", "difference", "distinct", "drop", "duplicate", "fill", "filter", "first",
    "float", "from", "group", "int", "keep", "keys", "last", "limit", "map", "max", "mean",
    "median", "min", "now", "pivot", "quantile", "range", "rename", "set", "sort", "spread",
    "stddev", "string", "sum", "tail", "time", "toBool", "toFloat", "toInt", "toString", "toTime",
    "toUInt", "today", "top", "uint", "window", "yield",
];

/// Looks up a function. Those without a package need no import.
pub(super) fn find(package: &str, name: &str) -> Option<&'static str> {
    match package {
        "" | "influxdata/influxdb" => BUILTINS.into_iter().find(|known| *known == name),
        "influxdata/influxdb/schema" | "influxdata/influxdb/v1" => schema::find(name),
        location::PACKAGE => location::FUNCTIONS.into_iter().find(|known| *known == name),
        _ => None,
    }
}

pub(super) fn call(evaluator: &mut Evaluator, mut of: Arguments) -> Result<Term> {
    let at = of.at;
    let term = match of.name {
        "from" => {
            let name = match of.text("bucket")? {
                Some(name) => name,
                None => of.text("bucketID")?.ok_or_else(|| {
                    Failure::new(at, "`from` needs the argument `bucket`")
                        .help("write from(bucket: \"tidewire\")")
                })?,
            };
            if name.is_empty() {
                return Err(Failure::new(at, "the bucket has no name"));
            }
            let source = Source::Bucket(Bucket { at, name, range: None });
            Term::Stream(Stream { source, steps: Vec::new(), yielded: false })
        }
        "buckets" => {
            Term::Stream(Stream { source: Source::Buckets, steps: Vec::new(), yielded: false })
        }
        "range" => range(evaluator, &mut of)?,
        "yield" => {
            let mut stream = of.tables()?;
            let name = of.text("name")?.unwrap_or_else(|| "_result".into());
            if stream.source == Source::Windows {
                return Err(Failure::new(at, "`yield` is not allowed in aggregateWindow()"));
            }
            evaluator.give(name, stream.clone(), at)?;
            stream.yielded = true;
            Term::Stream(stream)
        }
        "fixed" | "location" => location::call(&mut of)?,
        "now" => Term::Value(Value::Time(evaluator.now)),
        "today" => {
            let day = Length::Nanoseconds(24 * 3600 * 1_000_000_000);
            let days = Buckets::new(day, 0, Some(evaluator.zone.clone()));
            Term::Value(Value::Time(days.around(evaluator.now).0))
        }
        "bool" => converted(&mut of, Kind::Boolean)?,
        "float" => converted(&mut of, Kind::Double)?,
        "int" => converted(&mut of, Kind::Long)?,
        "string" => converted(&mut of, Kind::Text)?,
        "time" => converted(&mut of, Kind::Time)?,
        "uint" => converted(&mut of, Kind::UnsignedLong)?,
        "contains" => contains(&mut of)?,
        name if name.starts_with("schema.") => schema::call(evaluator, &mut of)?,
        _ => {
            let mut stream = of.tables()?;
            for what in steps(evaluator, &mut of)? {
                stream.then(at, what)?;
            }
            Term::Stream(stream)
        }
    };
    of.end()?;
    Ok(term)
}

impl Stream {
    /// Appends a step to the stream.
    pub(super) fn then(&mut self, at: Offset, what: Transform) -> Result<()> {
        if self.steps.len() == MAX_STEPS {
            let message = format!("more than {MAX_STEPS} chained functions");
            return Err(Failure::new(at, message));
        }
        self.steps.push(Arc::new(Step { at, what }));
        self.yielded = false;
        Ok(())
    }
}

fn range(evaluator: &Evaluator, of: &mut Arguments) -> Result<Term> {
    let at = of.at;
    let mut stream = of.tables()?;
    let start = of.time("start", evaluator.now)?;
    let stop = of.time("stop", evaluator.now)?.unwrap_or(evaluator.now);
    let Some(start) = start else {
        let invalid = Failure::new(at, "`range` needs the argument `start`");
        return Err(invalid.help("write range(start: -1h)"));
    };
    if start >= stop {
        return Err(Failure::new(at, "cannot query an empty range")
            .help("`start` must be before `stop`, which is now if it is not given"));
    }
    let filters = stream.steps.iter().all(|step| matches!(step.what, Transform::Filter(_)));
    match &mut stream.source {
        Source::Bucket(bucket) if bucket.range.is_none() && filters => {
            bucket.range = Some((start, stop));
            Ok(Term::Stream(stream))
        }
        _ => Err(Failure::new(at, "`range` is allowed only once, right after from()")
            .help("later on filter by time: |> filter(fn: (r) => r._time >= …)")),
    }
}

/// `float(v: …)` and similar functions.
fn converted(of: &mut Arguments, kind: Kind) -> Result<Term> {
    let (at, value) = of.require("v")?;
    Ok(match value.formula(at)? {
        Formula::Value(value) => Term::Value(convert(value, kind).map_err(invalid(at))?),
        formula => Term::Formula(Formula::Convert(kind, Box::new(formula))),
    })
}

fn contains(of: &mut Arguments) -> Result<Term> {
    let (value_at, value) = of.require("value")?;
    let (at, set) = of.require("set")?;
    let Term::Array(items) = set else {
        return Err(Failure::new(at, format!("`set` must be an array, not {}", set.describe())));
    };
    let value_of = |item: &Term| match item {
        Term::Value(value) => Ok(value.clone()),
        other => Err(Failure::new(at, format!("{} cannot be in `set`", other.describe()))),
    };
    let set: Vec<Value> = items.iter().map(value_of).collect::<Result<_>>()?;
    let formula = Formula::In(Box::new(value.formula(value_at)?), set.into());
    formula.specialize(&|_| None, false).map(Term::from).map_err(invalid(at))
}

/// The steps that a function applies to its input stream.
fn steps(evaluator: &mut Evaluator, of: &mut Arguments) -> Result<Vec<Transform>> {
    Ok(vec![match of.name {
        "filter" => {
            if of.text("onEmpty")?.is_some_and(|mode| *mode != *"drop") {
                return Err(Failure::new(of.at, "`filter` keeps no empty tables here")
                    .help("leave `onEmpty` out"));
            }
            Transform::Filter(evaluator.predicate(of, "fn")?)
        }
        "map" => {
            of.boolean("mergeKey")?;
            Transform::Map(evaluator.changed(of)?)
        }
        "window" => {
            let empty = of.boolean("createEmpty")?.unwrap_or(false);
            Transform::Window { windows: windows(evaluator, of)?, empty }
        }
        "aggregateWindow" => Transform::AggregateWindow(evaluator.aggregate(of)?),
        "count" => Transform::Aggregator(Aggregator::Count, of.column()?),
        "sum" => Transform::Aggregator(Aggregator::Sum, of.column()?),
        "mean" => Transform::Aggregator(Aggregator::Mean, of.column()?),
        "spread" => Transform::Aggregator(Aggregator::Spread, of.column()?),
        "stddev" => {
            let sample = of.text("mode")?.is_none_or(|mode| *mode != *"population");
            Transform::Aggregator(Aggregator::Stddev { sample }, of.column()?)
        }
        "median" | "quantile" => {
            let q = if of.name == "median" { Some(0.5) } else { of.number("q")? };
            let q = q.ok_or_else(|| {
                Failure::new(of.at, "`quantile` needs the argument `q`").help("write q: 0.95")
            })?;
            if !(0.0..=1.0).contains(&q) {
                return Err(Failure::new(of.at, "`q` must be between 0 and 1"));
            }
            of.number("compression")?;
            match of.text("method")?.as_deref() {
                None | Some("estimate_tdigest") => {
                    Transform::Aggregator(Aggregator::Quantile { q, exact: false }, of.column()?)
                }
                Some("exact_mean") => {
                    Transform::Aggregator(Aggregator::Quantile { q, exact: true }, of.column()?)
                }
                Some("exact_selector") => Transform::Selector(Selector::Quantile(q), of.column()?),
                Some(other) => {
                    return Err(Failure::new(of.at, format!("there is no method `{other}`"))
                        .help("there are estimate_tdigest, exact_mean and exact_selector"));
                }
            }
        }
        "first" => Transform::Selector(Selector::First, of.column()?),
        "last" => Transform::Selector(Selector::Last, of.column()?),
        "min" => Transform::Selector(Selector::Min, of.column()?),
        "max" => Transform::Selector(Selector::Max, of.column()?),
        "distinct" => Transform::Distinct(of.column()?),
        "limit" => Transform::Limit { count: rows(of)?, offset: of.count("offset")?.unwrap_or(0) },
        "tail" => Transform::Tail { count: rows(of)?, offset: of.count("offset")?.unwrap_or(0) },
        "sort" => {
            let descending = of.boolean("desc")?.unwrap_or(false);
            Transform::Sort { columns: columns(of)?, descending }
        }
        "top" | "bottom" => {
            let descending = of.name == "top";
            let sort = Transform::Sort { columns: columns(of)?, descending };
            return Ok(vec![sort, Transform::Limit { count: rows(of)?, offset: 0 }]);
        }
        "group" => {
            let except = match of.text("mode")?.as_deref() {
                None | Some("by") => false,
                Some("except") => true,
                Some(other) => {
                    return Err(Failure::new(of.at, format!("there is no mode `{other}`"))
                        .help("there are by and except"));
                }
            };
            Transform::Group { columns: of.texts("columns")?.unwrap_or_default(), except }
        }
        "keep" => Transform::Keep(evaluator.names(of)?),
        "drop" => Transform::Drop(evaluator.names(of)?),
        "rename" => Transform::Rename(evaluator.renamed(of)?),
        "duplicate" => {
            let column = of.column()?;
            let to = of
                .text("as")?
                .ok_or_else(|| Failure::new(of.at, "`duplicate` needs the argument `as`"))?;
            Transform::Duplicate { column, to }
        }
        "set" => {
            let (Some(column), Some(value)) = (of.text("key")?, of.text("value")?) else {
                let message = "`set` needs the arguments `key` and `value`";
                return Err(Failure::new(of.at, message));
            };
            Transform::Set { column, value }
        }
        "keys" => Transform::Keys(of.column()?),
        "pivot" => Transform::Pivot {
            rows: of.texts("rowKey")?.unwrap_or_default(),
            columns: of.texts("columnKey")?.unwrap_or_default(),
            value: of.text("valueColumn")?.unwrap_or_else(|| "_value".into()),
        },
        "fill" => {
            let column = of.column()?;
            let value = match of.take("value") {
                Some((_, Term::Value(value))) => Some(value),
                Some((at, other)) => {
                    let message = format!("`value` cannot be {}", other.describe());
                    return Err(Failure::new(at, message));
                }
                None => None,
            };
            if value.is_none() && of.boolean("usePrevious")? != Some(true) {
                return Err(Failure::new(of.at, "`fill` needs `value` or `usePrevious: true`"));
            }
            Transform::Fill { column, value }
        }
        "derivative" => {
            let second = Duration { months: 0, ns: 1_000_000_000 };
            let unit = of.duration("unit")?.unwrap_or(second);
            if unit.months != 0 || unit.ns <= 0 {
                return Err(Failure::new(of.at, "`unit` must be a duration without months"));
            }
            let positive = of.boolean("nonNegative")?.unwrap_or(false);
            Transform::Derivative { unit: unit.ns, positive, columns: columns(of)? }
        }
        "difference" => {
            let positive = of.boolean("nonNegative")?.unwrap_or(false);
            Transform::Difference { positive, columns: columns(of)? }
        }
        "cumulativeSum" => Transform::CumulativeSum(columns(of)?),
        "toBool" => to(Kind::Boolean),
        "toFloat" => to(Kind::Double),
        "toInt" => to(Kind::Long),
        "toString" => to(Kind::Text),
        "toTime" => to(Kind::Time),
        "toUInt" => to(Kind::UnsignedLong),
        other => return Err(super::unknown(other, of.at)),
    }])
}

/// `{r with _value: float(v: r._value)}` and similar records.
fn to(kind: Kind) -> Transform {
    let value = Formula::Convert(kind, Box::new(Formula::Column("_value".into())));
    Transform::Map(MapRecord { with: true, members: vec![("_value".into(), value)] })
}

fn rows(of: &mut Arguments) -> Result<usize> {
    let missing = format!("`{}` needs the argument `n`", of.name);
    of.count("n")?.ok_or_else(|| Failure::new(of.at, missing).help("write n: 10"))
}

fn columns(of: &mut Arguments) -> Result<Vec<Arc<str>>> {
    Ok(of.texts("columns")?.unwrap_or_else(|| vec!["_value".into()]))
}

fn windows(evaluator: &Evaluator, of: &mut Arguments) -> Result<Windows> {
    for (argument, usual) in
        [("timeColumn", "_time"), ("startColumn", "_start"), ("stopColumn", "_stop")]
    {
        if of.text(argument)?.is_some_and(|name| *name != *usual) {
            let message = format!("`{argument}` can only be {usual:?} here");
            return Err(Failure::new(of.at, message).help("rename the columns first"));
        }
    }
    let every = of.duration("every")?.unwrap_or_default();
    let period = of.duration("period")?.filter(|period| *period != Duration::default());
    let every = if every == Duration::default() { period.unwrap_or_default() } else { every };
    let offset = of.duration("offset")?.unwrap_or_default();
    let zone = of.take("location").map(|(at, term)| location::zone(&term, at)).transpose()?;
    let windows = Windows::new(every, period.unwrap_or(every), offset);
    windows
        .map(|it| it.in_zone(zone.as_ref().unwrap_or(&evaluator.zone), evaluator.now))
        .ok_or_else(|| {
            Failure::new(of.at, format!("`{}` needs a positive window length", of.name))
                .help("write every: 5m, or every: 1mo without other units")
        })
}

impl Evaluator {
    /// Calls a function that is an argument.
    fn parse_extern(
        &mut self,
        (at, function): (Offset, Term),
        piped: Option<Term>,
        name: &str,
        value: Term,
    ) -> Result<(Offset, Term)> {
        if !matches!(function, Term::Function(..) | Term::Builtin(_)) {
            let message = format!("a function is expected here, not {}", function.describe());
            return Err(Failure::new(at, message));
        }
        Ok((at, self.call(function, at, piped, vec![(name.into(), at, value)])?))
    }

    /// Evaluates a predicate function to a formula.
    pub(super) fn predicate(&mut self, of: &mut Arguments, name: &str) -> Result<Formula> {
        let (at, term) = self.parse_extern(of.require(name)?, None, "r", Term::Row([].into()))?;
        term.formula(at)
    }

    /// Evaluates the function of `map()` to a record of formulas.
    fn changed(&mut self, of: &mut Arguments) -> Result<MapRecord> {
        let (at, made) = self.parse_extern(of.require("fn")?, None, "r", Term::Row([].into()))?;
        match made {
            Term::Row(members) => Ok(MapRecord { with: true, members: members.to_vec() }),
            Term::Record(members) => {
                let member =
                    |(name, term): &(Arc<str>, Term)| Ok((name.clone(), term.clone().formula(at)?));
                let members = members.iter().map(member).collect::<Result<_>>()?;
                Ok(MapRecord { with: false, members })
            }
            other => {
                let message = format!("`map` expects an object, not {}", other.describe());
                Err(Failure::new(at, message).help("write fn: (r) => ({r with _value: …})"))
            }
        }
    }

    fn names(&mut self, of: &mut Arguments) -> Result<ColumnSelection> {
        if let Some(names) = of.texts("columns")? {
            return Ok(ColumnSelection::Listed(names));
        }
        let column = Term::Formula(Formula::Column("column".into()));
        let (at, such) = self.parse_extern(of.require("fn")?, None, "column", column)?;
        Ok(ColumnSelection::Matching(such.formula(at)?))
    }

    fn renamed(&mut self, of: &mut Arguments) -> Result<Renames> {
        if let Some((at, columns)) = of.take("columns") {
            let Term::Record(members) = &columns else {
                let invalid = format!("`columns` must be an object, not {}", columns.describe());
                return Err(Failure::new(at, invalid).help("write columns: {_value: \"flow\"}"));
            };
            let member = |(name, term): &(Arc<str>, Term)| match term {
                Term::Value(Value::Text(to)) => Ok((name.clone(), to.clone())),
                other => Err(Failure::new(at, format!("{} is not a name", other.describe()))),
            };
            return Ok(Renames::Listed(members.iter().map(member).collect::<Result<_>>()?));
        }
        let column = Term::Formula(Formula::Column("column".into()));
        let (at, name) = self.parse_extern(of.require("fn")?, None, "column", column)?;
        Ok(Renames::By(name.formula(at)?))
    }

    fn aggregate(&mut self, of: &mut Arguments) -> Result<Aggregate> {
        let column = Term::Value(Value::Text(of.column()?));
        let source = Stream { source: Source::Windows, steps: Vec::new(), yielded: false };
        let function = of.require("fn")?;
        let (at, given) =
            self.parse_extern(function, Some(Term::Stream(source)), "column", column)?;
        let steps = match given {
            Term::Stream(Stream { source: Source::Windows, steps, .. }) => steps,
            _ => {
                return Err(Failure::new(at, "`fn` must return the tables that it takes")
                    .help("write fn: mean, or fn: (tables=<-, column) => tables |> …"));
            }
        };
        let from = of.text("timeSrc")?.unwrap_or_else(|| "_stop".into());
        let to = of.text("timeDst")?.unwrap_or_else(|| "_time".into());
        let empty = of.boolean("createEmpty")?.unwrap_or(true);
        Ok(Aggregate { windows: windows(self, of)?, steps, from, to, empty })
    }
}
