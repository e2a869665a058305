//! The statuses of writers (DDS 1.4, 2.2.4.1): their public methods, and their stream.
//!
//! A method that is named after a status reads it, which resets its change. Those about matches
//! refresh them first, because shared memory sends no event when a reader comes or goes.

use futures_core::Stream;
use tidewire_idl::Guid;

use super::core::WriterCore;
use crate::deadline::{DeadlineMissed, DeadlineTracker};
use crate::error::BusError;
use crate::liveliness::LivelinessLost;
use crate::status::{IncompatibleQos, Matched, StatusMask};
use crate::stream::PolledStream;
use crate::support::EndpointRole;

impl WriterCore {
    /// Updates the match statuses, and wakes waiters if they changed.
    pub fn refresh_matches(&self) {
        let over_dds = || self.refresh_dds_matches();
        let role = EndpointRole::Writer;
        let changed = self.statuses.refresh_matches(&self.participant, &self.spec, role, over_dds);
        if changed {
            self.participant.wakeups.wake();
        }
    }

    pub fn has_deadline(&self) -> bool {
        !self.spec.qos.deadline.is_infinite()
    }

    /// The deadlines missed so far. This does not count as reading the status.
    pub fn deadline_missed(&self) -> DeadlineMissed {
        self.state.lock().deadlines.as_ref().map_or_else(Default::default, DeadlineTracker::missed)
    }

    /// Checks matches and deadlines, on the monitor thread. Returns whether to wake waiters.
    pub fn monitor(&self, now: i64) -> bool {
        self.refresh_matches();
        self.has_deadline() && self.monitor_deadlines(now)
    }

    fn monitor_deadlines(&self, now: i64) -> bool {
        // A blocked write renews its instance's deadline when it completes.
        let Some(mut state) = self.state.try_lock() else { return false };
        state.deadlines.as_mut().is_some_and(|deadlines| deadlines.check(now))
    }

    pub fn publication_matched(&self) -> Matched {
        self.refresh_matches();
        self.statuses.read_matched()
    }

    pub fn matched_subscriptions(&self) -> Vec<Guid> {
        self.refresh_matches();
        self.statuses.peers()
    }

    pub fn offered_incompatible_qos(&self) -> IncompatibleQos {
        self.refresh_matches();
        self.statuses.read_incompatible()
    }

    pub fn offered_deadline_missed(&self) -> DeadlineMissed {
        self.statuses.read_missed(self.deadline_missed())
    }

    pub fn liveliness_lost(&self) -> LivelinessLost {
        self.statuses.read_liveliness_lost(self.liveliness_losses())
    }

    /// The statuses in `mask` that changed since they were last read.
    pub fn status_changes(&self, mask: StatusMask) -> StatusMask {
        let mut changes = StatusMask::NONE;
        let matching = StatusMask::PUBLICATION_MATCHED | StatusMask::OFFERED_INCOMPATIBLE_QOS;
        if !(mask & matching).is_empty() {
            self.refresh_matches();
            let unread = self.statuses.unread_matching();
            changes |= StatusMask::PUBLICATION_MATCHED.when(unread.matched);
            changes |= StatusMask::OFFERED_INCOMPATIBLE_QOS.when(unread.incompatible);
        }
        if mask.contains(StatusMask::OFFERED_DEADLINE_MISSED) && self.has_deadline() {
            let missed = self.statuses.is_missed_new(self.deadline_missed().total);
            changes |= StatusMask::OFFERED_DEADLINE_MISSED.when(missed);
        }
        if mask.contains(StatusMask::LIVELINESS_LOST) {
            let is_new = self.statuses.is_liveliness_lost_new(self.liveliness_losses().total);
            changes |= StatusMask::LIVELINESS_LOST.when(is_new);
        }
        changes & mask
    }
}

/// A changed writer status, as `status_stream` yields it.
///
/// ```
/// use std::{future::poll_fn, pin::Pin};
/// use futures_core::Stream;
/// use tidewire_bus::{Participant, StatusMask, WriterStatus};
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let writer = bus.writer::<Block64>("blocks", &Qos::sensor_data())?;
/// let mut statuses = writer.status_stream(StatusMask::OFFERED_INCOMPATIBLE_QOS)?;
/// let _reader = bus.reader::<Block64>("blocks", &Qos::reliable())?;
/// let status = poll_fn(|cx| Pin::new(&mut statuses).poll_next(cx)).await.expect("it has no end");
/// let WriterStatus::OfferedIncompatibleQos(found) = status else { panic!("only that was asked for") };
/// assert_eq!(found.last_policy.unwrap().name(), "RELIABILITY");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WriterStatus {
    /// PUBLICATION_MATCHED.
    PublicationMatched(Matched),
    /// OFFERED_INCOMPATIBLE_QOS.
    OfferedIncompatibleQos(IncompatibleQos),
    /// OFFERED_DEADLINE_MISSED.
    OfferedDeadlineMissed(DeadlineMissed),
    /// LIVELINESS_LOST.
    LivelinessLost(LivelinessLost),
}

impl WriterCore {
    /// Reads one of the statuses in `mask` that have changed.
    fn next_status(&self, mask: StatusMask) -> Option<WriterStatus> {
        let changes = self.status_changes(mask);
        Some(if changes.contains(StatusMask::PUBLICATION_MATCHED) {
            WriterStatus::PublicationMatched(self.publication_matched())
        } else if changes.contains(StatusMask::OFFERED_INCOMPATIBLE_QOS) {
            WriterStatus::OfferedIncompatibleQos(self.offered_incompatible_qos())
        } else if changes.contains(StatusMask::OFFERED_DEADLINE_MISSED) {
            WriterStatus::OfferedDeadlineMissed(self.offered_deadline_missed())
        } else if changes.contains(StatusMask::LIVELINESS_LOST) {
            WriterStatus::LivelinessLost(self.liveliness_lost())
        } else {
            return None;
        })
    }

    pub fn status_stream(
        &self,
        mask: StatusMask,
    ) -> Result<impl Stream<Item = WriterStatus> + Unpin + use<'_>, BusError> {
        self.participant.start_monitor()?;
        Ok(PolledStream::new(self.participant.async_notify()?, move || self.next_status(mask)))
    }
}

/// Generates the public status methods under an `impl` header, for a type with a field `core:
/// Arc<WriterCore>`.
macro_rules! writer_statuses {
    ($($head:tt)*) => {
        $($head)* {
            /// PUBLICATION_MATCHED: the total and current counts of matched readers. Reading resets
            /// the change counts.
            pub fn publication_matched(&self) -> crate::Matched {
                self.core.publication_matched()
            }

            /// The readers matched now.
            pub fn matched_subscriptions(&self) -> Vec<Guid> {
                self.core.matched_subscriptions()
            }

            /// OFFERED_INCOMPATIBLE_QOS: readers that request what this writer does not offer.
            /// Reading resets the change count. `tidewire why` and
            /// [`Event::Incompatible`](crate::Event) give details.
            pub fn offered_incompatible_qos(&self) -> crate::IncompatibleQos {
                self.core.offered_incompatible_qos()
            }

            /// OFFERED_DEADLINE_MISSED: deadlines that passed without a write. Reading resets the
            /// change count.
            pub fn offered_deadline_missed(&self) -> crate::DeadlineMissed {
                self.core.offered_deadline_missed()
            }

            /// LIVELINESS_LOST: how often the writer was not asserted within its lease. A loss ends
            /// [`Participant::wait`](crate::Participant::wait). Reading resets the change count.
            pub fn liveliness_lost(&self) -> crate::LivelinessLost {
                self.core.liveliness_lost()
            }

            /// The statuses that have changed since they were last read.
            pub fn status_changes(&self) -> crate::StatusMask {
                self.core.status_changes(crate::StatusMask::ALL)
            }

            /// A condition for a [`WaitSet`](crate::WaitSet) that is true while a status in `mask`
            /// has an unread change.
            pub fn status_condition(&self, mask: crate::StatusMask) -> crate::StatusCondition {
                crate::StatusCondition::of_writer(&self.core, mask)
            }

            /// An endless stream of the changes of the statuses in `mask`. Yielding a status reads
            /// it.
            ///
            /// # Errors
            /// [`BusError::Thread`](crate::BusError::Thread) if a background thread cannot be
            /// started.
            pub fn status_stream(
                &self,
                mask: crate::StatusMask,
            ) -> Result<
                impl futures_core::Stream<Item = crate::WriterStatus> + Unpin,
                crate::BusError,
            > {
                self.core.status_stream(mask)
            }
        }
    };
}
pub(super) use writer_statuses;
