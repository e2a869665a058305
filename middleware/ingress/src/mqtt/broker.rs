//! Starts and stops the threads that serve one broker.
//!
//! They share a buffer on disk. The *subscriber* appends the rows of each message, the *forwarder*
//! passes them on to the bus or to a store, and a third thread syncs the buffer. When the
//! subscriber or the forwarder ends, the others follow.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_bus::Participant;
use tidewire_idl::TypeRegistry;
use tidewire_log::sync::SyncTimer;
use tidewire_qos::Profile;

use super::buffer::RowBuffer;
use super::forward::BusForwarder;
use super::forward::direct::DirectForwarder;
use super::subscriber::Subscriber;
use super::{BrokerStats, MqttOptions, RowStore};
use crate::publish::Publisher;
use crate::run::{ACK_TIMEOUT, READY_POLL_INTERVAL};
use crate::threads::{SetOnDrop, join};
use crate::{IngressError, IngressOptions, IngressStats};

/// Subscribes until `stop` is set, and writes the rows straight to a store.
///
/// # Errors
/// The options are invalid, a broker refuses them, or its buffer fails.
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
        let broker_stats = broker.stats.clone();
        let forwarder = DirectForwarder::open(&buffer, store, &broker_stats)
            .map_err(IngressError::system(&broker_stats.name, "cannot resume its buffer"))?;
        broker.subscribe_and_forward(stopped, |has_input_ended| forwarder.run(has_input_ended))
    })
}

/// Runs a thread for each broker, until `stop` is set or one of them ends. The second argument of
/// `run` tells when that is. The ingress is ready once all have tried to subscribe.
pub(super) fn run_each<B: Send>(
    brokers: Vec<B>,
    stop: &AtomicBool,
    stats: &IngressStats,
    run: impl Fn(B, &dyn Fn() -> bool) -> Result<(), IngressError> + Sync,
) -> Result<(), IngressError> {
    let has_any_ended = AtomicBool::new(false);
    let stopped = || stop.load(Ordering::Relaxed) || has_any_ended.load(Ordering::Acquire);
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for broker in brokers {
            threads.push(scope.spawn(|| {
                let _ends_others = SetOnDrop(&has_any_ended);
                run(broker, &stopped)
            }));
        }

        while !stats.have_brokers_tried() && !stopped() {
            std::thread::sleep(READY_POLL_INTERVAL);
        }
        if !stopped() {
            stats.set_ready();
        }

        threads.into_iter().try_for_each(join)
    })
}

/// One broker, with its buffer open.
pub(crate) struct Broker<'a> {
    subscriber: Subscriber<'a>,
    buffer: Arc<RowBuffer>,
    options: &'a IngressOptions,
    mqtt: &'a MqttOptions,
    stats: Arc<BrokerStats>,
}

impl<'a> Broker<'a> {
    /// Opens the buffers of all brokers, without connecting.
    pub fn open_all(
        mqtt: &'a MqttOptions,
        options: &'a IngressOptions,
        stats: &IngressStats,
    ) -> Result<Vec<Self>, IngressError> {
        let mut brokers = Vec::new();
        for url in mqtt.brokers()? {
            let stats = stats.add_broker(url.to_string());
            let subscriber = Subscriber::open(url, mqtt, options, stats.clone())?;
            brokers.push(Self { buffer: subscriber.buffer(), subscriber, options, mqtt, stats });
        }
        Ok(brokers)
    }

    /// Subscribes until `stopped`, and publishes the rows on the bus.
    pub fn run(
        mut self,
        bus: &Participant,
        types: &TypeRegistry,
        profile: Option<&Profile>,
        stats: &IngressStats,
        stopped: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), IngressError> {
        // A broker needs writers of its own, because a recorder confirms rows by their writer's
        // sequence numbers. The subscriber already limits the number of tables.
        let unlimited = IngressOptions { max_topics: usize::MAX, ..self.options.clone() };
        let publisher = &Publisher::new(bus, types, profile, &unlimited, stats);

        let buffer = self.buffer.clone();
        let broker_stats = self.stats.clone();
        let forwarder =
            BusForwarder::open(bus, publisher, &buffer, self.mqtt.drop_oldest, &broker_stats)
                .map_err(IngressError::system(&broker_stats.name, "cannot resume its buffer"))?;

        let ended = &AtomicBool::new(false);
        let has_ended = &|| ended.load(Ordering::Acquire);
        let result = std::thread::scope(|scope| {
            scope.spawn(move || publisher.run_opener(scope, stopped, has_ended));
            let _ends_opener = SetOnDrop(ended);
            self.subscribe_and_forward(stopped, |has_input_ended| forwarder.run(has_input_ended))
        });
        publisher.finish(ACK_TIMEOUT);
        result
    }

    /// Fills the buffer until `stopped`, while `forward` empties it on another thread. The argument
    /// of `forward` tells when no more rows will come.
    fn subscribe_and_forward(
        &mut self,
        stopped: &dyn Fn() -> bool,
        forward: impl FnOnce(&dyn Fn() -> bool) -> io::Result<()> + Send,
    ) -> Result<(), IngressError> {
        let buffer = &*self.buffer;
        let failed = |what| IngressError::system(&self.stats.name, what);
        let subscriber_ended = &AtomicBool::new(false);
        let forwarder_ended = &AtomicBool::new(false);
        let has_subscriber_ended = &|| subscriber_ended.load(Ordering::Acquire);

        let result = std::thread::scope(|scope| {
            scope.spawn(move || sync_until_closed(buffer));
            let _ends_syncs = CloseOnDrop(&buffer.sync_timer);
            let forwarder = scope.spawn(move || {
                let _ends_subscriber = SetOnDrop(forwarder_ended);
                forward(has_subscriber_ended)
            });

            let subscriber_result = {
                let _ends_others = SetOnDrop(subscriber_ended);
                self.subscriber.run(&|| stopped() || forwarder_ended.load(Ordering::Acquire))
            };
            let forwarder_result = join(forwarder).map_err(failed("cannot read its buffer"));
            subscriber_result.and(forwarder_result)
        });

        // The last rows are synced even after an error.
        let sync_result = buffer.sync().map_err(failed("cannot sync its buffer"));
        result.and(sync_result)
    }
}

/// A failure just ends the loop. The buffer remembers it, and the subscriber reports it.
fn sync_until_closed(buffer: &RowBuffer) {
    while buffer.sync_timer.wait() && buffer.sync().is_ok() {}
}

/// Ends the thread that syncs a buffer, even after a panic.
struct CloseOnDrop<'a>(&'a SyncTimer);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}
