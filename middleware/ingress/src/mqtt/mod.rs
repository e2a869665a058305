//! Subscribes to MQTT brokers, 3.1.1 or 5, and publishes their messages as rows.
//!
//! Each broker has a persistent session and a `buffer` on disk. The `subscriber` reads messages through the `client`, converts
//! each `payload` to rows, appends those to the buffer and then acknowledges. `forward` writes them to the bus, and releases them
//! once a recorder has them on its disk. See `docs/decisions/0030-mqtt-acknowledgements.md`. A server takes them without
//! the bus, through [`run_into_store`]. The `mapping` tells how the messages of each topic are read.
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

mod buffer;
mod client;
mod dry_run;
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
mod session;
mod stats;
mod subscriber;
#[cfg(test)]
mod testing;
mod url;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bus::Participant;
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;

pub use dry_run::{PreviewRow, dry_run};
pub use forward::direct::{RowStore, StoredRow};
pub use options::{MqttOptions, PayloadFormat, Version};
pub use stats::BrokerReport;
pub(crate) use stats::BrokerStats;
pub use url::is_url;
pub(crate) use url::redacted;

use crate::publish::Publisher;
use crate::run::{ACK_TIMEOUT, DoneGuard};
use crate::{IngressError, IngressOptions, IngressStats};
use buffer::Buffer;
use forward::Forwarder;
use forward::direct::DirectForwarder;
use subscriber::Subscriber;

/// How long rows that were not synced before their acknowledgement may stay in the page cache only.
const SYNC_INTERVAL: Duration = Duration::from_millis(100);

/// Subscribes until `stop` is set, and writes the rows straight to a store.
///
/// # Errors
/// Invalid options, a broker refuses them, or its buffer fails.
pub fn run_into_store(
    mqtt: &MqttOptions,
    options: &IngressOptions,
    store: &dyn RowStore,
    stop: &AtomicBool,
    stats: &IngressStats,
) -> Result<(), IngressError> {
    mqtt.check(options)?;
    let brokers = Broker::open_all(mqtt, options, stats)?;
    run_each(brokers, stop, stats, |mut broker, stopped| {
        let buffer = broker.buffer.clone();
        let counts = broker.stats.clone();
        let forwarder = DirectForwarder::open(&buffer, store, &counts)
            .map_err(IngressError::system(&counts.name, "cannot resume its buffer"))?;
        broker.receive(stopped, |has_received| forwarder.run(has_received))
    })
}

/// Runs a thread for each broker until one of them ends. The ingress is ready once all have tried to subscribe.
fn run_each<B: Send>(
    brokers: Vec<B>,
    stop: &AtomicBool,
    stats: &IngressStats,
    run: impl Fn(B, &dyn Fn() -> bool) -> Result<(), IngressError> + Sync,
) -> Result<(), IngressError> {
    let has_ended = AtomicBool::new(false);
    let stopped = || stop.load(Ordering::Relaxed) || has_ended.load(Ordering::Acquire);
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for broker in brokers {
            threads.push(scope.spawn(|| {
                let _done = DoneGuard(&has_ended);
                run(broker, &stopped)
            }));
        }
        while !stats.have_brokers_tried() && !stopped() {
            std::thread::sleep(Duration::from_millis(5));
        }
        if !stopped() {
            stats.set_ready();
        }
        threads.into_iter().try_for_each(|thread| {
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })
}

/// One broker, with its buffer open.
pub(crate) struct Broker<'a> {
    subscriber: Subscriber<'a>,
    buffer: Arc<Buffer>,
    options: &'a IngressOptions,
    mqtt: &'a MqttOptions,
    pub stats: Arc<BrokerStats>,
}

impl<'a> Broker<'a> {
    /// Opens the buffers of all brokers, without connecting.
    pub fn open_all(
        mqtt: &'a MqttOptions,
        options: &'a IngressOptions,
        stats: &IngressStats,
    ) -> Result<Vec<Self>, IngressError> {
        let open = |url: url::Url| {
            let stats = stats.broker(url.to_string());
            let subscriber = Subscriber::open(url, mqtt, options, stats.clone())?;
            Ok(Self { buffer: subscriber.buffer(), subscriber, options, mqtt, stats })
        };
        mqtt.brokers()?.into_iter().map(open).collect()
    }

    /// Runs until `stopped`.
    pub fn run(
        mut self,
        bus: &Participant,
        types: &TypeRegistry,
        profile: Option<&Profile>,
        stats: &IngressStats,
        stopped: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), IngressError> {
        // Writers of its own, because receipts count a writer's samples. The subscriber limits the tables.
        let unlimited = IngressOptions { max_topics: usize::MAX, ..self.options.clone() };
        let publisher = &Publisher::new(bus, types, profile, &unlimited, stats);
        let buffer = self.buffer.clone();
        let counts = self.stats.clone();
        let forwarder = Forwarder::open(bus, publisher, &buffer, self.mqtt.drop_oldest, &counts)
            .map_err(IngressError::system(&counts.name, "cannot resume its buffer"))?;
        let ended = &AtomicBool::new(false);
        let has_ended = &|| ended.load(Ordering::Acquire);
        let result = std::thread::scope(|scope| {
            scope.spawn(move || publisher.open_topics(scope, stopped, has_ended));
            let _done = DoneGuard(ended);
            self.receive(stopped, |has_received| forwarder.run(has_received))
        });
        publisher.finish(ACK_TIMEOUT);
        result
    }

    /// Fills the buffer until `stopped`, while `forward` empties it. The argument of `forward` tells when no more will come.
    fn receive(
        &mut self,
        stopped: &dyn Fn() -> bool,
        forward: impl FnOnce(&dyn Fn() -> bool) -> io::Result<()> + Send,
    ) -> Result<(), IngressError> {
        let buffer = &*self.buffer;
        let failure = |what| IngressError::system(&self.stats.name, what);
        let (received, forwarded) = (&AtomicBool::new(false), &AtomicBool::new(false));
        let has_received = &|| received.load(Ordering::Acquire);
        let has_forwarded = &|| forwarded.load(Ordering::Acquire);
        let result = std::thread::scope(|scope| {
            scope.spawn(move || {
                // The subscriber meets a failure, too, and reports it.
                while !has_received() && buffer.sync().is_ok() {
                    std::thread::sleep(SYNC_INTERVAL);
                }
            });
            let forwarding = scope.spawn(move || {
                let _done = DoneGuard(forwarded);
                forward(has_received)
            });
            let done = DoneGuard(received);
            let subscribed = self.subscriber.run(&|| stopped() || has_forwarded());
            drop(done);
            let forwarded: io::Result<()> =
                forwarding.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            subscribed.and(forwarded.map_err(failure("cannot read its buffer")))
        });
        result.and(buffer.sync().map_err(failure("cannot sync its buffer")))
    }
}
