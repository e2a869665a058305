//! Computes a correlated subquery for all outer rows at once.
//!
//! The outer rows are numbered and joined with the subquery's table. Each further step of the
//! subquery is then done within the rows of one number. The outer query runs only once, so it may
//! have `random()`, `LIMIT` or sums of floats.
//!
//! A *step* is a node of the subquery's plan, and they are redone from the bottom up. The lowest
//! ones form a [`SimpleSelect`]: rows that are the same for all outer rows, and the conditions that
//! become those of the join. Above that, an aggregate also groups by the number, a window also
//! partitions by it, and a limit counts within it.

use std::sync::Arc;

use datafusion::common::{
    Column, DFSchemaRef, FunctionalDependence, FunctionalDependencies, NullEquality, Result,
    plan_err,
};
use datafusion::functions_aggregate::first_last::first_value_udaf;
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, FetchType, Join, JoinType, Limit, LogicalPlan, LogicalPlanBuilder,
    Operator, SkipType, SortExpr, binary_expr, lit, when,
};

use super::columns::{ColumnNamer, bind, is_correlated, project, seen_from_inside, substitute};
use super::grouped::GroupedAggregate;
use super::membership::has_rows;
use super::selection::SimpleSelect;
use crate::sql::workarounds::inspect::columns_of;

const OUTER_NUMBER: &str = "number of the outer row";

/// The rows of a subquery, each beside its outer row.
///
/// Every outer row has at least one row here. So a step does not remove the rows that it rejects,
/// but marks them as absent.
pub(super) struct DependentRows {
    pub plan: LogicalPlan,
    outer_schema: DFSchemaRef,
    /// The columns of `outer_schema` under their names in `plan`.
    pub outer_columns: Vec<Expr>,
    /// The number of the outer row.
    outer_number: Expr,
    /// The values of the subquery's columns.
    pub columns: Vec<Expr>,
    /// Whether a row is one of the subquery. It is never NULL.
    pub is_present: Expr,
    /// Every outer row has exactly one row here.
    pub is_single: bool,
    /// The keys of the subquery's last sort, for a limit.
    order: Vec<SortExpr>,
}

impl DependentRows {
    pub fn of(
        outer: &LogicalPlan,
        subquery: &LogicalPlan,
        names: &mut ColumnNamer,
    ) -> Result<Self> {
        let number = Expr::from(WindowFunction::new(row_number_udwf(), Vec::new()));
        let renamed = names.rename(outer)?;
        let outer_columns = columns_of(&renamed);
        let numbered = LogicalPlanBuilder::from(renamed).window([number])?.build()?;
        let number_column = Column::from(numbered.schema().qualified_field(outer_columns.len()));
        let mut outputs = outer_columns.clone();
        let outer_number = names.add(&mut outputs, OUTER_NUMBER, number_column.into());

        let mut rows = Self {
            plan: project(numbered, outputs)?,
            outer_schema: Arc::clone(outer.schema()),
            outer_columns,
            outer_number,
            columns: Vec::new(),
            is_present: lit(true),
            is_single: true,
            order: Vec::new(),
        };
        rows.compute(subquery, names)?;
        Ok(rows)
    }

    /// Computes a step and all below it. Afterwards `columns` are the step's columns.
    fn compute(&mut self, step: &LogicalPlan, names: &mut ColumnNamer) -> Result<()> {
        if let LogicalPlan::Subquery(lateral) = step {
            return self.compute(&lateral.subquery, names);
        }
        if let Some(selection) = SimpleSelect::of(step, names)? {
            return self.join(selection, names);
        }
        if let LogicalPlan::Aggregate(aggregate) = step
            && let Some(grouped) = GroupedAggregate::of(aggregate, names)?
        {
            return self.join_groups(grouped, names);
        }
        if let LogicalPlan::Join(join) = step {
            return self.compute_join(join, names);
        }

        let [input] = step.inputs()[..] else { return refuse("UNION, VALUES or a table function") };
        self.compute(input, names)?;
        self.materialise(names)?;
        let mut expressions = Vec::new();
        for expr in step.expressions() {
            expressions.push(self.bind(substitute(expr, input.schema(), &self.columns)?)?);
        }

        self.apply_step(step, expressions, names)
    }

    /// Applies a step whose only input is computed. `expressions` are the step's own, restated in
    /// terms of `plan`.
    fn apply_step(
        &mut self,
        step: &LogicalPlan,
        mut expressions: Vec<Expr>,
        names: &mut ColumnNamer,
    ) -> Result<()> {
        match step {
            LogicalPlan::SubqueryAlias(_) => {}
            LogicalPlan::Filter(_) => {
                if let Some(condition) = conjunction(expressions) {
                    self.require(condition);
                }
            }
            LogicalPlan::Projection(_) => {
                let guarded = expressions.into_iter().map(|expr| self.if_present(expr));
                self.columns = guarded.collect::<Result<_>>()?;
            }
            LogicalPlan::Sort(sort) => {
                // Nothing is sorted here: the order matters only to a limit further up.
                let keys = sort.expr.iter().zip(expressions);
                self.order = keys.map(|(key, expr)| key.with_expr(expr)).collect();
            }
            LogicalPlan::Limit(limit) => self.limit(limit, names)?,
            LogicalPlan::Window(_) => self.windows(expressions, names)?,
            LogicalPlan::Aggregate(aggregate) => {
                let calls = expressions.split_off(aggregate.group_expr.len());
                self.aggregate(expressions, calls, names)?;
            }
            LogicalPlan::Distinct(Distinct::All(_)) => {
                self.aggregate(self.columns.clone(), Vec::new(), names)?;
            }
            LogicalPlan::Distinct(Distinct::On(_)) => return refuse("DISTINCT ON"),
            LogicalPlan::Unnest(_) => return refuse("unnest"),
            _ => return refuse("a recursive or other special step"),
        }
        Ok(())
    }

    /// Replaces the references to the outer row by its columns.
    pub fn bind(&self, expr: Expr) -> Result<Expr> {
        bind(expr, &self.outer_schema, &self.outer_columns)
    }

    /// Pairs each row with the rows of a selection, whose columns are added to the subquery's.
    /// Returns whether a row has a match.
    fn join_optional(
        &mut self,
        mut selection: SimpleSelect,
        names: &mut ColumnNamer,
    ) -> Result<Expr> {
        let has_match = names.mark_rows(&mut selection.rows)?;
        let condition = self.bind(conjunction(selection.conditions).unwrap_or(lit(true)))?;
        let joined = self.builder().join_on(selection.rows, JoinType::Left, [condition])?;
        self.plan = joined.build()?;
        for column in selection.columns {
            self.columns.push(self.bind(column)?);
        }
        self.is_single = false;
        Ok(has_match)
    }

    /// Like an inner join with a selection, except that a row without a match stays as an absent
    /// one.
    fn join(&mut self, selection: SimpleSelect, names: &mut ColumnNamer) -> Result<()> {
        let has_match = self.join_optional(selection, names)?;
        self.require(has_match);
        Ok(())
    }

    /// Joins an aggregate that was computed once for each key.
    fn join_groups(&mut self, grouped: GroupedAggregate, names: &mut ColumnNamer) -> Result<()> {
        let has_match = self.join_optional(grouped.groups, names)?;
        let Some(empty_values) = grouped.empty_values else {
            self.require(has_match);
            return Ok(());
        };

        // An aggregate without GROUP BY has exactly one row, even for a key without rows.
        for (column, empty_value) in self.columns.iter_mut().zip(empty_values) {
            *column = when(has_match.clone(), column.clone()).otherwise(empty_value)?;
        }
        self.is_single = true;
        Ok(())
    }

    /// Computes a join within the subquery. One of its sides must be a selection.
    fn compute_join(&mut self, join: &Join, names: &mut ColumnNamer) -> Result<()> {
        // The second side must be the selection, which an uncorrelated side always is.
        let is_swapped = join.join_type == JoinType::Inner && !is_correlated(&join.left);
        let (first, second) =
            if is_swapped { (&join.right, &join.left) } else { (&join.left, &join.right) };
        if !matches!(
            join.join_type,
            JoinType::Inner
                | JoinType::Left
                | JoinType::LeftSemi
                | JoinType::LeftAnti
                | JoinType::LeftMark
        ) {
            return refuse("RIGHT JOIN or FULL JOIN");
        }
        let Some(mut selection) = SimpleSelect::of(second, names)? else {
            return refuse("a join of two subqueries");
        };

        self.compute(first, names)?;
        self.materialise(names)?;
        let both = [&self.columns[..], &selection.columns[..]].concat();
        let schema = first.schema().join(second.schema())?;
        if let Some(condition) = join_condition(join) {
            selection.conditions.push(substitute(condition, &schema, &both)?);
        }

        let first_count = self.columns.len();
        match join.join_type {
            JoinType::Inner => self.join(selection, names)?,
            JoinType::Left => {
                let has_match = self.join_optional(selection, names)?;
                for column in &mut self.columns[first_count..] {
                    *column = when(has_match.clone(), column.clone()).end()?;
                }
            }
            _ => self.test_matches(selection, join.join_type, names)?,
        }
        if is_swapped {
            // The steps above expect the left side's columns first.
            self.columns.rotate_left(first_count);
        }
        Ok(())
    }

    /// Computes a semi, anti or mark join.
    fn test_matches(
        &mut self,
        mut selection: SimpleSelect,
        join_type: JoinType,
        names: &mut ColumnNamer,
    ) -> Result<()> {
        let condition = self.bind(conjunction(selection.conditions).unwrap_or(lit(true)))?;
        // To the selection, all columns of this plan are those of an outer row.
        selection.conditions = Vec::new();
        for part in split_conjunction_owned(condition) {
            let part = seen_from_inside(part, self.plan.schema())?;
            selection = selection.with_condition(part)?;
        }

        let is_found = has_rows(selection, &mut self.plan, names)?;
        match join_type {
            JoinType::LeftSemi => self.require(is_found),
            JoinType::LeftAnti => self.require(!is_found),
            _ => self.columns.push(is_found),
        }
        Ok(())
    }

    /// Marks the rows for which a condition is not true as absent.
    pub fn require(&mut self, condition: Expr) {
        self.is_present = self.is_present.clone().and(condition.is_true());
    }

    /// Computes an expression only in present rows. An absent row must not raise an error, such as
    /// a division by zero.
    fn if_present(&self, expr: Expr) -> Result<Expr> {
        match expr {
            Expr::Column(_) | Expr::Literal(..) => Ok(expr),
            computed => when(self.is_present.clone(), computed).end(),
        }
    }

    fn limit(&mut self, limit: &Limit, names: &mut ColumnNamer) -> Result<()> {
        let (SkipType::Literal(skip), FetchType::Literal(fetch)) =
            (limit.get_skip_type()?, limit.get_fetch_type()?)
        else {
            return refuse("a LIMIT or OFFSET that is no number");
        };
        if skip == 0 && fetch == Some(1) {
            return self.keep_first(names);
        }

        let position = self.number_rows(names)?;
        if let Some(fetch) = fetch {
            let last = skip.saturating_add(fetch) as u64;
            // Later rows can really be removed, but even `LIMIT 0` must leave one for the outer
            // row.
            self.plan = self.builder().filter(position.clone().lt_eq(lit(last.max(1))))?.build()?;
            self.require(position.clone().lt_eq(lit(last)));
        }
        self.require(position.gt(lit(skip as u64)));
        Ok(())
    }

    /// Computes `LIMIT 1` as `first_value` of each column, which needs no sort.
    fn keep_first(&mut self, names: &mut ColumnNamer) -> Result<()> {
        let mut calls = Vec::new();
        for value in self.columns.iter().cloned().chain([self.is_present.clone()]) {
            let order = self.order.clone();
            let first = AggregateFunction::new_udf(
                first_value_udaf(),
                vec![value],
                false,
                None,
                order,
                None,
            );
            calls.push(Expr::AggregateFunction(first));
        }
        self.aggregate(Vec::new(), calls, names)?;

        // The last call is on `is_present`, and is NULL for an outer row without present rows.
        if let Some(has_first) = self.columns.pop() {
            self.require(has_first);
        }
        Ok(())
    }

    /// Numbers the rows of each outer row from 1, in the subquery's order. Absent rows come last.
    pub fn number_rows(&mut self, names: &mut ColumnNamer) -> Result<Expr> {
        let mut position = WindowFunction::new(row_number_udwf(), Vec::new());
        position.params.partition_by = vec![self.outer_number.clone()];
        position.params.order_by = vec![self.is_present.clone().sort(false, false)];
        position.params.order_by.extend(self.order.iter().cloned());
        self.add_window(position, names)
    }

    fn windows(&mut self, calls: Vec<Expr>, names: &mut ColumnNamer) -> Result<()> {
        for call in calls {
            let Expr::WindowFunction(mut call) = call.unalias_nested().data else {
                return refuse("this window function");
            };
            // Absent rows get a partition of their own, where they affect no present row.
            call.params.partition_by.extend([self.outer_number.clone(), self.is_present.clone()]);
            let column = self.add_window(*call, names)?;
            self.columns.push(column);
        }
        Ok(())
    }

    fn add_window(&mut self, call: WindowFunction, names: &mut ColumnNamer) -> Result<Expr> {
        let name = names.next("window");
        self.plan = self.builder().window([Expr::from(call).alias(&name)])?.build()?;
        Ok(Column::new_unqualified(name).into())
    }

    /// Aggregates the present rows of each outer row. The keys and the calls become the subquery's
    /// columns.
    pub fn aggregate(
        &mut self,
        keys: Vec<Expr>,
        calls: Vec<Expr>,
        names: &mut ColumnNamer,
    ) -> Result<()> {
        let mut groups = self.outer_columns.clone();
        groups.push(self.outer_number.clone());
        // Without keys, each outer row gets one result, even from no rows. With keys, its absent
        // rows form a group that is absent in turn.
        let is_single = keys.is_empty();
        let is_present = if is_single {
            lit(true)
        } else {
            names.add(&mut groups, "present", self.is_present.clone())
        };
        let mut columns = Vec::new();
        for key in keys {
            if matches!(key, Expr::GroupingSet(_)) {
                return refuse("GROUPING SETS, ROLLUP or CUBE");
            }
            columns.push(names.add(&mut groups, "key", self.if_present(key)?));
        }

        let mut outputs = Vec::new();
        for call in calls {
            let Expr::AggregateFunction(mut call) = call.unalias_nested().data else {
                return refuse("this aggregate");
            };
            let filter = match call.params.filter.take() {
                Some(written) => self.is_present.clone().and(*written),
                None => self.is_present.clone(),
            };
            call.params.filter = Some(Box::new(filter));
            columns.push(names.add(&mut outputs, "aggregate", Expr::AggregateFunction(call)));
        }

        let aggregate = Aggregate::try_new(Arc::new(self.plan.clone()), groups, outputs)?;
        self.plan = LogicalPlan::Aggregate(aggregate);
        self.columns = columns;
        self.is_present = is_present;
        self.is_single = is_single;
        self.order.clear();
        Ok(())
    }

    /// Computes the expressions that describe the subquery, so that the next step refers to them
    /// and does not copy them.
    pub fn materialise(&mut self, names: &mut ColumnNamer) -> Result<()> {
        let mut outputs = self.outer_columns.clone();
        outputs.push(self.outer_number.clone());
        self.is_present = names.add(&mut outputs, "present", self.is_present.clone());
        let keys = self.order.iter_mut().map(|key| &mut key.expr);
        for value in self.columns.iter_mut().chain(keys) {
            *value = names.add(&mut outputs, "value", value.clone());
        }
        self.plan = project(self.plan.clone(), outputs)?;
        Ok(())
    }

    pub fn builder(&self) -> LogicalPlanBuilder {
        LogicalPlanBuilder::from(self.plan.clone())
    }
}

/// If [`DependentRows::aggregate`] has made an aggregate, the number of the outer row determines
/// the keys before it. The optimiser then groups only by those of them that are used later.
pub fn outer_row_keys(aggregate: &Aggregate) -> FunctionalDependencies {
    let schema = aggregate.input.schema();
    let mut outer_columns = Vec::new();
    for key in &aggregate.group_expr {
        let Some(column) = key.try_as_col() else { break };
        let Some(index) = schema.maybe_index_of_column(column) else { break };
        outer_columns.push(index);
        if ColumnNamer::is_for(OUTER_NUMBER, &column.name) {
            let by_number = FunctionalDependence::new(vec![index], outer_columns, false);
            return FunctionalDependencies::new(vec![by_number]);
        }
    }
    FunctionalDependencies::empty()
}

/// All conditions of a join as one.
pub(super) fn join_condition(join: &Join) -> Option<Expr> {
    let op = match join.null_equality {
        NullEquality::NullEqualsNothing => Operator::Eq,
        NullEquality::NullEqualsNull => Operator::IsNotDistinctFrom,
    };
    let keys = join.on.iter().map(|(left, right)| binary_expr(left.clone(), op, right.clone()));
    conjunction(keys.chain(join.filter.clone()))
}

fn refuse<T>(construct: &str) -> Result<T> {
    plan_err!(
        "a correlated subquery cannot have {construct} around a reference to its outer query: put that part in a subquery in FROM, and refer to the outer query outside it"
    )
}
