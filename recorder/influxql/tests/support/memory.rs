//! A database in memory.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_influxql::{
    Cells, Chunk, Column, Field, FieldType, Piece, Policy, Scan, Source, SourceError, Summary,
    Table, Take, TakePiece, Value,
};

use super::lines::Line;

type Tags = Vec<(String, String)>;
type Points = BTreeMap<i64, BTreeMap<String, Value>>;

/// Points by policy and measurement, then by series.
#[derive(Clone, Default)]
pub struct Store {
    pub policies: Vec<String>,
    points: BTreeMap<(String, String), BTreeMap<Tags, Points>>,
}

impl Store {
    pub fn write(&mut self, policy: &str, lines: Vec<Line>, now: i64) {
        for line in lines {
            let key = (policy.to_owned(), line.measurement);
            let measurement = self.points.entry(key).or_default();
            // A point with a field of another type than before is refused.
            let conflicts = line.fields.iter().any(|(name, value)| {
                let mut known = measurement.values().flat_map(BTreeMap::values);
                known.any(|fields| fields.get(name).is_some_and(|old| kind(old) != kind(value)))
            });
            if !conflicts {
                let series = measurement.entry(line.tags).or_default();
                series.entry(line.time.unwrap_or(now)).or_default().extend(line.fields);
            }
        }
        self.points.retain(|_, series| !series.is_empty());
    }

    /// Deletes points of series, which are numbered as the view has them.
    pub fn delete(
        &mut self,
        policy: &str,
        measurement: &str,
        series: &[usize],
        times: &RangeInclusive<i64>,
    ) {
        let key = (policy.to_owned(), measurement.to_owned());
        let Some(all) = self.points.get_mut(&key) else { return };
        for (number, points) in all.values_mut().enumerate() {
            if series.contains(&number) {
                points.retain(|time, _| !times.contains(time));
            }
        }
        all.retain(|_, points| !points.is_empty());
        self.points.retain(|_, series| !series.is_empty());
    }

    /// The points in columns. `chunk` is the number of rows per chunk; with `summaries` the tables offer summaries.
    pub fn view(&self, chunk: usize, summaries: bool) -> View {
        let tables = self
            .points
            .iter()
            .map(|(key, series)| (key.clone(), Memory::new(series, chunk, summaries)));
        View { policies: self.policies.clone(), tables: tables.collect() }
    }
}

pub struct View {
    policies: Vec<String>,
    tables: BTreeMap<(String, String), Memory>,
}

impl Source for View {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        let others = self.policies.iter().map(|name| Policy {
            name: name.clone(),
            default: false,
            ..Policy::default()
        });
        Ok(std::iter::once(Policy::default()).chain(others).collect())
    }

    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        let policy = policy.unwrap_or("autogen");
        let names = self.tables.keys().filter(|(of, _)| of == policy);
        Ok(names.map(|(_, name)| name.clone()).collect())
    }

    fn table(
        &self,
        policy: Option<&str>,
        measurement: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        let key = (policy.unwrap_or("autogen").to_owned(), measurement.to_owned());
        Ok(self.tables.get(&key).map(|table| Box::new(table) as Box<dyn Table>))
    }
}

pub struct Memory {
    tags: Vec<String>,
    fields: Vec<Field>,
    series: Vec<Rows>,
    chunk: usize,
    summaries: bool,
}

struct Rows {
    tags: Vec<String>,
    times: Vec<i64>,
    columns: Vec<Vec<Value>>,
}

impl Memory {
    fn new(all: &BTreeMap<Tags, Points>, chunk: usize, summaries: bool) -> Self {
        let mut tags: Vec<String> = all.keys().flatten().map(|(name, _)| name.clone()).collect();
        tags.sort();
        tags.dedup();
        let mut fields = BTreeMap::new();
        for (name, value) in all.values().flat_map(BTreeMap::values).flatten() {
            fields.entry(name.clone()).or_insert_with(|| kind(value));
        }
        let fields: Vec<Field> =
            fields.into_iter().map(|(name, kind)| Field { name, kind }).collect();
        let series = all.iter().map(|(own, points)| Rows {
            tags: tags
                .iter()
                .map(|tag| own.iter().find(|(name, _)| name == tag).map(|(_, v)| v.clone()))
                .map(Option::unwrap_or_default)
                .collect(),
            times: points.keys().copied().collect(),
            columns: fields
                .iter()
                .map(|field| points.values().map(|row| row.get(&field.name)))
                .map(|column| column.map(|value| value.cloned().unwrap_or(Value::Null)).collect())
                .collect(),
        });
        Self { series: series.collect(), tags, fields, chunk, summaries }
    }
}

impl Table for &Memory {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn series(&self) -> usize {
        self.series.len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.series[series].tags[tag]
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        let all = 0..self.series.len();
        self.summaries.then(|| all.filter(|series| self.tag(*series, tag) == value).collect())
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        for number in scan.series {
            let rows = &self.series[*number];
            let has = |row: &usize| {
                scan.fields.iter().any(|field| rows.columns[*field][*row] != Value::Null)
            };
            let expected: Vec<usize> = (0..rows.times.len())
                .filter(|row| scan.times.contains(&rows.times[*row]) && has(row))
                .collect();
            let mut chunks: Vec<&[usize]> = expected.chunks(self.chunk).collect();
            if scan.newest_first {
                chunks.reverse();
            }
            let mut given = 0;
            for chunk in chunks {
                if scan.enough.is_some_and(|enough| given >= enough)
                    || hand_over(rows, self, scan, *number, chunk, take).is_break()
                {
                    break;
                }
                given += chunk.len();
            }
        }
        Ok(())
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.scan(scan, &mut |series, chunk| {
            let times = chunk.times[0]..=chunk.times[chunk.times.len() - 1];
            let known = |field: &usize| self.known(series, *field, &times);
            let known: Vec<Summary> = scan.fields.iter().map(known).collect();
            match together(&times) && take(series, Piece::Summaries(&known)).is_continue() {
                true => ControlFlow::Continue(()),
                false => take(series, Piece::Rows(chunk)),
            }
        })
    }

    fn summary(&self, series: usize, field: usize, times: &RangeInclusive<i64>) -> Option<Summary> {
        self.summaries.then(|| self.known(series, field, times))
    }
}

impl Memory {
    fn known(&self, series: usize, field: usize, times: &RangeInclusive<i64>) -> Summary {
        let rows = &self.series[series];
        let rows = rows.times.iter().zip(&rows.columns[field]);
        let rows = rows.filter(|(time, value)| times.contains(*time) && **value != Value::Null);
        let rows: Vec<(i64, Value)> = rows.map(|(time, value)| (*time, value.clone())).collect();
        let key = |value: &Value| match value {
            Value::Boolean(value) => f64::from(*value),
            value => value.as_f64().unwrap_or(0.0),
        };
        let sum = match self.fields[field].kind {
            FieldType::Float => Value::Float(rows.iter().map(|(_, value)| key(value)).sum()),
            FieldType::Integer => Value::Integer(rows.iter().map(|(_, v)| key(v) as i64).sum()),
            _ => Value::Null,
        };
        let none = (0, Value::Null);
        let best = |sign: f64| {
            let better = |a: (i64, Value), b: &(i64, Value)| {
                if key(&b.1) * sign > key(&a.1) * sign { b.clone() } else { a }
            };
            rows.iter().skip(1).fold(rows.first().unwrap_or(&none).clone(), better)
        };
        Summary {
            count: rows.len() as u64,
            sum,
            min: best(-1.0),
            max: best(1.0),
            first: rows.first().unwrap_or(&none).clone(),
            last: rows.last().unwrap_or(&none).clone(),
            sketch: None,
        }
    }
}

fn hand_over(
    rows: &Rows,
    table: &Memory,
    scan: &Scan<'_>,
    series: usize,
    chosen: &[usize],
    take: &mut Take<'_>,
) -> ControlFlow<()> {
    macro_rules! cells {
        ($column:expr, $pattern:pat => $value:expr, $none:expr) => {
            chosen
                .iter()
                .map(|row| match &$column[*row] {
                    $pattern => $value,
                    _ => $none,
                })
                .collect::<Vec<_>>()
        };
    }
    let times: Vec<i64> = chosen.iter().map(|row| rows.times[*row]).collect();
    let columns =
        scan.fields.iter().map(|field| (&rows.columns[*field], table.fields[*field].kind));
    let columns: Vec<_> = columns.collect();
    let valid: Vec<Vec<bool>> = columns
        .iter()
        .map(|(column, _)| chosen.iter().map(|row| column[*row] != Value::Null).collect())
        .collect();
    // All but one of these is empty for each column. What is not valid may be anything.
    let floats: Vec<Vec<f64>> =
        columns.iter().map(|(c, _)| cells!(c, Value::Float(v) => *v, f64::NAN)).collect();
    let integers: Vec<Vec<i64>> =
        columns.iter().map(|(c, _)| cells!(c, Value::Integer(v) => *v, -77)).collect();
    let unsigned: Vec<Vec<u64>> =
        columns.iter().map(|(c, _)| cells!(c, Value::Unsigned(v) => *v, 77)).collect();
    let booleans: Vec<Vec<bool>> =
        columns.iter().map(|(c, _)| cells!(c, Value::Boolean(v) => *v, true)).collect();
    let texts: Vec<Vec<&str>> =
        columns.iter().map(|(c, _)| cells!(c, Value::Text(v) => &**v, "none")).collect();
    let columns: Vec<Column<'_>> = (0..columns.len())
        .map(|i| {
            let cells = match columns[i].1 {
                _ if valid[i].iter().all(|valid| !valid) => Cells::Nothing,
                FieldType::Float => Cells::Float(&floats[i]),
                FieldType::Integer => Cells::Integer(&integers[i]),
                FieldType::Unsigned => Cells::Unsigned(&unsigned[i]),
                FieldType::Boolean => Cells::Boolean(&booleans[i]),
                FieldType::String => Cells::String(&texts[i]),
            };
            let all = valid[i].iter().all(|valid| *valid);
            Column { cells, valid: (!all).then_some(&valid[i]) }
        })
        .collect();
    take(series, &Chunk { times: &times, columns: &columns })
}

pub fn kind(value: &Value) -> FieldType {
    match value {
        Value::Float(_) => FieldType::Float,
        Value::Integer(_) => FieldType::Integer,
        Value::Unsigned(_) => FieldType::Unsigned,
        Value::Boolean(_) => FieldType::Boolean,
        _ => FieldType::String,
    }
}
