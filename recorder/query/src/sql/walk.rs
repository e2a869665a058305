//! Walks syntax trees and plans, with one copy of the walking code.
//!
//! The walks of sqlparser and DataFusion are generic, so each visitor or closure gets its own copy
//! of the code for every kind of node. Those copies would be a third of this crate, and take
//! minutes to compile. The functions here do the same through trait objects, which costs one
//! indirect call for each node while a query is planned.

use std::ops::ControlFlow;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::sqlparser::ast::{
    self, Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visit, VisitMut,
    Visitor, VisitorMut,
};

type DynRewrite<'a, N> = &'a mut dyn FnMut(N) -> Result<Transformed<N>>;

/// The rewrites of [`TreeNode`], for plans and their expressions.
pub trait TransformDyn: TreeNode {
    /// Rewrites each node after its children.
    fn transform_up_dyn(
        self,
        mut rewrite: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_up::<DynRewrite<'_, Self>>(&mut rewrite)
    }

    /// Rewrites each node before its children.
    fn transform_down_dyn(
        self,
        mut rewrite: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_down::<DynRewrite<'_, Self>>(&mut rewrite)
    }
}

impl<N: TreeNode> TransformDyn for N {}

/// Rewrites each node of a plan and of its subqueries, after its children.
pub fn transform_up_with_subqueries(
    plan: LogicalPlan,
    mut rewrite: impl FnMut(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
) -> Result<Transformed<LogicalPlan>> {
    plan.transform_up_with_subqueries::<DynRewrite<'_, LogicalPlan>>(&mut rewrite)
}

/// Calls `visit` with each expression before its operands, until it breaks.
pub fn visit_expressions<B>(
    tree: &impl Visit,
    mut visit: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut outcome = ControlFlow::Continue(());
    let erased: &mut dyn FnMut(&Expr) -> ControlFlow<()> =
        &mut |expr| keep_break(visit(expr), &mut outcome);
    let _ = ast::visit_expressions(tree, erased);
    outcome
}

/// Calls `visit` with each expression after its operands, until it breaks.
pub fn visit_expressions_mut<B>(
    tree: &mut impl VisitMut,
    mut visit: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut outcome = ControlFlow::Continue(());
    let erased: &mut dyn FnMut(&mut Expr) -> ControlFlow<()> =
        &mut |expr| keep_break(visit(expr), &mut outcome);
    let _ = ast::visit_expressions_mut(tree, erased);
    outcome
}

/// Calls `visit` with the name of each table, until it breaks.
pub fn visit_relations_mut<B>(
    tree: &mut impl VisitMut,
    mut visit: impl FnMut(&mut ObjectName) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut outcome = ControlFlow::Continue(());
    let erased: &mut dyn FnMut(&mut ObjectName) -> ControlFlow<()> =
        &mut |name| keep_break(visit(name), &mut outcome);
    let _ = ast::visit_relations_mut(tree, erased);
    outcome
}

/// Moves the value of a break into `outcome`, so that the walk does not depend on its type.
fn keep_break<B>(flow: ControlFlow<B>, outcome: &mut ControlFlow<B>) -> ControlFlow<()> {
    flow.map_break(|value| *outcome = ControlFlow::Break(value))
}

/// Does what [`Visit::visit`] does.
pub fn visit(tree: &impl Visit, visitor: &mut dyn Visitor<Break = ()>) -> ControlFlow<()> {
    tree.visit(&mut DynVisitor(visitor))
}

/// Does what [`VisitMut::visit`] does.
pub fn visit_mut(
    tree: &mut impl VisitMut,
    visitor: &mut dyn VisitorMut<Break = ()>,
) -> ControlFlow<()> {
    tree.visit(&mut DynVisitorMut(visitor))
}

struct DynVisitor<'a>(&'a mut dyn Visitor<Break = ()>);

struct DynVisitorMut<'a>(&'a mut dyn VisitorMut<Break = ()>);

/// Passes the calls for one kind of node on to the wrapped visitor.
macro_rules! forward {
    ($node:ty: $($method:ident),+) => {
        $(fn $method(&mut self, node: $node) -> ControlFlow<()> {
            self.0.$method(node)
        })+
    };
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped method")]
impl Visitor for DynVisitor<'_> {
    type Break = ();

    forward!(&Statement: pre_visit_statement, post_visit_statement);
    forward!(&Query: pre_visit_query, post_visit_query);
    forward!(&Select: pre_visit_select, post_visit_select);
    forward!(&TableFactor: pre_visit_table_factor, post_visit_table_factor);
    forward!(&ObjectName: pre_visit_relation, post_visit_relation);
    forward!(&Expr: pre_visit_expr, post_visit_expr);
    forward!(&ValueWithSpan: pre_visit_value, post_visit_value);
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped method")]
impl VisitorMut for DynVisitorMut<'_> {
    type Break = ();

    forward!(&mut Statement: pre_visit_statement, post_visit_statement);
    forward!(&mut Query: pre_visit_query, post_visit_query);
    forward!(&mut Select: pre_visit_select, post_visit_select);
    forward!(&mut TableFactor: pre_visit_table_factor, post_visit_table_factor);
    forward!(&mut ObjectName: pre_visit_relation, post_visit_relation);
    forward!(&mut Expr: pre_visit_expr, post_visit_expr);
    forward!(&mut ValueWithSpan: pre_visit_value, post_visit_value);
}
