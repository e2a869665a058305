//! What the syntax check notes on its way, because it can only be judged with the whole statement
//! or with its plan.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, plan_err};
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;

use super::{marks, subquery_order};
use crate::sql::walk::{apply_with_subqueries, transform_up_with_subqueries};

#[derive(Default)]
pub(crate) struct SyntaxFindings {
    /// The columns of `* REPLACE (… AS column)`. The planner skips one that does not exist.
    pub(super) replaced_columns: Vec<String>,
    /// The statement has `count(table.*)`, which is refused together with an outer join.
    pub(super) counts_rows_of_table: bool,
    pub(super) has_outer_join: bool,
}

impl SyntaxFindings {
    /// Finishes the translations that need to know the columns.
    pub fn complete(&self, plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
        // The plan of `DESCRIBE SELECT …` has only the result's columns.
        if !matches!(plan, LogicalPlan::DescribeTable(_)) {
            for name in &self.replaced_columns {
                require_replaced(&plan, name)?;
            }
        }
        let completed = transform_up_with_subqueries(plan, |node| {
            marks::replace(node, state)?.transform_data(subquery_order::drop_unseen)
        })?;
        Ok(completed.data)
    }
}

/// Fails unless some node of the plan has a column of this name.
fn require_replaced(plan: &LogicalPlan, column: &str) -> Result<()> {
    let search = apply_with_subqueries(plan, |node| {
        let is_found = node.schema().has_column_with_unqualified_name(column);
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    if search == TreeNodeRecursion::Stop {
        return Ok(());
    }
    plan_err!("no column \"{column}\" to REPLACE\n  hint: write its name as DESCRIBE shows it")
}
