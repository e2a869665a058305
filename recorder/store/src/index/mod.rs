//! The index: an LMDB environment that lists the live data files, the tables and the rollup marks.
//!
//! A file is written before it is listed and removed after it is unlisted, so one transaction
//! replaces files atomically. The list can be rebuilt from the files. `volumes.json` and
//! `rollups.json` complement it.
//!
//! A [`Listing`] is the contents of the index in memory, with an [`Entry`] for each data file. Any
//! process may read one. The recording's writer commits new ones through [`Index`].

mod correction;
mod entry;
pub mod floors;
mod format;
pub mod late_rows;
mod listing;
pub mod lmdb;
pub mod marks;
pub mod ranges;
pub mod remote;
pub mod remote_file;
pub mod rollup;
pub mod volumes;
mod writer;

pub(crate) use correction::LastCorrection;
pub use correction::LogPosition;
pub use entry::{Entry, FileKind, files, number};
pub(crate) use floors::{Floors, Source};
pub(crate) use late_rows::LateRows;
pub use listing::{Listing, TableEntry};
pub(crate) use marks::{AllMarks, Marks, Rolled, rollup_table, source_of};
pub(crate) use ranges::{Ranges, floor};
pub(crate) use remote::{RemoteVolumes, Removal, SampleTest, TierAccess};
pub(crate) use remote_file::{Item, RemoteFile, RemoteFiles, SeriesSummary, TopicName};
pub(crate) use rollup::{ROWS, Rollup, Windows};
pub(crate) use volumes::{Content, Stamp, Volume, VolumeState, Volumes};
pub use writer::Index;

/// The remedy for a file that is unreadable while the index is rebuilt.
pub const RESTORE: &str = "what it holds is missing; to recover it, put an intact copy of the file in its place and remove \
     the folder `index`";
