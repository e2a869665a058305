//! The versions of a ROS 2 topic's type, of which a recording has several after an update.
//!
//! ROS 2 matches endpoints by the name of their type, so nothing keeps a reader from taking a sample
//! for one of another version. Each version is therefore played by writers that announce it.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_idl::{Guid, TypeHandle};
use tidewire_store::TopicMeta;

#[derive(Debug)]
pub(crate) struct TypeVersions {
    types: Vec<TypeHandle>,
    /// Each recorded description of the topic, with its index in `types`.
    descriptions: Vec<(Arc<TopicMeta>, usize)>,
    /// The version of each writer of which a sample has been read.
    of_writer: Mutex<HashMap<Guid, usize>>,
}

impl TypeVersions {
    /// `None` unless the descriptions have several versions of a ROS 2 type.
    pub(crate) fn of(recorded: &[Arc<TopicMeta>], type_name: &str) -> Option<Self> {
        let mut types: Vec<TypeHandle> = Vec::new();
        let mut descriptions = Vec::new();
        for meta in recorded.iter().filter(|meta| meta.is_ros()) {
            let Some(ty) = meta.descriptor.as_ref().filter(|ty| ty.name == type_name) else {
                continue;
            };
            let known = types.iter().position(|known| known.is_same(ty));
            descriptions.push((meta.clone(), known.unwrap_or(types.len())));
            if known.is_none() {
                types.push(Arc::new(ty.clone()));
            }
        }
        (types.len() > 1).then(|| Self { types, descriptions, of_writer: Mutex::default() })
    }

    pub(crate) fn types(&self) -> &[TypeHandle] {
        &self.types
    }

    /// Learns a writer's version from the description with which a sample of it was recorded.
    pub(crate) fn note(&self, writer: Guid, recorded: &Arc<TopicMeta>) {
        let found = self.descriptions.iter().find(|(known, _)| Arc::ptr_eq(known, recorded));
        if let Some((_, version)) = found {
            self.of_writer.lock().insert(writer, *version);
        }
    }

    /// The index of a writer's version in [`Self::types`], which is the last one if it is not known.
    pub(crate) fn index_of(&self, writer: &Guid) -> usize {
        self.of_writer.lock().get(writer).copied().unwrap_or(self.types.len() - 1)
    }
}
