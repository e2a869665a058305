//! DataFusion's walks of plans and expressions, each compiled once for all closures.
//!
//! Planning never yields, so the walks that rewrite a whole plan are where it notices a cancellation.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::sql::limits::Cancellation;

type DynRewrite<'a, N> = &'a mut dyn FnMut(N) -> Result<Transformed<N>>;

type DynInspect<'a, 'node, N> = &'a mut dyn FnMut(&'node N) -> Result<TreeNodeRecursion>;

/// The walks of [`TreeNode`], for plans and their expressions.
pub trait WalkDyn: TreeNode {
    /// Inspects each node before its children.
    fn apply_dyn<'node>(
        &'node self,
        mut inspect: impl FnMut(&'node Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.apply::<DynInspect<'_, 'node, Self>>(&mut inspect)
    }

    /// Whether any node passes a test.
    fn exists_dyn(&self, mut test: impl FnMut(&Self) -> Result<bool>) -> Result<bool> {
        self.exists::<&mut dyn FnMut(&Self) -> Result<bool>>(&mut test)
    }

    /// Rewrites the children of this node, and nothing below them.
    fn map_children_dyn(
        self,
        mut rewrite: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.map_children::<DynRewrite<'_, Self>>(&mut rewrite)
    }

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

impl<N: TreeNode> WalkDyn for N {}

/// Rewrites each node of a plan and of its subqueries, after its children.
pub fn transform_up_with_subqueries(
    plan: LogicalPlan,
    mut rewrite: impl FnMut(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
) -> Result<Transformed<LogicalPlan>> {
    plan.transform_up_with_subqueries::<DynRewrite<'_, LogicalPlan>>(&mut |node| {
        Cancellation::check()?;
        rewrite(node)
    })
}

/// Rewrites each node of a plan and of its subqueries, before its children.
pub fn transform_down_with_subqueries(
    plan: LogicalPlan,
    mut rewrite: impl FnMut(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
) -> Result<Transformed<LogicalPlan>> {
    plan.transform_down_with_subqueries::<DynRewrite<'_, LogicalPlan>>(&mut |node| {
        Cancellation::check()?;
        rewrite(node)
    })
}

/// Inspects each node of a plan and of its subqueries, before its children.
pub fn apply_with_subqueries(
    plan: &LogicalPlan,
    mut inspect: impl FnMut(&LogicalPlan) -> Result<TreeNodeRecursion>,
) -> Result<TreeNodeRecursion> {
    let erased: &mut dyn FnMut(&LogicalPlan) -> Result<TreeNodeRecursion> = &mut inspect;
    plan.apply_with_subqueries(erased)
}

/// Rewrites the outermost expressions of one node.
pub fn map_expressions(
    node: LogicalPlan,
    mut rewrite: impl FnMut(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    node.map_expressions::<DynRewrite<'_, Expr>>(&mut rewrite)
}
