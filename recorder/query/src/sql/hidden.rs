//! Passes a hidden column of a scan up to the operator that needs it.
//!
//! A table can have hidden columns, which `*` does not select. One that belongs to a visible column
//! is that column's *companion*: the arrival number belongs to the time of an event table, and the
//! list to the JSON text of a sequence.
//!
//! To get a companion, [`HiddenColumns`] follows the visible column down the logical plan to its
//! scan, and *widens* each node on the way by one more output column.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result, ScalarValue, TableReference};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Projection, SubqueryAlias, TableScan, Union, lit,
};

use super::SourceProvider;
use super::walk::{WalkDyn, map_expressions};
use crate::source::TableSource;

/// Returns the name of the hidden column that belongs to a column of a table.
pub(super) type Companion = fn(&dyn TableSource, &Field) -> Option<String>;

/// Builds a companion as an expression on the rows of a table, given the name of its scan.
pub(super) type Computation<'a> =
    &'a dyn Fn(&(dyn TableSource + 'static), &TableReference) -> Result<Expr>;

/// Widens the input of one operator.
pub(super) struct HiddenColumns<'a> {
    input: LogicalPlan,
    companion: Companion,
    /// Projections name an added column by this prefix and a number.
    name_prefix: &'static str,
    /// Counts the added columns of the whole plan, so that their names are unique.
    added_columns: &'a mut usize,
    /// The columns of `input` whose companions it has by now, each with that companion.
    found: Vec<(Column, Column)>,
    /// Set if a companion belongs to the row, and so also to what is computed from its column.
    follows_expressions: bool,
    /// If set, companions are computed above the scan, and `companion` is not used.
    computation: Option<Computation<'a>>,
}

/// A plan that has been widened by a companion.
struct Widened {
    plan: LogicalPlan,
    companion: Column,
}

impl Widened {
    /// A projection of `outputs`, followed by the companion under this name.
    fn by_projection(
        input: LogicalPlan,
        mut outputs: Vec<Expr>,
        companion: Expr,
        name: String,
    ) -> Result<Self> {
        outputs.push(companion.alias(&name));
        let plan = LogicalPlan::Projection(Projection::try_new(outputs, input.into())?);
        Ok(Self { plan, companion: Column::new_unqualified(name) })
    }
}

impl<'a> HiddenColumns<'a> {
    pub fn new(
        input: &LogicalPlan,
        companion: Companion,
        (name_prefix, added_columns): (&'static str, &'a mut usize),
    ) -> Self {
        Self {
            input: input.clone(),
            companion,
            name_prefix,
            added_columns,
            found: Vec::new(),
            follows_expressions: false,
            computation: None,
        }
    }

    /// Like [`Self::new`], but the companion of every column is computed from its row.
    pub fn computed(
        input: &LogicalPlan,
        computation: Computation<'a>,
        names: (&'static str, &'a mut usize),
    ) -> Self {
        Self {
            computation: Some(computation),
            ..Self::new(input, |_, _| None, names).through_expressions()
        }
    }

    /// Also finds the companions of computed columns, and of those of `UNION ALL`.
    pub fn through_expressions(self) -> Self {
        Self { follows_expressions: true, ..self }
    }

    /// The companion of an expression on the input.
    pub fn of_expression(&mut self, expr: &Expr) -> Result<Option<Column>> {
        match self.source_column(expr, self.input.schema())? {
            Some(column) => self.of(&column),
            None => Ok(None),
        }
    }

    /// Whether an expression is a column with a companion, and not computed from one. The input
    /// stays as it is.
    pub fn is_stored(&self, expr: &Expr) -> Result<bool> {
        let mut added = *self.added_columns;
        let mut trial =
            HiddenColumns::new(&self.input, self.companion, (self.name_prefix, &mut added));
        Ok(trial.of_expression(expr)?.is_some())
    }

    /// The column whose companion an expression has: its only one, or the first time that a time is
    /// computed from.
    fn source_column(&self, expr: &Expr, schema: &DFSchema) -> Result<Option<Column>> {
        match expr {
            Expr::Column(column) => return Ok(Some(column.clone())),
            Expr::Alias(alias) => return self.source_column(&alias.expr, schema),
            _ if !self.follows_expressions => return Ok(None),
            _ => {}
        }
        let columns = expr.column_refs();
        if columns.len() <= 1 {
            return Ok(columns.into_iter().next().cloned());
        }

        let mut first_time = None;
        if is_time(expr, schema) {
            expr.apply_dyn(|part| match part {
                Expr::Column(column) if is_time(part, schema) => {
                    first_time = Some(column.clone());
                    Ok(TreeNodeRecursion::Stop)
                }
                _ => Ok(TreeNodeRecursion::Continue),
            })?;
        }
        Ok(first_time)
    }

    /// Widens the input by the companion of one of its columns, and returns that companion. `None`
    /// if the column cannot be traced to a scan, or has no companion there.
    pub fn of(&mut self, column: &Column) -> Result<Option<Column>> {
        if let Some((_, companion)) = self.found.iter().find(|(known, _)| known == column) {
            return Ok(Some(companion.clone()));
        }
        let Some(widened) = self.widen(&self.input.clone(), column)? else { return Ok(None) };
        self.input = widened.plan;
        self.found.push((column.clone(), widened.companion.clone()));
        Ok(Some(widened.companion))
    }

    pub fn into_input(self) -> LogicalPlan {
        self.input
    }

    /// Puts an operator on the widened input. The result has the operator's original `columns`.
    pub fn attach_to(self, node: LogicalPlan, columns: Vec<Column>) -> Result<LogicalPlan> {
        if self.found.is_empty() {
            return Ok(node);
        }
        let node = with_input(node, 0, self.input)?;
        if matches!(
            node,
            LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_)
        ) {
            return Ok(node);
        }

        // Other operators pass on all columns of their input, so the companions have to be dropped.
        let outputs = columns.into_iter().map(Expr::from).collect();
        Projection::try_new(outputs, node.into()).map(LogicalPlan::Projection)
    }

    /// Rebuilds a plan so that it also returns the companion of `column`, if that has one.
    fn widen(&mut self, plan: &LogicalPlan, column: &Column) -> Result<Option<Widened>> {
        let Some(position) = plan.schema().maybe_index_of_column(column) else { return Ok(None) };
        match plan {
            LogicalPlan::TableScan(scan) if scan.projection.is_none() => {
                self.widen_scan(scan, position)
            }
            LogicalPlan::SubqueryAlias(subquery) => self.widen_alias(subquery, position),
            LogicalPlan::Projection(projection) => self.widen_projection(projection, position),
            LogicalPlan::Union(union) if self.follows_expressions => {
                self.widen_union(union, position)
            }
            LogicalPlan::Unnest(_) if !self.follows_expressions => Ok(None),
            LogicalPlan::Filter(_)
            | LogicalPlan::Unnest(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::Limit(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Join(_) => self.widen_input(plan, column),
            _ => Ok(None),
        }
    }

    fn widen_scan(&mut self, scan: &TableScan, position: usize) -> Result<Option<Widened>> {
        let Ok(provider) = source_as_provider(&scan.source) else { return Ok(None) };
        let Some(provider) = provider.downcast_ref::<SourceProvider>() else { return Ok(None) };
        let schema = &scan.projected_schema;

        if let Some(compute) = self.computation {
            let name = self.next_name();
            let companion = compute(&*provider.table, &scan.table_name)?;
            let outputs = schema.columns().into_iter().map(Expr::from).collect();
            let input = LogicalPlan::TableScan(scan.clone());
            return Widened::by_projection(input, outputs, companion, name).map(Some);
        }

        let Some(hidden) = (self.companion)(&*provider.table, schema.field(position)) else {
            return Ok(None);
        };
        let table = scan.table_name.clone();
        let source = provider_as_source(Arc::new(provider.with_hidden(&hidden)));
        let wider =
            TableScan::try_new(table.clone(), source, None, scan.filters.clone(), scan.fetch)?;
        let companion = Column::new(Some(table), hidden);
        Ok(Some(Widened { plan: LogicalPlan::TableScan(wider), companion }))
    }

    fn widen_alias(
        &mut self,
        subquery: &SubqueryAlias,
        position: usize,
    ) -> Result<Option<Widened>> {
        let column = Column::from(subquery.input.schema().qualified_field(position));
        let Some(input) = self.widen(&subquery.input, &column)? else { return Ok(None) };

        // The alias gives the companion another qualifier, but keeps its position.
        let companion_position = input.plan.schema().index_of_column(&input.companion)?;
        let wider = SubqueryAlias::try_new(input.plan.into(), subquery.alias.clone())?;
        let companion = Column::from(wider.schema.qualified_field(companion_position));
        Ok(Some(Widened { plan: LogicalPlan::SubqueryAlias(wider), companion }))
    }

    fn widen_projection(
        &mut self,
        projection: &Projection,
        position: usize,
    ) -> Result<Option<Widened>> {
        let column = self.source_column(&projection.expr[position], projection.input.schema())?;
        let Some(column) = column else { return Ok(None) };
        let Some(input) = self.widen(&projection.input, &column)? else { return Ok(None) };
        let outputs = projection.expr.clone();
        let name = self.next_name();
        Widened::by_projection(input.plan, outputs, input.companion.into(), name).map(Some)
    }

    /// Widens an operator that passes on the columns of its inputs by itself.
    fn widen_input(&mut self, node: &LogicalPlan, column: &Column) -> Result<Option<Widened>> {
        for (index, input) in node.inputs().into_iter().enumerate() {
            if let Some(input) = self.widen(input, column)? {
                let plan = with_input(node.clone(), index, input.plan)?;
                return Ok(Some(Widened { plan, companion: input.companion }));
            }
        }
        Ok(None)
    }

    /// The companion is NULL in the branches that have none.
    fn widen_union(&mut self, union: &Union, position: usize) -> Result<Option<Widened>> {
        let name = self.next_name();
        let mut branches = Vec::new();
        let mut is_found = false;
        for branch in &union.inputs {
            let columns = branch.schema().columns();
            let (input, companion) = match self.widen(branch, &columns[position])? {
                Some(widened) => {
                    is_found = true;
                    (Arc::new(widened.plan), Expr::from(widened.companion))
                }
                None => (Arc::clone(branch), lit(ScalarValue::Null)),
            };
            let outputs = columns.into_iter().map(Expr::from).chain([companion.alias(&name)]);
            let projection = Projection::try_new(outputs.collect(), input)?;
            branches.push(Arc::new(LogicalPlan::Projection(projection)));
        }
        if !is_found {
            return Ok(None);
        }
        let plan = LogicalPlan::Union(Union::try_new_with_loose_types(branches)?);
        Ok(Some(Widened { plan, companion: Column::new_unqualified(name) }))
    }

    fn next_name(&mut self) -> String {
        *self.added_columns += 1;
        format!("{} {}", self.name_prefix, self.added_columns)
    }
}

fn is_time(expr: &Expr, schema: &DFSchema) -> bool {
    matches!(expr.get_type(schema), Ok(DataType::Timestamp(..)))
}

/// Replaces the input of a node at this index.
fn with_input(node: LogicalPlan, index: usize, input: LogicalPlan) -> Result<LogicalPlan> {
    let mut position = 0;
    let node = node.map_children_dyn(|old| {
        let child = if position == index { input.clone() } else { old };
        position += 1;
        Ok(Transformed::yes(child))
    })?;
    node.data.recompute_schema()
}

/// Rewrites the expressions of a node, and keeps their names.
pub(super) fn rewrite_expressions(
    node: LogicalPlan,
    mut replace: impl FnMut(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&node);
    let mut rewrite = |expr: Expr| {
        let name = names.save(&expr);
        Ok(expr.transform_up_dyn(&mut replace)?.update_data(|expr| name.restore(expr)))
    };
    map_expressions(node, |expr| match expr {
        // Each key of a grouping set is a column with a name of its own.
        Expr::GroupingSet(_) => expr.map_children_dyn(&mut rewrite),
        _ => rewrite(expr),
    })
}

/// Whether any part of a node's expressions passes a test.
pub(super) fn has_expression(node: &LogicalPlan, test: fn(&Expr) -> bool) -> Result<bool> {
    let search = node.apply_expressions(|expr| {
        let is_found = expr.exists_dyn(|part| Ok(test(part)))?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(search == TreeNodeRecursion::Stop)
}
