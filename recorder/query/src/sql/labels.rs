//! The column names of a result.
//!
//! DataFusion names a computed column by its expression, with a table before each column and a type
//! around each literal. Here these names are shortened to about what the user wrote.

use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::DFSchema;

use super::error::debug_text::with_plain_intervals;
use crate::source::TableSource;

/// User-facing column names: `avg(x)` for the planner's `avg(plant/vibration.x)`. Only ambiguous
/// names keep their table.
///
/// `table_names` are the names and patterns by which the statement reads `tables`.
pub(crate) fn column_names(
    schema: &DFSchema,
    table_names: &[String],
    tables: &[Arc<dyn TableSource>],
) -> Vec<String> {
    let short = short_names(schema, table_names, tables);
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for name in &short {
        *counts.entry(name).or_default() += 1;
    }

    let mut names = Vec::with_capacity(short.len());
    for ((relation, field), name) in schema.iter().zip(&short) {
        let is_ambiguous = counts[name.as_str()] > 1;
        names.push(match relation {
            Some(relation) if is_ambiguous => format!("{}.{}", relation.table(), field.name()),
            _ => name.clone(),
        });
    }
    names
}

/// The names without the types of literals, and without the table if the statement has only one.
fn short_names(
    schema: &DFSchema,
    table_names: &[String],
    tables: &[Arc<dyn TableSource>],
) -> Vec<String> {
    let stored = LazyCell::new(|| stored_columns(tables));
    let mut short = Vec::with_capacity(schema.fields().len());
    for (relation, field) in schema.iter() {
        let name = field.name();
        let label = match table_names {
            [table] => without_literal_types(&name.replace(&format!("{table}."), "")),
            _ => without_literal_types(name),
        };
        // The table `pose` can have a column `pose.position.x`, which is no expression.
        let would_rename_stored = label != *name && relation.is_some() && stored.contains(name);
        short.push(if would_rename_stored { name.clone() } else { label });
    }
    short
}

fn stored_columns(tables: &[Arc<dyn TableSource>]) -> HashSet<String> {
    tables.iter().flat_map(|table| table.columns()).collect()
}

/// Removes the type that the planner writes around every literal: `round(x,Int64(2))` becomes
/// `round(x,2)`.
pub(super) fn without_literal_types(name: &str) -> String {
    let mut shortened = String::with_capacity(name.len());
    let name = with_plain_intervals(name);
    let mut rest = name.as_str();
    while let Some((start, wrapper)) = first_literal(rest) {
        let content = &rest[start + wrapper.len()..];
        let Some(end) = closing_bracket(content) else {
            break;
        };
        shortened.push_str(&rest[..start]);
        shortened.push_str(&content[..end].replace('"', "'"));
        rest = &content[end + 1..];
    }
    shortened.push_str(rest);
    shortened
}

/// Finds the bracket after the literal with which `text` starts. A string may contain others.
fn closing_bracket(text: &str) -> Option<usize> {
    if let Some(string) = text.strip_prefix('"')
        && let Some(length) = string.find("\")")
    {
        // The two quotes come before the bracket.
        return Some(length + 2);
    }
    text.find(')')
}

/// Where the first literal of a name starts, and the text that opens it.
fn first_literal(name: &str) -> Option<(usize, &'static str)> {
    const WRAPPERS: [&str; 6] = ["Utf8(", "Int64(", "Float64(", "Boolean(", "UInt64(", "Int32("];
    let literals = WRAPPERS.into_iter().filter_map(|wrapper| Some((name.find(wrapper)?, wrapper)));
    literals.min_by_key(|(start, _)| *start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_lose_their_types() {
        assert_eq!(without_literal_types("round(x / Int64(3),Int64(2))"), "round(x / 3,2)");
        assert_eq!(without_literal_types(r#"like(point,Utf8("a%"))"#), "like(point,'a%')");
        assert_eq!(without_literal_types("x"), "x");
        assert_eq!(without_literal_types("Int64("), "Int64(");
    }

    #[test]
    fn a_string_keeps_its_brackets() {
        assert_eq!(without_literal_types(r#"f(Utf8("(a) b"),Int64(1))"#), "f('(a) b',1)");
        assert_eq!(without_literal_types(r#"f(Utf8(")"),Utf8(""))"#), "f(')','')");
        assert_eq!(without_literal_types(r#"f(Utf8(NULL),Utf8("a"))"#), "f(NULL,'a')");
    }
}
