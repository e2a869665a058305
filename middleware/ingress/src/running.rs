//! Runs an ingress on a background thread, for tests and examples.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bus::Participant;
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;

use crate::{IngressError, IngressOptions, IngressStats, run};

/// An ingress on a thread of its own, which stops when this is dropped.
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
    /// This is `None` once the thread has been joined.
    thread: Option<std::thread::JoinHandle<Result<(), IngressError>>>,
}

impl Running {
    /// Starts with the shipped types and returns once every endpoint listens.
    ///
    /// # Errors
    /// The errors are those of [`run()`].
    pub fn start(participant: &Participant, options: IngressOptions) -> Result<Self, IngressError> {
        Self::with(participant, options, tidewire_types::registry(), None)
    }

    /// Starts with the given types and QoS profile, and returns once every endpoint listens.
    ///
    /// # Errors
    /// The errors are those of [`run()`].
    pub fn with(
        participant: &Participant,
        options: IngressOptions,
        types: TypeRegistry,
        profile: Option<Profile>,
    ) -> Result<Self, IngressError> {
        let stop = Arc::new(AtomicBool::new(false));
        let stats = Arc::new(IngressStats::default());
        let thread = std::thread::spawn({
            let participant = participant.clone();
            let stop = stop.clone();
            let stats = stats.clone();
            move || run((&participant).into(), &options, &types, profile.as_ref(), &stop, &stats)
        });

        let mut running = Self { stop, stats, thread: Some(thread) };
        while !running.stats.is_ready() {
            if running.thread.as_ref().is_some_and(|thread| thread.is_finished()) {
                // The ingress has failed to start, and `stop` returns the reason.
                running.stop()?;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(running)
    }

    /// Returns the live counters of the ingress.
    pub fn stats(&self) -> &IngressStats {
        &self.stats
    }

    /// Stops the ingress and returns its result.
    ///
    /// # Errors
    /// The errors are those of [`run()`].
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
