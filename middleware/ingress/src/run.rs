//! The entry point of an ingress: opens its sockets and brokers, and serves each on a thread.
//!
//! All are opened before any is served. If one fails later, the others stop too. One further thread
//! watches new topics, whose first samples wait until their readers are matched.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use tidewire_bus::Participant;
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;

use crate::frame::Frame;
use crate::intake::{Intake, LineSink};
use crate::line::LineMap;
use crate::mqtt::{Broker, MqttOptions};
use crate::publish::Publisher;
use crate::threads::{SetOnDrop, join};
use crate::udp::{self, DatagramServer, Receiver, UdpOptions};
use crate::unix::{self, Listener, SocketKind};
use crate::{
    Endpoint, EndpointStats, Format, IngressError, IngressOptions, IngressStats, Reason, Reject,
    Transport,
};

/// How long to wait at shutdown for remote readers to acknowledge.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a starting ingress checks whether it has tried to subscribe at every broker.
pub(crate) const READY_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The destinations of an ingress.
#[derive(Clone, Copy)]
pub struct Outputs<'a> {
    /// The bus. An ingress that has a sink, and endpoints for lines alone, needs none.
    pub bus: Option<&'a Participant>,
    /// Takes lines instead of the bus.
    pub lines: Option<LineSink<'a>>,
}

impl<'a> From<&'a Participant> for Outputs<'a> {
    fn from(bus: &'a Participant) -> Self {
        Self { bus: Some(bus), lines: None }
    }
}

/// Listens until `stop` is set; what has arrived by then is still written. `types` are those whose
/// payloads are checked and whose keys are read; `profile` sets the writers' QoS, which is RELIABLE
/// without one.
///
/// # Errors
/// Invalid options, or an endpoint that cannot be opened. Client errors are counted, and reported
/// to the client.
pub fn run(
    to: Outputs<'_>,
    options: &IngressOptions,
    types: &TypeRegistry,
    profile: Option<&Profile>,
    stop: &AtomicBool,
    stats: &IngressStats,
) -> Result<(), IngressError> {
    run_with_mqtt(to, options, &MqttOptions::default(), types, profile, stop, stats)
}

/// Works like [`run`], and also subscribes to MQTT brokers. Their rows always go to the bus.
///
/// # Errors
/// Beside the errors of [`run`], a broker may refuse the settings, or its buffer may fail.
pub fn run_with_mqtt(
    to: Outputs<'_>,
    options: &IngressOptions,
    mqtt: &MqttOptions,
    types: &TypeRegistry,
    profile: Option<&Profile>,
    stop: &AtomicBool,
    stats: &IngressStats,
) -> Result<(), IngressError> {
    mqtt.check(options)?;
    let shutdown = &Shutdown { requested: stop, has_failed: AtomicBool::new(false) };
    let stopped = &|| shutdown.has_begun();
    let publisher = to.bus.map(|bus| Publisher::new(bus, types, profile, options, stats));
    let publisher = publisher.as_ref();

    // A Unix client can be made to wait, since its socket just fills up. A UDP sender cannot.
    let lines = Arc::new(LineMap::new(options, types)?);
    let unix_intake = &Intake {
        write: &|frame: &Frame<'_>, time, encoded_by| {
            require_bus(publisher)?.write(frame, time, encoded_by)
        },
        lines: lines.clone(),
        sink: to.lines,
        gives_up_on_full_sink: stopped,
    };
    let udp_intake = &Intake {
        write: &|frame: &Frame<'_>, time, encoded_by| {
            require_bus(publisher)?.write_or_queue(frame, time, encoded_by)
        },
        lines,
        sink: to.lines,
        gives_up_on_full_sink: &|| true,
    };

    let sockets = OpenSockets::open(options, stats)?;
    let brokers = Broker::open_all(mqtt, options, stats)?;
    let sources = &options.source_networks()?;

    let endpoints_ended = &AtomicBool::new(false);
    let have_endpoints_ended = &|| endpoints_ended.load(Ordering::Acquire);
    let result = std::thread::scope(|scope| {
        if let Some(publisher) = publisher {
            scope.spawn(move || publisher.run_opener(scope, stopped, have_endpoints_ended));
        }
        let _ends_opener = SetOnDrop(endpoints_ended);

        let mut threads = Vec::new();
        for OpenSocket { socket, format, stats } in sockets.unix {
            threads.push(scope.spawn(move || {
                let result = unix::serve(&socket, format, options, unix_intake, &stats, stopped);
                shutdown.begin_on_error(result)
            }));
        }
        for OpenSocket { mut socket, format, stats } in sockets.udp {
            threads.push(scope.spawn(move || {
                let server =
                    DatagramServer { format, options, sources, intake: udp_intake, stats: &stats };
                shutdown.begin_on_error(server.run(&mut socket, stopped))
            }));
        }
        for broker in brokers {
            threads.push(scope.spawn(move || {
                let result = match to.bus {
                    Some(bus) => broker.run(bus, types, profile, stats, stopped),
                    None => Err(IngressError::system("mqtt", "no bus")(ErrorKind::NotConnected)),
                };
                shutdown.begin_on_error(result)
            }));
        }

        announce_ready(&threads, shutdown, stats);
        join_all(threads)
    });

    if let Some(publisher) = publisher {
        publisher.finish(ACK_TIMEOUT);
    }
    result
}

fn require_bus<'p, 'a>(publisher: Option<&'p Publisher<'a>>) -> Result<&'p Publisher<'a>, Reject> {
    let text = "this ingress is not on a bus and accepts only line protocol";
    publisher.ok_or_else(|| Reject::new(Reason::Bus, text))
}

type EndpointThread<'scope> = ScopedJoinHandle<'scope, Result<(), IngressError>>;

/// Marks the ingress as ready, unless an endpoint has failed. It waits for the first attempt to
/// subscribe at each broker, so that publishers that start after the ingress find it subscribed.
fn announce_ready(threads: &[EndpointThread<'_>], shutdown: &Shutdown<'_>, stats: &IngressStats) {
    while !stats.have_brokers_tried() && !shutdown.has_begun() {
        if threads.iter().any(|thread| thread.is_finished()) {
            break;
        }
        std::thread::sleep(READY_POLL_INTERVAL);
    }
    if !shutdown.has_failed.load(Ordering::Relaxed) {
        stats.set_ready();
    }
}

/// Waits for every thread, and returns the first error among them.
fn join_all(threads: Vec<EndpointThread<'_>>) -> Result<(), IngressError> {
    let mut result = Ok(());
    for thread in threads {
        let thread_result = join(thread);
        result = result.and(thread_result);
    }
    result
}

/// Tells the endpoints when to stop: on request, or when one of them has failed.
struct Shutdown<'a> {
    requested: &'a AtomicBool,
    has_failed: AtomicBool,
}

impl Shutdown<'_> {
    fn has_begun(&self) -> bool {
        self.requested.load(Ordering::Relaxed) || self.has_failed.load(Ordering::Relaxed)
    }

    /// Passes on the result of an endpoint, and stops the others if it is an error.
    fn begin_on_error(&self, result: Result<(), IngressError>) -> Result<(), IngressError> {
        self.has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
        result
    }
}

/// An endpoint that is bound to its address, but not served yet.
struct OpenSocket<S> {
    socket: S,
    format: Format,
    stats: Arc<EndpointStats>,
}

#[derive(Default)]
struct OpenSockets {
    udp: Vec<OpenSocket<Receiver>>,
    unix: Vec<OpenSocket<Listener>>,
}

impl OpenSockets {
    /// Opens the endpoints of `options.listen`, and registers their counters in that order.
    fn open(options: &IngressOptions, stats: &IngressStats) -> Result<Self, IngressError> {
        let mut sockets = Self::default();
        for endpoint in options.parse_endpoints()? {
            match &endpoint.transport {
                Transport::Unix(path) => {
                    let listener = Listener::open(path, SocketKind::Stream, options)?;
                    sockets.add_unix(listener, &endpoint, stats);
                }
                Transport::UnixPacket(path) => {
                    let listener = Listener::open(path, SocketKind::Packets, options)?;
                    sockets.add_unix(listener, &endpoint, stats);
                }
                Transport::Udp(address) => {
                    let receiver = udp::open(&UdpOptions::new(*address, options))?;
                    sockets.add_udp(receiver, endpoint.format, stats);
                }
            }
        }
        Ok(sockets)
    }

    fn add_unix(&mut self, listener: Listener, endpoint: &Endpoint, stats: &IngressStats) {
        let stats = stats.add_endpoint(endpoint.to_string());
        self.unix.push(OpenSocket { socket: listener, format: endpoint.format, stats });
    }

    fn add_udp(&mut self, receiver: Receiver, format: Format, stats: &IngressStats) {
        // The endpoint is named after the bound address, where port 0 has become a real one.
        let endpoint = Endpoint { format, transport: Transport::Udp(receiver.address()) };
        let stats = stats.add_endpoint(endpoint.to_string());
        stats.set_receive_method(receiver.description());
        tracing::info!(%endpoint, "receives by {}", receiver.description());
        self.udp.push(OpenSocket { socket: receiver, format, stats });
    }
}
