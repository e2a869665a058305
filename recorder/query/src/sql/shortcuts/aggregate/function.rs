//! One aggregate function, and what it needs of the rows.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray};
use datafusion::arrow::compute::filter;
use datafusion::arrow::datatypes::{DataType, Schema, TimeUnit};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{self, EmitTo, GroupsAccumulator};
use datafusion::physical_expr::GroupsAccumulatorAdapter;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, IsNotNullExpr, Literal, NotExpr,
};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};

use crate::source::{BlockSummary, Number, Role};
use crate::sql::series::{NEIGHBOURS, Neighbours};
use crate::sql::shortcuts::ends::Side;
use crate::sql::shortcuts::pipeline::{Expr, Pipeline};

pub(super) struct Function {
    pub call: Arc<AggregateFunctionExpr>,
    /// The arguments, then the keys of its `ORDER BY`.
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    /// Its state, if that of many rows is just their count, sum or extreme.
    pub plain_state: Option<Vec<StateField>>,
    pub statistic: Option<Statistic>,
    pub end: Option<End>,
}

/// A function whose state follows from a block's statistics.
pub(super) struct Statistic {
    /// Among the columns that are read. `None` for a constant.
    column: Option<usize>,
    state: Vec<StateField>,
}

#[derive(Clone)]
pub(super) struct StateField {
    pub part: Part,
    pub ty: DataType,
}

#[derive(Clone, Copy)]
pub(super) enum Part {
    Count,
    Sum,
    Min,
    Max,
}

/// A function that returns the first or last value by time.
#[derive(Clone)]
pub(super) struct End {
    pub side: Side,
    pub ignores_nulls: bool,
    /// It lists the readings next to a range: several values, of which none is NaN.
    pub lists_neighbours: bool,
    /// Among the columns that are read: a row has a value if it has all of these. `None` if that is not known.
    pub columns: Option<Vec<usize>>,
}

impl End {
    /// How many values of each series it needs.
    pub fn rows(&self) -> usize {
        if self.lists_neighbours { NEIGHBOURS } else { 1 }
    }

    /// `args` are those of [`Function::args`].
    fn of(
        call: &AggregateFunctionExpr,
        args: &[Expr],
        input: &Pipeline<'_>,
        run_keys: &[Expr],
    ) -> Option<Self> {
        let (value, keys) = args.split_first()?;
        if let Some(neighbours) = call.fun().inner().downcast_ref::<Neighbours>() {
            let side = Side::at_start_of_order(neighbours.takes_last);
            let end = Self { side, ignores_nulls: true, lists_neighbours: true, columns: None };
            return input.is_time(keys.first()?).then_some(end);
        }
        let takes_last = match call.fun().name() {
            "first_value" | "min" => false,
            "last_value" | "max" => true,
            _ => return None,
        };
        let is_descending = match call.fun().name() {
            "min" | "max" if input.is_time(value) => false,
            "min" | "max" => return None,
            _ => {
                // `DISTINCT ON (machine) … ORDER BY machine, time` sorts by the group's keys first, which do not matter within a run.
                let is_constant = |key: &Expr| {
                    input.depends_only_on(key, &[Role::Tag])
                        || run_keys.contains(key) && input.depends_only_on(key, &[Role::Key])
                };
                let mut order =
                    keys.iter().zip(call.order_bys()).skip_while(|(key, _)| is_constant(key));
                let (_, time) = order.next().filter(|(key, _)| input.is_time(key))?;
                let is_descending = time.options.descending;
                let ties_follow_arrival = order.all(|(key, tie)| {
                    input.is_arrival(key) && tie.options.descending == is_descending
                });
                ties_follow_arrival.then_some(is_descending)?
            }
        };
        let side = Side::at_start_of_order(takes_last != is_descending);
        Some(Self {
            side,
            ignores_nulls: call.ignore_nulls(),
            lists_neighbours: false,
            columns: None,
        })
    }
}

impl Function {
    pub fn of(
        call: &Arc<AggregateFunctionExpr>,
        filter: Option<&Expr>,
        input: &Pipeline<'_>,
        run_keys: &[Expr],
    ) -> Option<Self> {
        let order = call.order_bys();
        let args = call.expressions().into_iter().chain(order.iter().map(|it| it.expr.clone()));
        let args: Vec<Expr> = args.map(|arg| input.resolve(&arg)).collect::<Option<_>>()?;
        let filter = match filter {
            Some(filter) => Some(input.resolve(filter)?),
            None => None,
        };
        let end = End::of(call, &args, input, run_keys);
        let is_plain = args.len() == 1 && filter.is_none() && !call.is_distinct();
        let plain_state = if is_plain { plain_state(call) } else { None };
        Some(Self { call: call.clone(), args, filter, plain_state, statistic: None, end })
    }

    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.args.iter().chain(&self.filter)
    }

    pub fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.args.iter_mut().chain(&mut self.filter)
    }

    /// Makes its expressions refer to the columns that are read, and decides on its shortcuts.
    pub fn bind(&mut self, schema: &Schema, by_statistics: bool, by_ends: bool) -> Option<()> {
        for expr in self.exprs_mut() {
            *expr = reassign_expr_columns(expr.clone(), schema).ok()?;
        }
        self.statistic = if by_statistics { self.as_statistic(schema) } else { None };
        let value = self.args.first().filter(|value| is_null_only_by_columns(value));
        let columns = value.map(|it| collect_columns(it).iter().map(Column::index).collect());
        if !by_ends || self.call.is_distinct() {
            self.end = None;
        }
        if let Some(end) = &mut self.end {
            end.columns = columns;
        }
        Some(())
    }

    fn as_statistic(&self, schema: &Schema) -> Option<Statistic> {
        let state = self.plain_state.clone()?;
        let arg = self.args.first()?;
        let is_count = matches!(state[..], [StateField { part: Part::Count, .. }]);
        let widened = arg.downcast_ref::<CastExpr>().filter(|cast| {
            *cast.cast_type() == DataType::Float64
                && cast.expr().data_type(schema).is_ok_and(|ty| ty.is_numeric())
        });
        let column = match arg.downcast_ref::<Literal>() {
            Some(value) if is_count && !value.value().is_null() => None,
            _ => Some(widened.map_or(arg, CastExpr::expr).downcast_ref::<Column>()?.index()),
        };
        let is_known = state.iter().all(|field| scalar(Number::Integer(0), &field.ty).is_some());
        is_known.then_some(Statistic { column, state })
    }
}

fn plain_state(call: &AggregateFunctionExpr) -> Option<Vec<StateField>> {
    let parts: &[Part] = match call.fun().name() {
        "count" => &[Part::Count],
        "sum" => &[Part::Sum],
        "avg" => &[Part::Count, Part::Sum],
        "min" => &[Part::Min],
        "max" => &[Part::Max],
        _ => return None,
    };
    let fields = call.state_fields().ok().filter(|fields| fields.len() == parts.len())?;
    let types = fields.iter().map(|field| field.data_type().clone());
    Some(parts.iter().zip(types).map(|(&part, ty)| StateField { part, ty }).collect())
}

/// Whether an expression has a value wherever all its columns have one.
fn is_null_only_by_columns(expr: &Expr) -> bool {
    let is_total = match (expr.downcast_ref::<Literal>(), expr.downcast_ref::<CaseExpr>()) {
        (Some(literal), _) => !literal.value().is_null(),
        (_, Some(case)) => {
            case.expr().is_none() && case.when_then_expr()[0].0.is::<IsNotNullExpr>()
        }
        _ => {
            expr.is::<Column>()
                || expr.is::<CastExpr>()
                || expr.is::<BinaryExpr>()
                || expr.is::<NotExpr>()
                || expr.is::<IsNotNullExpr>()
        }
    };
    is_total && expr.children().into_iter().all(is_null_only_by_columns)
}

impl Statistic {
    /// The state after the rows of a block. `None` if its summary does not tell.
    pub fn state(&self, block: &BlockSummary) -> Option<Vec<ScalarValue>> {
        let Some(column) = self.column else {
            return Some(vec![scalar(Number::Integer(block.rows.into()), &self.state[0].ty)?]);
        };
        let column = block.columns[column]?;
        let value = |StateField { part, ty }: &StateField| match part {
            Part::Count => scalar(Number::Integer(column.count.into()), ty),
            _ if column.count == 0 => ScalarValue::try_from(ty).ok(),
            Part::Sum => scalar(column.sum?, ty),
            Part::Min => scalar(column.range?.0, ty),
            Part::Max => scalar(column.range?.1, ty),
        };
        let mut state: Vec<ScalarValue> = self.state.iter().map(value).collect::<Option<_>>()?;
        // A mean of no values has no count either. A count of 0 would make it 0 / 0.
        if let ([count, _], 0) = (&mut state[..], column.count) {
            *count = ScalarValue::try_from(count.data_type()).ok()?;
        }
        Some(state)
    }
}

fn scalar(number: Number, ty: &DataType) -> Option<ScalarValue> {
    Some(match (ty, number) {
        (DataType::Float64, _) => number.to_f64().into(),
        (DataType::Float32, _) => (number.to_f64() as f32).into(),
        (DataType::Int64, Number::Integer(value)) => i64::try_from(value).ok()?.into(),
        (DataType::UInt64, Number::Integer(value)) => u64::try_from(value).ok()?.into(),
        (DataType::Timestamp(TimeUnit::Nanosecond, zone), Number::Integer(value)) => {
            ScalarValue::TimestampNanosecond(Some(value.try_into().ok()?), zone.clone())
        }
        _ => return None,
    })
}

/// DataFusion's accumulator of one function.
pub(super) enum Accumulator {
    /// Without `GROUP BY`. It ignores the groups of the rows.
    Single(Box<dyn logical_expr::Accumulator>),
    Groups(Box<dyn GroupsAccumulator>),
}

impl Accumulator {
    pub fn new(call: &Arc<AggregateFunctionExpr>, is_grouped: bool) -> Result<Self> {
        let call = call.clone();
        Ok(match (is_grouped, call.groups_accumulator_supported()) {
            (false, _) => Self::Single(call.create_accumulator()?),
            (true, true) => Self::Groups(call.create_groups_accumulator()?),
            (true, false) => Self::Groups(Box::new(GroupsAccumulatorAdapter::new(move || {
                call.create_accumulator()
            }))),
        })
    }

    /// `groups` has the group of each row. Each group that is new must be in it.
    pub fn update(
        &mut self,
        args: &[ArrayRef],
        passes: Option<&BooleanArray>,
        groups: &[usize],
        total: usize,
    ) -> Result<()> {
        match (self, passes) {
            (Self::Groups(own), _) => own.update_batch(args, groups, passes, total),
            (Self::Single(own), None) => own.update_batch(args),
            (Self::Single(own), Some(passes)) => {
                let args = args.iter().map(|arg| filter(arg, passes));
                own.update_batch(&args.collect::<Result<Vec<_>, _>>()?)
            }
        }
    }

    pub fn merge(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> Result<()> {
        match self {
            Self::Single(own) => own.merge_batch(states),
            Self::Groups(own) => own.merge_batch(states, groups, None, total),
        }
    }

    pub fn state(&mut self) -> Result<Vec<ArrayRef>> {
        match self {
            Self::Single(own) => own.state()?.iter().map(ScalarValue::to_array).collect(),
            Self::Groups(own) => own.state(EmitTo::All),
        }
    }

    pub fn size(&self) -> usize {
        match self {
            Self::Single(own) => own.size(),
            Self::Groups(own) => own.size(),
        }
    }
}
