//! Corrections of history: deleting rows by their values, and renaming or dropping what is stored.
//!
//! The result of a correction depends on the rows that it meets, so it must happen exactly once. It
//! writes new files beside the old ones, and one commit of the index exchanges them
//! (`docs/decisions/0045-corrections.md`).
//!
//! A `request` becomes a `plan`, with an `edit` for each table; `delete_rows`, `set_tag` and
//! `convert` find the rows for that. `check` refuses a plan whose result would be wrong, and `apply`
//! has `rewrite` write the new files before it commits them.
//!
//! ```
//! use tidewire_store::correction::{Action, Correction};
//! use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let misspelt = TableName::new("pmup");
//! let mut batch = store.batch();
//! let rows = batch.rows(&misspelt);
//! let series = rows.series([("site", "oslo")]);
//! let flow = rows.column("flow", Kind::Float);
//! rows.set(flow, Value::Float(0.5));
//! rows.end(series, 1_000);
//! store.write(batch)?;
//!
//! store.correct(&Correction::new(&[misspelt], Action::RenameTable { to: "pump".into() }))?;
//! assert!(store.catalog().tables.contains(&TableName::new("pump")));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod apply;
mod check;
mod condition;
mod convert;
mod delete_rows;
mod edit;
mod plan;
mod renamed;
mod request;
mod rewrite;
mod set_tag;

pub use crate::index::LogPosition;
pub use apply::last_position;
pub use check::Removed;
pub use condition::{Clause, Comparison, Operand, Selection, Test};
pub(crate) use edit::tags;
pub use request::{Action, Correction};
