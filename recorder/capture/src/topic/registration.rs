//! Keeps a topic's registration in the store up to date as its writers come and go.
//!
//! The registration, a [`TopicMeta`], has the type that queries need for columns, and the *offers*
//! that a replay needs: the QoS of the writers. A topic whose samples become rows of a table has
//! none.
//!
//! A writer counts as *new* here until [`TopicRecorder::create_readers`] has seen it.

use std::time::Duration;

use tidewire_bus::{EndpointInfo, Participant, TopicInfo};
use tidewire_idl::{KeyReader, TypeHandle};
use tidewire_store::{Store, TopicMeta};

use super::TopicRecorder;
use super::versions::WriterRoute;
use crate::error::CaptureError;
use crate::types::has_other_members;

/// The registration of a topic that has just been discovered.
pub(super) fn first_meta(
    info: &TopicInfo,
    ty: Option<&TypeHandle>,
    participant: &Participant,
    store: &Store,
) -> TopicMeta {
    let mut meta = store.with_known_offers(TopicMeta {
        keyed: info.keyed,
        descriptor: ty.map(|ty| (**ty).clone()),
        ..TopicMeta::raw(&*info.name, &*info.type_name)
    });

    // The first writer is included at once. Each further registration would wait for the disk
    // before the topic has a reader.
    if let Some(writer) = info.writers.first() {
        meta.add_writer(writer.guid, &writer.qos);
        note_announced_type(&mut meta, writer, participant);
    }
    meta
}

impl TopicRecorder {
    /// The registrations for the cluster that have changed since the last call.
    pub(crate) fn take_changed_metas(&mut self) -> Vec<TopicMeta> {
        let mut changed = Vec::new();
        if !std::mem::replace(&mut self.is_meta_replicated, true) {
            changed.extend(self.meta.clone());
        }
        changed.append(&mut self.routes.unreplicated);
        changed
    }

    /// Records further samples with this type.
    pub(crate) fn set_type(&mut self, ty: TypeHandle, store: &Store) -> Result<(), CaptureError> {
        let Some(meta) = &mut self.meta else { return Ok(()) };
        meta.descriptor = Some((*ty).clone());
        self.store_id = Some(store.register_topic(meta)?);
        self.is_meta_replicated = false;

        self.key_reader = if self.bus_topic.keyed { KeyReader::new(&ty) } else { None };
        self.ty = Some(ty);
        self.stats.known_type = true;
        self.filter.recompile(&self.bus_topic, self.ty.as_ref());
        Ok(())
    }

    /// Compares the types that new writers announce with the topic's, since one name may stand for
    /// several types, as `csv::Row` does. Call it before [`Self::create_readers`].
    ///
    /// A writer that has the topic to itself sets the topic's type. Any other writer with another
    /// type gets a version of its own. If the topic is filtered and the members differ, the writer is
    /// *mismatched* instead, and its samples are rejected. Returns the last writer that has just
    /// become mismatched.
    pub(crate) fn check_writer_types<'a>(
        &mut self,
        writers: &'a [EndpointInfo],
        participant: &Participant,
        announced_type: impl Fn(&EndpointInfo) -> Option<TypeHandle>,
        store: &Store,
    ) -> Result<Option<&'a EndpointInfo>, CaptureError> {
        // The type lookup for the topic's first writers has just failed, and is not repeated.
        if self.ty.is_none() && self.writer_classes.is_empty() {
            return Ok(None);
        }

        let (accepted, candidates): (Vec<_>, Vec<_>) = writers
            .iter()
            .filter(|writer| self.has_type_name_of(writer))
            .partition(|writer| !self.is_new(writer) && !self.is_mismatched(writer));
        if candidates.is_empty() {
            return Ok(None);
        }

        // A filter is compiled for one type, so a filtered topic keeps the one that it has.
        let mut may_change_type = !self.filter.is_set()
            && !accepted.iter().any(|writer| participant.is_there(&writer.guid));
        let mut mismatched = None;
        for writer in candidates {
            let stays_mismatched = !may_change_type && self.is_mismatched(writer);
            if !participant.is_there(&writer.guid) || stays_mismatched {
                continue;
            }

            if let Some(ty) = announced_type(writer)
                && self.ty.as_ref().is_none_or(|current| !current.is_same(&ty))
            {
                if may_change_type {
                    self.set_type(ty, store)?;
                } else if self.lacks_version_of(writer) {
                    // The versions of a ROS 2 type are told apart by their hashes.
                    if writer.qos.ros_type_hash().is_none() {
                        self.set_version(writer, ty, store)?;
                    }
                } else if self.filter.is_set()
                    && self.ty.as_ref().is_some_and(|current| has_other_members(current, &ty))
                {
                    self.mismatched_writers.insert(writer.guid);
                    mismatched = Some(writer);
                    continue;
                }
            }

            // The writer is accepted, so the others have to fit its type.
            self.mismatched_writers.remove(&writer.guid);
            may_change_type = false;
        }
        Ok(mismatched)
    }

    /// Stores the QoS of new writers, and whether they announce the recorded type. Call it before
    /// [`Self::create_readers`].
    pub(crate) fn record_offers(
        &mut self,
        writers: &[EndpointInfo],
        participant: &Participant,
        store: &Store,
    ) -> Result<(), CaptureError> {
        let new_writers: Vec<&EndpointInfo> = writers
            .iter()
            .filter(|writer| self.has_type_name_of(writer) && self.is_new(writer))
            .filter(|writer| self.route_by_origin(&writer.guid) != Some(WriterRoute::Replayed))
            .collect();
        let Some(meta) = &mut self.meta else { return Ok(()) };

        let mut is_changed = false;
        for writer in new_writers {
            is_changed |= meta.add_writer(writer.guid, &writer.qos);
            let has_own_version = self.routes.version_of(&writer.guid).is_some();
            if !self.mismatched_writers.contains(&writer.guid) && !has_own_version {
                is_changed |= note_announced_type(meta, writer, participant);
            }
        }

        if is_changed {
            store.register_topic(meta)?;
            self.is_meta_replicated = false;
        }
        Ok(())
    }

    /// The first writer that uses the topic's name with another type name, or differs in having a
    /// key.
    pub(crate) fn conflicting_writer<'a>(
        &self,
        writers: &'a [EndpointInfo],
    ) -> Option<&'a EndpointInfo> {
        writers.iter().find(|writer| !self.has_type_name_of(writer))
    }

    /// Whether a writer agrees with the topic on the type's name, and on whether it has a key.
    pub(super) fn has_type_name_of(&self, writer: &EndpointInfo) -> bool {
        writer.type_name == self.bus_topic.type_name
            && writer.guid.is_keyed() == self.bus_topic.keyed
    }

    fn is_new(&self, writer: &EndpointInfo) -> bool {
        !self.writer_classes.contains_key(&writer.guid)
    }

    fn is_mismatched(&self, writer: &EndpointInfo) -> bool {
        self.mismatched_writers.contains(&writer.guid)
    }
}

/// Records whether a writer announces the type of its topic, since only then a replay may announce
/// it. Returns whether that changes `meta`.
fn note_announced_type(
    meta: &mut TopicMeta,
    writer: &EndpointInfo,
    participant: &Participant,
) -> bool {
    let Some(ty) = &meta.descriptor else { return false };
    // No wait is needed. A type that was read from the writer is at hand, and for one from
    // `--types` the hashes decide.
    match participant.announces_type(&meta.name, writer, ty, Duration::ZERO) {
        Some(is_announced) => meta.note_announced_type(is_announced),
        None => false,
    }
}
