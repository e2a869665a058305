//! Sets aside the aliases of a long select list, so that its columns can be bundled. SQLAlchemy and
//! others give each column one.
//!
//! A *bundle* is one struct column that the planner sees in place of many, so its members cannot
//! have aliases. The statement is planned without them, and the result gets them back by position.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::sql::sqlparser::ast::{Expr, Query, SelectItem, SetExpr};

use super::usage::{ColumnUsage, MIN_WIDE_COLUMNS};
use crate::sql::syntax::nodes::folded;

/// The names of some columns of a result, by their position.
#[derive(Default)]
pub(crate) struct Aliases(HashMap<usize, String>);

impl Aliases {
    /// Takes the aliases of plain columns from the outermost list, if nothing outside that list
    /// mentions either name.
    pub(super) fn take(query: &mut Query, usage: &ColumnUsage) -> Self {
        let mut aliases = Self::default();
        let SetExpr::Select(select) = &mut *query.body else { return aliases };
        let has_positions = select.projection.iter().all(|item| {
            matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. })
        });
        // `unnest` of a struct gives several columns, which moves those after it.
        if select.projection.len() < MIN_WIDE_COLUMNS
            || !has_positions
            || usage.mentions_of("unnest") > 0
        {
            return aliases;
        }

        // A name is not used elsewhere if these items account for all its mentions.
        let mut mentions_in_list: HashMap<String, usize> = HashMap::new();
        let mut alias_counts: HashMap<String, usize> = HashMap::new();
        for (column, alias) in select.projection.iter().filter_map(renaming) {
            *alias_counts.entry(alias.clone()).or_default() += 1;
            *mentions_in_list.entry(column).or_default() += 1;
            *mentions_in_list.entry(alias).or_default() += 1;
        }
        for (position, item) in select.projection.iter_mut().enumerate() {
            if let Some((column, alias)) = renaming(item)
                && alias_counts[&alias] == 1
                && [&column, &alias]
                    .into_iter()
                    .all(|name| usage.mentions_of(name) == mentions_in_list[name])
                && let SelectItem::ExprWithAlias { expr, .. } = item
            {
                *item = SelectItem::UnnamedExpr(expr.clone());
                aliases.0.insert(position, alias);
            }
        }
        aliases
    }

    /// Puts the aliases back into the columns of the result, which has no bundles any more.
    pub fn restore(&self, result: DFSchemaRef) -> Result<DFSchemaRef> {
        if self.0.is_empty() {
            return Ok(result);
        }
        let columns = result.iter().enumerate().map(|(position, (table, field))| {
            match self.0.get(&position) {
                Some(alias) => (None, Arc::new(field.as_ref().clone().with_name(alias))),
                None => (table.cloned(), field.clone()),
            }
        });
        DFSchema::new_with_metadata(columns.collect(), result.metadata().clone()).map(Arc::new)
    }
}

/// The column and the alias of an item such as `t.level AS t_level`.
fn renaming(item: &SelectItem) -> Option<(String, String)> {
    let SelectItem::ExprWithAlias { expr, alias } = item else { return None };
    let column = match expr {
        Expr::Identifier(name) => name,
        Expr::CompoundIdentifier(parts) => parts.last()?,
        _ => return None,
    };
    Some((folded(column), folded(alias)))
}
