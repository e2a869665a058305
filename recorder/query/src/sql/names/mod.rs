//! Resolves names in the syntax tree. Topics and members are case-sensitive and contain dots and brackets, while SQL folds case and
//! reads dots as qualification. This pass makes `SELECT accel.x, position[0] FROM Pump` work unquoted.

mod columns;
mod members;
mod path;
mod qualifiers;
mod schemas;
mod tables;
mod wildcards;

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::information_schema::INFORMATION_SCHEMA;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Ident, ObjectName, ObjectNamePart, Query, Select, SelectItem, Statement as SqlStatement,
    TableFactor, TableWithJoins, VisitMut, VisitorMut, visit_relations_mut,
};
use tidewire_qos::fnmatch::has_wildcard;

use path::Step;
pub(crate) use schemas::{CATALOG, SCHEMA, listed_schema, unqualify_functions};
use tables::find_table;

/// The columns of a table.
pub(crate) struct TableColumns {
    pub visible: SchemaRef,
    /// The visible ones, then the hidden ones.
    pub all: SchemaRef,
}

#[derive(Default)]
pub(crate) struct Resolved {
    /// The tables that the statement reads.
    pub used: Vec<String>,
    /// The hidden columns that it names.
    pub hidden: HashSet<String>,
    /// For the user.
    pub notes: Vec<String>,
}

/// Rewrites `statement` in place; what it resolves becomes quoted, the rest stays as it is. `schema` is the [`listed_schema`].
pub(crate) fn resolve(
    statement: &mut Statement,
    topics: &[String],
    schema: &str,
    columns_of: impl Fn(&str) -> Option<TableColumns>,
) -> Resolved {
    let Some(sql) = inner(statement) else { return Resolved::default() };
    let mut scope = Scope::default();
    let _ = sql.visit(&mut scope);
    let (mut used, mut notes, mut reads_catalog) = (Vec::new(), Vec::new(), false);
    let _: ControlFlow<()> = visit_relations_mut(sql, |name| {
        if scope.is_common_table(name) {
            return ControlFlow::Continue(());
        }
        let parts = idents(name);
        if let Some(view) = schemas::information_view(&parts) {
            reads_catalog = true;
            *name = ObjectName::from(view.to_vec());
        } else if let Some(topic) = find_table(&parts, topics, &mut notes) {
            *name = ObjectName::from(vec![Ident::with_quote('"', topic)]);
            // A qualified name never means a common table expression.
            if parts.len() > 1 && scope.common_tables.iter().any(|own| alike(own, topic)) {
                name.0.insert(0, ObjectNamePart::Identifier(Ident::new(schema)));
            }
            if !used.contains(topic) {
                used.push(topic.clone());
            }
        }
        ControlFlow::Continue(())
    });
    // The aliases now stand for the resolved names.
    let _ = sql.visit(&mut scope);
    if reads_catalog {
        schemas::compare_with_listed(sql, schema);
    }
    let tables = used.iter().filter_map(|name| Some((name.clone(), columns_of(name)?)));
    let tables = Tables { columns: tables.collect(), scope: &scope };
    qualifiers::shorten(sql, &tables, &used);
    let hidden = columns::resolve(sql, &tables);
    wildcards::exclude(sql, &tables, &hidden);
    Resolved { used, hidden, notes }
}

/// The table names of a statement that have wildcards, and are not the name of a table.
pub(crate) fn patterns(statement: &mut Statement, tables: &[String]) -> Vec<String> {
    let Some(sql) = inner(statement) else { return Vec::new() };
    let mut scope = Scope::default();
    let _ = sql.visit(&mut scope);
    let mut patterns = Vec::new();
    let _: ControlFlow<()> = visit_relations_mut(sql, |name| {
        let parts = idents(name);
        if let [ident] = schemas::without_schema(&parts).unwrap_or(&parts)
            && has_wildcard(&ident.value)
            && !scope.is_common_table(name)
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
    let sql = inner(statement).filter(|sql| matches!(sql, SqlStatement::Query(_)))?;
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
        // The name of a common table expression is not resolved, but outside of its query the planner takes it for a table's.
        mentioned.push(joined(&parts).to_lowercase());
        ControlFlow::Continue(())
    });
    visited.is_continue().then_some(mentioned)
}

/// The tables that a statement reads.
struct Tables<'a> {
    columns: Vec<(String, TableColumns)>,
    scope: &'a Scope,
}

impl Tables<'_> {
    /// The columns of a relation in `FROM`, if it is a table.
    fn of(&self, relation: &TableFactor) -> Option<&TableColumns> {
        let TableFactor::Table { name, args: None, .. } = relation else { return None };
        match &idents(name)[..] {
            [table] if !self.scope.is_common_table(name) => self.named(&table.value),
            [schema, table] if schemas::is_schema(&schema.value) => self.named(&table.value),
            _ => None,
        }
    }

    fn named(&self, name: &str) -> Option<&TableColumns> {
        self.columns.iter().find(|(own, _)| own == name).map(|(_, columns)| columns)
    }

    /// Whether a `SELECT` reads tables, and no subquery.
    fn is_direct(&self, select: &Select) -> bool {
        !select.from.is_empty() && relations(&select.from).iter().all(|it| self.of(it).is_some())
    }
}

/// The relations of a `FROM`, also those in brackets.
fn relations(from: &[TableWithJoins]) -> Vec<&TableFactor> {
    let all = from.iter().flat_map(|it| {
        std::iter::once(&it.relation).chain(it.joins.iter().map(|join| &join.relation))
    });
    let within = all.flat_map(|relation| match relation {
        TableFactor::NestedJoin { table_with_joins, alias: None } => {
            relations(std::slice::from_ref(table_with_joins))
        }
        other => vec![other],
    });
    within.collect()
}

/// The SQL statement, through any EXPLAIN of the planner's own.
pub(crate) fn inner(statement: &mut Statement) -> Option<&mut SqlStatement> {
    match statement {
        Statement::Statement(sql) => Some(sql),
        Statement::Explain(explain) => inner(&mut explain.statement),
        _ => None,
    }
}

fn idents(name: &ObjectName) -> Vec<Ident> {
    name.0.iter().filter_map(ObjectNamePart::as_ident).cloned().collect()
}

/// The parts of a name with dots between them, and without quotes.
fn joined(name: &[Ident]) -> String {
    Vec::from_iter(name.iter().map(|part| part.value.as_str())).join(".")
}

/// Names that the statement itself gives: aliases and common table expressions.
#[derive(Default)]
struct Scope {
    aliases: HashSet<String>,
    common_tables: HashSet<String>,
    /// What each alias of a table stands for, as it was written. The keys are in lower case.
    aliased: HashMap<String, String>,
    /// The aliases of columns, in lower case.
    columns: HashSet<String>,
}

impl Scope {
    fn is_common_table(&self, name: &ObjectName) -> bool {
        let [part] = name.0.as_slice() else {
            return false;
        };
        part.as_ident().is_some_and(|ident| contains(&self.common_tables, &Step::ident(ident)))
    }
}

/// Whether two names differ in case alone, in any script.
fn alike(a: &str, b: &str) -> bool {
    if a.is_ascii() && b.is_ascii() {
        return a.eq_ignore_ascii_case(b);
    }
    a.to_lowercase() == b.to_lowercase()
}

/// Whether a name given in the statement is meant, with SQL's folding of case.
fn contains(names: &HashSet<String>, step: &Step) -> bool {
    names.iter().any(|name| match step.quoted {
        true => *name == step.text,
        false => alike(name, &step.text),
    })
}

impl VisitorMut for Scope {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.common_tables.insert(cte.alias.name.value.clone());
            self.columns.extend(cte.alias.columns.iter().map(|it| it.name.value.to_lowercase()));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                self.columns.insert(alias.value.to_lowercase());
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::TableFunction { alias: Some(alias), .. }
        | TableFactor::NestedJoin { alias: Some(alias), .. } = factor
        {
            self.aliases.insert(alias.name.value.clone());
        }
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::UNNEST { alias: Some(alias), .. } = factor
        {
            self.columns.extend(alias.columns.iter().map(|it| it.name.value.to_lowercase()));
        }
        if let TableFactor::Table { name, alias: Some(alias), .. } = factor {
            self.aliased.insert(alias.name.value.to_lowercase(), joined(&idents(name)));
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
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
