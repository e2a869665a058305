//! Walks syntax trees and plans, with one copy of the walking code.
//!
//! The walks of sqlparser and DataFusion are generic, so each visitor or closure gets its own copy
//! of the code for every kind of node. Those copies would be half of this crate, and take
//! minutes to compile. The functions here do the same through trait objects, which costs one
//! indirect call for each node while a query is planned.

mod plan;
mod syntax;

pub use plan::{
    WalkDyn, apply_with_subqueries, map_expressions, transform_down_with_subqueries,
    transform_up_with_subqueries,
};
pub use syntax::{visit, visit_expressions, visit_expressions_mut, visit_mut, visit_relations_mut};
