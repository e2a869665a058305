//! The catalog and the schema under which `information_schema` and Flight SQL list all tables and
//! functions.
//!
//! There is only one of each, but tools write them before names, as in `recording.topics.pump`.
//! This file chooses the name of the schema in listings, and accepts any of its names in a
//! statement.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::catalog::information_schema::{INFORMATION_SCHEMA, INFORMATION_SCHEMA_TABLES};
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Ident, ObjectName, Statement, Value};

use super::path::{alike, idents, path};
use crate::source::ReadScope;
use crate::sql::walk::visit_expressions_mut;

pub(crate) const CATALOG: &str = "recording";

/// The usual name of the schema.
pub(crate) const SCHEMA: &str = "topics";

/// Another name of the schema. Grafana's query builder gives a time filter only to the tables that
/// are listed here.
const INFLUXDB_SCHEMA: &str = "iox";

/// The columns of `information_schema` that hold the name of a schema.
const SCHEMA_COLUMNS: [&str; 4] =
    ["table_schema", "schema_name", "routine_schema", "specific_schema"];

/// The name of the schema in listings.
///
/// `topics.pump` means the table `pump` of a database `topics`, if there is one. A tool that joins
/// the listed schema and the listed table `pump` would then read the wrong table, so the schema
/// gets underscores until no table is in the way.
pub(crate) fn listed_schema(tables: &[String], scope: &ReadScope) -> String {
    if scope.has_influxdb_schema() {
        return INFLUXDB_SCHEMA.to_owned();
    }
    let mut schema = SCHEMA.to_owned();
    while is_shadowed(&schema, tables) {
        schema.push('_');
    }
    schema
}

/// Whether the name of one table is that of another with this schema before it.
fn is_shadowed(schema: &str, tables: &[String]) -> bool {
    let mut shadowed = HashSet::new();
    for table in tables {
        let in_catalog = after_qualifier(table, CATALOG).unwrap_or(table);
        shadowed.extend(after_qualifier(in_catalog, schema).map(str::to_lowercase));
    }
    !shadowed.is_empty() && tables.iter().any(|table| shadowed.contains(&table.to_lowercase()))
}

fn after_qualifier<'a>(name: &'a str, qualifier: &str) -> Option<&'a str> {
    let (first, rest) = name.split_once('.')?;
    first.eq_ignore_ascii_case(qualifier).then_some(rest)
}

/// Whether a name is one that [`listed_schema`] can return.
pub(super) fn is_schema(name: &str) -> bool {
    name.eq_ignore_ascii_case(INFLUXDB_SCHEMA)
        || name.trim_end_matches('_').eq_ignore_ascii_case(SCHEMA)
}

/// The rest of a name that begins with the schema, or with the catalog and the schema.
pub(super) fn without_schema(name: &[Ident]) -> Option<&[Ident]> {
    match without_catalog(name) {
        [schema, rest @ ..] if !rest.is_empty() && is_schema(&schema.value) => Some(rest),
        _ => None,
    }
}

fn without_catalog(name: &[Ident]) -> &[Ident] {
    match name {
        [catalog, rest @ ..] if alike(&catalog.value, CATALOG) => rest,
        _ => name,
    }
}

/// The name without its catalog, if it is that of a view in `information_schema`.
pub(super) fn information_view(name: &[Ident]) -> Option<&[Ident]> {
    let name = without_catalog(name);
    let [schema, view] = name else { return None };
    let is_view = alike(&schema.value, INFORMATION_SCHEMA)
        && INFORMATION_SCHEMA_TABLES.iter().any(|known| alike(known, &view.value));
    is_view.then_some(name)
}

/// Turns `topics.abs(x)` into `abs(x)`. It must precede the passes that look for calls by name.
pub(crate) fn unqualify_functions(statement: &mut Statement) {
    let _: ControlFlow<()> = visit_expressions_mut(statement, |expr| {
        if let Expr::Function(call) = expr
            && call.name.0.len() > 1
            && let Some([function]) = without_schema(&idents(&call.name))
        {
            call.name = ObjectName::from(vec![function.clone()]);
        }
        ControlFlow::Continue(())
    });
}

/// Makes `table_schema = 'iox'` and `table_schema IN ('topics')` select the schema, by whichever
/// name it is listed.
pub(super) fn compare_with_listed(statement: &mut Statement, listed: &str) {
    let _: ControlFlow<()> = visit_expressions_mut(statement, |expr| {
        match expr {
            Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
                if is_schema_column(left) {
                    rename_schema(right, listed);
                } else if is_schema_column(right) {
                    rename_schema(left, listed);
                }
            }
            Expr::InList { expr, list, negated: false } if is_schema_column(expr) => {
                list.iter_mut().for_each(|item| rename_schema(item, listed));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    });
}

fn is_schema_column(expr: &Expr) -> bool {
    let Some(column) = path(expr).and_then(|mut steps| steps.pop()) else { return false };
    SCHEMA_COLUMNS.iter().any(|name| alike(name, &column.text))
}

fn rename_schema(expr: &mut Expr, listed: &str) {
    if let Expr::Value(literal) = expr
        && let Value::SingleQuotedString(name) = &mut literal.value
        && [SCHEMA, INFLUXDB_SCHEMA].contains(&name.as_str())
    {
        listed.clone_into(name);
    }
}
