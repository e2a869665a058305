//! A reader's samples and statuses as streams, for async code.
//!
//! Each stream repeats a non-blocking read or take whenever the participant wakes its waiters.

use bytes::Bytes;
use futures_core::Stream;
use tidewire_idl::{Sample, TypeSupport};

use super::cache::{CachedSample, States};
use super::cached::{CachedReader, RawCachedReader};
use super::core::ReaderCore;
use super::raw::RawReader;
use super::typed::{Reader, TypedSample};
use crate::deadline::DeadlineMissed;
use crate::error::{BusError, ReadError};
use crate::liveliness::LivelinessChanged;
use crate::status::{IncompatibleQos, Matched, SampleLost, SampleRejected, StatusMask};
use crate::stream::PolledStream;

/// A changed reader status, as `status_stream` yields it.
///
/// ```
/// use std::{future::poll_fn, pin::Pin, time::Duration};
/// use futures_core::Stream;
/// use tidewire_bus::{Participant, ReaderStatus, StatusMask};
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let reader = bus.reader::<Block64>("blocks", &Qos::reliable())?;
/// let mut statuses = reader.status_stream(StatusMask::SUBSCRIPTION_MATCHED)?;
/// let writer = bus.writer::<Block64>("blocks", &Qos::reliable())?;
/// // `StreamExt::next` of the crate `futures`, by hand.
/// let status = poll_fn(|cx| Pin::new(&mut statuses).poll_next(cx)).await.expect("it has no end");
/// assert!(matches!(status, ReaderStatus::SubscriptionMatched(matched) if matched.current == 1));
///
/// writer.wait_for_readers(1, Duration::from_secs(10))?;
/// writer.write(&Block64 { data: [7; 64] })?;
/// let mut samples = reader.stream()?;
/// let sample = poll_fn(|cx| Pin::new(&mut samples).poll_next(cx)).await.expect("it has no end")?;
/// assert_eq!(sample.data.data, [7; 64]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReaderStatus {
    /// SUBSCRIPTION_MATCHED.
    SubscriptionMatched(Matched),
    /// REQUESTED_INCOMPATIBLE_QOS.
    RequestedIncompatibleQos(IncompatibleQos),
    /// SAMPLE_LOST.
    SampleLost(SampleLost),
    /// SAMPLE_REJECTED.
    SampleRejected(SampleRejected),
    /// REQUESTED_DEADLINE_MISSED.
    RequestedDeadlineMissed(DeadlineMissed),
    /// LIVELINESS_CHANGED.
    LivelinessChanged(LivelinessChanged),
}

impl ReaderCore {
    /// Reads one of the statuses in `mask` that have changed.
    fn next_status(&self, mask: StatusMask) -> Option<ReaderStatus> {
        let changes = self.status_changes(mask);
        Some(if changes.contains(StatusMask::SUBSCRIPTION_MATCHED) {
            ReaderStatus::SubscriptionMatched(self.subscription_matched())
        } else if changes.contains(StatusMask::REQUESTED_INCOMPATIBLE_QOS) {
            ReaderStatus::RequestedIncompatibleQos(self.requested_incompatible_qos())
        } else if changes.contains(StatusMask::SAMPLE_LOST) {
            ReaderStatus::SampleLost(self.sample_lost())
        } else if changes.contains(StatusMask::SAMPLE_REJECTED) {
            ReaderStatus::SampleRejected(self.sample_rejected())
        } else if changes.contains(StatusMask::REQUESTED_DEADLINE_MISSED) {
            ReaderStatus::RequestedDeadlineMissed(self.requested_deadline_missed())
        } else if changes.contains(StatusMask::LIVELINESS_CHANGED) {
            ReaderStatus::LivelinessChanged(self.liveliness_changed())
        } else {
            return None;
        })
    }

    pub(super) fn status_stream(
        &self,
        mask: StatusMask,
    ) -> Result<impl Stream<Item = ReaderStatus> + Unpin + use<'_>, BusError> {
        self.participant.start_monitor()?;
        Ok(PolledStream::new(self.participant.async_notify()?, move || self.next_status(mask)))
    }
}

impl<T: TypeSupport> Reader<T> {
    /// An endless stream of samples. Disposes and unregisters are skipped.
    ///
    /// # Errors
    /// [`BusError::Thread`] if the async notifier thread cannot be started. Items fail as
    /// [`take`](Self::take) does, and the stream continues.
    pub fn stream(
        &self,
    ) -> Result<impl Stream<Item = Result<TypedSample<T>, ReadError>> + Unpin + use<'_, T>, BusError>
    {
        Ok(PolledStream::new(self.core.participant.async_notify()?, || self.take().transpose()))
    }
}

impl RawReader {
    /// An endless stream of samples, disposes and unregisters.
    ///
    /// # Errors
    /// [`BusError::Thread`] if the async notifier thread cannot be started. Items fail as
    /// [`take`](Self::take) does, and the stream continues.
    pub fn stream(
        &self,
    ) -> Result<impl Stream<Item = Result<Sample, ReadError>> + Unpin + use<'_>, BusError> {
        Ok(PolledStream::new(self.core.participant.async_notify()?, || self.take().transpose()))
    }
}

impl<T: TypeSupport> CachedReader<T> {
    /// An endless stream that takes the samples in these states.
    ///
    /// # Errors
    /// [`BusError::Thread`] if the async notifier thread cannot be started. Items fail as
    /// [`take`](Self::take) does, and the stream continues.
    pub fn stream(
        &self,
        states: States,
    ) -> Result<impl Stream<Item = Result<CachedSample<T>, ReadError>> + Unpin + use<'_, T>, BusError>
    {
        let next = move || self.take(1, states).map(|mut taken| taken.pop()).transpose();
        Ok(PolledStream::new(self.core.participant.async_notify()?, next))
    }
}

impl RawCachedReader {
    /// An endless stream that takes the samples in these states.
    ///
    /// # Errors
    /// [`BusError::Thread`] if the async notifier thread cannot be started. Items fail as
    /// [`take`](Self::take) does, and the stream continues.
    pub fn stream(
        &self,
        states: States,
    ) -> Result<
        impl Stream<Item = Result<CachedSample<Bytes>, ReadError>> + Unpin + use<'_>,
        BusError,
    > {
        let next = move || self.take(1, states).map(|mut taken| taken.pop()).transpose();
        Ok(PolledStream::new(self.core.participant.async_notify()?, next))
    }
}
