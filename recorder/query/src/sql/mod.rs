//! SQL on DataFusion: the table provider and its scan node, our functions and syntax, and the limits of a statement.

pub(crate) mod asof;
mod buffer;
mod error;
mod functions;
mod interval;
mod labels;
pub(crate) mod limits;
pub(crate) mod lists;
mod macros;
mod memory;
pub(crate) mod names;
mod parameters;
mod provider;
pub(crate) mod rewrite;
mod robot;
mod scan;
pub(crate) mod series;
mod session;
mod shortcuts;
mod show_tables;
mod top_k;
pub(crate) mod zone;

pub(crate) use buffer::{batch_bytes, buffer_start};
pub(crate) use functions::{HOP, SESSION, register as register_functions};
pub(crate) use interval::{SECOND, interval, length, unit};
pub(crate) use labels::column_names;
pub(crate) use memory::{MemoryBudget, default_memory};
pub(crate) use parameters::numbered;
pub use parameters::{bind_parameters, parameter_names};
pub(crate) use provider::Provider;
pub(crate) use scan::{ScanExec, properties};
pub(crate) use session::Sessions;
pub use shortcuts::Shortcut;
pub(crate) use shortcuts::Shortcuts;
pub(crate) use show_tables::show_tables;
