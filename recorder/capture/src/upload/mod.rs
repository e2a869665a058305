//! Uploads of snapshots from one site's recording into another's. A snapshot is cut into *chunks*
//! of about 1 MiB, which a bridge carries.
//!
//! ```text
//! recording ─► Outbox ─► bridge ─► deliver ─► uploads/ ─► import ─► recording
//! ```
//!
//! Each step hands a chunk on before it forgets it, so a crash repeats chunks and loses none.
//! [`import()`] stores each sample once. The office can also make requests for any range, and
//! its bridge can hand over the live samples through the same folder.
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

mod allowance;
mod chunk;
mod duplicates;
mod error;
#[doc(hidden)]
pub mod fleet;
pub mod fuzzing;
mod hand_over;
mod import;
mod importer;
mod inbox;
mod outbox;
mod received;
#[doc(hidden)]
pub mod requests;
mod topic_stream;

pub use allowance::UploadLimits;
pub use error::UploadError;
#[doc(hidden)]
pub use hand_over::HandOver;
pub use import::import;
pub use importer::UploadImporter;
pub use inbox::deliver;
pub use outbox::Outbox;
#[doc(hidden)]
pub use received::{ReceivedSamples, ReceivedTopic};
