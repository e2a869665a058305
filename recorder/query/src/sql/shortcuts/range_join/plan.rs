//! Finds the range of each side in the condition of a join.
//!
//! `r.time BETWEEN l.start AND l.end` gives a left row the range from `start` to `end`, and a right
//! row that from `time` to `time`. Rows can match only if their ranges overlap.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinSide, JoinType, NullEquality, Result};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column};
use datafusion::physical_expr::utils::{collect_columns, split_conjunction};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter, build_join_schema};
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};

use crate::sql::shortcuts::pipeline::{Expr, is_movable};
use crate::sql::walk::WalkDyn;

/// What all partitions compute.
pub(super) struct RangeJoin {
    pub join_type: JoinType,
    pub left: SideExprs,
    pub right: SideExprs,
    pub null_equality: NullEquality,
    /// The whole condition, apart from the equality of the keys.
    pub filter: JoinFilter,
    /// Where each column of the result comes from.
    pub columns: Vec<ColumnIndex>,
    pub schema: SchemaRef,
}

/// The keys and the range of one side's rows, as expressions on its columns.
pub(super) struct SideExprs {
    pub keys: Vec<Expr>,
    low: Expr,
    high: Expr,
}

impl SideExprs {
    /// The lower and the upper end of each row's range. A row with a NULL in either has no match.
    pub fn ranges(&self, batch: &RecordBatch) -> [Int64Array; 2] {
        let rows = batch.num_rows();
        let evaluate = |end: &Expr| -> Result<ArrayRef> {
            Ok(cast(&end.evaluate(batch)?.into_array(rows)?, &DataType::Int64)?)
        };
        // An end that cannot be computed rules out nothing. The condition reports the error, if it
        // gets to that row.
        [(&self.low, i64::MIN), (&self.high, i64::MAX)].map(|(end, open)| match evaluate(end) {
            Ok(ends) => ends.as_primitive().clone(),
            Err(_) => Int64Array::from_value(open, rows),
        })
    }
}

impl RangeJoin {
    /// `None` for another operator, and for a join whose condition has no ranges.
    pub fn of(node: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
            return Self::without_keys(node, *join.join_type(), join.filter()?, join.projection());
        }
        let join = node.downcast_ref::<HashJoinExec>().filter(|join| !join.null_aware)?;
        let mut plan =
            Self::without_keys(node, *join.join_type(), join.filter()?, &join.projection)?;

        for (left, right) in join.on() {
            let key_type = left.data_type(&join.left().schema()).ok()?;
            if key_type.is_nested() || key_type != right.data_type(&join.right().schema()).ok()? {
                return None;
            }
        }
        (plan.left.keys, plan.right.keys) = join.on().iter().cloned().unzip();
        plan.null_equality = join.null_equality();
        Some(plan)
    }

    fn without_keys(
        node: &Arc<dyn ExecutionPlan>,
        join_type: JoinType,
        filter: &JoinFilter,
        projection: &Option<Arc<[usize]>>,
    ) -> Option<Self> {
        if matches!(join_type, JoinType::LeftMark | JoinType::RightMark) {
            return None;
        }
        let conditions = split_conjunction(filter.expression()).into_iter();
        let comparisons: Vec<Comparison> =
            conditions.filter_map(|condition| Comparison::of(condition, filter)).collect();
        let (below, above) = both_ends(&comparisons)?;

        let [left, right] = node.children()[..] else { return None };
        let (_, mut columns) = build_join_schema(&left.schema(), &right.schema(), &join_type);
        if let Some(projection) = projection {
            columns = projection.iter().map(|index| columns[*index].clone()).collect();
        }
        let side = |low: &Expr, high: &Expr| SideExprs {
            keys: Vec::new(),
            low: low.clone(),
            high: high.clone(),
        };
        Some(Self {
            join_type,
            left: side(&below.left, &above.left),
            right: side(&above.right, &below.right),
            null_equality: NullEquality::NullEqualsNothing,
            filter: filter.clone(),
            columns,
            schema: node.schema(),
        })
    }

    /// Whether the result has the columns of both sides.
    pub fn returns_pairs(&self) -> bool {
        matches!(
            self.join_type,
            JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full
        )
    }

    /// Whether a right row without a match is returned among the pairs.
    pub fn pads_right(&self) -> bool {
        matches!(self.join_type, JoinType::Right | JoinType::Full)
    }

    /// Whether a row of a side is returned without a partner, given whether it has had a match.
    pub fn returns_alone(&self, side: JoinSide, has_matched: bool) -> bool {
        let join_type = if side == JoinSide::Left { self.join_type } else { self.join_type.swap() };
        match join_type {
            JoinType::LeftSemi => has_matched,
            JoinType::Left | JoinType::Full | JoinType::LeftAnti => !has_matched,
            _ => false,
        }
    }
}

/// An inequality between a time or integer of the left side and one of the right.
struct Comparison {
    left: Expr,
    right: Expr,
    is_left_below: bool,
}

impl Comparison {
    fn of(condition: &Expr, filter: &JoinFilter) -> Option<Self> {
        let binary = condition.downcast_ref::<BinaryExpr>()?;
        let is_first_below = match binary.op() {
            Operator::Lt | Operator::LtEq => true,
            Operator::Gt | Operator::GtEq => false,
            _ => return None,
        };
        let data_type = binary.left().data_type(filter.schema()).ok()?;
        let is_whole = data_type.is_signed_integer()
            || matches!(data_type, DataType::Timestamp(..) | DataType::Duration(_));
        if !is_whole || data_type != binary.right().data_type(filter.schema()).ok()? {
            return None;
        }

        match (on_one_side(binary.left(), filter)?, on_one_side(binary.right(), filter)?) {
            ((JoinSide::Left, left), (JoinSide::Right, right)) => {
                Some(Self { left, right, is_left_below: is_first_below })
            }
            ((JoinSide::Right, right), (JoinSide::Left, left)) => {
                Some(Self { left, right, is_left_below: !is_first_below })
            }
            _ => None,
        }
    }
}

/// A comparison in which the left side is below the right, and one in which it is above. Two that
/// bound the same value are preferred, since they leave the fewest candidates.
fn both_ends(comparisons: &[Comparison]) -> Option<(&Comparison, &Comparison)> {
    let with =
        |is_left_below| comparisons.iter().filter(move |it| it.is_left_below == is_left_below);
    let mut pairs = with(true).flat_map(|below| with(false).map(move |above| (below, above)));
    let same_value = pairs
        .clone()
        .find(|(below, above)| *below.left == *above.left || *below.right == *above.right);
    same_value.or_else(|| pairs.next())
}

/// The side that an operand reads, and the operand on that side's columns. `None` unless it reads
/// exactly one.
fn on_one_side(operand: &Expr, filter: &JoinFilter) -> Option<(JoinSide, Expr)> {
    let origin = |column: &Column| &filter.column_indices()[column.index()];
    if !is_movable(operand) {
        return None;
    }
    let columns = collect_columns(operand);
    let side = origin(columns.iter().next()?).side;
    if columns.iter().any(|column| origin(column).side != side) {
        return None;
    }

    let moved = operand.clone().transform_up_dyn(|node| {
        Ok(match node.downcast_ref::<Column>() {
            Some(column) => {
                Transformed::yes(Arc::new(Column::new(column.name(), origin(column).index)) as Expr)
            }
            None => Transformed::no(node),
        })
    });
    Some((side, moved.data().ok()?))
}
