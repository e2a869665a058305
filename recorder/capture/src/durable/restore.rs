//! Restores PERSISTENT topics from the recording after a restart.

use tidewire_idl::Sample;
use tidewire_qos::Qos;
use tidewire_qos::policy::Durability;
use tidewire_store::{StoreError, StoreReader, TopicMeta};

/// Passes each sample of each PERSISTENT topic to `keep`, in order of source time, and returns their number.
pub(super) fn restore(
    past: &StoreReader,
    mut keep: impl FnMut(&TopicMeta, &Qos, Sample),
) -> Result<u64, StoreError> {
    let mut samples = 0;
    for topic in past.topics() {
        let Ok(qos) = serde_json::from_value::<Qos>(topic.meta.qos.clone()) else { continue };
        if qos.durability != Durability::Persistent {
            continue;
        }
        for item in past.merged(&[&topic.meta.name], None, None)? {
            let (_, sample) = item?;
            keep(&topic.meta, &qos, sample);
            samples += 1;
        }
    }
    Ok(samples)
}
