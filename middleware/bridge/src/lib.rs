//! Joins sites over zenoh: chosen topics of a DDS domain appear in another one.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This is the only crate that uses zenoh. Every sample goes through a log at each site, which is
//! in memory or on disk:
//!
//! ```text
//! bus → intake → log → sender ~ zenoh ~ receiver → log → outlet → bus
//!                                                      → sender → the next site
//!                                                      → recording
//! ```
//!
//! Each consumer of a log remembers its index, and the log is trimmed to what some consumer still
//! lacks. The origin site numbers each sample, and every log accepts each number once, so a sample
//! may be resent or come by two routes. The outlet publishes through one proxy writer for each
//! remote writer, and no intake reads a proxy, so there are no loops.
//!
//! A *feed* is the log of one site's writers that share a topic, a type and a QoS. A *peer* is a
//! site that the bridge keeps samples for, and a *run* is one start of a bridge. The *intake*
//! subscribes to this site's topics, and an *outlet* is the thread that publishes one feed of
//! another site here.
//!
//! Start reading at [`run_with`]. `log` has the feeds and their two storages, `link` the protocol
//! between two sites, `bus` the readers and writers within one, and `routes` decides what goes
//! where. `docs/guides/bridge.md` has the guarantees.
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

mod access;
#[doc(hidden)]
pub mod bare;
mod bus;
mod context;
pub mod durable;
mod error;
pub mod filter;
mod forwarding;
mod link;
mod log;
mod loss;
mod options;
mod points;
mod record;
mod routes;
mod run;
mod signal;
mod stats;
mod status;
#[cfg(test)]
mod testing;
mod tls;
mod trim;
mod upload;
pub mod wire;

#[doc(hidden)]
pub use access::{AdmittedSite, CredentialFolder};
pub use bus::backfill::Past;
pub use bus::is_bridge;
pub use error::{BridgeError, Error, Failure};
pub use forwarding::Options;
pub use log::topic::Topic;
#[doc(hidden)]
pub use options::is_site;
pub use options::{BridgeOptions, Mode};
pub use record::Recording;
pub use run::{Hooks, run_with};
pub use stats::{BridgeStats, run};
pub use status::{Behind, Flow, Status, forget};
pub use tls::{Tls, TlsError};
pub use upload::{Inbox, Outbox, TopicTest};

use routes::Routes;

/// Starts a named thread.
fn spawn(
    name: &str,
    work: impl FnOnce() + Send + 'static,
) -> Result<std::thread::JoinHandle<()>, BridgeError> {
    Ok(std::thread::Builder::new().name(name.into()).spawn(work)?)
}
