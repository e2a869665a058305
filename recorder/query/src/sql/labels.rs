//! The column names of a result.

use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::DFSchema;

use crate::source::TableSource;

/// User-facing column names: `avg(x)` for the planner's `avg(plant/vibration.x)`. Only ambiguous names keep their table.
pub(crate) fn column_names(
    schema: &DFSchema,
    topics: &[String],
    tables: &[Arc<dyn TableSource>],
) -> Vec<String> {
    let stored = LazyCell::new(|| stored_columns(tables));
    let mut short = Vec::with_capacity(schema.fields().len());
    for (relation, field) in schema.iter() {
        let name = field.name();
        let label = match topics {
            [topic] => plain(&name.replace(&format!("{topic}."), "")),
            _ => plain(name),
        };
        // The table `pose` can have a column `pose.position.x`, which is no expression.
        let is_damaged = label != *name && relation.is_some() && stored.contains(name);
        short.push(if is_damaged { name.clone() } else { label });
    }
    let mut counts: HashMap<&str, usize> = HashMap::new();
    short.iter().for_each(|name| *counts.entry(name).or_default() += 1);
    let mut names = Vec::with_capacity(short.len());
    for (i, (relation, field)) in schema.iter().enumerate() {
        let twice = counts[short[i].as_str()] > 1;
        names.push(match relation {
            Some(relation) if twice => format!("{}.{}", relation.table(), field.name()),
            _ => short[i].clone(),
        });
    }
    names
}

fn stored_columns(tables: &[Arc<dyn TableSource>]) -> HashSet<String> {
    tables.iter().flat_map(|table| table.columns()).collect()
}

/// The planner writes the type around every literal: `round(x,Int64(2))` is read as `round(x,2)`.
pub(super) fn plain(name: &str) -> String {
    const WRAPPERS: [&str; 6] = ["Utf8(", "Int64(", "Float64(", "Boolean(", "UInt64(", "Int32("];
    let mut out = String::with_capacity(name.len());
    let mut rest = name;
    while let Some((at, wrapper)) =
        WRAPPERS.iter().filter_map(|w| Some((rest.find(w)?, *w))).min_by_key(|(at, _)| *at)
    {
        let shared = &rest[at + wrapper.len()..];
        let Some(end) = shared.find(')') else {
            break;
        };
        out.push_str(&rest[..at]);
        out.push_str(&shared[..end].replace('"', "'"));
        rest = &shared[end + 1..];
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_lose_their_types() {
        assert_eq!(plain("round(x / Int64(3),Int64(2))"), "round(x / 3,2)");
        assert_eq!(plain(r#"like(point,Utf8("a%"))"#), "like(point,'a%')");
        assert_eq!(plain("x"), "x");
        assert_eq!(plain("Int64("), "Int64(");
    }
}
