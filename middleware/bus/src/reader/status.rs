//! The statuses of readers (DDS 1.4, 2.2.4.1), and the public methods that read them.
//!
//! A method that is named after a status reads it, which resets its change. Those about matches
//! refresh them first, because shared memory sends no event when a writer comes or goes.

use tidewire_idl::Guid;

use super::core::ReaderCore;
use crate::deadline::DeadlineMissed;
use crate::liveliness::LivelinessChanged;
use crate::status::{IncompatibleQos, Matched, SampleLost, SampleRejected, StatusMask};

impl ReaderCore {
    pub fn subscription_matched(&self) -> Matched {
        self.refresh_matches();
        self.statuses.read_matched()
    }

    pub fn matched_publications(&self) -> Vec<Guid> {
        self.refresh_matches();
        self.statuses.peers()
    }

    pub fn requested_incompatible_qos(&self) -> IncompatibleQos {
        self.refresh_matches();
        self.statuses.read_incompatible()
    }

    pub fn sample_lost(&self) -> SampleLost {
        self.statuses.read_lost(self.lost())
    }

    pub fn sample_rejected(&self) -> SampleRejected {
        self.cache.get().map_or_else(Default::default, |cache| cache.read_rejected(self))
    }

    pub fn requested_deadline_missed(&self) -> DeadlineMissed {
        self.statuses.read_missed(self.deadline_missed())
    }

    pub fn liveliness_changed(&self) -> LivelinessChanged {
        self.statuses.read_liveliness(self.liveliness())
    }

    /// The statuses in `mask` that changed since they were last read.
    pub fn status_changes(&self, mask: StatusMask) -> StatusMask {
        let mut changes = StatusMask::NONE;
        // Liveliness is checked before the matches: a writer that matches in between must not show
        // as alive but unmatched.
        if mask.contains(StatusMask::LIVELINESS_CHANGED) {
            let changed = self.statuses.is_liveliness_new(self.liveliness().changes);
            changes |= StatusMask::LIVELINESS_CHANGED.when(changed);
        }
        let matching = StatusMask::SUBSCRIPTION_MATCHED | StatusMask::REQUESTED_INCOMPATIBLE_QOS;
        if !(mask & matching).is_empty() {
            self.refresh_matches();
            let unread = self.statuses.unread_matching();
            changes |= StatusMask::SUBSCRIPTION_MATCHED.when(unread.matched);
            changes |= StatusMask::REQUESTED_INCOMPATIBLE_QOS.when(unread.incompatible);
        }
        if mask.contains(StatusMask::SAMPLE_LOST) {
            changes |= StatusMask::SAMPLE_LOST.when(self.statuses.is_lost_new(self.lost()));
        }
        if mask.contains(StatusMask::REQUESTED_DEADLINE_MISSED) && self.is_monitored {
            let missed = self.statuses.is_missed_new(self.deadline_missed().total);
            changes |= StatusMask::REQUESTED_DEADLINE_MISSED.when(missed);
        }
        if mask.contains(StatusMask::SAMPLE_REJECTED)
            && let Some(cache) = self.cache.get()
        {
            changes |= StatusMask::SAMPLE_REJECTED.when(cache.is_rejected_new(self));
        }
        if mask.contains(StatusMask::DATA_AVAILABLE) {
            changes |= StatusMask::DATA_AVAILABLE.when(self.has_data());
        }
        changes & mask
    }

    /// For a cached reader, whether a sample arrived since the last read. Otherwise, whether one is
    /// queued, even if the policies will filter it out.
    fn has_data(&self) -> bool {
        match self.cache.get() {
            Some(cache) => cache.has_new_data(self),
            None => self.has_pending_samples(),
        }
    }
}

/// Generates the public status methods under an `impl` header, for a type with a field `core:
/// Arc<ReaderCore>`.
macro_rules! reader_statuses {
    ($($head:tt)*) => {
        $($head)* {
            /// SUBSCRIPTION_MATCHED: the total and current counts of matched writers. Reading
            /// resets the change counts.
            pub fn subscription_matched(&self) -> crate::Matched {
                self.core.subscription_matched()
            }

            /// The writers matched now.
            pub fn matched_publications(&self) -> Vec<Guid> {
                self.core.matched_publications()
            }

            /// REQUESTED_INCOMPATIBLE_QOS: writers that do not offer what this reader requests.
            /// Reading resets the change count. `tidewire why` and
            /// [`Event::Incompatible`](crate::Event) give details.
            pub fn requested_incompatible_qos(&self) -> crate::IncompatibleQos {
                self.core.requested_incompatible_qos()
            }

            /// SAMPLE_LOST: the count of [`lost`](Self::lost). Reading resets the change count.
            pub fn sample_lost(&self) -> crate::SampleLost {
                self.core.sample_lost()
            }

            /// SAMPLE_REJECTED: samples that exceeded RESOURCE_LIMITS. Only cached readers reject
            /// samples; the others block their writers. Reading resets the change count.
            pub fn sample_rejected(&self) -> crate::SampleRejected {
                self.core.sample_rejected()
            }

            /// REQUESTED_DEADLINE_MISSED: deadlines that passed without a sample. Reading resets
            /// the change count. A new miss ends [`Participant::wait`](crate::Participant::wait).
            pub fn requested_deadline_missed(&self) -> crate::DeadlineMissed {
                self.core.requested_deadline_missed()
            }

            /// LIVELINESS_CHANGED: the counts of alive and not alive writers. If the reader
            /// requests a lease, a change ends [`Participant::wait`](crate::Participant::wait).
            /// Otherwise a short lapse between two calls may go unnoticed. Reading resets the
            /// change counts.
            pub fn liveliness_changed(&self) -> crate::LivelinessChanged {
                self.core.liveliness_changed()
            }

            /// The statuses that have changed since they were last read.
            pub fn status_changes(&self) -> crate::StatusMask {
                self.core.status_changes(crate::StatusMask::ALL)
            }

            /// A condition for a [`WaitSet`](crate::WaitSet) that is true while a status in `mask`
            /// has an unread change.
            pub fn status_condition(&self, mask: crate::StatusMask) -> crate::StatusCondition {
                crate::StatusCondition::of_reader(&self.core, mask)
            }

            /// An endless stream of the changes of the statuses in `mask`. Yielding a status reads
            /// it. For DATA_AVAILABLE, use the stream of samples.
            ///
            /// # Errors
            /// [`BusError::Thread`](crate::BusError::Thread) if a background thread cannot be
            /// started.
            pub fn status_stream(
                &self,
                mask: crate::StatusMask,
            ) -> Result<
                impl futures_core::Stream<Item = crate::ReaderStatus> + Unpin,
                crate::BusError,
            > {
                self.core.status_stream(mask)
            }
        }
    };
}
pub(super) use reader_statuses;
