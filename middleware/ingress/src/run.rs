use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bus::Participant;
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;

use crate::frame::Frame;
use crate::intake::{Intake, LineSink};
use crate::line::LineMap;
use crate::mqtt::{Broker, MqttOptions};
use crate::publish::Publisher;
use crate::udp::{self, UdpOptions};
use crate::unix::{self, Listener};
use crate::{Endpoint, IngressError, IngressOptions, IngressStats, Reason, Reject, Transport};

/// How long to wait at shutdown for remote readers to acknowledge.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(1);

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

/// As [`run`], and also subscribes to MQTT brokers. Their rows always go to the bus.
///
/// # Errors
/// As [`run`], or a broker refuses the settings, or its buffer fails.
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
    let (failed, over) = (AtomicBool::new(false), AtomicBool::new(false));
    let stopped = || stop.load(Ordering::Relaxed) || failed.load(Ordering::Relaxed);
    let publisher = to.bus.map(|bus| Publisher::new(bus, types, profile, options, stats));
    let on_bus = || {
        let text = "this ingress is not on a bus and accepts only line protocol";
        publisher.as_ref().ok_or_else(|| Reject::new(Reason::Bus, text))
    };
    let (lines, sink) = (Arc::new(LineMap::new(options, types)?), to.lines);
    let write = |frame: &Frame<'_>, time, origin| on_bus()?.write(frame, time, origin);
    let from_unix = Intake { write: &write, lines: lines.clone(), sink, is_stopping: &stopped };
    let write_later = |frame: &Frame<'_>, time, origin| on_bus()?.write_later(frame, time, origin);
    let from_udp = Intake { write: &write_later, lines, sink, is_stopping: &|| true };
    let mut unix = Vec::new();
    let mut udp = Vec::new();
    for endpoint in options.sockets()? {
        let format = endpoint.format;
        let (path, packets) = match &endpoint.transport {
            Transport::Unix(path) => (path, false),
            Transport::UnixPacket(path) => (path, true),
            Transport::Udp(address) => {
                let receiver = udp::open(&UdpOptions::new(*address, options))?;
                // Port 0 has become a real one.
                let endpoint = Endpoint { format, transport: Transport::Udp(receiver.address()) };
                let counts = stats.endpoint(endpoint.to_string());
                counts.set_rung(receiver.description());
                tracing::info!(%endpoint, "receives by {}", receiver.description());
                udp.push((receiver, format, counts));
                continue;
            }
        };
        let listener = Listener::open(path, packets, options)?;
        unix.push((listener, format, stats.endpoint(endpoint.to_string())));
    }
    let brokers = Broker::open_all(mqtt, options, stats)?;
    let sources = options.networks()?;
    let result = std::thread::scope(|scope| {
        let (publisher, over) = (&publisher, &over);
        let (from_unix, from_udp) = (&from_unix, &from_udp);
        let (stopped, failed, sources) = (&stopped, &failed, &sources);
        if let Some(publisher) = publisher {
            scope.spawn(move || {
                publisher.open_topics(scope, stopped, &|| over.load(Ordering::Acquire));
            });
        }
        // Also when a thread has panicked.
        let _over = DoneGuard(over);
        let mut threads = Vec::new();
        for (listener, format, counts) in unix {
            threads.push(scope.spawn(move || {
                let result = unix::serve(&listener, format, options, from_unix, &counts, stopped);
                failed.fetch_or(result.is_err(), Ordering::Relaxed);
                result
            }));
        }
        for (mut receiver, format, counts) in udp {
            threads.push(scope.spawn(move || {
                let job = udp::Job { format, options, sources, intake: from_udp, stats: &counts };
                let result = job.run(&mut receiver, stopped);
                failed.fetch_or(result.is_err(), Ordering::Relaxed);
                result
            }));
        }
        for broker in brokers {
            threads.push(scope.spawn(move || {
                let no_bus =
                    || IngressError::system("mqtt", "no bus")(ErrorKind::NotConnected.into());
                let bus = to.bus.ok_or_else(no_bus);
                let result = bus.and_then(|bus| broker.run(bus, types, profile, stats, stopped));
                failed.fetch_or(result.is_err(), Ordering::Relaxed);
                result
            }));
        }
        // Publishers that start after this one then find its subscriptions.
        while !stats.have_brokers_tried() && !stopped() {
            if threads.iter().any(|thread| thread.is_finished()) {
                break;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        if !failed.load(Ordering::Relaxed) {
            stats.set_ready();
        }
        let mut result = Ok(());
        for thread in threads {
            match thread.join() {
                Ok(ended) => result = result.and(ended),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        result
    });
    if let Some(publisher) = &publisher {
        publisher.finish(ACK_TIMEOUT);
    }
    result
}

/// Signals on drop that all endpoints have stopped.
pub(crate) struct DoneGuard<'a>(pub &'a AtomicBool);

impl Drop for DoneGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// For tests and examples: an ingress on a thread, stopped when dropped.
///
/// ```
/// use std::io::Write;
/// use tidewire_bus::{Participant, testing::free_domain};
/// use tidewire_ingress::{IngressOptions, Running};
/// use tidewire_qos::Qos;
///
/// let dir = tempfile::tempdir()?;
/// let socket = dir.path().join("lines.sock");
/// let bus = Participant::builder().domain(free_domain()).build()?;
/// let options = IngressOptions {
///     listen: vec![format!("line+unix://{}", socket.display())],
///     ..IngressOptions::default()
/// };
/// let ingress = Running::start(&bus, options)?;
/// let reader = bus.reader::<tidewire_types::line::Row>("cpu", &Qos::reliable())?;
/// let mut client = std::os::unix::net::UnixStream::connect(&socket)?;
/// client.write_all(b"cpu,host=a idle=97.5\n")?;
/// let sample = reader.recv_timeout(std::time::Duration::from_secs(10))?.expect("the first one");
/// assert_eq!((sample.data.tags.as_str(), sample.data.fields[0].name.as_str()), ("host=a", "idle"));
/// drop(ingress);
/// assert!(!socket.exists());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Running {
    stop: Arc<AtomicBool>,
    stats: Arc<IngressStats>,
    thread: Option<std::thread::JoinHandle<Result<(), IngressError>>>,
}

impl Running {
    /// Starts with the shipped types and returns once every endpoint listens.
    ///
    /// # Errors
    /// As [`run`].
    pub fn start(participant: &Participant, options: IngressOptions) -> Result<Self, IngressError> {
        Self::with(participant, options, tidewire_types::registry(), None)
    }

    /// The same with types and QoS.
    ///
    /// # Errors
    /// As [`run`].
    pub fn with(
        participant: &Participant,
        options: IngressOptions,
        types: TypeRegistry,
        profile: Option<Profile>,
    ) -> Result<Self, IngressError> {
        let (stop, stats) = (Arc::new(AtomicBool::new(false)), Arc::new(IngressStats::default()));
        let thread = std::thread::spawn({
            let (participant, stop, stats) = (participant.clone(), stop.clone(), stats.clone());
            move || run((&participant).into(), &options, &types, profile.as_ref(), &stop, &stats)
        });
        let mut running = Self { stop, stats, thread: Some(thread) };
        while !running.stats.is_ready() {
            if running.thread.as_ref().is_some_and(|thread| thread.is_finished()) {
                running.stop()?;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(running)
    }

    /// Its counts.
    pub fn stats(&self) -> &IngressStats {
        &self.stats
    }

    /// Stops the ingress and returns its result.
    ///
    /// # Errors
    /// As [`run`].
    pub fn stop(&mut self) -> Result<(), IngressError> {
        self.stop.store(true, Ordering::Relaxed);
        match self.thread.take().map(std::thread::JoinHandle::join) {
            Some(Err(panic)) => std::panic::resume_unwind(panic),
            Some(Ok(result)) => result,
            None => Ok(()),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // Callers that want the result use `stop`.
            let _ = thread.join();
        }
    }
}
