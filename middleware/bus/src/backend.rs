//! The DDS backend that carries samples between hosts: RustDDS or Cyclone DDS.
//!
//! [`Backend`] is the public choice between the two. [`DdsParticipant`], [`DdsWriter`] and
//! [`DdsReader`] wrap the entities of either, so that the rest of the bus has one interface. With
//! only one backend built in, these enums have one variant and cost nothing.
//!
//! The main difference is how samples reach a reader's [`Sink`]. Cyclone DDS pushes them from its
//! own thread. From RustDDS, a thread that polls or waits can also fetch ("pump") them itself.

use std::str::FromStr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use tidewire_idl::{Guid, KeyHash, TypeDescriptor};
use tidewire_transport::dds::{
    DdsError, DdsEvent, DdsOptions, DdsWriteError, Discovered, DiscoveryRange, RequestId, Sink,
    Waiters,
};
use tidewire_transport::{EndpointSpec, Prefix};

use crate::error::BusError;

#[cfg(all(tidewire_no_rustdds, not(feature = "cyclone")))]
compile_error!("`--cfg tidewire_no_rustdds` leaves no DDS backend: enable the feature `cyclone`");

/// The DDS implementation that a participant uses.
///
/// ```
/// use tidewire_bus::Backend;
///
/// assert_eq!("rustdds".parse::<Backend>()?, Backend::RustDds);
/// assert!("fastdds".parse::<Backend>().unwrap_err().to_string().contains("cyclone"));
/// # Ok::<(), tidewire_bus::BusError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Backend {
    /// RustDDS: pure Rust, and the default unless it is [left out](crate#leaving-out-rustdds).
    #[cfg_attr(not(tidewire_no_rustdds), default)]
    RustDds,
    /// Cyclone DDS, in builds with the cargo feature `cyclone`.
    #[cfg_attr(tidewire_no_rustdds, default)]
    Cyclone,
}

/// The environment variable that selects the default backend.
pub const BACKEND_VARIABLE: &str = "TIDEWIRE_DDS";

static CHOSEN: OnceLock<Backend> = OnceLock::new();

impl Backend {
    /// Sets the default backend of this process. The first call wins, and overrides
    /// [`BACKEND_VARIABLE`].
    pub fn choose(self) {
        let _ = CHOSEN.set(self);
    }

    /// The default backend of this process.
    ///
    /// # Errors
    /// [`BusError::Backend`] if [`BACKEND_VARIABLE`] names an unknown backend.
    pub fn chosen() -> Result<Self, BusError> {
        if let Some(chosen) = CHOSEN.get() {
            return Ok(*chosen);
        }
        match std::env::var(BACKEND_VARIABLE) {
            Ok(name) if !name.is_empty() => name.parse(),
            _ => Ok(Self::default()),
        }
    }

    /// Whether this build includes the backend.
    pub const fn is_built_in(self) -> bool {
        match self {
            Self::RustDds => cfg!(not(tidewire_no_rustdds)),
            Self::Cyclone => cfg!(feature = "cyclone"),
        }
    }

    /// What a user can do if this build lacks the backend.
    pub(crate) const fn remedy_if_missing(self) -> &'static str {
        match self {
            Self::RustDds => "build without `--cfg tidewire_no_rustdds`, or use cyclone",
            Self::Cyclone => {
                "build with `--features cyclone` (it needs cmake, a C++ compiler and OpenSSL's \
                 headers), or use rustdds"
            }
        }
    }

    /// `rustdds` or `cyclone`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RustDds => "rustdds",
            Self::Cyclone => "cyclone",
        }
    }
}

impl FromStr for Backend {
    type Err = BusError;

    fn from_str(name: &str) -> Result<Self, BusError> {
        [Self::RustDds, Self::Cyclone]
            .into_iter()
            .find(|backend| backend.name() == name)
            .ok_or_else(|| BusError::Backend(name.to_owned()))
    }
}

/// Evaluates `$body` with `$backend` bound to the entity inside `$wrapper`, whichever its type is.
macro_rules! with_backend {
    ($wrapper:expr, $backend:ident => $body:expr) => {
        match $wrapper {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds($backend) => $body,
            #[cfg(feature = "cyclone")]
            Self::Cyclone($backend) => $body,
        }
    };
}

/// A participant of either backend.
#[derive(Clone)]
pub(crate) enum DdsParticipant {
    #[cfg(not(tidewire_no_rustdds))]
    RustDds(tidewire_dds::DdsParticipant),
    #[cfg(feature = "cyclone")]
    Cyclone(tidewire_cyclone::DdsParticipant),
}

impl DdsParticipant {
    /// Joins the domain. Only Cyclone DDS applies `range`: RustDDS is limited by its interfaces.
    #[cfg_attr(not(feature = "cyclone"), allow(unused_variables))]
    pub fn start(
        backend: Backend,
        options: DdsOptions,
        range: Option<DiscoveryRange>,
    ) -> Result<Self, BusError> {
        match backend {
            #[cfg(not(tidewire_no_rustdds))]
            Backend::RustDds => Ok(Self::RustDds(tidewire_dds::DdsParticipant::start(options)?)),
            #[cfg(tidewire_no_rustdds)]
            Backend::RustDds => Err(BusError::NotBuiltIn(backend)),
            #[cfg(feature = "cyclone")]
            Backend::Cyclone => {
                Ok(Self::Cyclone(tidewire_cyclone::DdsParticipant::start_in(options, range)?))
            }
            #[cfg(not(feature = "cyclone"))]
            Backend::Cyclone => Err(BusError::NotBuiltIn(backend)),
        }
    }

    pub fn backend(&self) -> Backend {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => Backend::RustDds,
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => Backend::Cyclone,
        }
    }

    pub fn prefix(&self) -> Prefix {
        with_backend!(self, dds => dds.prefix())
    }

    /// Asserts the MANUAL_BY_PARTICIPANT writers. RustDDS has no such writers.
    pub fn assert_liveliness(&self) {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => {}
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.assert_liveliness(),
        }
    }

    /// Has `observer` called for each later event, on a thread of the backend.
    pub fn observe(&self, observer: impl Fn(&DdsEvent) + Send + Sync + 'static) {
        with_backend!(self, dds => dds.observe(observer))
    }

    /// Lets waiting threads fetch samples from RustDDS themselves. Cyclone DDS pushes its samples.
    pub fn set_waiters(&self, waiters: Weak<dyn Waiters>) {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => dds.set_waiters(waiters),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => drop(waiters),
        }
    }

    /// Whether waiting threads must call [`poll_before_wait`](Self::poll_before_wait) and
    /// [`poll_after_wait`](Self::poll_after_wait).
    pub fn is_polled_by_waiters(&self) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => true,
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => false,
        }
    }

    pub fn poll_before_wait(&self) {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => dds.poll_before_wait(),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => {}
        }
    }

    pub fn poll_after_wait(&self) {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => dds.poll_after_wait(),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => {}
        }
    }

    /// Returns a copy of all that discovery knows.
    pub fn discovered(&self) -> Discovered {
        with_backend!(self, dds => dds.discovered())
    }

    /// Lets `inspect` see what discovery knows, without a copy.
    pub fn with_discovered<R>(&self, inspect: impl FnOnce(&Discovered) -> R) -> R {
        with_backend!(self, dds => dds.with_discovered(inspect))
    }

    /// Whether late joiners get only the last samples of each instance, so that sequence gaps on a
    /// durable reader are not losses.
    pub fn trims_history(&self) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => false,
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => true,
        }
    }

    /// Whether a reader that is behind can slow down this writer. RustDDS acknowledges whatever it
    /// receives.
    pub fn may_press(&self, writer: &Guid) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => {
                let _ = writer;
                false
            }
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.may_press(writer),
        }
    }

    /// Whether the backend supports [`type_of`](Self::type_of).
    pub fn reads_types(&self) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => false,
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => true,
        }
    }

    /// Whether a reader is known to refuse a writer's type. RustDDS reads no types.
    #[cfg_attr(not(feature = "cyclone"), allow(unused_variables))]
    pub fn refuses_type(&self, writer: &Guid, reader: &Guid, timeout: Duration) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => false,
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.refuses_type(writer, reader, timeout) == Some(true),
        }
    }

    /// Asks for the type that `endpoint` announces, and waits up to `timeout` for it.
    pub fn type_of(&self, endpoint: &Guid, timeout: Duration) -> Result<TypeDescriptor, DdsError> {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => {
                let _ = (endpoint, timeout);
                Err(DdsError::Unsupported {
                    backend: "RustDDS",
                    what: "reading types from discovery".to_owned(),
                    remedy: "give the type as IDL, or use the Cyclone backend",
                })
            }
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.type_of(endpoint, timeout),
        }
    }

    /// Fails if the backend has stopped.
    pub fn check(&self) -> Result<(), DdsError> {
        with_backend!(self, dds => dds.check())
    }

    pub fn writer(&self, spec: &EndpointSpec) -> Result<DdsWriter, DdsError> {
        Ok(match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => DdsWriter::RustDds(dds.writer(spec)?),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => DdsWriter::Cyclone(dds.writer(spec)?),
        })
    }

    pub fn reader(&self, spec: &EndpointSpec, sink: Arc<dyn Sink>) -> Result<DdsReader, DdsError> {
        Ok(match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => DdsReader::RustDds(dds.reader(spec, sink)?),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => DdsReader::Cyclone(dds.reader(spec, sink)?),
        })
    }
}

/// A writer of either backend. It is not boxed, because a few hundred unused bytes per writer cost
/// less than an indirection per write.
#[cfg_attr(feature = "cyclone", allow(clippy::large_enum_variant))]
pub(crate) enum DdsWriter {
    #[cfg(not(tidewire_no_rustdds))]
    RustDds(tidewire_dds::DdsWriter),
    #[cfg(feature = "cyclone")]
    Cyclone(tidewire_cyclone::DdsWriter),
}

impl DdsWriter {
    pub fn guid(&self) -> Guid {
        with_backend!(self, dds => dds.guid())
    }

    /// The readers that DDS has matched, including those on this host.
    pub fn matched(&self) -> Vec<Guid> {
        with_backend!(self, dds => dds.matched())
    }

    pub fn written(&self) -> u64 {
        with_backend!(self, dds => dds.written())
    }

    pub fn write(&self, payload: Bytes, key: KeyHash, time: i64) -> Result<u64, DdsWriteError> {
        with_backend!(self, dds => dds.write(payload, key, time))
    }

    /// Writes a sample that names the request to which it replies.
    pub fn write_reply(
        &self,
        payload: Bytes,
        request: RequestId,
        time: i64,
    ) -> Result<(), DdsWriteError> {
        with_backend!(self, dds => dds.write_reply(payload, request, time))?;
        Ok(())
    }

    pub fn dispose(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        time: i64,
    ) -> Result<(), DdsWriteError> {
        with_backend!(self, dds => dds.dispose(key_payload, key, time))
    }

    /// Disposes the instance too if `dispose`. RustDDS cannot unregister without disposing.
    pub fn unregister(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        time: i64,
        dispose: bool,
    ) -> Result<(), DdsWriteError> {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) if dispose => dds.dispose(key_payload, key, time),
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => Err(DdsWriteError::Unregister),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.unregister(key_payload, key, time, dispose),
        }
    }

    /// Asserts a writer of MANUAL liveliness. RustDDS has no such writers.
    pub fn assert_liveliness(&self) -> Result<(), DdsWriteError> {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => Ok(()),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.assert_liveliness(),
        }
    }

    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        with_backend!(self, dds => dds.wait_for_acknowledgments(timeout))
    }
}

/// A reader of either backend. It delivers its samples to a [`Sink`].
pub(crate) enum DdsReader {
    #[cfg(not(tidewire_no_rustdds))]
    RustDds(tidewire_dds::DdsReader),
    #[cfg(feature = "cyclone")]
    Cyclone(tidewire_cyclone::DdsReader),
}

impl DdsReader {
    pub fn guid(&self) -> Guid {
        with_backend!(self, dds => dds.guid())
    }

    /// The writers that DDS has matched, including those on this host.
    pub fn matched(&self) -> Vec<Guid> {
        with_backend!(self, dds => dds.matched())
    }

    /// Moves received samples to the sink on the calling thread. Returns whether the sink now has
    /// all of them.
    pub fn pump(&self) -> bool {
        with_backend!(self, dds => dds.pump())
    }

    /// Whether the reader needs [`pump`](Self::pump). Cyclone DDS delivers on its own thread.
    pub fn needs_polling(&self) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(_) => true,
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => false,
        }
    }

    /// Like `pump`, but also finds samples for which RustDDS sent no notification.
    pub fn pump_all(&self) -> bool {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => dds.pump_all(),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(dds) => dds.pump(),
        }
    }

    /// Tells RustDDS whether the reader has a listener, which must be called for every arrival.
    pub fn set_called(&self, called: bool) {
        match self {
            #[cfg(not(tidewire_no_rustdds))]
            Self::RustDds(dds) => dds.set_called(called),
            #[cfg(feature = "cyclone")]
            Self::Cyclone(_) => {
                let _ = called;
            }
        }
    }

    /// How many samples were dropped because their writer has another type on this topic.
    pub fn foreign(&self) -> u64 {
        with_backend!(self, dds => dds.foreign())
    }
}
