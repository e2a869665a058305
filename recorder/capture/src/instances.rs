//! Finds the instance and the collection point of the samples of a keyed topic.
//!
//! An *instance* is one value of the topic's key, identified by its hash. A *collection point* is
//! the machine, robot or gateway that a sample is about. A sample arrives with the point of its
//! writer. If its type has a key member called `point`, that *key point* takes its place.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_bus::origin::point_of_key;
use tidewire_idl::{CdrError, InstanceState, KeyHash, KeyReader, Sample, SampleInfo};

/// The cache is cleared at this size, so that ever new keys cannot exhaust the memory.
const MAX_INSTANCES: usize = 1 << 16;

/// Where an instance has its collection point from. Several sites may write the same key, so only
/// what is the same for all of them is cached.
enum InstancePoint {
    /// The value of the key member `point`.
    Key(Arc<str>),
    /// The type has no such member, and all samples so far had this point. A dispose gets it too,
    /// also if its participant has left and lost its name.
    OneWriter(Arc<str>),
    /// The type has no such member, and each sample keeps the point of its writer.
    SeveralWriters,
}

/// Remembers the collection points of a topic's instances, so that each is decoded only once.
#[derive(Default)]
pub(crate) struct InstanceCache {
    points: HashMap<KeyHash, InstancePoint>,
}

impl InstanceCache {
    /// Fills in key hash and collection point. Fails if the payload of a sample with data has no
    /// such key.
    pub(crate) fn identify(
        &mut self,
        key_reader: &KeyReader,
        sample: &mut Sample,
    ) -> Result<(), CdrError> {
        let Sample { info, payload } = sample;
        if info.state != InstanceState::Alive {
            self.identify_end(key_reader, info, payload);
            return Ok(());
        }

        // A writer need not send the key hash.
        if info.key == KeyHash::default() {
            info.key = key_reader.key_hash(payload)?;
        }

        let Some(cached) = self.points.get_mut(&info.key) else {
            return self.add_instance(key_reader, info, payload);
        };
        match cached {
            InstancePoint::Key(key_point) => set_key_point(info, key_point),
            InstancePoint::OneWriter(point) if *point != info.point => {
                *cached = InstancePoint::SeveralWriters;
            }
            InstancePoint::OneWriter(_) | InstancePoint::SeveralWriters => {}
        }
        Ok(())
    }

    /// Fills in and caches the collection point of an instance's first sample.
    fn add_instance(
        &mut self,
        key_reader: &KeyReader,
        info: &mut SampleInfo,
        payload: &[u8],
    ) -> Result<(), CdrError> {
        let point = match key_reader.point(payload)? {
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

    /// Identifies a dispose or unregister. Its payload is the serialised key, or is empty if the
    /// writer has sent only the hash.
    fn identify_end(&self, key_reader: &KeyReader, info: &mut SampleInfo, payload: &[u8]) {
        if info.key == KeyHash::default() {
            info.key = key_reader.key_hash_of_key(payload).unwrap_or_default();
        }

        match self.points.get(&info.key) {
            Some(InstancePoint::Key(key_point)) => set_key_point(info, key_point),
            Some(InstancePoint::OneWriter(point)) => info.point = point.clone(),
            Some(InstancePoint::SeveralWriters) => {}
            None => {
                if let Ok(Some(key_point)) = key_reader.point_of_key(payload) {
                    set_key_point(info, &key_point.into());
                }
            }
        }
    }
}

/// Replaces the writer's point by the key point, with the writer's site before it if the writer
/// asks for that.
fn set_key_point(info: &mut SampleInfo, key_point: &Arc<str>) {
    let point = point_of_key(&info.point, key_point);
    // Most samples can share the cached string.
    info.point = if *point == **key_point { key_point.clone() } else { point.into() };
}
