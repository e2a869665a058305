//! This participant's presence file, by which the others on the host find it and its endpoints.
//!
//! The file stays locked for as long as the participant lives, and peers remove any that is not. So
//! it is locked and filled under a *draft* name, and only then linked under its real one. Each
//! reader or writer claims a slot in it.

use std::fs::{File, OpenOptions};
use std::mem::offset_of;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use rustix::fs::{FlockOperation, flock};
use tidewire_idl::TypeHandle;
use tidewire_text::hex;
use tidewire_transport::Prefix;

use super::annex::{Annex, EncodedAnnex};
use super::layout::{
    EndpointSlot, LivelinessAssertions, MAGIC, NAME_MAX, PresenceFile, SLOTS, SlotEntry, VERSION,
};
use super::peer::Peer;
use super::types::AnnouncedTypes;
use crate::backing::back_file;
use crate::error::ShmError;
use crate::map::Mapping;
use crate::wake::WakeWords;

/// This participant's presence file, locked while this lives.
pub(crate) struct OwnPresence {
    /// The file, mapped as every peer maps it.
    peer: Arc<Peer>,
    path: PathBuf,
    /// Lets one thread at a time claim a slot.
    claim_lock: Mutex<()>,
    types: Mutex<AnnouncedTypes>,
    name: String,
    /// Holds the lock that marks the participant as alive.
    lock: File,
}

impl OwnPresence {
    /// Makes the file `<dir>/<prefix-hex>`; it appears complete and locked, or not at all.
    pub(crate) fn create(dir: &Path, prefix: Prefix, name: &str) -> Result<Self, ShmError> {
        if name.len() > NAME_MAX {
            return Err(ShmError::TooLong {
                what: "participant name",
                name: name.to_owned(),
                len: name.len(),
                max: NAME_MAX,
            });
        }

        let path = dir.join(hex(&prefix));
        let draft = dir.join(format!("{}.new", hex(&prefix)));
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&draft)
            .map_err(|error| creation_error("create", &draft, prefix, error))?;

        let published = Self::initialize(&file, &draft, prefix, name).and_then(|()| {
            // A link fails where a rename would replace a live participant with the same prefix.
            std::fs::hard_link(&draft, &path)
                .map_err(|error| creation_error("publish", &path, prefix, error))
        });
        // The draft name is removed after a failure too.
        let _ = std::fs::remove_file(&draft);
        published?;

        let peer = Peer::open(&path, prefix)?;
        Ok(Self {
            peer: Arc::new(peer),
            path,
            claim_lock: Mutex::new(()),
            types: Mutex::default(),
            name: name.to_owned(),
            lock: file,
        })
    }

    /// Locks and sizes a new file, and writes its header.
    fn initialize(file: &File, path: &Path, prefix: Prefix, name: &str) -> Result<(), ShmError> {
        flock(file, FlockOperation::NonBlockingLockExclusive)
            .map_err(|error| ShmError::io("lock", path, error))?;
        rustix::fs::ftruncate(file, size_of::<PresenceFile>() as u64)
            .map_err(|error| ShmError::io("size", path, error))?;

        let mut bytes = [0; NAME_MAX];
        bytes[..name.len()].copy_from_slice(name.as_bytes());
        let started = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .map_or(0, |since_epoch| since_epoch.as_nanos() as i64);

        back_file(file, path, 0, size_of::<PresenceHeader>())?;
        let mut map = Mapping::new(file, path, size_of::<PresenceHeader>())?;
        map.init(PresenceHeader {
            magic: MAGIC,
            version: VERSION,
            pid: std::process::id(),
            started,
            prefix,
            name_len: name.len() as u32,
            name: bytes,
            wake: WakeWords::default(),
            slots_used: AtomicU32::new(0),
            assertions: LivelinessAssertions::default(),
        });
        Ok(())
    }

    pub(crate) fn peer(&self) -> &Arc<Peer> {
        &self.peer
    }

    /// Unlinks the file, so that peers unregister us. Our own mapping stays.
    pub(crate) fn unlink(&self) {
        let _ = std::fs::remove_file(&self.path);
    }

    /// The futex on which this participant's threads wait for samples.
    pub(crate) fn wake_words(&self) -> &WakeWords {
        &self.peer.file().wake
    }

    /// Appends the type of this participant's writers of `topic` to the file.
    pub(crate) fn announce_type(&self, topic: &str, ty: &TypeHandle) -> Result<(), ShmError> {
        let added = self.types.lock().add(&self.lock, topic, ty);
        added.map_err(|error| match error.kind() {
            std::io::ErrorKind::StorageFull => {
                ShmError::NoMemory { topic: topic.to_owned(), bytes: ty.to_json().len() }
            }
            _ => ShmError::io("write a type to", &self.path, error),
        })
    }

    /// Claims a slot for an endpoint. The caller then bumps the domain's generation.
    pub(crate) fn register(&self, entry: SlotEntry) -> Result<SlotGuard, ShmError> {
        let file = self.peer.file();
        let encoded_annex = EncodedAnnex::new(&entry.names, &entry.endpoint_qos.qos)?;
        let _one_at_a_time = self.claim_lock.lock();

        // The search ends at the first slot that was never used, at the latest.
        let used = file.slots_used.load(Ordering::Relaxed) as usize;
        self.allocate(
            offset_of!(PresenceFile, slots),
            (used + 1).min(SLOTS) * size_of::<EndpointSlot>(),
        )?;
        let index =
            file.slots.iter().position(EndpointSlot::is_free).ok_or_else(|| ShmError::Limit {
                what: "the endpoint slots",
                of: self.name.clone(),
                limit: SLOTS,
                instead: "participants",
            })?;
        let annex_offset = offset_of!(PresenceFile, annexes) + index * size_of::<Annex>();
        self.allocate(annex_offset, size_of::<Annex>())?;

        // Claiming the slot comes last, since it publishes the endpoint.
        file.slots_used.fetch_max(index as u32 + 1, Ordering::Relaxed);
        file.annexes[index].store(&encoded_annex);
        file.slots[index].claim(&entry, file.wake.epoch());
        Ok(SlotGuard { peer: self.peer.clone(), index })
    }

    /// Allocates a part of the sparse file, so that touching it cannot raise SIGBUS.
    fn allocate(&self, offset: usize, len: usize) -> Result<(), ShmError> {
        back_file(&self.lock, &self.path, offset, len)
    }
}

impl Drop for OwnPresence {
    fn drop(&mut self) {
        self.unlink();
    }
}

/// Explains a failure to create `path`. If it exists, another participant has the same prefix.
fn creation_error(
    action: &'static str,
    path: &Path,
    prefix: Prefix,
    error: std::io::Error,
) -> ShmError {
    match error.kind() {
        std::io::ErrorKind::AlreadyExists => ShmError::AlreadyJoined { prefix: hex(&prefix) },
        _ => ShmError::io(action, path, error),
    }
}

/// The fields of [`PresenceFile`] before the slots. Only these are written to a new file: the rest
/// is zero already, and takes no memory until it is touched.
#[repr(C)]
struct PresenceHeader {
    magic: u64,
    version: u32,
    pid: u32,
    started: i64,
    prefix: Prefix,
    name_len: u32,
    name: [u8; NAME_MAX],
    wake: WakeWords,
    slots_used: AtomicU32,
    assertions: LivelinessAssertions,
}

// SAFETY: as for `PresenceFile`, whose first fields these are.
unsafe impl crate::map::SharedLayout for PresenceHeader {}

const _: () = assert!(
    offset_of!(PresenceHeader, wake) == offset_of!(PresenceFile, wake)
        && offset_of!(PresenceHeader, slots_used) == offset_of!(PresenceFile, slots_used)
        && offset_of!(PresenceHeader, assertions) == offset_of!(PresenceFile, assertions)
);

/// A claimed slot, freed on drop. The caller then bumps the domain's generation.
pub(crate) struct SlotGuard {
    peer: Arc<Peer>,
    index: usize,
}

impl SlotGuard {
    pub(crate) fn slot(&self) -> &EndpointSlot {
        &self.peer.file().slots[self.index]
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.slot().free();
    }
}
