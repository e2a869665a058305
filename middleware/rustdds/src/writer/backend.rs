//! One interface to RustDDS's two kinds of writer, for topics with and without a key.

use std::time::Duration;

use rustdds::dds::{CreateResult, WriteError};
use rustdds::{Publisher, QosPolicies, RTPSEntity, Topic, WriteOptions, no_key, with_key};
use tidewire_idl::Guid;

use crate::discovery::to_guid;
use crate::payload::{RawAdapter, RawData};

pub(crate) enum RustDdsWriter {
    Keyed(with_key::DataWriter<RawData, RawAdapter>),
    Unkeyed(no_key::DataWriter<RawData, RawAdapter>),
}

impl RustDdsWriter {
    pub fn create(
        publisher: &Publisher,
        topic: &Topic,
        keyed: bool,
        policies: QosPolicies,
    ) -> CreateResult<(Self, Guid)> {
        if keyed {
            let writer = publisher.create_datawriter(topic, Some(policies))?;
            let guid = to_guid(writer.guid());
            Ok((Self::Keyed(writer), guid))
        } else {
            let writer = publisher.create_datawriter_no_key(topic, Some(policies))?;
            let guid = to_guid(writer.guid());
            Ok((Self::Unkeyed(writer), guid))
        }
    }

    /// Writes a sample, and returns its RTPS sequence number.
    #[inline]
    pub fn write(&self, data: RawData, options: WriteOptions) -> Result<u64, WriteError<()>> {
        let written = match self {
            Self::Keyed(writer) => writer.write_with_options(data, options),
            Self::Unkeyed(writer) => writer.write_with_options(data, options),
        };
        let identity = written.map_err(WriteError::forget_data)?;
        Ok(i64::from(identity.sequence_number) as u64)
    }

    /// Returns whether all RELIABLE readers have acknowledged everything in time. An error counts
    /// as no.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        let acknowledged = match self {
            Self::Keyed(writer) => writer.wait_for_acknowledgments(timeout),
            Self::Unkeyed(writer) => writer.wait_for_acknowledgments(timeout),
        };
        acknowledged.unwrap_or(false)
    }
}
