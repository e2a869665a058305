//! Resolves names in the syntax tree. Topics and members are case-sensitive and contain dots and
//! brackets, while SQL folds case and reads dots as qualification. This pass makes
//! `SELECT accel.x, position[0] FROM Pump` work unquoted.
//!
//! [`resolve`] handles the tables first, then the `qualifiers` before columns, the `columns`
//! themselves, and the `wildcards`. It leaves a name that it does not know to the planner.

mod columns;
mod lookup;
mod members;
mod path;
mod qualifiers;
mod schemas;
mod scope;
mod select_items;
mod tables;
mod wildcards;

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::catalog::information_schema::INFORMATION_SCHEMA;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Ident, ObjectName, ObjectNamePart, Statement as SqlStatement,
};
use tidewire_qos::fnmatch::has_wildcard;

use path::{alike, idents, joined};
pub(crate) use schemas::{CATALOG, SCHEMA, listed_schema, unqualify_functions};
pub(crate) use scope::TableColumns;
use scope::{DeclaredNames, UsedTable, UsedTables};
use tables::find_table;

use super::walk::{self, visit_relations_mut};

/// What [`resolve`] has found out about a statement.
#[derive(Default)]
pub(crate) struct ResolvedNames {
    /// The tables that the statement reads.
    pub used: Vec<String>,
    /// The hidden columns that it names.
    pub hidden: HashSet<String>,
    /// Remarks for the user, such as that a table is recorded in another case.
    pub notes: Vec<String>,
}

/// Rewrites `statement` in place; what it resolves becomes quoted, the rest stays as it is.
/// `schema` is the [`listed_schema`].
pub(crate) fn resolve(
    statement: &mut Statement,
    known_tables: &[String],
    schema: &str,
    columns_of: impl Fn(&str) -> Option<TableColumns>,
) -> ResolvedNames {
    let Some(sql) = syntax_tree(statement) else { return ResolvedNames::default() };
    let mut declared = DeclaredNames::default();
    let _ = walk::visit_mut(sql, &mut declared);
    let FoundTables { used, notes, reads_catalog } =
        resolve_tables(sql, known_tables, schema, &declared);
    // A second visit makes the aliases stand for the resolved names.
    let _ = walk::visit_mut(sql, &mut declared);
    if reads_catalog {
        schemas::compare_with_listed(sql, schema);
    }

    let stored = used
        .iter()
        .filter_map(|name| Some(UsedTable { name: name.clone(), columns: columns_of(name)? }));
    let tables = UsedTables { stored: stored.collect(), declared: &declared };
    qualifiers::shorten(sql, &tables, &used);
    let hidden = columns::resolve(sql, &tables);
    wildcards::exclude(sql, &tables, &hidden);
    ResolvedNames { used, hidden, notes }
}

#[derive(Default)]
struct FoundTables {
    used: Vec<String>,
    notes: Vec<String>,
    /// The statement reads a view of `information_schema`.
    reads_catalog: bool,
}

/// Replaces each name of a table by its exact name in quotes.
fn resolve_tables(
    sql: &mut SqlStatement,
    known_tables: &[String],
    schema: &str,
    declared: &DeclaredNames,
) -> FoundTables {
    let mut found = FoundTables::default();
    let _: ControlFlow<()> = visit_relations_mut(sql, |name| {
        if declared.is_common_table(name) {
            return ControlFlow::Continue(());
        }
        let parts = idents(name);
        if let Some(view) = schemas::information_view(&parts) {
            found.reads_catalog = true;
            *name = ObjectName::from(view.to_vec());
        } else if let Some(table) = find_table(&parts, known_tables, &mut found.notes) {
            *name = ObjectName::from(vec![Ident::with_quote('"', table)]);
            // A qualified name never means a common table expression.
            if parts.len() > 1 && declared.common_tables.iter().any(|common| alike(common, table)) {
                name.0.insert(0, ObjectNamePart::Identifier(Ident::new(schema)));
            }
            if !found.used.contains(table) {
                found.used.push(table.clone());
            }
        }
        ControlFlow::Continue(())
    });
    found
}

/// The table names of a statement that have wildcards, and are not the name of a table.
pub(crate) fn patterns(statement: &mut Statement, tables: &[String]) -> Vec<String> {
    let Some(sql) = syntax_tree(statement) else { return Vec::new() };
    let mut declared = DeclaredNames::default();
    let _ = walk::visit_mut(sql, &mut declared);
    let mut patterns = Vec::new();
    let _: ControlFlow<()> = visit_relations_mut(sql, |name| {
        let parts = idents(name);
        if let [ident] = schemas::without_schema(&parts).unwrap_or(&parts)
            && has_wildcard(&ident.value)
            && !declared.is_common_table(name)
            && find_table(&parts, tables, &mut Vec::new()).is_none()
            && !patterns.contains(&ident.value)
        {
            patterns.push(ident.value.clone());
        }
        ControlFlow::Continue(())
    });
    patterns
}

/// The tables that a statement may read. `None` if it may need all, for a listing or a pattern.
pub(crate) fn mentioned(statement: &mut Statement, tables: &[String]) -> Option<Vec<String>> {
    let sql = syntax_tree(statement).filter(|sql| matches!(sql, SqlStatement::Query(_)))?;
    let mut mentioned = Vec::new();
    let visited = visit_relations_mut(sql, |name| {
        let parts = idents(name);
        let table = find_table(&parts, tables, &mut Vec::new());
        let needs_all =
            |part: &Ident| has_wildcard(&part.value) || alike(&part.value, INFORMATION_SCHEMA);
        if table.is_none() && parts.iter().any(needs_all) {
            return ControlFlow::Break(());
        }
        mentioned.extend(table.cloned());
        // The name of a common table expression is not resolved, but outside of its query the
        // planner takes it for a table's.
        mentioned.push(joined(&parts).to_lowercase());
        ControlFlow::Continue(())
    });
    visited.is_continue().then_some(mentioned)
}

/// The syntax tree within DataFusion's statement, also below `EXPLAIN`. `None` for the statements
/// that only DataFusion has.
pub(crate) fn syntax_tree(statement: &mut Statement) -> Option<&mut SqlStatement> {
    match statement {
        Statement::Statement(sql) => Some(sql),
        Statement::Explain(explain) => syntax_tree(&mut explain.statement),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
    use datafusion::sql::parser::DFParser;

    use super::*;

    fn resolved(sql: &str) -> String {
        let topics = ["Pump", "plant/arm", "a.b"].map(String::from);
        let columns = ["time", "point", "accel.x", "motorCurrent", "position[0]", "p.q[1].r"];
        let mut statement = DFParser::parse_sql(sql).unwrap().pop_front().unwrap();
        let fields = columns.map(|name| Field::new(name, DataType::Float64, true));
        let schema = SchemaRef::new(Schema::new(fields.to_vec()));
        let columns_of =
            |_: &str| Some(TableColumns { visible: schema.clone(), all: schema.clone() });
        resolve(&mut statement, &topics, SCHEMA, columns_of);
        statement.to_string()
    }

    #[test]
    fn dotted_and_indexed_members_need_no_quotes() {
        assert_eq!(
            resolved("SELECT accel.x, position[0], p.q[1].r FROM Pump"),
            r#"SELECT "accel.x", "position[0]", "p.q[1].r" FROM "Pump""#
        );
    }

    #[test]
    fn a_subquery_is_resolved_alike_with_and_without_an_alias() {
        let subquery = "(SELECT accel FROM (SELECT * FROM Pump))";
        assert_eq!(
            resolved(&format!("SELECT {subquery} FROM Pump")).split(" AS ").next(),
            resolved(&format!("SELECT {subquery} AS a FROM Pump")).split(" AS ").next()
        );
    }

    #[test]
    fn qualifiers_stay() {
        assert_eq!(
            resolved(r#"SELECT v.accel.x, v.position[0] FROM "plant/arm" v WHERE v.time > 1"#),
            r#"SELECT v."accel.x", v."position[0]" FROM "plant/arm" v WHERE v."time" > 1"#
        );
        assert_eq!(
            resolved("SELECT pump.accel.x FROM pump"),
            r#"SELECT "Pump"."accel.x" FROM "Pump""#
        );
    }

    #[test]
    fn a_common_table_hides_a_topic() {
        assert_eq!(
            resolved("WITH pump AS (SELECT 1 AS n) SELECT pump.n FROM pump"),
            "WITH pump AS (SELECT 1 AS n) SELECT pump.n FROM pump"
        );
    }

    #[test]
    fn case_is_found_where_only_one_fits() {
        assert_eq!(
            resolved("SELECT MOTORCURRENT, TIME FROM A.B"),
            r#"SELECT "motorCurrent", "time" FROM "a.b""#
        );
        assert_eq!(resolved("SELECT nothing FROM Elsewhere"), "SELECT nothing FROM Elsewhere");
    }
}
