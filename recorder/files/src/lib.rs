//! Recordings from and to the files of others.
//!
//! [`import`] takes a file into a recording, [`export`] writes topics of one. `messages` knows files of messages. It needs no bus.
//!
//! ```
//! use tidewire_files::{Export, export, import};
//! use tidewire_idl::{Sample, SampleInfo, TypeRegistry};
//! use tidewire_store::{Store, StoreReader, TopicMeta};
//!
//! let mut types = TypeRegistry::new();
//! types.add_str("p.idl", "module plant { struct Pump { @key long id; double speed; }; };")?;
//! let pump = types.get("plant::Pump").expect("just defined");
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path().join("one"), Default::default())?;
//! let meta = TopicMeta { keyed: true, descriptor: Some((*pump).clone()), ..TopicMeta::raw("pumps", "plant::Pump") };
//! let topic = store.register_topic(&meta)?;
//! let info = SampleInfo { source_time: 5, reception_time: 6, writer: Default::default(), sequence: 1,
//!     key: Default::default(), state: Default::default(), point: "north".into() };
//! store.append(topic, &Sample { info, payload: vec![0; 20].into() })?;
//! store.close()?;
//!
//! let file = dir.path().join("pumps.mcap");
//! let reader = StoreReader::open(dir.path().join("one"))?;
//! let written = export(&reader, &file, &Export::default(), &mut |_| {})?;
//! assert_eq!(written.messages, 1);
//!
//! let store = Store::open(dir.path().join("two"), Default::default())?;
//! let taken = import(&file, &store, None, &mut |_| {})?;
//! assert_eq!((taken.messages, &*taken.topics[0].name), (1, "pumps"));
//! // Again, nothing is new.
//! let again = import(&file, &store, None, &mut |_| {})?;
//! assert_eq!((again.messages, again.known), (0, 1));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod draft;
mod harm;
mod import;
mod messages;
pub mod rows;

pub use draft::Draft;
pub use harm::unharmed;
pub use import::{Import, Imported, LeftOut, TopicCount, import, import_with};
pub use messages::{Export, Exported, export, export_bag, is_bag};

use std::path::{Path, PathBuf};

use tidewire_store::StoreError;

/// Why a file cannot be taken in or written.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// The disk refuses.
    #[error("cannot {doing} {path}")]
    Io {
        /// What was to be done.
        doing: &'static str,
        /// The file.
        path: PathBuf,
        /// The reason.
        source: std::io::Error,
    },
    /// It is no file of a kind that can be read.
    #[error("{path}: {what}")]
    Unknown {
        /// The file.
        path: PathBuf,
        /// What it is, and what helps.
        what: String,
    },
    /// MCAP cannot be written.
    #[error("cannot write {path}")]
    Write {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: mcap::McapError,
    },
    /// It is no bag of ROS 2, or it is damaged.
    #[error("cannot read {path} as a bag of ROS 2")]
    Sqlite {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: rusqlite::Error,
    },
    /// The recording refuses.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl FilesError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io { doing, path: path.to_owned(), source }
    }
}
