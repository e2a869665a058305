//! Uploads of snapshots from one site's recording into another's. A snapshot is cut into *chunks*
//! of about 1 MiB, which a bridge carries.
//!
//! ```text
//! recording ─► Outbox ─► bridge ─► deliver ─► uploads/ ─► import ─► recording
//! ```
//!
//! Each step hands a chunk on before it forgets it, so a crash repeats chunks and loses none.
//! [`import()`] stores each sample once.
//!
//! ```
//! use tidewire_capture::upload::{Outbox, deliver, import};
//!
//! let dir = tempfile::tempdir()?;
//! let office = dir.path().join("office");
//! let mut outbox = Outbox::new(dir.path().join("robot"), dir.path().join("cursor"), Box::new(|_| true));
//! while let Some(chunk) = outbox.next_chunk()? {
//!     deliver(&office, "robot1", &chunk, &|topic| topic.to_owned())?;
//!     outbox.confirm()?;
//! }
//! let store = tidewire_store::Store::open(&office, Default::default())?;
//! assert_eq!(import(&store)?, 0, "the robot has taken no snapshot");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod chunk;
mod duplicates;
mod error;
pub mod fuzzing;
mod import;
mod importer;
mod inbox;
mod outbox;
mod topic_stream;

pub use error::UploadError;
pub use import::import;
pub use importer::UploadImporter;
pub use inbox::deliver;
pub use outbox::Outbox;
