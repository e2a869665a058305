//! Detects readers that DDS refuses because their definition of a type does not fit the writer's.
//!
//! Neither of the two programs gets an error for that, so the writer's participant logs a warning.
//! Only Cyclone DDS compares definitions.

use std::time::Duration;

use tidewire_idl::Guid;
use tidewire_transport::dds::DdsEvent;

use super::Participant;
use super::core::ParticipantCore;

impl Participant {
    /// Whether DDS is known to refuse a reader for a writer's type. Their types are asked for up to
    /// `timeout`.
    pub(crate) fn refuses_type(&self, writer: &Guid, reader: &Guid, timeout: Duration) -> bool {
        self.core.dds.as_ref().is_some_and(|dds| dds.refuses_type(writer, reader, timeout))
    }
}

impl ParticipantCore {
    /// Returns whether the event says that a reader refuses the type of one of this participant's
    /// writers. If samples are missed because of that, it logs a warning.
    pub(super) fn report_refused_type(&self, event: &DdsEvent) -> bool {
        let DdsEvent::Incompatible { remote, offered, requested, .. } = event else { return false };
        let Some(dds) = self.dds.as_ref().filter(|dds| dds.reads_types()) else { return false };
        // The event has no reason. If all policies are compatible, it is the type.
        if !tidewire_qos::check(offered, requested).is_empty() {
            return false;
        }

        // Shared memory matches by the type's name, whatever DDS decides.
        if !self.is_local(&remote.prefix())
            && let Some(reader) = dds.with_discovered(|known| known.readers.get(remote).cloned())
        {
            tracing::warn!(
                "topic {:?}: DDS refuses a reader of {:?}, whose definition of {} does not fit the writer's: \
                 give both the same IDL, in which even `octet` and `uint8` differ",
                reader.topic,
                self.participant_name(&remote.prefix()),
                reader.type_name.escape_debug(),
            );
        }
        true
    }
}
