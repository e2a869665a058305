//! SQL on DataFusion: the table provider and its scan node, our functions and syntax, and the
//! limits of a statement.
//!
//! The engine takes a statement through these stages:
//!
//! | stage | modules |
//! |---|---|
//! | parse the text | `limits`, `syntax::tokens` |
//! | rewrite the syntax tree | `rewrite`, `macros`, `temporal`, `names`, `wide`, `syntax` |
//! | rewrite the logical plan | `decimals`, `series`, `lists`, `events`, `asof` |
//! | rewrite the physical plan | `shortcuts`, `limits`, `frames` |
//! | read the tables | `provider`, `scan` |
//!
//! `session` installs our functions and rules in DataFusion, and `workarounds` corrects its faults
//! along the way. In these modules, "the planner" is DataFusion's translation of a syntax tree into
//! a logical plan.

mod aggregates;
mod anomaly;
pub(crate) mod asof;
mod buffer;
pub(crate) mod decimals;
mod error;
pub(crate) mod events;
mod everyday;
mod forecast;
mod frames;
mod functions;
mod hidden;
mod hop;
mod interval;
mod kernel;
mod labels;
pub(crate) mod limits;
pub(crate) mod lists;
mod macros;
mod memory;
pub(crate) mod names;
mod order_time;
mod parameters;
pub(crate) mod pattern;
mod provider;
pub(crate) mod rewrite;
mod robot;
mod scalars;
mod scan;
pub(crate) mod series;
mod session;
mod session_window;
mod shortcuts;
mod show_tables;
mod signs;
pub(crate) mod syntax;
pub(crate) mod temporal;
mod top_k;
mod unframed;
pub(crate) mod walk;
pub(crate) mod wide;
pub(crate) mod workarounds;
pub(crate) mod zone;

pub(crate) use buffer::{batch_bytes, buffer_start};
pub(crate) use functions::register as register_functions;
pub(crate) use hop::HOP;
pub(crate) use interval::{SECOND, interval, length, unit};
pub(crate) use labels::column_names;
pub use memory::spill_directory;
pub(crate) use memory::{MemoryBudget, default_memory};
pub(crate) use parameters::numbered;
pub use parameters::{bind_parameters, parameter_names};
pub(crate) use provider::SourceProvider;
pub(crate) use scan::{ScanExec, properties};
pub(crate) use session::Sessions;
pub(crate) use session_window::{SESSION, is_session};
pub use shortcuts::Shortcut;
pub(crate) use shortcuts::Shortcuts;
pub(crate) use show_tables::{show_databases, show_tables};
pub(crate) use unframed::settle_frames;
pub(crate) use workarounds::extremes::{max, min};
pub(crate) use workarounds::show_columns;
pub(crate) use workarounds::types::statement_to_plan;
