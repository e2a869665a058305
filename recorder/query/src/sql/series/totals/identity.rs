//! Decides what a series is for a total: which columns name one, and which are signals.
//!
//! A total follows each series on its own. A *signal* changes within a series, and holds between
//! its rows. The difference matters for conditions: `site = 'north'` selects whole series, and can
//! drop rows early. `state = 'running'` selects time, and must not drop the row that ends the
//! state.
//!
//! The option `series` decides if it is given, and otherwise the machines of the table. For the rows
//! of a subquery, the series are derived from its plan.

use std::cell::RefCell;
use std::collections::HashSet;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, ExprSchema, Result, TableReference};
use datafusion::functions::string::expr_fn::concat;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, Window, cast, lit};

use super::context::{PlanContext, source_of};
use super::lower::{LoweredAggregate, has_only_columns_of};
use super::machines::TableMachines;
use crate::source::{ColumnRole, TableSource, needs_outer_context};
use crate::sql::asof::mark::is_mark;
use crate::sql::hidden::{Computation, HiddenColumns};
use crate::sql::series::plans::{columns_of, contains, intern};
use crate::sql::series::sweep::TurnWatch;
use crate::sql::walk::WalkDyn;

pub(super) struct SeriesIdentity {
    /// What tells the series of the rows apart.
    pub series: Vec<Expr>,
    /// This is set if several of those series may be one machine.
    pub machines: Option<JoinedSeries>,
    /// The conditions that select rows, and not the time in which they hold.
    pub row_conditions: Vec<Expr>,
    /// The fields that may name the source of each row, and not its state.
    pub doubtful: Vec<Column>,
    pub turns: Option<TurnWatch>,
}

/// Machines that consist of several series, which follow each other.
pub(super) struct JoinedSeries {
    /// What tells the machines apart, in terms of what tells the series apart.
    pub keys: Vec<Expr>,
    /// See [`TableMachines::max_returns`].
    pub max_returns: Option<usize>,
}

impl SeriesIdentity {
    /// Removes the row conditions from a statement, whose rows may also get further columns.
    pub fn of(statement: &mut LoweredAggregate, context: &PlanContext<'_>) -> Result<Self> {
        let used = used_columns(statement);
        let mut table = match statement.timeline.series {
            Some(_) => None,
            None => machines_of(&statement.rows, context)?,
        };
        let mut signals = signal_columns(statement, &used)?;
        if let Some(table) = &table {
            signals.retain(|signal| !table.series.contains(&signal.clone().into()));
        }
        let doubtful = doubtful_fields(statement, &signals);
        if context.findings.fields_name_sources && !doubtful.is_empty() {
            signals.retain(|signal| !doubtful.contains(signal));
            let fields = doubtful.iter().cloned().map(Expr::from);
            statement.timeline.series =
                table.take().map(|table| table.key_exprs().into_iter().chain(fields).collect());
        }

        // A condition on a version or a process selects the time until its successor begins.
        let mut changing = signals;
        changing.extend(table.iter().flat_map(|table| table.passing.clone()));
        let schema = statement.rows.schema().clone();
        let time = statement.timeline.time.clone();
        let measured: Vec<Expr> = statement.calls.iter().map(|call| call.value.clone()).collect();
        let names_series = |expr: &Expr| {
            has_only_columns_of(expr, &schema)
                && !reads_signal(expr, &changing, &measured)
                && !contains(expr, &time)
                && !expr.contains_outer()
        };
        let row_conditions =
            statement.conditions.extract_if(.., |condition| names_series(condition)).collect();

        let mut identity =
            Self { series: Vec::new(), machines: None, row_conditions, doubtful, turns: None };
        if let Some(series) = &statement.timeline.series {
            identity.series.clone_from(series);
            return Ok(identity);
        }
        if let Some(table) = table {
            identity.turns = watch_turns(&table, &used);
            identity.take_series(RowSeries::of_table(table));
            return Ok(identity);
        }

        // Nothing says how a computed column goes on between rows. Each of its groups is therefore
        // a series.
        let mut derived = derived_series(statement, context)?;
        for expr in statement.span_exprs_mut() {
            expr.apply_dyn(|part| {
                if *part == time || !part.any_column_refs() {
                    return Ok(TreeNodeRecursion::Jump);
                }
                if !names_series(part) || needs_outer_context(part) {
                    return Ok(TreeNodeRecursion::Continue);
                }
                derived.divide_by(part);
                Ok(TreeNodeRecursion::Jump)
            })?;
        }
        identity.take_series(derived);
        Ok(identity)
    }

    fn take_series(&mut self, RowSeries { series, machines }: RowSeries) {
        self.series = series;
        self.machines = machines;
    }
}

/// Whether an expression reads any of the `signals`. In a struct, such as an element of a list,
/// only the `measured` members are signals: the others tell the elements apart.
fn reads_signal(expr: &Expr, signals: &HashSet<Column>, measured: &[Expr]) -> bool {
    let search = expr.apply_dyn(|part| {
        Ok(match part {
            Expr::Column(column) if signals.contains(column) => TreeNodeRecursion::Stop,
            _ if is_member(part) && !measured.iter().any(|value| contains(value, part)) => {
                TreeNodeRecursion::Jump
            }
            _ => TreeNodeRecursion::Continue,
        })
    });
    matches!(search, Ok(TreeNodeRecursion::Stop))
}

/// Whether an expression is a member of a column of structs, at any depth.
fn is_member(expr: &Expr) -> bool {
    let Expr::ScalarFunction(call) = expr else { return false };
    let is_struct = |parent: &Expr| parent.try_as_col().is_some() || is_member(parent);
    call.name() == "get_field" && call.args.first().is_some_and(is_struct)
}

/// The stored series that some rows come from.
pub(super) struct RowSeries {
    pub series: Vec<Expr>,
    /// This is set if several of them may be one machine.
    pub machines: Option<JoinedSeries>,
}

impl RowSeries {
    fn apart(series: Vec<Expr>) -> Self {
        Self { series, machines: None }
    }

    fn of_table(table: TableMachines) -> Self {
        let joined = JoinedSeries { keys: table.key_exprs(), max_returns: table.max_returns() };
        Self { machines: (!table.passing.is_empty()).then_some(joined), series: table.series }
    }

    fn divide_by(&mut self, key: &Expr) {
        intern(&mut self.series, key.clone());
        if let Some(machines) = &mut self.machines {
            intern(&mut machines.keys, key.clone());
        }
    }
}

/// Watches the tags of a table that has not declared its machines, apart from the `used` ones.
fn watch_turns(table: &TableMachines, used: &HashSet<Column>) -> Option<TurnWatch> {
    let positions = 0..table.keys.len();
    let unused: Vec<usize> =
        positions.filter(|at| !used.contains(&table.keys[*at].column)).collect();
    if table.is_declared || unused.is_empty() {
        return None;
    }
    let names = table.keys.iter().map(|key| key.column.name.clone()).collect();
    Some(TurnWatch::new(table.table.clone(), names, unused))
}

/// The signals that no total measures, and that the statement uses as it would an id: in a group,
/// or compared for equality.
fn doubtful_fields(statement: &mut LoweredAggregate, signals: &HashSet<Column>) -> Vec<Column> {
    let mut fields = Vec::new();
    if statement.timeline.series.is_some()
        || statement.calls.iter().any(|call| !call.value.any_column_refs())
    {
        return fields;
    }

    for expr in statement.span_exprs_mut() {
        let operands: Vec<&Expr> = match &*expr {
            Expr::BinaryExpr(binary) if binary.op == Operator::Eq => {
                vec![&binary.left, &binary.right]
            }
            Expr::InList(in_list) => vec![&in_list.expr],
            other => vec![other],
        };
        for column in operands.into_iter().filter_map(Expr::try_as_col) {
            intern(&mut fields, column.clone());
        }
    }

    let schema = statement.rows.schema();
    fields.retain(|field| {
        let is_measured =
            statement.calls.iter().any(|call| call.value.column_refs().contains(field));
        let has_id_type = schema.data_type(field).is_ok_and(|ty| ty.is_string() || ty.is_numeric());
        signals.contains(field) && !is_measured && has_id_type
    });
    fields
}

/// The columns that the statement groups, filters or joins by.
fn used_columns(statement: &mut LoweredAggregate) -> HashSet<Column> {
    let mut used = HashSet::new();
    for expr in statement.span_exprs_mut() {
        used.extend(expr.column_refs().into_iter().cloned());
    }
    used
}

/// The signals among the `used` columns.
fn signal_columns(statement: &LoweredAggregate, used: &HashSet<Column>) -> Result<HashSet<Column>> {
    let is_table = tags_of(&statement.rows).is_some();
    let mut signals = HashSet::new();
    for column in used {
        let as_expr = Expr::from(column.clone());
        let is_measured = statement.calls.iter().any(|call| contains(&call.value, &as_expr));
        let is_signal = match &statement.timeline.series {
            Some(series) => !series.contains(&as_expr),
            None => (is_measured && !is_table) || is_stored_signal(statement, column)?,
        };
        if is_signal {
            signals.insert(column.clone());
        }
    }
    Ok(signals)
}

/// Whether a column comes from a field of a table, or from the other side of an as-of join.
fn is_stored_signal(statement: &LoweredAggregate, column: &Column) -> Result<bool> {
    if let LogicalPlan::Join(join) = &statement.rows {
        let left = join.left.schema();
        let is_from_other_side =
            left.has_column(column) != has_only_columns_of(&statement.timeline.time, left);
        if is_from_other_side {
            // Only an as-of join has this mark. Any other join may give a row several partners.
            return Ok(join.filter.iter().flat_map(split_conjunction).any(is_mark));
        }
    }

    // `HiddenColumns` only serves to trace the column to its table. The plan it builds is dropped.
    let mut added = 0;
    let mut fields = HiddenColumns::new(&statement.rows, stored_field, ("field", &mut added))
        .through_expressions();
    Ok(fields.of(column)?.is_some())
}

/// The name of a column, unless it is the time or identifies a series.
fn stored_field(table: &dyn TableSource, column: &Field) -> Option<String> {
    let index = table.schema().index_of(column.name()).ok()?;
    let is_field = table.role_at(index) != ColumnRole::Time && !table.identifies_series(index);
    is_field.then(|| column.name().clone())
}

/// The columns that identify a series, if the rows come straight from a table.
pub(super) fn tags_of(rows: &LogicalPlan) -> Option<Vec<Expr>> {
    match rows {
        LogicalPlan::TableScan(scan) => Some(tag_columns(&*source_of(scan)?, &scan.table_name)),
        LogicalPlan::Filter(filter) => tags_of(&filter.input),
        _ => None,
    }
}

/// The machines, if the rows come straight from a table.
fn machines_of(rows: &LogicalPlan, context: &PlanContext<'_>) -> Result<Option<TableMachines>> {
    match rows {
        LogicalPlan::TableScan(scan) if let Some(table) = source_of(scan) => {
            TableMachines::of(&*table, &scan.table_name, context).map(Some)
        }
        LogicalPlan::Filter(filter) => machines_of(&filter.input, context),
        _ => Ok(None),
    }
}

fn tag_columns(table: &dyn TableSource, name: &TableReference) -> Vec<Expr> {
    let schema = table.schema();
    let tags = (0..schema.fields().len()).filter(|index| table.identifies_series(*index));
    tags.map(|index| Column::new(Some(name.clone()), schema.field(index).name()).into()).collect()
}

/// The series of rows that a subquery has computed.
fn derived_series(
    statement: &mut LoweredAggregate,
    context: &PlanContext<'_>,
) -> Result<RowSeries> {
    match &statement.rows {
        LogicalPlan::Aggregate(groups) => {
            let mut keys = columns_of(&statement.rows);
            keys.truncate(groups.group_expr.len());
            keys.retain(|key| !contains(&statement.timeline.time, key));
            Ok(RowSeries::apart(keys))
        }
        LogicalPlan::Window(window) if let Some(keys) = measured_partition(window, statement) => {
            Ok(RowSeries::apart(keys))
        }
        rows => {
            let (wider, series) = with_series(rows, &statement.timeline.time, context)?;
            statement.rows = wider;
            Ok(series)
        }
    }
}

/// A value that is computed along a window's order has the partitions of that window as its series.
fn measured_partition(window: &Window, statement: &LoweredAggregate) -> Option<Vec<Expr>> {
    let results = columns_of(&statement.rows).split_off(window.input.schema().fields().len());
    window.window_expr.iter().zip(results).find_map(|(function, result)| {
        let Expr::WindowFunction(call) = function.clone().unalias() else { return None };
        let is_measured = statement.calls.iter().any(|total| contains(&total.value, &result));
        (is_measured && !call.params.order_by.is_empty()).then_some(call.params.partition_by)
    })
}

/// Finds the stored series from which each row has its time. Returns the rows, with further columns
/// if they are needed, and what identifies the series.
pub(super) fn with_series(
    rows: &LogicalPlan,
    time: &Expr,
    context: &PlanContext<'_>,
) -> Result<(LogicalPlan, RowSeries)> {
    if let Some(table) = machines_of(rows, context)? {
        return Ok((rows.clone(), RowSeries::of_table(table)));
    }

    // The tables below a subquery are met only while its rows are widened.
    let returns_of_joined = RefCell::new(Vec::new());
    let series_text = |table: &(dyn TableSource + 'static), name: &TableReference| {
        let machines = TableMachines::of(table, name, context)?;
        if !machines.passing.is_empty() {
            returns_of_joined.borrow_mut().push(machines.max_returns());
        }
        Ok(key_text(table, machines.series))
    };
    let Some((rows, series)) = with_text(rows, time, &series_text, "series name")? else {
        return Ok((rows.clone(), RowSeries::apart(selected_tags(rows)?)));
    };
    let returns_of_joined = returns_of_joined.into_inner();
    if returns_of_joined.is_empty() {
        return Ok((rows, RowSeries::apart(vec![series])));
    }

    let machine_text = |table: &(dyn TableSource + 'static), name: &TableReference| {
        Ok(key_text(table, TableMachines::of(table, name, context)?.key_exprs()))
    };
    let Some((wider, machine)) = with_text(&rows, time, &machine_text, "machine name")? else {
        return Ok((rows, RowSeries::apart(vec![series])));
    };
    let max_returns = returns_of_joined.into_iter().flatten().min();
    let machines = Some(JoinedSeries { keys: vec![machine.clone()], max_returns });
    Ok((wider, RowSeries { series: vec![machine, series], machines }))
}

/// Adds a column that is computed from the stored row from which each row has its time.
fn with_text(
    rows: &LogicalPlan,
    time: &Expr,
    text: Computation<'_>,
    name: &'static str,
) -> Result<Option<(LogicalPlan, Expr)>> {
    let mut added = 0;
    let mut columns = HiddenColumns::computed(rows, text, (name, &mut added));
    let column = columns.of_expression(time)?;
    Ok(column.map(|column| (columns.into_input(), column.into())))
}

/// `DISTINCT` and set operations pass no further column on. Their rows have only the tags that the
/// subquery selects.
fn selected_tags(rows: &LogicalPlan) -> Result<Vec<Expr>> {
    let mut names = HashSet::new();
    rows.apply_dyn(|node| {
        let tags = tags_of(node).unwrap_or_default();
        names.extend(tags.iter().filter_map(Expr::try_as_col).map(|tag| tag.name.clone()));
        Ok(TreeNodeRecursion::Continue)
    })?;
    let columns = rows.schema().columns().into_iter();
    Ok(columns.filter(|column| names.contains(&column.name)).map(Expr::from).collect())
}

/// Identifies a series or a machine in a single string: its table and its keys, separated by NUL.
fn key_text(table: &dyn TableSource, keys: Vec<Expr>) -> Expr {
    let keys = keys.into_iter().flat_map(|key| [lit("\0"), cast(key, DataType::Utf8)]);
    concat(std::iter::once(lit(table.name())).chain(keys).collect())
}
