//! Joins sites over zenoh: chosen topics of a DDS domain appear in another one.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This is the only crate that uses zenoh. A sample's path:
//!
//! 1. `outbound` reads it from the bus and appends it to the topic's in-memory `log`.
//! 2. The other site's bridge requests as many bytes of the topic as it can buffer (`lane`).
//! 3. `serve` replies from the log. zenoh carries the reply ([`wire`]).
//! 4. `inbound` writes it onto the other bus, byte for byte, and waits for RELIABLE readers there.
//! 5. The next request acknowledges it; the log drops what every site has acknowledged.
//!
//! This is credit-based flow control, so zenoh's own threads never block. A topic whose reader is stopped fills only its own log.
//!
//! | where | what waits at most | what then |
//! |---|---|---|
//! | log, per topic | 8 MiB, or one sample, that some site has not written yet | RELIABLE: the bridge reads no more, so writers wait as their QoS says. BEST_EFFORT: the oldest are dropped and are counted |
//! | log, history | `history_mib` over all topics | the topic's oldest samples are dropped |
//! | lane, per topic and site | 3 MiB, or one sample | no more is requested |
//!
//! Start reading at [`run`]; [`filter`] selects the topics, and `dedup` detects samples that were written here already.
//!
//! ```
//! use tidewire_bridge::BridgeOptions;
//!
//! let options: BridgeOptions = serde_json::from_str(
//!     r#"{"site": "plant", "domain": 42, "allow": ["anomaly", "pump*/health"],
//!         "connect": ["tcp/10.0.0.7:7447"]}"#,
//! ).unwrap();
//! assert!(options.filter().unwrap().passes("anomaly"));
//! assert!(!options.filter().unwrap().passes("vibration"));
//! ```
//!
//! No loops: a sample crosses once. A bridge never forwards what a bridge has written, so sites
//! are joined as a full mesh (zenoh peers, or all through one router), not in a chain.
//!
//! [`durable`] is the store-and-forward bridge, for links that break and for chains. [`Tls`] encrypts the links of both.

#[doc(hidden)]
pub mod bare;
mod connect;
mod dedup;
pub mod durable;
mod error;
pub mod filter;
mod inbound;
mod lane;
mod lanes;
mod log;
mod options;
mod outbound;
mod outlet;
mod run;
mod serve;
mod signal;
mod source;
#[cfg(test)]
mod testing;
mod tls;
pub mod wire;

pub use error::BridgeError;
pub use options::{BridgeOptions, Mode};
pub use run::{BridgeStats, is_bridge, run};
pub use tls::{Tls, TlsError};
