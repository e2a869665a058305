//! One interface to RustDDS's two kinds of reader, for topics with and without a key.
//!
//! To *arm* a reader is to give it a waker, which RustDDS calls once, at the next arrival. The
//! `topic` that the methods take is only for log messages.

use std::task::Waker;

use rustdds::dds::{CreateResult, ReadError};
use rustdds::{QosPolicies, RTPSEntity, Subscriber, Timestamp, Topic};
use tidewire_idl::Guid;
use tidewire_transport::dds::DdsSample;

use super::keyed::KeyedReader;
use super::unkeyed::UnkeyedReader;
use crate::discovery::to_guid;
use crate::time::from_rtps;

pub(crate) enum RustDdsReader {
    Keyed(KeyedReader),
    Unkeyed(UnkeyedReader),
}

impl RustDdsReader {
    pub fn create(
        subscriber: &Subscriber,
        topic: &Topic,
        keyed: bool,
        policies: QosPolicies,
    ) -> CreateResult<(Self, Guid)> {
        if keyed {
            let reader = subscriber.create_datareader(topic, Some(policies))?;
            let guid = to_guid(reader.guid());
            Ok((Self::Keyed(KeyedReader::new(reader)), guid))
        } else {
            let reader = subscriber.create_simple_datareader_no_key(topic, Some(policies))?;
            let guid = to_guid(reader.guid());
            Ok((Self::Unkeyed(UnkeyedReader::new(reader)), guid))
        }
    }

    /// Appends all received samples to `batch`, and arms the reader if there is a `waker`. Returns
    /// whether it is armed, which fails if samples arrive as fast as they are taken.
    pub fn take(&mut self, batch: &mut Vec<DdsSample>, topic: &str, waker: Option<&Waker>) -> bool {
        // Taking comes first, because RustDDS may still be calling the waker, and arming would
        // block.
        match self {
            Self::Keyed(reader) => reader.take(batch, topic),
            Self::Unkeyed(reader) => reader.take(batch, topic),
        }

        let Some(waker) = waker else { return false };
        match self {
            Self::Keyed(reader) => reader.arm(waker, batch, topic),
            Self::Unkeyed(reader) => {
                reader.arm(waker, batch, topic);
                true
            }
        }
    }

    /// Fills an empty `batch` with the samples from `since` on, and discards older ones. A new
    /// VOLATILE reader needs that, since all readers of a topic in a participant share RustDDS's
    /// cache.
    pub fn take_since(&mut self, batch: &mut Vec<DdsSample>, topic: &str, since: Timestamp) {
        match self {
            Self::Keyed(reader) => {
                // A keyed reader does not tell the reception time, so the source time decides.
                reader.take(batch, topic);
                batch.retain(|sample| sample.source_time >= from_rtps(since));
            }
            Self::Unkeyed(reader) => reader.take_since(batch, topic, since),
        }
    }
}

pub(super) fn warn_unreadable(topic: &str, error: &ReadError) {
    tracing::warn!(topic, %error, "a sample that cannot be read was dropped");
}

/// Whether a retry would only repeat the error. A sample that cannot be decoded is gone after one
/// attempt.
pub(super) fn is_persistent(error: &ReadError) -> bool {
    !matches!(error, ReadError::Deserialization { .. })
}
