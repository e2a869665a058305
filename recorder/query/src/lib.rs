//! SQL and InfluxQL over a recording, finished or still being written.
//!
//! Start at [`Engine`], which only reads a recording. [`influxql`] and [`rollup`] are for the
//! process that writes. The modules are layers, lowest first: `output` formats results; `source`
//! has topics and row tables behind one interface; `sql`, [`rollup`], [`influxql`], `continuous`
//! and `distributed` build on that; `engine` combines them.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_idl::{Encoding, Sample, SampleInfo, TypeSupport};
//! use tidewire_query::Engine;
//! use tidewire_store::{Store, StoreOptions, TopicMeta};
//! use tidewire_types::sensor::Vibration;
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let topic = store.register_topic(&TopicMeta {
//!     name: "plant/vibration".into(),
//!     type_name: Vibration::TYPE_NAME.into(),
//!     keyed: Vibration::KEYED,
//!     descriptor: Some((*Vibration::descriptor()).clone()),
//!     qos: serde_json::Value::Null,
//! })?;
//! for i in 0..100u32 {
//!     let data = Vibration { point: "pump1".into(), x: i as f32, ..Default::default() };
//!     let mut payload = Vec::new();
//!     data.encode(Encoding::default(), &mut payload);
//!     let info = SampleInfo {
//!         source_time: 1_000_000 * i64::from(i),
//!         reception_time: 0,
//!         writer: Default::default(),
//!         sequence: u64::from(i) + 1,
//!         key: data.key_hash(),
//!         state: Default::default(),
//!         point: Arc::from("pump1"),
//!     };
//!     store.append(topic, &Sample { info, payload: payload.into() })?;
//! }
//! store.sync()?;
//!
//! let engine = Engine::open(dir.path())?;
//! let table = engine.sql_blocking(
//!     r#"SELECT point, count(*) AS n, max(x) AS top FROM "plant/vibration" GROUP BY point"#,
//! )?;
//! assert_eq!(table.to_csv(), "point,n,top\npump1,100,99\n");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod continuous;
mod deprecated;
mod distributed;
mod engine;
mod error;
pub mod influxql;
mod output;
pub mod rollup;
mod source;
mod sql;

pub use continuous::{ContinuousQuery, TimedRow};
#[allow(deprecated)]
pub use deprecated::*;
pub use distributed::{ClusterFeed, DataLocation, PeerListener, Peers};
pub use engine::{Engine, Listing, Running, ShardWorker, TableHandle, check_influxql, check_sql};
#[doc(hidden)]
pub use engine::{EngineOptions, FieldSchema, TableSchema, TagSearch, TagValue, outline};
pub use error::QueryError;
pub use output::{Encoder, Encoding, Format, Table};
#[doc(hidden)]
pub use source::OpenEnds;
pub use source::{Live, LiveRows, ROLLUP, ReadScope, TimeRange};
#[doc(hidden)]
pub use sql::{Shortcut, bind_parameters, parameter_names, spill_directory};

/// The Arrow that [`Table::batches`] is made of.
pub use datafusion::arrow;
