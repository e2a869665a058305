//! Finds the columns of the relations in `FROM`, before the statement is planned.
//!
//! The rewrite of `USING` and `NATURAL` works on the syntax tree, which does not tell what `*`
//! stands for or which columns two sides share. So each relation is planned on its own first.

use std::collections::HashSet;

use datafusion::common::{Column, DataFusionError, Result, internal_err};
use datafusion::execution::SessionState;
use datafusion::sql::parser::Statement as PlannerStatement;
use datafusion::sql::sqlparser::ast::{
    Cte, Expr, Ident, Query, SetExpr, Statement, TableFactor, TableWithJoins, With,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use futures::FutureExt;

use crate::sql::{macros, statement_to_plan};

/// A column of a relation or of a join.
#[derive(Clone)]
pub(super) struct OutputColumn {
    pub name: String,
    /// The column's value is the first of these that is not NULL. Only the key of a full join has
    /// several.
    pub sources: Vec<Column>,
    /// The column is a key of `USING` or `NATURAL`, and so stands for a column of each side.
    pub is_key: bool,
    /// The table has this column only because the statement names it. `NATURAL` ignores it.
    pub is_hidden: bool,
}

impl OutputColumn {
    pub fn value(&self) -> Expr {
        match &self.sources[..] {
            [source] => reference(source),
            _ => self.first_source_with_value(),
        }
    }

    pub fn first_source_with_value(&self) -> Expr {
        Expr::Function(macros::call("coalesce", self.sources.iter().map(reference)))
    }
}

fn reference(column: &Column) -> Expr {
    let Some(table) = &column.relation else { return Expr::Identifier(quoted(&column.name)) };
    let mut parts = table.to_vec();
    parts.push(column.name.clone());
    Expr::CompoundIdentifier(parts.iter().map(|part| quoted(part)).collect())
}

pub(super) fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

/// The name that the planner makes of an identifier.
pub(super) fn normalized(ident: &Ident) -> String {
    if ident.quote_style.is_some() { ident.value.clone() } else { ident.value.to_ascii_lowercase() }
}

/// Finds the columns of a relation by planning `SELECT * FROM` it.
pub(super) struct RelationColumns<'a> {
    pub state: &'a SessionState,
    /// The names of the columns that tables have only because the statement names them.
    pub hidden: &'a HashSet<String>,
    /// The common table expressions of each enclosing query, the outermost first.
    pub scopes: Vec<Option<With>>,
}

impl RelationColumns<'_> {
    /// Fails if the relation refers to an outer query, or has a mistake.
    pub fn of(&self, relation: &TableFactor) -> Result<Vec<OutputColumn>> {
        let mut query = select_all(relation)?;
        // Wrap the query in each `WITH` that it can see, from the innermost outwards.
        for with in self.scopes.iter().rev().flatten() {
            let inner = SetExpr::Query(query.clone());
            query.with = Some(with.clone());
            *query.body = inner;
        }

        let statement = PlannerStatement::Statement(Box::new(Statement::Query(query)));
        // All tables are registered by now, so planning has nothing to wait for.
        let Some(plan) = statement_to_plan(self.state, statement).now_or_never() else {
            return internal_err!("the columns of {relation} are not known yet");
        };

        let is_table = matches!(relation, TableFactor::Table { .. });
        let columns = plan?.schema().columns().into_iter().map(|column| OutputColumn {
            name: column.name.clone(),
            is_key: false,
            is_hidden: is_table && self.hidden.contains(&column.name),
            sources: vec![column],
        });
        Ok(columns.collect())
    }
}

fn select_all(relation: &TableFactor) -> Result<Box<Query>> {
    let mut query = Parser::new(&GenericDialect)
        .try_with_sql("SELECT *")
        .and_then(|mut parser| parser.parse_query())
        .map_err(|error| DataFusionError::SQL(Box::new(error), None))?;
    if let SetExpr::Select(select) = &mut *query.body {
        select.from = vec![TableWithJoins { relation: relation.clone(), joins: Vec::new() }];
    }
    Ok(query)
}

/// A common table expression with the same columns, which does not read itself.
pub(super) fn without_recursion(table: &Cte) -> Cte {
    let mut first_step = table.clone();
    if let SetExpr::SetOperation { left, .. } = &*table.query.body {
        first_step.query.body = left.clone();
    }
    first_step
}
