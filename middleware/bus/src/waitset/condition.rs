//! Conditions for wait sets (DDS 1.4, 2.2.2.1.7 to 2.2.2.1.9, 2.2.2.5.8 and 2.2.2.5.9).
//!
//! A condition is a shared handle with a *trigger value*, which a wait set evaluates after each
//! wake-up. It refers to its reader, writer or participant weakly, and does not keep that alive.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::RwLock;
use tidewire_filter::{Filter, FilterError};

use crate::participant::ParticipantCore;
use crate::reader::{CacheQuery, InstanceScope, ReaderCore, States};
use crate::status::StatusMask;
use crate::writer::WriterCore;

/// True while a status of an endpoint has changed and was not read since.
///
/// Created by `status_condition` of a reader or writer. It is false once the endpoint is dropped.
///
/// ```
/// use tidewire_bus::{Participant, StatusMask};
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let writer = bus.writer::<Block64>("blocks", &Qos::reliable())?;
/// let condition = writer.status_condition(StatusMask::PUBLICATION_MATCHED);
/// assert!(condition.changes().is_empty());
/// let _reader = bus.reader::<Block64>("blocks", &Qos::reliable())?;
/// let set = bus.wait_set();
/// set.attach(&condition)?;
/// assert!(set.wait(std::time::Duration::from_secs(10))[0] == condition);
/// assert_eq!(writer.publication_matched().current, 1);
/// assert!(condition.changes().is_empty(), "it was read");
/// # Ok::<(), tidewire_bus::BusError>(())
/// ```
#[derive(Clone, Debug)]
pub struct StatusCondition(Arc<StatusInner>);

#[derive(Debug)]
struct StatusInner {
    entity: WeakEndpoint,
    mask: StatusMask,
}

/// The endpoint whose statuses a condition watches.
enum WeakEndpoint {
    Reader(Weak<ReaderCore>),
    Writer(Weak<WriterCore>),
}

impl std::fmt::Debug for WeakEndpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Reader(_) => "Reader",
            Self::Writer(_) => "Writer",
        })
    }
}

impl StatusCondition {
    pub(crate) fn of_reader(reader: &Arc<ReaderCore>, mask: StatusMask) -> Self {
        Self(Arc::new(StatusInner { entity: WeakEndpoint::Reader(Arc::downgrade(reader)), mask }))
    }

    pub(crate) fn of_writer(writer: &Arc<WriterCore>, mask: StatusMask) -> Self {
        Self(Arc::new(StatusInner { entity: WeakEndpoint::Writer(Arc::downgrade(writer)), mask }))
    }

    /// The enabled statuses.
    pub fn enabled(&self) -> StatusMask {
        self.0.mask
    }

    /// The enabled statuses that have changed.
    pub fn changes(&self) -> StatusMask {
        let mask = self.0.mask;
        let changes = match &self.0.entity {
            WeakEndpoint::Reader(reader) => {
                reader.upgrade().map(|reader| reader.status_changes(mask))
            }
            WeakEndpoint::Writer(writer) => {
                writer.upgrade().map(|writer| writer.status_changes(mask))
            }
        };
        changes.unwrap_or(StatusMask::NONE)
    }

    fn participant(&self) -> Option<Arc<ParticipantCore>> {
        match &self.0.entity {
            WeakEndpoint::Reader(reader) => Some(reader.upgrade()?.participant.clone()),
            WeakEndpoint::Writer(writer) => Some(writer.upgrade()?.participant.clone()),
        }
    }
}

/// True while a cached reader has samples in certain states. One from `query_condition` (the
/// standard's QueryCondition) also filters by content.
///
/// Created by a cached reader, and accepted by its `read_with` and `take_with`. It is false once
/// the reader is dropped.
///
/// ```
/// use tidewire_bus::{Participant, States};
/// use tidewire_qos::Qos;
/// use tidewire_types::sensor::Temperature;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let reader = bus.cached_reader::<Temperature>("temperature", &Qos::reliable())?;
/// let hot = reader.query_condition(States::NOT_READ, "celsius > %0", &["80"])?;
/// hot.set_query_parameters(&["75.5"])?;
/// assert_eq!((hot.states(), hot.trigger_value()), (States::NOT_READ, false));
/// assert!(reader.query_condition(States::ANY, "kelvin > 300", &[]).is_err(), "no such field");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct ReadCondition(Arc<ReadConditionInner>);

struct ReadConditionInner {
    reader: Weak<ReaderCore>,
    states: States,
    filter: Option<RwLock<Filter>>,
}

impl std::fmt::Debug for ReadConditionInner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let filter = self.filter.as_ref().map(|filter| filter.read().clone());
        f.debug_struct("OfSamples").field("states", &self.states).field("filter", &filter).finish()
    }
}

impl ReadCondition {
    pub(crate) fn new(reader: &Arc<ReaderCore>, states: States, filter: Option<Filter>) -> Self {
        let reader = Arc::downgrade(reader);
        Self(Arc::new(ReadConditionInner { reader, states, filter: filter.map(RwLock::new) }))
    }

    /// The states that samples must have.
    pub fn states(&self) -> States {
        self.0.states
    }

    /// The expression that samples must match, with its current parameters.
    pub fn filter(&self) -> Option<Filter> {
        self.0.filter.as_ref().map(|filter| filter.read().clone())
    }

    /// Sets the expression's parameters (`set_query_parameters`, DDS 1.4, 2.2.2.5.9.2).
    ///
    /// # Errors
    /// [`FilterError`] if the parameters do not fit, in which case the old ones stay. A condition
    /// without an expression ignores the parameters.
    pub fn set_query_parameters(&self, parameters: &[&str]) -> Result<(), FilterError> {
        match &self.0.filter {
            Some(filter) => filter.write().set_parameters(parameters),
            None => Ok(()),
        }
    }

    /// Whether there are such samples now.
    pub fn trigger_value(&self) -> bool {
        let Some(reader) = self.0.reader.upgrade() else { return false };
        let filter = self.filter();
        reader.has_cached(&CacheQuery {
            scope: InstanceScope::All,
            states: self.states(),
            filter: filter.as_ref(),
            max: 1,
        })
    }

    pub(crate) fn belongs_to(&self, reader: &Arc<ReaderCore>) -> bool {
        std::ptr::eq(self.0.reader.as_ptr(), Arc::as_ptr(reader))
    }
}

/// A condition that the application triggers.
///
/// ```
/// use tidewire_bus::Participant;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let set = bus.wait_set();
/// let stop = bus.guard_condition();
/// set.attach(&stop)?;
/// let waiting = { let stop = stop.clone(); std::thread::spawn(move || stop.set_trigger_value(true)) };
/// assert!(set.wait(std::time::Duration::from_secs(10))[0] == stop);
/// # waiting.join().unwrap();
/// # Ok::<(), tidewire_bus::BusError>(())
/// ```
#[derive(Clone)]
pub struct GuardCondition(Arc<GuardConditionInner>);

struct GuardConditionInner {
    core: Weak<ParticipantCore>,
    value: AtomicBool,
}

impl std::fmt::Debug for GuardCondition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("GuardCondition").field(&self.trigger_value()).finish()
    }
}

impl GuardCondition {
    pub(crate) fn new(core: &Arc<ParticipantCore>) -> Self {
        let value = AtomicBool::new(false);
        Self(Arc::new(GuardConditionInner { core: Arc::downgrade(core), value }))
    }

    /// Sets the trigger value. Setting it to true wakes the wait sets that it is attached to.
    pub fn set_trigger_value(&self, value: bool) {
        self.0.value.store(value, Ordering::Release);
        if value && let Some(core) = self.0.core.upgrade() {
            core.wakeups.wake();
        }
    }

    /// The value that was set last.
    pub fn trigger_value(&self) -> bool {
        self.0.value.load(Ordering::Acquire)
    }
}

/// Something to wait for with a [`WaitSet`](crate::WaitSet). Two are equal if they are clones of
/// one.
#[derive(Clone, Debug)]
pub enum Condition {
    /// A status has changed.
    Status(StatusCondition),
    /// There are samples to read.
    Read(ReadCondition),
    /// The application has triggered it.
    Guard(GuardCondition),
}

impl Condition {
    /// Whether it is true now.
    pub fn trigger_value(&self) -> bool {
        match self {
            Self::Status(condition) => !condition.changes().is_empty(),
            Self::Read(condition) => condition.trigger_value(),
            Self::Guard(condition) => condition.trigger_value(),
        }
    }

    /// The participant of the condition's entity, or `None` if that entity was dropped.
    pub(super) fn participant(&self) -> Option<Arc<ParticipantCore>> {
        match self {
            Self::Status(condition) => condition.participant(),
            Self::Read(condition) => Some(condition.0.reader.upgrade()?.participant.clone()),
            Self::Guard(condition) => condition.0.core.upgrade(),
        }
    }
}

impl PartialEq for Condition {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Status(a), Self::Status(b)) => Arc::ptr_eq(&a.0, &b.0),
            (Self::Read(a), Self::Read(b)) => Arc::ptr_eq(&a.0, &b.0),
            (Self::Guard(a), Self::Guard(b)) => Arc::ptr_eq(&a.0, &b.0),
            _ => false,
        }
    }
}

impl Eq for Condition {}

/// Lets each kind of condition be converted into a [`Condition`], and compared with one.
macro_rules! impl_condition_traits {
    ($($variant:ident $condition:ident;)*) => {$(
        impl From<&$condition> for Condition {
            fn from(condition: &$condition) -> Self {
                Self::$variant(condition.clone())
            }
        }

        impl PartialEq<$condition> for Condition {
            fn eq(&self, other: &$condition) -> bool {
                matches!(self, Self::$variant(condition) if Arc::ptr_eq(&condition.0, &other.0))
            }
        }
    )*};
}

impl_condition_traits! {
    Status StatusCondition;
    Read ReadCondition;
    Guard GuardCondition;
}
