//! Reads series with `SELECT`, as raw rows or aggregated.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::result::{QueryResult, Series};
use tidewire_influxql::statement::{
    Expr, Fill, Literal, Name, Op, Origin, Select, Selected, Statement, Type,
};

use super::condition::{is_tag, join};
use super::fields::{Field, FieldSet};
use super::{ReadSpec, Reader};
use crate::error::{Failure, Offset, Result};
use crate::table::{Cells, Column, Kind, Table};
use crate::transform::{Aggregate, Aggregator, Selector, Transform, filter};

/// An aggregate or selector, of all values or of each window.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reducer {
    Aggregator(Aggregator),
    Selector(Selector),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ReadMode {
    Rows,
    One(Reducer),
    Windows { of: Reducer, every: i64, offset: i64, times: Times, empty: bool },
}

/// Which bound of a window becomes its time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Times {
    Start,
    Stop,
}

impl Reducer {
    /// The reducer for a step, if InfluxQL has an equivalent.
    fn step(what: &Transform) -> Option<Self> {
        let (of, column) = match what {
            Transform::Aggregator(fold, column) => (Self::Aggregator(*fold), column),
            Transform::Selector(pick, column) => (Self::Selector(*pick), column),
            _ => return None,
        };
        (**column == *"_value" && of.function().is_some()).then_some(of)
    }

    fn function(self) -> Option<&'static str> {
        match self {
            // In InfluxQL a single value has no deviation.
            Self::Aggregator(Aggregator::Stddev { .. }) => None,
            Self::Aggregator(Aggregator::Quantile { q, .. }) => (q == 0.5).then_some("median"),
            Self::Aggregator(fold) => Some(fold.name()),
            Self::Selector(Selector::Quantile(_)) => None,
            Self::Selector(pick) => Some(pick.name()),
        }
    }

    /// The type of the result; `None` if the input type is not supported.
    fn kind(self, of: Kind) -> Option<Kind> {
        match self {
            Self::Aggregator(fold) => fold.kind(of),
            Self::Selector(pick) => pick.takes(of).then_some(of),
        }
    }

    fn refuse(self, of: Kind, at: Offset) -> Failure {
        match self {
            Self::Aggregator(fold) => fold.refuse("_value", of, at),
            Self::Selector(pick) => pick.refuse("_value", of, at),
        }
    }

    /// InfluxDB pushes these down to its storage, which changes the order of the columns.
    fn is_stored(self) -> bool {
        match self {
            Self::Aggregator(fold) => {
                matches!(fold, Aggregator::Count | Aggregator::Sum | Aggregator::Mean)
            }
            Self::Selector(_) => true,
        }
    }
}

impl ReadMode {
    /// How to push down a step; `None` if it needs the rows.
    pub fn step(what: &Transform) -> Option<Self> {
        match what {
            Transform::AggregateWindow(aggregate) => Self::windows(aggregate),
            what => Reducer::step(what).map(Self::One),
        }
    }

    fn windows(aggregate: &Aggregate) -> Option<Self> {
        let [step] = &aggregate.steps[..] else { return None };
        let (every, offset) = aggregate.windows.plain()?;
        let times = match &*aggregate.from {
            "_start" => Times::Start,
            "_stop" => Times::Stop,
            _ => return None,
        };
        let of = Reducer::step(&step.what)?;
        let empty = aggregate.empty;
        (*aggregate.to == *"_time").then_some(Self::Windows { of, every, offset, times, empty })
    }

    /// Whether it is not a selector, whose other columns would be missing.
    pub fn is_fold(self) -> bool {
        matches!(self.of(), Some(Reducer::Aggregator(_)))
    }

    fn of(self) -> Option<Reducer> {
        match self {
            Self::Rows => None,
            Self::One(of) | Self::Windows { of, .. } => Some(of),
        }
    }
}

impl ReadSpec<'_> {
    /// The conditions for its time range.
    pub(super) fn times(&self) -> [Expr; 2] {
        let time = |op, ns| {
            let name = Expr::Name(Name { name: "time".to_owned(), kind: None });
            Expr::Binary(op, Box::new(name), Box::new(Expr::Literal(Literal::Time(ns))))
        };
        [time(Op::GreaterEqual, self.range.0), time(Op::Less, self.range.1)]
    }
}

impl Reader<'_, '_> {
    /// A table for each field of each series, in InfluxDB's order.
    pub(super) fn select(
        &mut self,
        spec: &ReadSpec<'_>,
        chosen: &[FieldSet],
        mode: ReadMode,
        at: Offset,
    ) -> Result<Vec<Table>> {
        let mut tables = Vec::new();
        for chosen in chosen.chunk_by(|a, b| a.measurement == b.measurement) {
            let mut found = Vec::new();
            for chosen in chosen {
                let mut rows = self.fields_of(spec, chosen, mode, at)?;
                for (at, formula) in &chosen.rest {
                    rows = filter(rows, formula, *at)?;
                }
                found.extend(rows);
            }
            found.sort_by_cached_key(series);
            tables.extend(found);
            self.limits.check(&tables)?;
        }
        Ok(tables)
    }

    /// The tables for some fields of one measurement.
    fn fields_of(
        &mut self,
        spec: &ReadSpec<'_>,
        chosen: &FieldSet,
        mode: ReadMode,
        at: Offset,
    ) -> Result<Vec<Table>> {
        let Some(of) = mode.of() else {
            return self.statement(spec, chosen, &chosen.fields, mode);
        };
        let takes = |field: &&Field| of.kind(field.1).is_some();
        let (fields, others): (Vec<_>, Vec<_>) = chosen.fields.iter().partition(takes);
        let others: Vec<Field> = others.into_iter().cloned().collect();
        if let Some((_, kind)) = others.first() {
            // Unsupported fields are an error only if they have rows.
            let count = ReadMode::One(Reducer::Aggregator(Aggregator::Count));
            if !self.statement(spec, chosen, &others, count)?.is_empty() {
                return Err(of.refuse(*kind, at));
            }
        }
        let fields: Vec<Field> = fields.into_iter().cloned().collect();
        let mut tables = Vec::new();
        // Beside other functions a selector loses its own timestamp.
        let at_once = match mode {
            ReadMode::One(Reducer::Selector(_)) => 1,
            _ => fields.len().max(1),
        };
        for fields in fields.chunks(at_once) {
            tables.extend(self.statement(spec, chosen, fields, mode)?);
        }
        Ok(tables)
    }

    fn statement(
        &mut self,
        spec: &ReadSpec<'_>,
        chosen: &FieldSet,
        fields: &[Field],
        mode: ReadMode,
    ) -> Result<Vec<Table>> {
        if fields.is_empty() {
            return Ok(Vec::new());
        }
        let select = select(spec, chosen, fields, mode);
        let result = self.ask(spec, &Statement::Select(Box::new(select)))?;
        Ok(tables(spec, &chosen.measurement, result, fields, mode))
    }
}

fn select(spec: &ReadSpec<'_>, chosen: &FieldSet, fields: &[Field], mode: ReadMode) -> Select {
    let selected = fields.iter().map(|(name, _)| {
        let field = Expr::Name(Name { name: name.to_string(), kind: Some(Type::Field) });
        let function = mode.of().and_then(Reducer::function);
        let expr = match function {
            Some(function) => Expr::Call(function.to_owned(), vec![field]),
            None => field,
        };
        Selected { expr, alias: None }
    });
    let tag = |name: &Arc<str>| Expr::Name(Name { name: name.to_string(), kind: Some(Type::Tag) });
    let mut group = match spec.by {
        None => vec![Expr::Star(Some(Type::Tag))],
        Some(names) => names.iter().filter(|name| is_tag(name)).map(tag).collect(),
    };
    let mut fill = Fill::Null;
    if let ReadMode::Windows { every, offset, empty, .. } = mode {
        let duration = |ns| Expr::Literal(Literal::Duration(ns));
        group.push(Expr::Call("time".to_owned(), vec![duration(every), duration(offset)]));
        fill = if empty { Fill::Null } else { Fill::None };
    }
    let conditions = spec.times().into_iter().chain(chosen.condition.clone());
    Select {
        selected: selected.collect(),
        from: vec![Origin::Measurement(spec.measurement(&chosen.measurement))],
        condition: Some(join(Op::And, conditions.collect())),
        group,
        fill,
        order: None,
        limit: 0,
        offset: 0,
        slimit: 0,
        soffset: 0,
        zone: None,
    }
}

fn tables(
    spec: &ReadSpec<'_>,
    measurement: &Arc<str>,
    result: QueryResult,
    fields: &[Field],
    mode: ReadMode,
) -> Vec<Table> {
    let mut tables = Vec::with_capacity(result.series.len() * fields.len());
    for series in result.series {
        let tags: Vec<Column> = series
            .tags
            .iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| Column::key(name, Kind::Text, Value::from(&**value)))
            .collect();
        for (place_of, (field, kind)) in fields.iter().enumerate() {
            let (times, values) = rows(spec, &series, place_of + 1, mode);
            if values.is_empty() {
                continue;
            }
            let mut tags = tags.clone();
            tags.retain(|tag| !matches!(&*tag.name, "_field" | "_measurement"));
            tags.push(Column::key("_field", Kind::Text, Value::Text(field.clone())));
            tags.push(Column::key("_measurement", Kind::Text, Value::Text(measurement.clone())));
            if let Some(names) = spec.by {
                tags.retain(|tag| names.contains(&tag.name));
            }
            tags.sort_by(|a, b| a.name.cmp(&b.name));
            let kind = mode.of().and_then(|of| of.kind(*kind)).unwrap_or(*kind);
            tables.push(table(spec, tags, times, alike(values, kind), mode));
        }
    }
    tables
}

/// Times and values of a field; empty if it has no values.
fn rows(
    spec: &ReadSpec<'_>,
    series: &Series,
    column: usize,
    mode: ReadMode,
) -> (Vec<Value>, Vec<Value>) {
    let rows = series.rows();
    let (mut times, mut values) = (Vec::with_capacity(rows.len()), Vec::with_capacity(rows.len()));
    let keeps_empty = matches!(mode, ReadMode::Windows { empty: true, .. });
    let mut any = false;
    for row in rows {
        let (Some(Value::Time(time)), Some(value)) = (row.first(), row.get(column)) else {
            continue;
        };
        // A count is 0 where there are no values.
        let is_none = value.is_null()
            || mode.of().is_some_and(|of| matches!(of, Reducer::Aggregator(Aggregator::Count)))
                && *value == Value::Integer(0);
        any |= !is_none;
        if is_none && !keeps_empty {
            continue;
        }
        times.push(Value::Time(match mode {
            ReadMode::Windows { every, times, .. } => match times {
                Times::Start => (*time).max(spec.range.0),
                Times::Stop => time.saturating_add(every).min(spec.range.1),
            },
            _ => *time,
        }));
        values.push(value.clone());
    }
    if any { (times, values) } else { (Vec::new(), Vec::new()) }
}

/// Values and their common type. Sums that overflow integers are floats.
fn alike(mut values: Vec<Value>, expected: Kind) -> (Kind, Vec<Value>) {
    let mut kinds = values.iter().filter_map(Kind::of);
    let first = kinds.next().unwrap_or(expected);
    if kinds.all(|kind| kind == first) {
        return (first, values);
    }
    for value in &mut values {
        *value = value.as_f64().map_or(Value::Null, Value::Float);
    }
    (Kind::Double, values)
}

/// With the columns in InfluxDB's order.
fn table(
    spec: &ReadSpec<'_>,
    tags: Vec<Column>,
    times: Vec<Value>,
    (kind, values): (Kind, Vec<Value>),
    mode: ReadMode,
) -> Table {
    let rows = values.len();
    let time = Column::new("_time", Kind::Time, Cells::Each(times));
    let value = Column::new("_value", kind, Cells::Each(values));
    let mut columns = vec![
        Column::key("_start", Kind::Time, Value::Time(spec.range.0)),
        Column::key("_stop", Kind::Time, Value::Time(spec.range.1)),
    ];
    let has_time = !matches!(mode, ReadMode::One(Reducer::Aggregator(_)));
    let time = has_time.then_some(time);
    let is_stored = mode.of().is_none_or(Reducer::is_stored);
    match (is_stored, spec.by) {
        (true, None) => {
            columns.extend(time);
            columns.push(value);
            columns.extend(tags);
        }
        (true, Some(_)) => {
            columns.splice(0..0, time);
            columns.extend(tags);
            columns.push(value);
        }
        (false, _) => {
            columns.extend(tags);
            columns.push(value);
            columns.extend(time);
        }
    }
    Table { columns, rows }
}

/// The sort key of a measurement's tables: tags, then fields.
fn series(table: &Table) -> (Vec<(Arc<str>, String)>, String) {
    let mut tags = Vec::new();
    let mut field = String::new();
    for key in table.keys() {
        match &*key.name {
            "_start" | "_stop" | "_measurement" => {}
            "_field" => field = crate::csv::text(key.cells.get(0)),
            _ => tags.push((key.name.clone(), crate::csv::text(key.cells.get(0)))),
        }
    }
    (tags, field)
}
