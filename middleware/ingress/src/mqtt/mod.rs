//! Subscribes to MQTT brokers, 3.1.1 or 5, and publishes their messages as rows.
//!
//! Each `broker` has a persistent session and a `buffer` on disk. The `subscriber` reads messages
//! through the `client`, converts each `payload` to rows, appends those to the buffer and then
//! acknowledges. `forward` writes them to the bus, and releases them once a recorder has them on
//! its disk. See `docs/decisions/0030-mqtt-acknowledgements.md`. A server takes them without the
//! bus, through [`run_into_store`]. The `mapping` tells how the messages of each topic are read.
//!
//! ```
//! use tidewire_ingress::IngressOptions;
//! use tidewire_ingress::mqtt::MqttOptions;
//!
//! let options = MqttOptions {
//!     urls: vec!["mqtt://broker.example/plant/#".into()],
//!     patterns: vec!["plant/{site}/{table}/{field}".into()],
//!     ..MqttOptions::default()
//! };
//! options.check(&IngressOptions::default())?;
//! # Ok::<(), tidewire_ingress::IngressError>(())
//! ```

mod broker;
mod buffer;
mod client;
mod dry_run;
mod filter;
mod forward;
#[doc(hidden)]
pub mod fuzzing;
mod history;
mod intake;
mod mapping;
mod options;
mod pattern;
mod payload;
mod publish_right;
mod quarantine;
mod session;
mod stats;
mod subscriber;
#[cfg(test)]
mod testing;
mod url;

pub(crate) use broker::Broker;
pub use broker::run_into_store;
pub use dry_run::{PreviewRow, dry_run};
pub use forward::direct::{RowStore, StoredRow};
pub use options::{MqttOptions, PayloadFormat, Version};
pub use stats::BrokerReport;
pub(crate) use stats::BrokerStats;
pub use url::is_url;
pub(crate) use url::redacted;
