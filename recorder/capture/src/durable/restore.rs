//! Reads PERSISTENT topics back from the recording when the durability service starts.
//!
//! That is what sets them apart from TRANSIENT topics, whose samples last only as long as the
//! service runs.

use tidewire_idl::Sample;
use tidewire_qos::Qos;
use tidewire_qos::policy::Durability;
use tidewire_store::{StoreError, StoreReader, TopicMeta};

/// Passes each sample of each PERSISTENT topic to `keep`, in order of source time, and returns
/// their number.
pub(super) fn restore(
    recording: &StoreReader,
    mut keep: impl FnMut(&TopicMeta, &Qos, Sample),
) -> Result<u64, StoreError> {
    let mut count = 0;
    for topic in recording.topics() {
        // A topic without a readable QoS, such as an imported one, is not known to be PERSISTENT.
        let Ok(qos) = serde_json::from_value::<Qos>(topic.meta.qos.clone()) else { continue };
        if qos.durability != Durability::Persistent {
            continue;
        }

        for item in recording.merged(&[&topic.meta.name], None, None)? {
            let (_, sample) = item?;
            keep(&topic.meta, &qos, sample);
            count += 1;
        }
    }
    Ok(count)
}
