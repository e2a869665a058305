//! sqlparser's walks of syntax trees, compiled once for all visitors.
//!
//! The only visitors that sqlparser sees are [`DynVisitor`] and [`DynVisitorMut`]. They pass each
//! call on to a [`BreakKeeper`] around the caller's visitor.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visit, VisitMut,
    Visitor, VisitorMut,
};

/// Does what [`Visit::visit`] does.
pub fn visit<V: Visitor>(tree: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut keeper = BreakKeeper { visitor, outcome: ControlFlow::Continue(()) };
    let _ = tree.visit(&mut DynVisitor { visitor: &mut keeper });
    keeper.outcome
}

/// Does what [`VisitMut::visit`] does.
pub fn visit_mut<V: VisitorMut>(
    tree: &mut impl VisitMut,
    visitor: &mut V,
) -> ControlFlow<V::Break> {
    let mut keeper = BreakKeeper { visitor, outcome: ControlFlow::Continue(()) };
    let _ = tree.visit(&mut DynVisitorMut { visitor: &mut keeper });
    keeper.outcome
}

/// Calls `action` with each expression before its operands, until it breaks.
pub fn visit_expressions<B>(
    tree: &impl Visit,
    action: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit(tree, &mut OnExpression(action))
}

/// Calls `action` with each expression after its operands, until it breaks.
pub fn visit_expressions_mut<B>(
    tree: &mut impl VisitMut,
    action: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit_mut(tree, &mut OnExpression(action))
}

/// Calls `action` with the name of each table, until it breaks.
pub fn visit_relations_mut<B>(
    tree: &mut impl VisitMut,
    action: impl FnMut(&mut ObjectName) -> ControlFlow<B>,
) -> ControlFlow<B> {
    visit_mut(tree, &mut OnRelation(action))
}

struct OnExpression<F>(F);

impl<B, F: FnMut(&Expr) -> ControlFlow<B>> Visitor for OnExpression<F> {
    type Break = B;

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

impl<B, F: FnMut(&mut Expr) -> ControlFlow<B>> VisitorMut for OnExpression<F> {
    type Break = B;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

struct OnRelation<F>(F);

impl<B, F: FnMut(&mut ObjectName) -> ControlFlow<B>> VisitorMut for OnRelation<F> {
    type Break = B;

    fn post_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<B> {
        self.0(name)
    }
}

/// Keeps the value with which a visitor breaks, so that the walk does not depend on its type.
struct BreakKeeper<'a, V, B> {
    visitor: &'a mut V,
    outcome: ControlFlow<B>,
}

impl<V, B> BreakKeeper<'_, V, B> {
    fn forward(&mut self, call: impl FnOnce(&mut V) -> ControlFlow<B>) -> ControlFlow<()> {
        call(self.visitor).map_break(|value| self.outcome = ControlFlow::Break(value))
    }
}

/// Makes a sized visitor, as sqlparser requires, of a trait object.
struct Erased<'a, V: ?Sized> {
    visitor: &'a mut V,
}

type DynVisitor<'a> = Erased<'a, dyn Visitor<Break = ()> + 'a>;

type DynVisitorMut<'a> = Erased<'a, dyn VisitorMut<Break = ()> + 'a>;

impl<V: ?Sized> Erased<'_, V> {
    fn forward(&mut self, call: impl FnOnce(&mut V) -> ControlFlow<()>) -> ControlFlow<()> {
        call(self.visitor)
    }
}

/// Implements the methods for one kind of node by the wrapper's `forward`.
macro_rules! forward {
    ($node:ty: $($method:ident),+) => {
        $(fn $method(&mut self, node: $node) -> ControlFlow<()> {
            self.forward(|visitor| visitor.$method(node))
        })+
    };
}

/// The whole body of a visitor that wraps another. It takes `&` or `&mut`.
macro_rules! forward_all {
    ($($reference:tt)+) => {
        type Break = ();

        forward!($($reference)+ Statement: pre_visit_statement, post_visit_statement);
        forward!($($reference)+ Query: pre_visit_query, post_visit_query);
        forward!($($reference)+ Select: pre_visit_select, post_visit_select);
        forward!($($reference)+ TableFactor: pre_visit_table_factor, post_visit_table_factor);
        forward!($($reference)+ ObjectName: pre_visit_relation, post_visit_relation);
        forward!($($reference)+ Expr: pre_visit_expr, post_visit_expr);
        forward!($($reference)+ ValueWithSpan: pre_visit_value, post_visit_value);
    };
}

impl<V: Visitor> Visitor for BreakKeeper<'_, V, V::Break> {
    forward_all!(&);
}

impl<V: VisitorMut> VisitorMut for BreakKeeper<'_, V, V::Break> {
    forward_all!(&mut);
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped method")]
impl Visitor for DynVisitor<'_> {
    forward_all!(&);
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped method")]
impl VisitorMut for DynVisitorMut<'_> {
    forward_all!(&mut);
}
