//! Subqueries that depend on the outer row only in which rows they select, and in what they compute
//! from each.
//!
//! Such a *selection* is the easy case of a correlated subquery: its rows are read once, and its
//! conditions on the outer row become those of a join. An uncorrelated subquery is a selection
//! without conditions.

use datafusion::common::{Column, Result};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};

use super::columns::{ColumnNamer, is_correlated, substitute};
use crate::sql::workarounds::inspect::columns_of;

/// `SELECT columns FROM rows WHERE conditions`.
#[derive(Clone)]
pub(super) struct SimpleSelect {
    /// The part that is the same for all outer rows. Its columns have unique, made-up names.
    pub rows: LogicalPlan,
    /// The conditions that refer to the outer row. All others are filters within `rows`.
    pub conditions: Vec<Expr>,
    pub columns: Vec<Expr>,
}

impl SimpleSelect {
    /// Returns `None` if anything but filters, projections and aliases lies above a reference to
    /// the outer row.
    pub fn of(plan: &LogicalPlan, names: &mut ColumnNamer) -> Result<Option<Self>> {
        if let LogicalPlan::Subquery(lateral) = plan {
            return Self::of(&lateral.subquery, names);
        }
        if !is_correlated(plan) && !super::is_lateral(plan) {
            let rows = names.rename(plan)?;
            return Ok(Some(Self { columns: columns_of(&rows), rows, conditions: Vec::new() }));
        }

        let input = match plan {
            LogicalPlan::SubqueryAlias(alias) => return Self::of(&alias.input, names),
            LogicalPlan::Filter(filter) => &filter.input,
            LogicalPlan::Projection(projection) => &projection.input,
            _ => return Ok(None),
        };
        // Computed columns would be copied to each of their uses, and so grow exponentially with
        // the depth of the query.
        let Some(mut selection) = Self::of(input, names)?.filter(Self::has_plain_columns) else {
            return Ok(None);
        };

        let mut expressions = Vec::new();
        for expr in plan.expressions() {
            expressions.push(substitute(expr, input.schema(), &selection.columns)?);
        }
        if matches!(plan, LogicalPlan::Projection(_)) {
            selection.columns = expressions;
            return Ok(Some(selection));
        }
        for condition in expressions.iter().flat_map(split_conjunction) {
            selection = selection.with_condition(condition.clone())?;
        }
        Ok(Some(selection))
    }

    fn has_plain_columns(&self) -> bool {
        self.columns.iter().all(|column| matches!(column, Expr::Column(_) | Expr::Literal(..)))
    }

    /// Keeps one row for each combination of the values that the conditions read, which is enough
    /// to tell whether there is a row.
    pub fn without_duplicates(self) -> Result<Self> {
        let mut read_columns: Vec<&Column> =
            self.conditions.iter().flat_map(Expr::column_refs).collect();
        read_columns.sort();
        read_columns.dedup();
        if read_columns.is_empty() {
            return Ok(self);
        }
        let keys: Vec<Expr> = read_columns.into_iter().cloned().map(Expr::from).collect();
        let rows =
            LogicalPlanBuilder::from(self.rows).aggregate(keys, Vec::<Expr>::new())?.build()?;
        Ok(Self { rows, conditions: self.conditions, columns: Vec::new() })
    }

    /// Keeps only the row with the least or the greatest value in the first column.
    pub fn only_extreme(mut self, is_least: bool) -> Result<Self> {
        let order = self.columns[0].clone().sort(is_least, false);
        self.rows =
            LogicalPlanBuilder::from(self.rows).sort([order])?.limit(0, Some(1))?.build()?;
        Ok(self)
    }

    pub fn with_condition(mut self, condition: Expr) -> Result<Self> {
        if condition.contains_outer() {
            self.conditions.push(condition);
        } else {
            self.rows = LogicalPlanBuilder::from(self.rows).filter(condition)?.build()?;
        }
        Ok(self)
    }
}
