//! Shows live buses and recordings in Rerun.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! No other crate uses Rerun's SDK. This one reads raw samples of every topic whose type is known.
//! It turns numbers into scalars, anomalies into text, and the messages of ROS 2 into images and
//! shapes (`robot`), and lays them out in a blueprint. Start reading at [`run`], or at [`Recorded`]
//! for recordings; [`sink`] opens the output.
//!
//! ```
//! use tidewire_viewer::{Target, ViewOptions};
//!
//! let options: ViewOptions = serde_json::from_str(
//!     r#"{"sites": [{"name": "plant", "domain": 42}], "target": "save:plant.rrd"}"#,
//! ).unwrap();
//! assert_eq!(options.target, Target::Save("plant.rrd".into()));
//! assert_eq!(options.max_hz, 100.0);
//! ```

mod arm;
mod curve;
mod error;
mod gaps;
mod options;
pub mod page;
mod plots;
mod recorded;
mod renderer;
mod robot;
mod run;
mod scene;
mod sender;
mod series;
pub mod sink;
mod thinning;

pub use error::ViewError;
pub use options::{SiteSource, Target, ViewOptions};
pub use recorded::Recorded;
pub use run::{ViewStats, run, run_thinned};

/// The Rerun release this build speaks: viewers of the same minor release understand it.
pub const RERUN_VERSION: &str = "0.36.3";
