//! Runs a script on the rows of a table.

use std::collections::BTreeMap;
use std::sync::Arc;

use rhai::{Dynamic, Map, Scope};
use tidewire_table::{Series, Value};

use super::program::{Program, Stop};
use super::{CircuitBreaker, FIELDS, MEMO, TABLE, TAGS, TIME, kept, no_map};
use crate::rows::{MixedColumn, Rows, RuleRef, ValueLookup, tags};
use crate::rule::Step;

#[derive(Clone, Debug)]
pub(super) struct Script {
    program: Arc<Program>,
    /// The memo of each series, by ID.
    memos: Vec<Map>,
    breaker: CircuitBreaker,
}

/// What a variable is bound to.
enum Binding {
    Time,
    Table,
    Fields,
    Tags,
    Memo,
    Value(ValueLookup),
}

/// New values of a field, by row.
type Values = Vec<(usize, Dynamic)>;

/// What a script has changed.
#[derive(Default)]
struct Changes {
    fields: BTreeMap<String, Values>,
    /// Row by row.
    tags: Vec<(usize, String, Dynamic)>,
    times: Vec<(usize, i64)>,
}

impl Script {
    pub fn new(program: Arc<Program>) -> Self {
        Self { program, memos: Vec::new(), breaker: CircuitBreaker::default() }
    }
}

impl Step for Script {
    fn apply(&mut self, at: RuleRef, rows: &mut Rows) -> usize {
        let Self { program, memos, breaker } = self;
        let series = rows.table.series.read().clone();
        let bindings: Vec<Binding> =
            program.names.iter().map(|name| Binding::of(name, rows)).collect();
        let (mut scope, mut changes) = (Scope::new(), Changes::default());
        for name in &program.names {
            scope.push_dynamic(name.as_str(), Dynamic::UNIT);
        }
        let (mut before, mut changed) = (vec![Dynamic::UNIT; bindings.len()], 0);
        for row in 0..rows.len() {
            if rows.removed[row] {
                continue;
            }
            if let Some(why) = breaker.skips() {
                rows.fail(at, row, None, why);
                continue;
            }
            let index = rows.series[row] as usize;
            for ((name, bindings), before) in program.names.iter().zip(&bindings).zip(&mut before) {
                let Some(value) = scope.get_mut(name) else { continue };
                if let Binding::Memo = bindings {
                    memos.resize(memos.len().max(index + 1), Map::new());
                    *value = std::mem::take(&mut memos[index]).into();
                    continue;
                }
                *value = bindings.value(rows, row, &series);
                before.clone_from(value);
            }
            let mut end = program.run(&mut scope);
            // The script's own declarations may shadow the variables.
            scope.rewind(bindings.len());
            if let Some(memo) = scope.get_mut(MEMO).filter(|_| memos.len() > index) {
                match std::mem::take(memo).try_cast().map_or_else(no_map, kept) {
                    Ok(memo) => memos[index] = memo,
                    Err(stop) => end = end.and(Err(stop)),
                }
            }
            breaker.note(&end, &rows.name.name);
            // A call of `fail` does not undo the script's earlier corrections.
            if matches!(end, Ok(()) | Err(Stop::Fail(_))) {
                let now = program.names.iter().map(|name| scope.get(name));
                let all = program.names.iter().zip(&bindings).zip(before.iter().zip(now));
                let mut some = false;
                for ((name, bindings), (before, now)) in all {
                    let Some(now) = now.filter(|now| !is_same(before, now)) else { continue };
                    match changes.note(row, name, bindings, before, now) {
                        Ok(is_new) => some |= is_new,
                        Err(why) => end = Err(Stop::Broken(why)),
                    }
                }
                changed += usize::from(some);
            }
            match end {
                Ok(()) => {}
                Err(Stop::Drop) => {
                    rows.removed[row] = true;
                    changed += 1;
                }
                Err(Stop::Fail(why) | Stop::Broken(why) | Stop::Limit(why)) => {
                    rows.fail(at, row, None, why);
                }
            }
        }
        changes.put(at, rows);
        changed
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(Self::new(self.program.clone()))
    }
}

impl Binding {
    fn of(name: &str, rows: &Rows) -> Self {
        match name {
            TIME => Self::Time,
            TABLE => Self::Table,
            FIELDS => Self::Fields,
            TAGS => Self::Tags,
            MEMO => Self::Memo,
            _ => Self::Value(rows.named(name)),
        }
    }

    fn value(&self, rows: &Rows, row: usize, series: &Series) -> Dynamic {
        let own = rows.series[row];
        match self {
            Self::Time => rows.times[row].into(),
            Self::Table => rows.name.name.as_str().into(),
            Self::Value(named) => named.get(series, own, row).map_or(Dynamic::UNIT, dynamic),
            Self::Fields => {
                let cells = rows.columns.iter().filter_map(|(column, cells)| {
                    Some(((&*column.name).into(), dynamic(cells.get(row)?)))
                });
                cells.collect::<Map>().into()
            }
            Self::Tags => {
                let all = series.tags().enumerate().map(|(at, tag)| (tag, series.value(own, at)));
                let all = all.filter(|(_, value)| !value.is_empty());
                all.map(|(tag, value)| ((&**tag).into(), value.into())).collect::<Map>().into()
            }
            Self::Memo => Dynamic::UNIT,
        }
    }
}

impl Changes {
    /// Records the value that a script has left in a variable. Returns whether the row has changed.
    fn note(
        &mut self,
        row: usize,
        name: &str,
        bindings: &Binding,
        before: &Dynamic,
        now: &Dynamic,
    ) -> Result<bool, String> {
        match bindings {
            Binding::Memo | Binding::Table => return Ok(false),
            Binding::Time => match now.as_int() {
                Ok(time) => self.times.push((row, time)),
                Err(_) => {
                    return Err("`time` is an integer number of nanoseconds since 1970".into());
                }
            },
            Binding::Value(named) if named.is_tag() => self.tag(row, name, now)?,
            Binding::Value(_) => self.field(row, name, before, now)?,
            Binding::Fields | Binding::Tags => {
                let (Ok(old), Ok(new)) = (before.as_map_ref(), now.as_map_ref()) else {
                    return Err(format!("`{name}` is a map: write `{name}[\"level\"] = 5`"));
                };
                let mut some = false;
                for name in old.keys().chain(new.keys().filter(|name| !old.contains_key(*name))) {
                    let value = |map: &Map| map.get(name).cloned().unwrap_or_default();
                    let (before, now) = (value(&old), value(&new));
                    if is_same(&before, &now) {
                        continue;
                    }
                    if name.is_empty() || name == TIME {
                        return Err(format!("`{name}` is not a valid tag or field name"));
                    }
                    some = true;
                    match bindings {
                        Binding::Tags => self.tag(row, name, &now)?,
                        _ => self.field(row, name, &before, &now)?,
                    }
                }
                return Ok(some);
            }
        }
        Ok(true)
    }

    fn field(
        &mut self,
        row: usize,
        name: &str,
        before: &Dynamic,
        now: &Dynamic,
    ) -> Result<(), String> {
        scalar(name, now, &mut |_| {})?;
        // A float field stays a float: 100 becomes 100.0.
        let value = match now.as_int() {
            Ok(now) if before.is_float() => (now as f64).into(),
            _ => now.clone(),
        };
        match self.fields.get_mut(name) {
            Some(values) => values.push((row, value)),
            None => _ = self.fields.insert(name.to_owned(), vec![(row, value)]),
        }
        Ok(())
    }

    fn tag(&mut self, row: usize, name: &str, value: &Dynamic) -> Result<(), String> {
        scalar(name, value, &mut |_| {})?;
        self.tags.push((row, name.to_owned(), value.clone()));
        Ok(())
    }

    fn put(self, at: RuleRef, rows: &mut Rows) {
        if !self.times.is_empty() {
            let times = Arc::make_mut(&mut rows.times);
            self.times.into_iter().for_each(|(row, time)| times[row] = time);
        }
        let mut cleared = Vec::new();
        for (name, values) in self.fields {
            let (mut output, mut taken) = (MixedColumn::default(), Vec::new());
            for (row, value) in values {
                taken.push(row);
                let _ = scalar(&name, &value, &mut |value| output.put(row, value));
            }
            rows.overwrite(&name, output.end(rows.len()), &taken);
            cleared.extend(taken);
        }
        for row in cleared {
            rows.removed[row] |= rows.columns.iter().all(|(_, cells)| !cells.has(row));
        }
        if self.tags.is_empty() {
            return;
        }
        let mut series = (*rows.series).clone();
        for new in self.tags.chunk_by(|(row, ..), (next, ..)| row == next) {
            let row = new[0].0;
            let mut own = tags(&rows.table, series[row]);
            for (_, name, value) in new {
                own.retain(|(known, _)| known != name);
                own.push((name.clone(), value.to_string()));
            }
            if rows.table.takes(own.iter().map(|(name, _)| &**name)) {
                let own = own.iter().map(|(name, value)| (&**name, &**value));
                series[row] = rows.table.number(own);
            } else {
                rows.fail(
                    at,
                    row,
                    None,
                    "its table would have more than 1,024 different tags".into(),
                );
            }
        }
        rows.series = Arc::new(series);
    }
}

fn dynamic(value: Value<'_>) -> Dynamic {
    match value {
        Value::Float(value) => value.into(),
        Value::Integer(value) => value.into(),
        // Scripts have no integers beyond `i64`.
        Value::Unsigned(value) => {
            i64::try_from(value).map_or_else(|_| (value as f64).into(), Dynamic::from)
        }
        Value::Boolean(value) => value.into(),
        Value::Text(value) => value.into(),
    }
}

/// Converts a script's value to a table value, unless it is null.
fn scalar(name: &str, value: &Dynamic, take: &mut dyn FnMut(Value<'_>)) -> Result<(), String> {
    if let Ok(value) = value.as_float() {
        take(Value::Float(value));
    } else if let Ok(value) = value.as_int() {
        take(Value::Integer(value));
    } else if let Ok(value) = value.as_bool() {
        take(Value::Boolean(value));
    } else if let Ok(value) = value.as_immutable_string_ref() {
        take(Value::Text(&value));
    } else if let Ok(value) = value.as_char() {
        take(Value::Text(value.encode_utf8(&mut [0; 4])));
    } else if !value.is_unit() {
        return Err(format!("`{name}` must be a number, a string or a boolean"));
    }
    Ok(())
}

fn is_same(one: &Dynamic, other: &Dynamic) -> bool {
    match (one.as_float(), other.as_float()) {
        (Ok(one), Ok(other)) => return one == other || one.is_nan() && other.is_nan(),
        (Err(_), Err(_)) => {}
        _ => return false,
    }
    if let (Ok(one), Ok(other)) = (one.as_int(), other.as_int()) {
        return one == other;
    }
    if let (Ok(one), Ok(other)) = (one.as_immutable_string_ref(), other.as_immutable_string_ref()) {
        return *one == *other;
    }
    if let (Ok(one), Ok(other)) = (one.as_bool(), other.as_bool()) {
        return one == other;
    }
    one.is_unit() && other.is_unit()
}
