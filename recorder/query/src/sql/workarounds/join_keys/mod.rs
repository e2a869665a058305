//! Gives the key of `USING` and `NATURAL` joins the value of whichever side has the row.
//!
//! DataFusion takes the left side's column for the key's name, and for `*` that of the table whose
//! name sorts first. In an outer join, either may be NULL. Its plan no longer tells `time` from
//! `a.time`, so the syntax tree is corrected: the joins get `ON` conditions, and the key's name and
//! `*` are replaced by what they stand for.

mod columns;
mod joins;
mod references;

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::common::{DataFusionError, Result};
use datafusion::execution::SessionState;
use datafusion::sql::sqlparser::ast::{OrderBy, Query, SetExpr, Statement, VisitorMut, With};

use crate::sql::walk;
use columns::RelationColumns;

/// Corrects all queries of a statement. `hidden` names the columns that the tables have only
/// because this statement names them.
pub(crate) fn merge_join_keys(
    statement: &mut Statement,
    state: &SessionState,
    hidden: &HashSet<String>,
) -> Result<()> {
    let relations = RelationColumns { state, hidden, scopes: Vec::new() };
    match walk::visit_mut(statement, &mut KeyMerger { relations }) {
        ControlFlow::Break(error) => Err(error),
        ControlFlow::Continue(()) => Ok(()),
    }
}

/// Corrects inner queries first, since the columns of a relation are found by planning it.
struct KeyMerger<'a> {
    relations: RelationColumns<'a>,
}

impl VisitorMut for KeyMerger<'_> {
    type Break = DataFusionError;

    /// Corrects the common table expressions one by one, and moves each to the scope, where the
    /// later ones can see it. `post_visit_query` gives them back to the query.
    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<DataFusionError> {
        let Some(mut with) = query.with.take() else {
            self.relations.scopes.push(None);
            return ControlFlow::Continue(());
        };
        let tables = std::mem::take(&mut with.cte_tables);
        let depth = self.relations.scopes.len();
        self.relations.scopes.push(Some(with));

        for mut table in tables {
            // A recursive table reads itself. While it is corrected, its first step stands for it.
            if let Some(With { recursive: true, cte_tables, .. }) =
                &mut self.relations.scopes[depth]
            {
                cte_tables.push(columns::without_recursion(&table));
            }
            walk::visit_mut(&mut table, self)?;
            if let Some(with) = &mut self.relations.scopes[depth] {
                if with.recursive {
                    with.cte_tables.pop();
                }
                with.cte_tables.push(table);
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<DataFusionError> {
        let result = self.correct(&mut query.body, query.order_by.as_mut());
        query.with = self.relations.scopes.pop().flatten();
        match result {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }
}

impl KeyMerger<'_> {
    fn correct(&self, body: &mut SetExpr, order_by: Option<&mut OrderBy>) -> Result<()> {
        match body {
            SetExpr::Select(select) if select.from.iter().any(joins::has_named_keys) => {
                match joins::rewrite(&select.from, &self.relations)? {
                    Some(from) => references::replace_in_select(select, order_by, from),
                    None => Ok(()),
                }
            }
            SetExpr::SetOperation { left, right, .. } => {
                self.correct(left, None)?;
                self.correct(right, None)
            }
            _ => Ok(()),
        }
    }
}
