//! Finds the instance and the collection point of the samples of a keyed topic.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_bus::origin::point_of_key;
use tidewire_idl::{CdrError, InstanceState, KeyHash, KeyReader, Sample, SampleInfo};

/// Instances whose collection point is cached. Beyond it the cache is cleared.
const MAX_INSTANCES: usize = 1 << 16;

/// Where an instance has its collection point from. Several sites may write the same key, so only what is the same for
/// all of them is cached.
enum InstancePoint {
    /// The value of the key member `point`.
    Key(Arc<str>),
    /// The type has no such member, and all samples so far had this point. A dispose gets it too, also if its
    /// participant has left and lost its name.
    OneWriter(Arc<str>),
    /// The type has no such member, and each sample keeps the point of its writer.
    SeveralWriters,
}

/// The instances of one topic.
#[derive(Default)]
pub(crate) struct Instances {
    points: HashMap<KeyHash, InstancePoint>,
}

impl Instances {
    /// Fills in key hash and collection point. Fails if the payload of a sample with data has no such key.
    pub(crate) fn identify(
        &mut self,
        key: &KeyReader,
        sample: &mut Sample,
    ) -> Result<(), CdrError> {
        let Sample { info, payload } = sample;
        if info.state != InstanceState::Alive {
            self.identify_end(key, info, payload);
            return Ok(());
        }
        if info.key == KeyHash::default() {
            info.key = key.key_hash(payload)?;
        }
        if let Some(known) = self.points.get_mut(&info.key) {
            match known {
                InstancePoint::Key(key_point) => set_key_point(info, key_point),
                InstancePoint::OneWriter(point) if *point == info.point => {}
                _ => *known = InstancePoint::SeveralWriters,
            }
            return Ok(());
        }
        let point = match key.point(payload)? {
            Some(key_point) => {
                let key_point = Arc::from(key_point);
                set_key_point(info, &key_point);
                InstancePoint::Key(key_point)
            }
            None => InstancePoint::OneWriter(info.point.clone()),
        };
        if self.points.len() >= MAX_INSTANCES {
            self.points.clear();
        }
        self.points.insert(info.key, point);
        Ok(())
    }

    /// A dispose or unregister has the serialised key, or only its hash.
    fn identify_end(&self, key: &KeyReader, info: &mut SampleInfo, payload: &[u8]) {
        if info.key == KeyHash::default() {
            info.key = key.key_hash_of_key(payload).unwrap_or_default();
        }
        match self.points.get(&info.key) {
            Some(InstancePoint::Key(key_point)) => set_key_point(info, key_point),
            Some(InstancePoint::OneWriter(point)) => info.point = point.clone(),
            Some(InstancePoint::SeveralWriters) => {}
            None => {
                if let Ok(Some(key_point)) = key.point_of_key(payload) {
                    set_key_point(info, &key_point.into());
                }
            }
        }
    }
}

fn set_key_point(info: &mut SampleInfo, key_point: &Arc<str>) {
    let point = point_of_key(&info.point, key_point);
    // Most samples can share the cached string.
    info.point = if *point == **key_point { key_point.clone() } else { point.into() };
}
