//! Import and export: MCAP, ROS 2 bags, CSV, Parquet, Arrow, JSON, line protocol, Excel, MDF 4 and
//! Rerun.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`import`] adds a file of messages to a recording, [`export`] writes topics to one. [`rows`]
//! imports tabular files. [`import_all`] takes a file of any format, also an archive or a workbook.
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

mod access;
mod any;
mod archive;
mod companions;
mod content;
mod deprecated;
mod draft;
mod error;
mod file_name;
mod foreign;
mod import;
mod messages;
mod only_table;
mod panic;
mod report;
pub mod rows;

pub use access::Access;
pub use any::{FileImport, Job, import_all, import_in_turn};
pub use archive::{Part, Report, TempSpace};
pub use companions::COMPANIONS;
#[allow(deprecated)]
pub use deprecated::*;
pub use draft::Draft;
pub use error::{FilesError, ImportError};
pub use import::{Import, Imported, LeftOut, TopicCount, import, import_as, import_with};
pub use messages::{EarlierDefinition, Export, Exported, export, export_bag, is_bag};
#[doc(hidden)]
pub use messages::{export_bag_of_points, export_points};
pub use only_table::only_table;
pub use panic::catch_panic;
pub use report::Counted;

/// Messages or rows between two progress reports.
const PROGRESS_INTERVAL: u64 = 10_000;
