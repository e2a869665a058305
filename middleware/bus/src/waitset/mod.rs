//! Wait sets (DDS 1.4, 2.2.2.1.6 and 2.2.4.4): one thread waits for any of several conditions.
//!
//! A wait set has no wake-up of its own. It evaluates all its conditions whenever the participant
//! wakes its waiters, which it does for samples, status changes and guard conditions.

mod condition;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::BusError;
use crate::participant::ParticipantCore;

pub use condition::{Condition, GuardCondition, ReadCondition, StatusCondition};

/// An unlimited wait is a series of waits of this length.
const WAIT_SLICE: Duration = Duration::from_secs(3600);

/// Waits until one of its conditions is true. All conditions must belong to one participant, on
/// whose futex it sleeps. See [`Participant::wait_set`](crate::Participant::wait_set).
///
/// ```
/// use std::time::Duration;
/// use tidewire_bus::{Participant, SampleStateKind, States, StatusMask};
/// use tidewire_qos::Qos;
/// use tidewire_types::sensor::Temperature;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let reader = bus.cached_reader::<Temperature>("temperature", &Qos::reliable())?;
/// let writer = bus.writer::<Temperature>("temperature", &Qos::reliable())?;
/// writer.wait_for_readers(1, Duration::from_secs(10))?;
///
/// let hot = reader.query_condition(States::NOT_READ, "celsius > %0", &["80"])?;
/// let lost = reader.status_condition(StatusMask::SAMPLE_LOST);
/// let stop = bus.guard_condition();
/// let set = bus.wait_set();
/// set.attach(&hot)?;
/// set.attach(&lost)?;
/// set.attach(&stop)?;
///
/// for celsius in [21.0, 81.0] {
///     writer.write(&Temperature { point: "pump1".into(), celsius })?;
/// }
/// let active = set.wait(Duration::from_secs(10));
/// assert!(active.len() == 1 && active[0] == hot);
/// assert_eq!(reader.take_with(&hot, usize::MAX)?[0].data.as_ref().unwrap().celsius, 81.0);
/// stop.set_trigger_value(true);
/// assert!(set.wait(Duration::from_secs(10))[0] == stop);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct WaitSet {
    participant: Arc<ParticipantCore>,
    conditions: Mutex<Vec<Condition>>,
}

impl WaitSet {
    pub(crate) fn new(participant: &Arc<ParticipantCore>) -> Self {
        Self { participant: participant.clone(), conditions: Mutex::default() }
    }

    /// Adds a condition, unless it is already attached. A waiting thread evaluates it at once.
    ///
    /// # Errors
    /// [`BusError::OtherParticipant`] if its entity belongs to another participant,
    /// [`BusError::Gone`] if the entity was dropped.
    pub fn attach(&self, condition: impl Into<Condition>) -> Result<(), BusError> {
        let condition = condition.into();
        let participant = condition.participant().ok_or(BusError::Gone)?;
        if !Arc::ptr_eq(&participant, &self.participant) {
            return Err(BusError::OtherParticipant {
                theirs: participant.name.to_string(),
                ours: self.participant.name.to_string(),
            });
        }
        if matches!(condition, Condition::Status(_)) {
            // The monitor thread updates the statuses when endpoints come and go.
            participant.start_monitor()?;
        }
        let mut conditions = self.conditions.lock();
        if !conditions.contains(&condition) {
            conditions.push(condition);
        }
        drop(conditions);
        participant.wakeups.wake();
        Ok(())
    }

    /// Removes a condition. Returns whether it was attached.
    pub fn detach(&self, condition: impl Into<Condition>) -> bool {
        let condition = condition.into();
        let mut conditions = self.conditions.lock();
        let before = conditions.len();
        conditions.retain(|attached| *attached != condition);
        conditions.len() < before
    }

    /// The attached conditions, in the order of attachment.
    pub fn conditions(&self) -> Vec<Condition> {
        self.conditions.lock().clone()
    }

    /// Waits until a condition is true, and returns all that are. The result is empty on timeout.
    pub fn wait(&self, timeout: Duration) -> Vec<Condition> {
        let deadline = Instant::now().checked_add(timeout);
        loop {
            // The epoch counts wake-ups. It is read first, so that one during the evaluation ends
            // the wait.
            let epoch = self.participant.wakeups.epoch();
            let triggered = self.triggered();
            let remaining = match deadline {
                Some(deadline) => deadline.saturating_duration_since(Instant::now()),
                None => Duration::MAX,
            };
            if !triggered.is_empty() || remaining.is_zero() {
                return triggered;
            }
            self.participant.wait_since(epoch, remaining.min(WAIT_SLICE));
        }
    }

    /// Like [`wait`](Self::wait) without a timeout, for async code.
    ///
    /// # Errors
    /// [`BusError::Thread`] if the thread that wakes async code cannot be started.
    pub async fn wait_async(&self) -> Result<Vec<Condition>, BusError> {
        let notify = self.participant.async_notify()?;
        loop {
            let notified = notify.notified();
            tokio::pin!(notified);
            // Register before checking, so that no wake-up is missed.
            notified.as_mut().enable();
            let triggered = self.triggered();
            if !triggered.is_empty() {
                return Ok(triggered);
            }
            notified.await;
        }
    }

    fn triggered(&self) -> Vec<Condition> {
        // Evaluating a condition locks its reader, so release our lock first.
        self.conditions().into_iter().filter(Condition::trigger_value).collect()
    }
}

impl std::fmt::Debug for WaitSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WaitSet").field("conditions", &self.conditions()).finish_non_exhaustive()
    }
}
