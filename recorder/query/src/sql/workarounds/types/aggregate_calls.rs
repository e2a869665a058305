//! Takes the call of an aggregate function apart, whether it is over a group or a window frame.
//!
//! DataFusion has a different expression for each, while the corrections of types treat both alike.

use std::sync::Arc;

use datafusion::logical_expr::{AggregateUDF, Expr, WindowFunctionDefinition};

pub(super) struct AggregateCall<'e> {
    pub function: &'e Arc<AggregateUDF>,
    pub arguments: &'e [Expr],
    pub is_distinct: bool,
}

impl<'e> AggregateCall<'e> {
    /// Looks through aliases. Returns `None` if the expression calls no aggregate function.
    pub fn of(expr: &'e Expr) -> Option<Self> {
        match expr {
            Expr::Alias(alias) => Self::of(&alias.expr),
            Expr::AggregateFunction(call) => Some(Self {
                function: &call.func,
                arguments: &call.params.args,
                is_distinct: call.params.distinct,
            }),
            Expr::WindowFunction(call) => match &call.fun {
                WindowFunctionDefinition::AggregateUDF(function) => Some(Self {
                    function,
                    arguments: &call.params.args,
                    is_distinct: call.params.distinct,
                }),
                WindowFunctionDefinition::WindowUDF(_) => None,
            },
            _ => None,
        }
    }
}

/// The function and the argument of a call that has exactly one, so that either can be replaced.
/// This does not look through aliases.
pub(super) fn unary_aggregate_mut(expr: &mut Expr) -> Option<(&mut Arc<AggregateUDF>, &mut Expr)> {
    let (function, arguments) = match expr {
        Expr::AggregateFunction(call) => (&mut call.func, &mut call.params.args),
        Expr::WindowFunction(call) => match &mut call.fun {
            WindowFunctionDefinition::AggregateUDF(function) => (function, &mut call.params.args),
            WindowFunctionDefinition::WindowUDF(_) => return None,
        },
        _ => return None,
    };
    let [argument] = &mut arguments[..] else { return None };
    Some((function, argument))
}
