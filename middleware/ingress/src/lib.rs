//! Ingests samples over Unix domain sockets, UDP and MQTT, from programs that do not link Tidewire.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A client sends frames (CDR with its topic, [`frame`]) or InfluxDB line protocol ([`line`]). The
//! ingress validates them and writes them to the bus. Start at [`run()`].
//!
//! Bytes arrive through a transport, `unix` or [`udp`]. [`split`] cuts them into frames or lines,
//! `intake` decodes and counts those, and `publish` writes the samples. [`mqtt`] subscribes to
//! brokers, and has a path of its own up to `publish`. docs/reference/ingress.md is the guide for
//! client authors.
//!
//! ```
//! use tidewire_ingress::{IngressOptions, ReceiveMethod};
//!
//! let options: IngressOptions = serde_json::from_str(
//!     r#"{"listen": ["unix:///run/tidewire/in.sock", "line+udp://239.255.7.1:8089"],
//!         "gids": [27], "mode": "660", "rung": "busy-poll"}"#,
//! )?;
//! options.check()?;
//! assert_eq!(options.rung, ReceiveMethod::BusyPoll);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod endpoint;
mod error;
pub mod frame;
#[doc(hidden)]
pub mod fuzzing;
mod intake;
pub mod line;
pub mod mqtt;
mod options;
mod publish;
mod rate;
mod run;
mod running;
mod sockopt;
pub mod split;
mod stats;
pub mod testing;
mod threads;
pub mod udp;
mod unix;

pub use endpoint::{Endpoint, Format, Transport};
pub use error::{IngressError, Reason, Reject};
pub use intake::LineSink;
#[doc(hidden)]
#[deprecated(note = "use `ReceiveMethod`")]
pub use options::ReceiveMethod as Rung;
pub use options::{IngressOptions, Precision, ReceiveMethod};
pub use run::{Outputs, run, run_with_mqtt};
pub use running::Running;
pub use stats::{EndpointReport, EndpointStats, IngressStats, TopicCount};
