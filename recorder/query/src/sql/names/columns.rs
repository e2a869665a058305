//! Rewrites each *path*, such as `accel.x` or `position[0]`, into what the planner understands.
//!
//! A path to a column becomes one quoted name. A path to a whole *member*, which is a struct or
//! array that is spread over columns, becomes an expression that puts it together. `lookup` decides
//! which is meant, and this pass keeps track of where in the statement the path stands.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Ident, Query, Select, SetExpr, Statement, VisitorMut};

use super::lookup::{ColumnKind, PathContext, PathLookup, PathTarget, ResolvedPath, addresses};
use super::path::{quoted, split_at_subscript};
use super::scope::UsedTables;
use super::{members, select_items};
use crate::sql::walk;

/// The most references to columns that one statement may get from [`members::whole`].
const MAX_EXPANDED_COLUMNS: usize = 50_000;

/// Resolves the paths of a statement, and returns the hidden columns that it names.
pub(super) fn resolve(statement: &mut Statement, tables: &UsedTables<'_>) -> HashSet<String> {
    let mut lookup = PathLookup::new(tables);
    select_items::name_as_written(statement, &mut lookup);

    let mut rewriter = PathRewriter {
        lookup,
        contexts: Vec::new(),
        after_grouping: HashSet::new(),
        hidden: HashSet::new(),
        expanded_columns: 0,
    };
    let _ = walk::visit_mut(statement, &mut rewriter);
    rewriter.hidden
}

struct PathRewriter<'a> {
    lookup: PathLookup<'a>,
    /// The context of each open query and `SELECT`, the innermost last.
    contexts: Vec<PathContext>,
    /// The expressions in `GROUP BY`, `HAVING`, `QUALIFY` and `DISTINCT ON`, where aliases are in
    /// scope. The addresses are only compared.
    after_grouping: HashSet<*const Expr>,
    /// The hidden columns that have been named so far.
    hidden: HashSet<String>,
    expanded_columns: usize,
}

impl VisitorMut for PathRewriter<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let context = match &*query.body {
            SetExpr::Select(select) => self.lookup.context_of(select),
            _ => PathContext { select_number: usize::MAX, ..PathContext::default() },
        };
        // This context applies to `ORDER BY`, which sees the aliases of its `SELECT`.
        self.contexts.push(PathContext { sees_aliases: true, ..context });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.contexts.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let context = self.lookup.context_of(select);
        self.contexts.push(context);
        if context.reads_only_tables {
            self.after_grouping.extend(addresses(&select.group_by));
            self.after_grouping.extend(addresses(&select.having));
            self.after_grouping.extend(addresses(&select.qualify));
            self.after_grouping.extend(addresses(&select.distinct));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<()> {
        self.contexts.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let mut context = self.contexts.last().copied().unwrap_or_default();
        context.sees_aliases |= self.after_grouping.contains(&std::ptr::from_ref(expr));
        let Some(ResolvedPath { qualifier, target }) = self.lookup.resolve(expr, context) else {
            // The part before a subscript may still be a column. The visitor comes to it next.
            split_at_subscript(expr);
            return ControlFlow::Continue(());
        };

        match target {
            PathTarget::Column(name) => {
                *expr = column_reference(qualifier, &name);
                if self.lookup.kind_of(&name) == Some(ColumnKind::Hidden) {
                    self.hidden.insert(name);
                }
            }
            PathTarget::Member { name, table } if self.expanded_columns < MAX_EXPANDED_COLUMNS => {
                *expr = members::whole(table, name, &mut |column| {
                    self.expanded_columns += 1;
                    column_reference(qualifier.clone(), column)
                });
            }
            PathTarget::Member { .. } => split_at_subscript(expr),
            PathTarget::Part { column, access_chain } => {
                let root = column_reference(qualifier, &column).into();
                *expr = Expr::CompoundFieldAccess { root, access_chain };
            }
        }
        ControlFlow::Continue(())
    }
}

fn column_reference(qualifier: Option<Ident>, name: &str) -> Expr {
    match qualifier {
        Some(qualifier) => Expr::CompoundIdentifier(vec![qualifier, quoted(name)]),
        None => Expr::Identifier(quoted(name)),
    }
}
