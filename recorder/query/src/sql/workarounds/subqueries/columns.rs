//! Names and references of the columns that a subquery and its outer query share once they are
//! joined.
//!
//! Inside a subquery, a column of the outer query is an *outer reference*, which no operator can
//! evaluate. After the join it is an ordinary column: [`bind`] converts in that direction, and
//! [`seen_from_inside`] in the other.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, lit};

use crate::sql::walk::WalkDyn;
use crate::sql::workarounds::inspect::columns_of;

/// Makes up names that no other column of the plan has.
#[derive(Default)]
pub(super) struct ColumnNamer {
    used: usize,
}

impl ColumnNamer {
    /// A new name such as `value #3`. The purpose says what the column is for.
    pub fn next(&mut self, purpose: &str) -> String {
        self.used += 1;
        format!("{purpose} #{}", self.used)
    }

    /// Whether [`Self::next`] gives such a name for a purpose.
    pub fn is_for(purpose: &str, name: &str) -> bool {
        let number = name.strip_prefix(purpose).and_then(|rest| rest.strip_prefix(" #"));
        number.is_some_and(|number| number.parse::<usize>().is_ok())
    }

    /// Adds an expression to the outputs of an operator, and returns the column that will have its
    /// value.
    pub fn add(&mut self, outputs: &mut Vec<Expr>, purpose: &str, expr: Expr) -> Expr {
        let name = self.next(purpose);
        outputs.push(expr.unalias().alias(&name));
        Column::new_unqualified(name).into()
    }

    /// Gives all columns new names, since a subquery may read the same table as its outer query.
    pub fn rename(&mut self, plan: &LogicalPlan) -> Result<LogicalPlan> {
        let mut outputs = Vec::new();
        for column in plan.schema().columns() {
            let purpose = column.name.clone();
            self.add(&mut outputs, &purpose, column.into());
        }
        project(plan.clone(), outputs)
    }

    /// Adds a column to the right side of a left join, and returns the condition that a row of the
    /// join has a match.
    pub fn mark_rows(&mut self, plan: &mut LogicalPlan) -> Result<Expr> {
        let mut outputs = columns_of(plan);
        let marker = self.add(&mut outputs, "matched", lit(true));
        *plan = project(plan.clone(), outputs)?;
        Ok(marker.is_not_null())
    }
}

pub(super) fn project(plan: LogicalPlan, outputs: Vec<Expr>) -> Result<LogicalPlan> {
    Projection::try_new(outputs, Arc::new(plan)).map(LogicalPlan::Projection)
}

/// Gives values the names of a schema's columns.
pub(super) fn named_as(schema: &DFSchema, values: impl IntoIterator<Item = Expr>) -> Vec<Expr> {
    let named = schema.iter().zip(values);
    named
        .map(|((table, field), value)| value.alias_qualified(table.cloned(), field.name()))
        .collect()
}

/// Whether a plan has an outer reference.
pub(super) fn is_correlated(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Subquery(lateral) => is_correlated(&lateral.subquery),
        _ => plan.contains_outer_reference() || plan.inputs().into_iter().any(is_correlated),
    }
}

/// Replaces the columns of `schema` by the values at their positions.
pub(super) fn substitute(expr: Expr, schema: &DFSchema, values: &[Expr]) -> Result<Expr> {
    let replaced = expr.unalias().transform_up_dyn(|part| match &part {
        Expr::Column(column) => {
            Ok(Transformed::yes(values[schema.index_of_column(column)?].clone()))
        }
        _ => Ok(Transformed::no(part)),
    });
    replaced.data()
}

/// Replaces outer references to the columns of `schema` by the values at their positions. Those to
/// queries further out stay.
pub(super) fn bind(expr: Expr, schema: &DFSchema, values: &[Expr]) -> Result<Expr> {
    let bound = expr.transform_up_dyn(|part| {
        if let Expr::OuterReferenceColumn(_, column) = &part
            && let Some(position) = schema.maybe_index_of_column(column)
        {
            return Ok(Transformed::yes(values[position].clone()));
        }
        Ok(Transformed::no(part))
    });
    bound.data()
}

/// An expression of the outer query, as its subquery would write it.
pub(super) fn seen_from_inside(expr: Expr, outer: &DFSchema) -> Result<Expr> {
    let moved = expr.transform_up_dyn(|part| match part {
        Expr::Column(column) if let Some(position) = outer.maybe_index_of_column(&column) => {
            let field = Arc::clone(&outer.fields()[position]);
            Ok(Transformed::yes(Expr::OuterReferenceColumn(field, column)))
        }
        other => Ok(Transformed::no(other)),
    });
    moved.data()
}
