//! A participant of this host, as seen through its presence file.
//!
//! That file holds the participant's name, the futex that wakes it, a slot for each of its
//! endpoints, and the types of its writers. The owner keeps it locked while its process lives.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::fs::{FlockOperation, flock};
use tidewire_idl::TypeDescriptor;
use tidewire_transport::Prefix;

use super::channel::EndpointKind;
use super::endpoint_qos::EndpointQos;
use super::layout::{
    EndpointDescription, EndpointSlot, LivelinessAssertions, MAGIC, PresenceFile, SLOTS, VERSION,
};
use crate::error::ShmError;
use crate::map::Mapping;
use crate::wake::WakeWords;

/// A mapped presence file, which may be our own. It stays readable after its owner has left.
pub(crate) struct Peer {
    prefix: Prefix,
    name: Arc<str>,
    path: PathBuf,
    file: File,
    map: Mapping,
}

impl Peer {
    /// Maps the file, and checks that it has our layout and belongs to `prefix`.
    pub(crate) fn open(path: &Path, prefix: Prefix) -> Result<Self, ShmError> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(path)
            .map_err(|error| ShmError::io("open", path, error))?;
        let map = Mapping::new(&file, path, size_of::<PresenceFile>())?;
        let header: &PresenceFile = map.get();
        if header.magic != MAGIC || header.version != VERSION || header.prefix != prefix {
            return Err(ShmError::Version {
                path: path.to_owned(),
                found: header.version,
                ours: VERSION,
            });
        }

        let len = (header.name_len as usize).min(header.name.len());
        let name = Arc::from(&*String::from_utf8_lossy(&header.name[..len]));
        Ok(Self { prefix, name, path: path.to_owned(), file, map })
    }

    pub(crate) fn file(&self) -> &PresenceFile {
        self.map.get()
    }

    pub(crate) fn prefix(&self) -> Prefix {
        self.prefix
    }

    pub(crate) fn name(&self) -> &Arc<str> {
        &self.name
    }

    pub(crate) fn pid(&self) -> u32 {
        self.file().pid
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The futex on which the participant's threads wait for samples.
    pub(crate) fn wake_words(&self) -> &WakeWords {
        &self.file().wake
    }

    /// The slots that were ever used.
    pub(crate) fn slots(&self) -> &[EndpointSlot] {
        let used = self.file().slots_used.load(Ordering::Acquire) as usize;
        &self.file().slots[..used.min(SLOTS)]
    }

    /// What the endpoint in slot `index` offers or requests, if it is a `kind` on that topic.
    pub(crate) fn endpoint_qos(
        &self,
        index: usize,
        kind: EndpointKind,
        topic_hash: u128,
    ) -> Option<EndpointQos> {
        let file = self.file();
        file.slots.get(index)?.endpoint_qos(&file.annexes[index], kind, topic_hash)
    }

    /// The participant's current readers and writers.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = EndpointDescription> {
        let file = self.file();
        self.slots().iter().zip(&file.annexes).filter_map(|(slot, annex)| slot.describe(annex))
    }

    /// The type that the participant has announced last for its writers of `topic`.
    pub(crate) fn announced_type(&self, topic: &str, type_name: &str) -> Option<TypeDescriptor> {
        super::types::find(&self.file, topic, type_name)
    }

    pub(crate) fn assertions(&self) -> &LivelinessAssertions {
        &self.file().assertions
    }

    /// Whether the owning process still holds its lock.
    pub(crate) fn is_alive(&self) -> bool {
        // The owner's lock is exclusive, so a shared one is granted only once the owner is gone.
        match flock(&self.file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => {
                let _ = flock(&self.file, FlockOperation::Unlock);
                false
            }
            Err(_) => true,
        }
    }
}
