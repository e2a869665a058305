//! Answers a `SELECT`, group by group.

use crate::answer::Series;
use crate::error::QueryError;
use crate::plan::Query;
use crate::plan::input::Input;
use crate::plan::times::Times;
use crate::run::calls::{extended, values};
use crate::run::chosen::has_rows;
use crate::run::group::{Group, Opened, groups};
use crate::run::inner::Inner;
use crate::run::raw;
use crate::run::read::Bound;
use crate::run::rows::join;
use crate::value::Value;

/// What the query around a subquery adds to it.
pub(super) struct Around<'a> {
    pub times: Times,
    /// Tags to group by, too.
    pub by: &'a [String],
    /// How many rows there may be.
    pub most: usize,
    /// How many bytes they may take.
    pub bytes: usize,
}

/// The series of an answer; each row begins with its time.
pub(super) fn select(query: &Query<'_>, around: &Around<'_>) -> Result<Vec<Series>, QueryError> {
    let times = query.times.and(around.times);
    let raw = query.calls.is_empty();
    let nothing = raw && query.direct.iter().all(|read| query.reads[*read].kind.is_none());
    if nothing || times.range().is_empty() {
        return Ok(Vec::new());
    }
    let mut by = [&query.by[..], around.by].concat();
    by.sort_unstable();
    by.dedup();

    let deepest = query.leaves.iter().map(|leaf| leaf.back).max().unwrap_or(0);
    let read = extended(query, times, deepest);
    for input in &query.inputs {
        if let Input::Table { table, .. } = input {
            table.prepare(&read.range()).map_err(QueryError::Read)?;
        }
    }
    let inner = subqueries(query, read, &by, around)?;
    let stored = query.inputs.iter().filter_map(|input| match input {
        Input::Table { name, table } => {
            let bound = Bound::new(&**table, &query.reads, false);
            Some(Opened { name: name.clone(), bound })
        }
        Input::Query(_) => None,
    });
    let inner = inner.iter().map(|(name, table)| Opened {
        name: name.clone(),
        bound: Bound::new(table, &query.reads, true),
    });
    let opened: Vec<Opened<'_>> = stored.chain(inner).collect();

    let mut series = Vec::new();
    let (mut rows, mut bytes) = (0, 0);
    // SLIMIT and SOFFSET count the groups of each measurement.
    let mut counted = (String::new(), 0);
    for group in groups(query, &opened, &by) {
        if counted.0 != group.name {
            counted = (group.name.clone(), 0);
        }
        if query.slimit > 0 && counted.1 >= query.soffset.saturating_add(query.slimit) {
            continue;
        }
        let most = around.most - rows;
        let cells = match raw {
            true => {
                let most = raw::Most { rows: most, bytes: around.bytes - bytes };
                raw::rows(query, &opened, &group, times.range(), most)?
            }
            false => {
                // Wide rows reach the limit on bytes before that on rows.
                let fitting =
                    (around.bytes - bytes) / (query.columns.len().max(1) * size_of::<Value>());
                match values(query, &opened, &group, times, most.min(fitting)) {
                    Err(QueryError::TooLarge { .. }) if fitting < most => {
                        return Err(QueryError::TooLong { most: around.bytes });
                    }
                    values => join(query, values?),
                }
            }
        };
        let limited = query.slimit > 0 || query.soffset > 0;
        if limited && (!cells.is_empty() || exists(&opened, &group, times)?) {
            counted.1 += 1;
            if counted.1 <= query.soffset {
                continue;
            }
        }
        if cells.is_empty() {
            continue;
        }
        rows += cells.len() / (query.columns.len() + 1);
        if rows > around.most {
            return Err(QueryError::TooLarge { most: around.most });
        }
        bytes += weight(&cells);
        if bytes > around.bytes {
            return Err(QueryError::TooLong { most: around.bytes });
        }
        series.push(answer(query, &by, group, cells));
    }
    if query.descending {
        series.reverse();
    }
    Ok(series)
}

/// The bytes of some values with their texts.
pub(super) fn weight(values: &[Value]) -> usize {
    let text = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
    size_of_val(values) + values.iter().map(text).sum::<usize>()
}

fn answer(query: &Query<'_>, by: &[String], group: Group, values: Vec<Value>) -> Series {
    let names = query.columns.iter().map(|column| column.name.clone());
    Series {
        name: Some(group.name),
        tags: by.iter().cloned().zip(group.tags).collect(),
        columns: std::iter::once(query.time_name.clone()).chain(names).collect(),
        values,
    }
}

/// The answers of the subqueries, as one table for each measurement in them.
fn subqueries(
    query: &Query<'_>,
    times: Times,
    by: &[String],
    around: &Around<'_>,
) -> Result<Vec<(String, Inner)>, QueryError> {
    let mut tables = Vec::new();
    for input in &query.inputs {
        let Input::Query(inner) = input else { continue };
        let mut answer = select(inner, &Around { times, by, ..*around })?;
        let mut tags = [&inner.by[..], by].concat();
        tags.sort_unstable();
        tags.dedup();
        while let Some(name) = answer.first().and_then(|series| series.name.clone()) {
            let named =
                answer.iter().take_while(|series| series.name.as_ref() == Some(&name)).count();
            let rest = answer.split_off(named);
            tables.push((name, Inner::new(inner, &tags, std::mem::replace(&mut answer, rest))));
        }
    }
    Ok(tables)
}

/// Whether a group has rows in a range, whatever their fields.
fn exists(opened: &[Opened<'_>], group: &Group, times: Times) -> Result<bool, QueryError> {
    for member in &group.members {
        for series in &member.series {
            if has_rows(opened[member.table].bound.table, *series, times)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
