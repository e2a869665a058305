//! Aggregates a table before it is joined by its tags, as with a table of the machines' models.
//!
//! The *measured* side is the scan that the functions read, and the *other* side adds only keys of
//! groups. All rows of a series have the same partners. So the rows are reduced to one state for
//! each key of the join, and these states are joined in their place.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::{JoinSide, JoinType, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, Literal};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::{HashJoinExec, HashJoinExecBuilder, PartitionMode};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;

use super::{RunAggregateExec, buckets, regrouped};
use crate::source::ColumnRole;
use crate::sql::shortcuts::Shortcuts;
use crate::sql::shortcuts::pipeline::{Expr, Pipeline, all_columns, inline, is_small};
use crate::sql::workarounds::types::CANONICAL_FLOAT;

type Plan = Arc<dyn ExecutionPlan>;

/// Replaces a repartition whose input is a partial aggregate over a join. Only below such an
/// operator may the states come in other partitions than the rows did.
pub(in crate::sql::shortcuts) fn before_join_below(
    node: &Plan,
    shortcuts: &Shortcuts,
) -> Option<Plan> {
    let repartition = node.downcast_ref::<RepartitionExec>()?;
    let original = repartition.input().downcast_ref::<AggregateExec>()?;
    if repartition.preserve_order() || !has_small_states(original) {
        return None;
    }

    let input = JoinedRows::of(original.input())?;
    let mut sides = [JoinSide::Right, JoinSide::Left].into_iter();
    let states = sides.find_map(|measured| joined_states(original, &input, measured, shortcuts))?;
    node.clone().with_new_children(vec![states]).ok()
}

/// Whether it is a partial aggregate with plain groups, whose states do not grow with the rows. The
/// states are then cheap even for series that turn out to have no partner.
fn has_small_states(aggregate: &AggregateExec) -> bool {
    let groups = aggregate.group_expr();
    let schema = aggregate.schema();
    let mut states = schema.fields().iter().skip(groups.expr().len()).map(|it| it.data_type());
    *aggregate.mode() == AggregateMode::Partial
        && aggregate.limit_options().is_none()
        && !groups.has_grouping_set()
        && !groups.is_empty()
        && states.all(|state| state.is_primitive() || *state == DataType::Boolean)
}

/// The result of a join on equal keys, after any projections.
struct JoinedRows<'p> {
    join: &'p HashJoinExec,
    /// Each column, as an expression on all columns of the left side and then those of the right.
    columns: Vec<Expr>,
}

impl<'p> JoinedRows<'p> {
    fn of(plan: &'p Plan) -> Option<Self> {
        if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            let input = Self::of(projection.input())?;
            let columns = projection
                .expr()
                .iter()
                .map(|it| inline(&it.expr, &input.columns).filter(is_small));
            return Some(Self { columns: columns.collect::<Option<_>>()?, ..input });
        }
        if let Some(repartition) = plan.downcast_ref::<RepartitionExec>() {
            return Self::of(repartition.input());
        }

        let join = plan.downcast_ref::<HashJoinExec>()?;
        if join.filter().is_some() || plan.fetch().is_some() {
            return None;
        }
        let mut columns = all_columns(join.join_schema());
        if let Some(projection) = &join.projection {
            columns = projection.iter().map(|index| columns[*index].clone()).collect();
        }
        Some(Self { join, columns })
    }

    /// Moves an expression on the joined rows to a plan that has the columns of one side, as
    /// `columns`. `None` if it reads the other side.
    fn on_side(&self, expr: &Expr, side: JoinSide, columns: &[Expr]) -> Option<Expr> {
        let on_join = inline(expr, &self.columns)?;
        let left_width = self.join.left().schema().fields().len();
        let is_of_side =
            |column: &Column| (column.index() < left_width) == (side == JoinSide::Left);
        if !collect_columns(&on_join).iter().all(is_of_side) {
            return None;
        }
        let skipped = if side == JoinSide::Left { 0 } else { left_width };
        let padded = [&all_columns(self.join.join_schema())[..skipped], columns].concat();
        inline(&on_join, &padded)
    }
}

/// The rows of the measured side, in the shape of the aggregate's input. So its functions apply as
/// they are. The other side's columns are NULL, and the keys of the join follow at the end.
struct MeasuredRows {
    plan: Plan,
    join_keys: Vec<Expr>,
}

impl MeasuredRows {
    fn new(original: &AggregateExec, input: &JoinedRows<'_>, side: JoinSide) -> Option<Self> {
        let join = input.join;
        let mut rows = if side == JoinSide::Left { join.left() } else { join.right() };
        while rows.is::<RepartitionExec>()
            || (rows.is::<CoalescePartitionsExec>() && rows.fetch().is_none())
        {
            rows = rows.children().pop()?;
        }

        let own_columns = all_columns(&rows.schema());
        let schema = original.input().schema();
        let mut columns = Vec::new();
        for (column, field) in all_columns(&schema).iter().zip(schema.fields()) {
            let null = Arc::new(Literal::new(ScalarValue::try_from(field.data_type()).ok()?));
            let value = input.on_side(column, side, &own_columns).unwrap_or(null);
            columns.push((value, field.name().clone()));
        }
        for (number, (left, right)) in join.on().iter().enumerate() {
            let key = if side == JoinSide::Left { left } else { right };
            columns.push((key.clone(), format!("join key {number}")));
        }

        let plan: Plan = Arc::new(ProjectionExec::try_new(columns, rows.clone()).ok()?);
        let join_keys = all_columns(&plan.schema()).split_off(schema.fields().len());
        Some(Self { plan, join_keys })
    }

    /// Whether the keys of the join are tags, and the expressions cannot fail. These will also be
    /// evaluated for the rows that have no partner.
    fn suits(&self, exprs: &[Expr]) -> Option<bool> {
        let pipeline = Pipeline::of(&self.plan)?;
        let resolve = |exprs: &[Expr]| {
            exprs.iter().map(|it| pipeline.resolve(it)).collect::<Option<Vec<_>>>()
        };
        let is_tag =
            |key: &Expr| pipeline.depends_only_on(key, &[ColumnRole::Tag, ColumnRole::Key]);
        let is_safe = |expr: &Expr| {
            buckets::of_call(expr, &pipeline).is_some()
                || cannot_fail(expr, &pipeline.scan.schema())
        };
        Some(resolve(&self.join_keys)?.iter().all(is_tag) && resolve(exprs)?.iter().all(is_safe))
    }
}

/// Whether an expression has only comparisons, and sums and products of floats.
fn cannot_fail(expr: &Expr, schema: &Schema) -> bool {
    let type_of = |expr: &Expr| expr.data_type(schema).unwrap_or(DataType::Null);
    let is_float = type_of(expr).is_floating();
    let is_safe = if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        match binary.op() {
            Operator::Plus | Operator::Minus | Operator::Multiply => is_float,
            Operator::Eq
            | Operator::NotEq
            | Operator::Lt
            | Operator::LtEq
            | Operator::Gt
            | Operator::GtEq => true,
            other => other.is_logic_operator(),
        }
    } else if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        let from = type_of(cast.expr());
        is_float && from.is_numeric()
    } else {
        expr.is::<Column>()
            || expr.is::<Literal>()
            || CANONICAL_FLOAT.physical_arguments_of(expr).is_some()
    };
    is_safe && expr.children().into_iter().all(|operand| cannot_fail(operand, schema))
}

/// What the functions of an aggregate evaluate for each row.
fn operands(aggregate: &AggregateExec) -> Vec<Expr> {
    let mut operands: Vec<Expr> = aggregate.filter_expr().iter().flatten().cloned().collect();
    for function in aggregate.aggr_expr() {
        operands.extend(function.expressions());
        operands.extend(function.order_bys().iter().map(|key| key.expr.clone()));
    }
    operands
}

/// The states of `original`, from those of one side of its join.
fn joined_states(
    original: &AggregateExec,
    input: &JoinedRows<'_>,
    measured: JoinSide,
    shortcuts: &Shortcuts,
) -> Option<Plan> {
    let join = input.join;
    let is_left = measured == JoinSide::Left;
    // A row of the other side without a partner would have no state.
    let keeps_measured = if is_left { JoinType::Left } else { JoinType::Right };
    if ![JoinType::Inner, keeps_measured].contains(join.join_type()) {
        return None;
    }
    let own_columns = all_columns(&if is_left { join.left() } else { join.right() }.schema());
    let is_measured = |expr: &Expr| input.on_side(expr, measured, &own_columns).is_some();

    let mut own_keys = original.group_expr().input_exprs();
    own_keys.retain(is_measured);
    let operands = operands(original);
    let rows = MeasuredRows::new(original, input, measured)?;
    if !operands.iter().all(is_measured) || !rows.suits(&[&operands[..], &own_keys].concat())? {
        return None;
    }

    let keys = rows.join_keys.iter().chain(&own_keys).enumerate();
    let keys = keys.map(|(number, key)| (key.clone(), format!("key {number}"))).collect();
    let states = RunAggregateExec::new(&regrouped(original, keys, rows.plan)?, shortcuts)?;
    let state_count = states.schema().fields().len();
    let joined = join_with_states(join, measured, Arc::new(states), shortcuts)?;

    let columns = all_columns(&joined.schema());
    let (left, right) =
        columns.split_at(if is_left { state_count } else { columns.len() - state_count });
    let (own_columns, other_columns) = if is_left { (left, right) } else { (right, left) };
    let mut own_columns = own_columns[join.on().len()..].iter().cloned();
    let mut outputs = Vec::new();
    for key in original.group_expr().input_exprs() {
        let other = || input.on_side(&key, measured.negate(), other_columns);
        outputs.push(if is_measured(&key) { own_columns.next() } else { other() }?);
    }
    outputs.extend(own_columns);

    let schema = original.schema();
    let named = outputs.into_iter().zip(schema.fields().iter().map(|field| field.name().clone()));
    Some(Arc::new(ProjectionExec::try_new(named, joined).ok()?))
}

/// A join like the original one. `states` take the place of the measured side, and begin with its
/// keys.
fn join_with_states(
    original: &HashJoinExec,
    measured: JoinSide,
    states: Plan,
    shortcuts: &Shortcuts,
) -> Option<Plan> {
    // The rule does not look below what it has replaced.
    let optimized = |other: &Plan| shortcuts.optimize(other.clone(), &Default::default()).ok();
    let keys = original.on().iter().cloned().zip(all_columns(&states.schema()));
    let (left, right, on) = if measured == JoinSide::Left {
        (states, optimized(original.right())?, keys.map(|((_, right), key)| (key, right)).collect())
    } else {
        (optimized(original.left())?, states, keys.map(|((left, _), key)| (left, key)).collect())
    };

    let left = Arc::new(CoalescePartitionsExec::new(left));
    HashJoinExecBuilder::new(left, right, on, *original.join_type())
        .with_partition_mode(PartitionMode::CollectLeft)
        .with_null_equality(original.null_equality())
        .build_exec()
        .ok()
}
