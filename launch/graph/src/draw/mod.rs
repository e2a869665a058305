//! Diagrams of a graph: nodes by site, the topics between them, dependencies dashed.
//!
//! ```
//! use tidewire_graph::{Options, parse, to_dot, to_mermaid};
//! let graph = parse("two.yaml", "nodes: {a: {run: one}, b: {run: two, needs: a}}", &Options::default())?;
//! assert!(to_mermaid(&graph).contains("n0 -.-> n1"));
//! assert!(to_dot(&graph).contains("n0 -> n1 [style=dashed"));
//! # Ok::<(), tidewire_graph::GraphError>(())
//! ```

mod diagram;
mod dot;
mod mermaid;

pub use dot::to_dot;
pub use mermaid::to_mermaid;
