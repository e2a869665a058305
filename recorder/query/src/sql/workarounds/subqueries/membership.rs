//! Turns `EXISTS`, `IN`, `ANY` and `ALL` into joins, with SQL's logic of NULL.
//!
//! Each is restated as `[NOT] EXISTS (…)` or `[NOT] operand op ANY (…)`. `ANY` is true if the
//! comparison is true for some row, else NULL if it is NULL for some row, and else false.
//!
//! If the subquery is a [`SimpleSelect`], which only filters rows by the outer row, each "for some
//! row" takes at most one semi, anti or mark join. A *mark join* keeps all its left rows, and adds
//! a column that tells whether each has a match. Other subqueries go through [`DependentRows`].
//! Throughout, `input` is the plan of the outer rows, and is replaced by the joined one.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, Result, ScalarValue, TableReference, plan_err};
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::expr::SetQuantifier;
use datafusion::logical_expr::utils::{conjunction, disjunction};
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable, FetchType, JoinType, LogicalPlan, LogicalPlanBuilder, Operator,
    SkipType, binary_expr, lit, scalar_subquery, when,
};

use super::answers::{self, AnyComparison};
use super::columns::{ColumnNamer, bind, named_as, project, seen_from_inside};
use super::dependent::DependentRows;
use super::selection::SimpleSelect;
use crate::sql::walk::{WalkDyn, apply_with_subqueries};
use crate::sql::workarounds::inspect::columns_of;

/// The search for NULL copies a subquery, so nested ones grow exponentially.
const MAX_COPIED_OPERATORS: usize = 5_000;

/// Whether a subquery has a row, or one for which a comparison is true.
pub(super) struct MembershipTest {
    subquery: Arc<LogicalPlan>,
    /// `None` for `EXISTS`.
    comparison: Option<AnyComparison>,
    is_negated: bool,
}

impl MembershipTest {
    pub fn of(expr: &Expr) -> Result<Option<Self>> {
        let (subquery, comparison, is_negated) = match expr {
            Expr::Not(inner) => {
                let test = Self::of(inner)?;
                return Ok(test.map(|test| Self { is_negated: !test.is_negated, ..test }));
            }
            Expr::Exists(test) => (&test.subquery, None, test.negated),
            Expr::InSubquery(test) => {
                let comparison =
                    AnyComparison { operand: Expr::clone(&test.expr), op: Operator::Eq };
                (&test.subquery, Some(comparison), test.negated)
            }
            Expr::SetComparison(test) => {
                let Some(opposite) = test.op.negate().filter(|op| is_comparison(*op)) else {
                    return plan_err!(
                        "ANY and ALL of a subquery take =, <>, <, <=, > or >=, not {}",
                        test.op
                    );
                };
                // `x > ALL (…)` is `NOT x <= ANY (…)`.
                let is_all = test.quantifier == SetQuantifier::All;
                let op = if is_all { opposite } else { test.op };
                (
                    &test.subquery,
                    Some(AnyComparison { operand: Expr::clone(&test.expr), op }),
                    is_all,
                )
            }
            _ => return Ok(None),
        };
        Ok(Some(Self { subquery: Arc::clone(&subquery.subquery), comparison, is_negated }))
    }

    pub fn has_subquery_in_operand(&self) -> Result<bool> {
        let Some(AnyComparison { operand, .. }) = &self.comparison else { return Ok(false) };
        operand.exists_dyn(|part| Ok(super::needs_join(part)))
    }

    /// Adds what the answer needs to `input`, and returns it: true, false or NULL.
    pub fn answer(&self, input: &mut LogicalPlan, names: &mut ColumnNamer) -> Result<Expr> {
        let answer = match SimpleSelect::of(self.relevant_part(), names)? {
            Some(selection) => {
                let found = has_rows(self.matching_rows(&selection, input)?, input, names)?;
                match self.unknown_condition(&selection, input, names)? {
                    Some(is_unknown) => three_valued(found, is_unknown)?,
                    None => found,
                }
            }
            None => {
                let rows = DependentRows::of(input, self.relevant_part(), names)?;
                answers::any(rows, self.comparison.clone(), input, names)?
            }
        };
        Ok(if self.is_negated { !answer } else { answer })
    }

    /// Removes rows from `input` for which the answer is not true. Returns the condition that the
    /// remaining rows must still meet.
    pub fn keep_rows(
        &self,
        input: &mut LogicalPlan,
        names: &mut ColumnNamer,
    ) -> Result<Option<Expr>> {
        let Some(selection) = SimpleSelect::of(self.relevant_part(), names)? else {
            return self.answer(input, names).map(Some);
        };
        let matches = self.matching_rows(&selection, input)?;
        // Without a condition on both sides, there is nothing to join by.
        if !matches.conditions.iter().any(Expr::any_column_refs) {
            return self.answer(input, names).map(Some);
        }

        let join_type = if self.is_negated { JoinType::LeftAnti } else { JoinType::LeftSemi };
        let condition = conjunction(matches.conditions).unwrap_or(lit(true));
        let condition = bind(condition, input.schema(), &columns_of(input))?;
        let joined = LogicalPlanBuilder::from(input.clone()).join_on(
            matches.rows,
            join_type,
            [condition],
        )?;
        *input = joined.build()?;

        // The anti join has also kept the rows for which the answer is NULL. A semi join has not.
        if !self.is_negated {
            return Ok(None);
        }
        Ok(self.unknown_condition(&selection, input, names)?.map(|is_unknown| !is_unknown))
    }

    /// The subquery without those of its last steps that cannot change the answer.
    fn relevant_part(&self) -> &LogicalPlan {
        let mut plan = &*self.subquery;
        loop {
            plan = match plan {
                LogicalPlan::Distinct(Distinct::All(input)) => input,
                LogicalPlan::Sort(sort) if sort.fetch.is_none() => &sort.input,
                // A limit that keeps the first row does not change whether there is one.
                LogicalPlan::Limit(limit)
                    if self.comparison.is_none()
                        && super::is_correlated(plan)
                        && matches!(limit.get_skip_type(), Ok(SkipType::Literal(0)))
                        && matches!(limit.get_fetch_type(), Ok(FetchType::Literal(Some(1..)))) =>
                {
                    &limit.input
                }
                _ => return plan,
            };
        }
    }

    /// The rows for which the comparison is true.
    fn matching_rows(&self, selection: &SimpleSelect, input: &LogicalPlan) -> Result<SimpleSelect> {
        let Some(AnyComparison { operand, op }) = &self.comparison else {
            return Ok(selection.clone());
        };
        let value = selection.columns[0].clone();
        let mut candidates = selection.clone();
        // `x > ANY (…)` needs only the least value, if that is the same for all outer rows.
        let is_inequality = !matches!(op, Operator::Eq | Operator::NotEq);
        if is_inequality
            && selection.conditions.is_empty()
            && value.any_column_refs()
            && !value.contains_outer()
        {
            let value_type = value.get_type(selection.rows.schema())?;
            if have_one_order(&operand.get_type(input.schema())?, &value_type) {
                let needs_least = matches!(op, Operator::Gt | Operator::GtEq);
                candidates = candidates.only_extreme(needs_least)?;
            }
        }

        let operand = seen_from_inside(operand.clone(), input.schema())?;
        candidates.with_condition(binary_expr(operand, *op, value))
    }

    /// The condition that the comparison is NULL for some row, if it can be. Its two causes are
    /// searched apart, so that no join needs to compare all pairs of rows.
    fn unknown_condition(
        &self,
        selection: &SimpleSelect,
        input: &mut LogicalPlan,
        names: &mut ColumnNamer,
    ) -> Result<Option<Expr>> {
        let Some(AnyComparison { operand, .. }) = &self.comparison else { return Ok(None) };
        let mut causes = Vec::new();
        if operand.nullable(input.schema())? {
            causes.push(seen_from_inside(operand.clone(), input.schema())?);
        }
        if selection.columns[0].nullable(selection.rows.schema())? {
            causes.push(selection.columns[0].clone());
        }

        let mut conditions = Vec::new();
        for cause in causes {
            check_size(&selection.rows)?;
            let with_null = selection.clone().with_condition(cause.is_null())?;
            conditions.push(has_rows(with_null.without_duplicates()?, input, names)?);
        }
        Ok(disjunction(conditions))
    }
}

/// Whether the values of a type keep their order when they are compared with the other type.
/// Numbers as text would not.
fn have_one_order(one: &DataType, other: &DataType) -> bool {
    one == other || (one.is_numeric() && other.is_numeric())
}

fn is_comparison(op: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq)
}

/// The result of `ANY`.
pub(super) fn three_valued(is_found: Expr, is_unknown: Expr) -> Result<Expr> {
    when(is_found, lit(true))
        .when(is_unknown, lit(ScalarValue::Boolean(None)))
        .otherwise(lit(false))
}

/// Adds to `input` what tells whether the selection has a row, and returns that condition. It is
/// never NULL.
pub(super) fn has_rows(
    selection: SimpleSelect,
    input: &mut LogicalPlan,
    names: &mut ColumnNamer,
) -> Result<Expr> {
    // Outer references do not count as columns here. A condition with nothing else needs no join.
    let (on_both, on_outer): (Vec<Expr>, Vec<Expr>) =
        selection.conditions.into_iter().partition(Expr::any_column_refs);
    let is_found = match conjunction(on_both) {
        Some(condition) => mark_matches(selection.rows, condition, input, names)?,
        None => is_not_empty(selection.rows)?,
    };
    let Some(on_outer) = conjunction(on_outer) else { return Ok(is_found) };
    Ok(bind(on_outer, input.schema(), &columns_of(input))?.is_true().and(is_found))
}

/// Adds a column to `input` that tells whether any of `rows` meets the condition, and returns it.
fn mark_matches(
    rows: LogicalPlan,
    condition: Expr,
    input: &mut LogicalPlan,
    names: &mut ColumnNamer,
) -> Result<Expr> {
    // The join calls its result `mark`. The input is renamed, since it may have such a column too.
    let outer = names.rename(input)?;
    let outer_columns = columns_of(&outer);
    let condition = bind(condition, input.schema(), &outer_columns)?;
    let alias = TableReference::bare(names.next("subquery"));
    let rows = LogicalPlanBuilder::from(rows).alias(alias.clone())?.build()?;
    let joined = LogicalPlanBuilder::from(outer).join_on(rows, JoinType::LeftMark, [condition])?;

    let mut outputs = named_as(input.schema(), outer_columns);
    let mark = Column::new(Some(alias), "mark");
    let is_found = names.add(&mut outputs, "found", mark.into());
    *input = project(joined.build()?, outputs)?;
    Ok(is_found)
}

fn is_not_empty(rows: LogicalPlan) -> Result<Expr> {
    let first = LogicalPlanBuilder::from(rows).limit(0, Some(1))?;
    let counted = first.aggregate(Vec::<Expr>::new(), [count(lit(1_i64))])?.build()?;
    Ok(scalar_subquery(Arc::new(counted)).gt(lit(0_i64)))
}

fn check_size(plan: &LogicalPlan) -> Result<()> {
    let mut operators = 0;
    apply_with_subqueries(plan, |_| {
        operators += 1;
        if operators > MAX_COPIED_OPERATORS {
            return plan_err!(
                "the subqueries are nested too deeply: write NOT EXISTS in place of NOT IN, or join their tables"
            );
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}
