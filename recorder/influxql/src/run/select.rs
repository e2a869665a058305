//! Executes a `SELECT`, group by group.

use crate::error::QueryError;
use crate::plan::Query;
use crate::plan::input::Input;
use crate::plan::times::TimeRange;
use crate::result::Series;
use crate::run::calls::{extended, values};
use crate::run::group::{Group, OpenTable, groups};
use crate::run::raw;
use crate::run::read::BoundTable;
use crate::run::rows::join;
use crate::run::series::has_rows;
use crate::run::subquery::SubqueryTable;
use crate::value::Value;

/// What the outer query imposes on a subquery.
pub(super) struct OuterQuery<'a> {
    pub times: TimeRange,
    /// Tags to group by, too.
    pub by: &'a [String],
    /// The limit on rows.
    pub max_rows: usize,
    /// The limit on bytes.
    pub bytes: usize,
}

/// The series of a result; each row begins with its time.
pub(super) fn select(
    query: &Query<'_>,
    around: &OuterQuery<'_>,
) -> Result<Vec<Series>, QueryError> {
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
            let bound = BoundTable::new(&**table, &query.reads, false);
            Some(OpenTable { name: name.clone(), bound })
        }
        Input::Query(_) => None,
    });
    let inner = inner.iter().map(|(name, table)| OpenTable {
        name: name.clone(),
        bound: BoundTable::new(table, &query.reads, true),
    });
    let opened: Vec<OpenTable<'_>> = stored.chain(inner).collect();

    let mut series = Vec::new();
    let (mut rows, mut bytes) = (0, 0);
    // Each series has the names of all columns, which take more memory than a row of values.
    let header_bytes: usize =
        query.columns.iter().map(|column| size_of::<String>() + column.name.len()).sum();
    // SLIMIT and SOFFSET count the groups of each measurement.
    let mut counted = (String::new(), 0);
    for group in groups(query, &opened, &by) {
        if counted.0 != group.name {
            counted = (group.name.clone(), 0);
        }
        if query.slimit > 0 && counted.1 >= query.soffset.saturating_add(query.slimit) {
            continue;
        }
        let max_rows = around.max_rows - rows;
        let cells = match raw {
            true => {
                let limits = raw::MemoryLimits { rows: max_rows, bytes: around.bytes - bytes };
                raw::rows(query, &opened, &group, times.range(), limits)?
            }
            false => {
                // Wide rows reach the limit on bytes before that on rows.
                let fitting =
                    (around.bytes - bytes) / (query.columns.len().max(1) * size_of::<Value>());
                match values(query, &opened, &group, times, max_rows.min(fitting)) {
                    Err(QueryError::TooLarge { .. }) if fitting < max_rows => {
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
        if rows > around.max_rows {
            return Err(QueryError::TooLarge { most: around.max_rows });
        }
        bytes += memory_bytes(&cells) + header_bytes;
        if bytes > around.bytes {
            return Err(QueryError::TooLong { most: around.bytes });
        }
        series.push(group_rows(query, &by, group, cells));
    }
    if query.descending {
        series.reverse();
    }
    Ok(series)
}

/// The memory of some values, including their strings.
pub(super) fn memory_bytes(values: &[Value]) -> usize {
    let text = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
    size_of_val(values) + values.iter().map(text).sum::<usize>()
}

fn group_rows(query: &Query<'_>, by: &[String], group: Group, values: Vec<Value>) -> Series {
    let names = query.columns.iter().map(|column| column.name.clone());
    Series {
        name: Some(group.name),
        tags: by.iter().cloned().zip(group.tags).collect(),
        columns: std::iter::once(query.time_name.clone()).chain(names).collect(),
        values,
    }
}

/// The results of the subqueries, as one table for each measurement in them.
fn subqueries(
    query: &Query<'_>,
    times: TimeRange,
    by: &[String],
    around: &OuterQuery<'_>,
) -> Result<Vec<(String, SubqueryTable)>, QueryError> {
    let mut tables = Vec::new();
    for input in &query.inputs {
        let Input::Query(inner) = input else { continue };
        let mut result = select(inner, &OuterQuery { times, by, ..*around })?;
        let mut tags = [&inner.by[..], by].concat();
        tags.sort_unstable();
        tags.dedup();
        while let Some(name) = result.first().and_then(|series| series.name.clone()) {
            let named =
                result.iter().take_while(|series| series.name.as_ref() == Some(&name)).count();
            let rest = result.split_off(named);
            tables.push((
                name,
                SubqueryTable::new(inner, &tags, std::mem::replace(&mut result, rest)),
            ));
        }
    }
    Ok(tables)
}

/// Whether a group has rows in a range, whatever their fields.
fn exists(opened: &[OpenTable<'_>], group: &Group, times: TimeRange) -> Result<bool, QueryError> {
    for member in &group.members {
        for series in &member.series {
            if has_rows(opened[member.table].bound.table, *series, times)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
