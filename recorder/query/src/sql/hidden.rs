//! Passes a hidden column of a scan up to the operator that needs it.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result, ScalarValue, TableReference};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Projection, SubqueryAlias, TableScan, Union, lit,
};

use super::Provider;
use crate::source::TableSource;

/// The name of the hidden column that belongs to a column of a table.
pub(super) type Companion = fn(&dyn TableSource, &Field) -> Option<String>;

/// An expression on the rows of a table, given the name of its scan.
pub(super) type Computation = fn(&dyn TableSource, &TableReference) -> Expr;

/// Widens the input of one operator.
pub(super) struct HiddenColumns<'a> {
    input: LogicalPlan,
    companion: Companion,
    /// The prefix of the names that projections give the added columns, and their number in the whole plan.
    names: (&'static str, &'a mut usize),
    found: Vec<(Column, Column)>,
    /// A companion belongs to the row, and so also to what is computed from its column.
    follows_expressions: bool,
    /// What stands in for a stored companion.
    computation: Option<Computation>,
}

impl<'a> HiddenColumns<'a> {
    pub fn new(
        input: &LogicalPlan,
        companion: Companion,
        names: (&'static str, &'a mut usize),
    ) -> Self {
        Self {
            input: input.clone(),
            companion,
            names,
            found: Vec::new(),
            follows_expressions: false,
            computation: None,
        }
    }

    /// The companion of every column is computed from its row.
    pub fn computed(
        input: &LogicalPlan,
        computation: Computation,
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
        match self.source(expr, self.input.schema())? {
            Some(column) => self.of(&column),
            None => Ok(None),
        }
    }

    /// Whether an expression is a column with a companion, and not computed from one. The input stays as it is.
    pub fn is_stored(&self, expr: &Expr) -> Result<bool> {
        let mut added = *self.names.1;
        let mut trial = HiddenColumns::new(&self.input, self.companion, (self.names.0, &mut added));
        Ok(trial.of_expression(expr)?.is_some())
    }

    /// The column whose companion an expression has: its only one, or the first time that a time is computed from.
    fn source(&self, expr: &Expr, schema: &DFSchema) -> Result<Option<Column>> {
        match expr {
            Expr::Column(column) => return Ok(Some(column.clone())),
            Expr::Alias(alias) => return self.source(&alias.expr, schema),
            _ if !self.follows_expressions => return Ok(None),
            _ => {}
        }
        let columns = expr.column_refs();
        if columns.len() <= 1 {
            return Ok(columns.into_iter().next().cloned());
        }
        let mut first_time = None;
        if is_time(expr, schema) {
            expr.apply(|part| match part {
                Expr::Column(column) if is_time(part, schema) => {
                    first_time = Some(column.clone());
                    Ok(TreeNodeRecursion::Stop)
                }
                _ => Ok(TreeNodeRecursion::Continue),
            })?;
        }
        Ok(first_time)
    }

    /// The companion of a column of the input. `None` if that does not come straight from a scan, or has none.
    pub fn of(&mut self, column: &Column) -> Result<Option<Column>> {
        if let Some((_, hidden)) = self.found.iter().find(|(own, _)| own == column) {
            return Ok(Some(hidden.clone()));
        }
        let Some((wider, hidden)) = self.widen(&self.input.clone(), column)? else {
            return Ok(None);
        };
        self.input = wider;
        self.found.push((column.clone(), hidden.clone()));
        Ok(Some(hidden))
    }

    pub fn into_input(self) -> LogicalPlan {
        self.input
    }

    /// Puts an operator on the wider input. `columns` are those that it had, and has again.
    pub fn below(self, node: LogicalPlan, columns: Vec<Column>) -> Result<LogicalPlan> {
        if self.found.is_empty() {
            return Ok(node);
        }
        match with_input(node, 0, self.input)? {
            node @ (LogicalPlan::Projection(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Distinct(_)) => Ok(node),
            node => Projection::try_new(columns.into_iter().map(Expr::from).collect(), node.into())
                .map(LogicalPlan::Projection),
        }
    }

    fn widen(
        &mut self,
        plan: &LogicalPlan,
        column: &Column,
    ) -> Result<Option<(LogicalPlan, Column)>> {
        let Some(at) = plan.schema().maybe_index_of_column(column) else { return Ok(None) };
        match plan {
            LogicalPlan::TableScan(scan) if scan.projection.is_none() => {
                let Ok(provider) = source_as_provider(&scan.source) else { return Ok(None) };
                let Some(own) = provider.downcast_ref::<Provider>() else { return Ok(None) };
                if let Some(compute) = self.computation {
                    let name = self.next_name();
                    let companion = compute(&*own.table, &scan.table_name).alias(&name);
                    let columns =
                        plan.schema().columns().into_iter().map(Expr::from).chain([companion]);
                    let wider = Projection::try_new(columns.collect(), plan.clone().into())?;
                    return Ok(Some((
                        LogicalPlan::Projection(wider),
                        Column::new_unqualified(name),
                    )));
                }
                let Some(hidden) = (self.companion)(&*own.table, plan.schema().field(at)) else {
                    return Ok(None);
                };
                let (name, source) =
                    (scan.table_name.clone(), provider_as_source(Arc::new(own.with(&hidden))));
                let wider = TableScan::try_new(
                    name.clone(),
                    source,
                    None,
                    scan.filters.clone(),
                    scan.fetch,
                )?;
                Ok(Some((LogicalPlan::TableScan(wider), Column::new(Some(name), hidden))))
            }
            LogicalPlan::SubqueryAlias(own) => {
                let below = Column::from(own.input.schema().qualified_field(at));
                let Some((input, hidden)) = self.widen(&own.input, &below)? else {
                    return Ok(None);
                };
                let at = input.schema().index_of_column(&hidden)?;
                let wider = SubqueryAlias::try_new(input.into(), own.alias.clone())?;
                let hidden = Column::from(wider.schema.qualified_field(at));
                Ok(Some((LogicalPlan::SubqueryAlias(wider), hidden)))
            }
            LogicalPlan::Projection(own) => {
                let Some(below) = self.source(&own.expr[at], own.input.schema())? else {
                    return Ok(None);
                };
                let Some((input, hidden)) = self.widen(&own.input, &below)? else {
                    return Ok(None);
                };
                let name = self.next_name();
                let exprs = own.expr.iter().cloned().chain([Expr::from(hidden).alias(&name)]);
                let wider = Projection::try_new(exprs.collect(), input.into())?;
                Ok(Some((LogicalPlan::Projection(wider), Column::new_unqualified(name))))
            }
            LogicalPlan::Union(union) if self.follows_expressions => self.widen_union(union, at),
            LogicalPlan::Unnest(_) if !self.follows_expressions => Ok(None),
            LogicalPlan::Filter(_)
            | LogicalPlan::Unnest(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::Limit(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Join(_) => {
                for (index, input) in plan.inputs().into_iter().enumerate() {
                    if let Some((input, hidden)) = self.widen(input, column)? {
                        return Ok(Some((with_input(plan.clone(), index, input)?, hidden)));
                    }
                }
                Ok(None)
            }
            _ => Ok(None),
        }
    }

    /// The companion is NULL in the branches that have none.
    fn widen_union(
        &mut self,
        union: &Union,
        position: usize,
    ) -> Result<Option<(LogicalPlan, Column)>> {
        let name = self.next_name();
        let mut branches = Vec::new();
        let mut is_found = false;
        for branch in &union.inputs {
            let columns = branch.schema().columns();
            let (input, hidden) = match self.widen(branch, &columns[position])? {
                Some((input, hidden)) => {
                    is_found = true;
                    (Arc::new(input), Expr::from(hidden))
                }
                None => (Arc::clone(branch), lit(ScalarValue::Null)),
            };
            let outputs = columns.into_iter().map(Expr::from).chain([hidden.alias(&name)]);
            branches.push(Arc::new(LogicalPlan::Projection(Projection::try_new(
                outputs.collect(),
                input,
            )?)));
        }
        if !is_found {
            return Ok(None);
        }
        let wider = Union::try_new_with_loose_types(branches)?;
        Ok(Some((LogicalPlan::Union(wider), Column::new_unqualified(name))))
    }

    fn next_name(&mut self) -> String {
        *self.names.1 += 1;
        format!("{} {}", self.names.0, self.names.1)
    }
}

fn is_time(expr: &Expr, schema: &DFSchema) -> bool {
    matches!(expr.get_type(schema), Ok(DataType::Timestamp(..)))
}

fn with_input(node: LogicalPlan, index: usize, input: LogicalPlan) -> Result<LogicalPlan> {
    let mut inputs = (0..).map(|at| (at == index).then(|| input.clone()));
    let node =
        node.map_children(|old| Ok(Transformed::yes(inputs.next().flatten().unwrap_or(old))))?;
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
        Ok(expr.transform_up(&mut replace)?.update_data(|expr| name.restore(expr)))
    };
    node.map_expressions(|expr| match expr {
        // Each of its keys is a column with a name of its own.
        Expr::GroupingSet(_) => expr.map_children(&mut rewrite),
        _ => rewrite(expr),
    })
}

/// Whether any part of a node's expressions passes a test.
pub(super) fn has_expression(node: &LogicalPlan, test: fn(&Expr) -> bool) -> Result<bool> {
    let search = node.apply_expressions(|expr| {
        let is_found = expr.exists(|part| Ok(test(part)))?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(search == TreeNodeRecursion::Stop)
}
