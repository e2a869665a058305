//! Converts QoS policies between Tidewire and Cyclone DDS: `made` for the entities that we create,
//! and `announced` for those that discovery finds.

mod announced;
mod made;

use cyclors as c;

pub(crate) use announced::{announced, discovery_locators, entity_name};
pub(crate) use made::{accepted_representations, reader, topic, writer};

use crate::error::{CycloneError, c_string};

/// An owned `dds_qos_t`, Cyclone's set of policies. A new one is empty.
pub(crate) struct CQos(*mut c::dds_qos_t);

impl CQos {
    pub fn new() -> Self {
        // SAFETY: the function has no preconditions.
        Self(unsafe { c::dds_create_qos() })
    }

    pub fn as_ptr(&self) -> *const c::dds_qos_t {
        self.0
    }

    /// Sets the name that discovery announces for the entity.
    pub fn entity_name(self, name: &str) -> Result<Self, CycloneError> {
        let name = c_string(name)?;
        // SAFETY: both are valid; the name is copied.
        unsafe { c::dds_qset_entity_name(self.0, name.as_ptr()) };
        Ok(self)
    }

    /// Sets a property that discovery does not announce.
    pub fn property(self, name: &str, value: &str) -> Result<Self, CycloneError> {
        let name = c_string(name)?;
        let value = c_string(value)?;
        // SAFETY: all are valid; both texts are copied.
        unsafe { c::dds_qset_prop(self.0, name.as_ptr(), value.as_ptr()) };
        Ok(self)
    }
}

impl Drop for CQos {
    fn drop(&mut self) {
        // SAFETY: we own the policies, and do not use them again.
        unsafe { c::dds_delete_qos(self.0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::endpoint::EndpointRole;
    use tidewire_qos::policy::{
        AccessScope, DataRepresentation, DestinationOrder, LivelinessKind, Ownership,
    };
    use tidewire_qos::{Duration, Liveliness, Presentation, Qos};

    #[test]
    fn announced_policies_come_back_the_same() {
        let qos = Qos {
            deadline: Duration::from_millis(20),
            latency_budget: Duration::from_micros(50),
            lifespan: Duration::from_secs(9),
            liveliness: Liveliness {
                kind: LivelinessKind::ManualByTopic,
                lease: Duration::from_secs(3),
            },
            ownership: Ownership::Exclusive,
            ownership_strength: 7,
            partition: vec!["east".into(), "plant*".into()],
            transport_priority: 3,
            destination_order: DestinationOrder::BySourceTimestamp,
            presentation: Presentation {
                access_scope: AccessScope::Topic,
                coherent_access: false,
                ordered_access: true,
            },
            user_data: vec![1, 2, 3],
            group_data: vec![4],
            data_representation: vec![DataRepresentation::Xcdr2],
            ..Qos::event()
        };
        let made = writer(&qos).unwrap();
        // SAFETY: `made` is valid.
        let back = unsafe { announced(made.as_ptr(), EndpointRole::Writer) };
        assert_eq!(back, Qos { history: back.history, ..qos.clone() });
        let filtered = Qos { time_based_filter: Duration::from_millis(5), ..Qos::reliable() };
        let made = reader(&filtered).unwrap();
        // SAFETY: `made` is valid.
        let back = unsafe { announced(made.as_ptr(), EndpointRole::Reader) };
        assert_eq!(back.time_based_filter, filtered.time_based_filter);
        assert_eq!(back.reliability, filtered.reliability);
        assert_eq!(
            back.data_representation,
            [DataRepresentation::Xcdr1, DataRepresentation::Xcdr2]
        );
    }
}
