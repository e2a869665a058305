//! Our *serdata*, which is Cyclone's word for a sample in serialised form.
//!
//! Cyclone DDS leaves the representation of samples to their type, and handles them through a table
//! of operations (`ops`). Ours holds the payload's bytes and never decodes them. Writers create one
//! with [`Serdata::for_writing`], and Cyclone has `ops` create one for each sample that it
//! receives.

mod body;
mod decoded;
mod gather;
mod ops;
mod received;
mod reply;

use bytes::Bytes;
use cyclors::{
    DDSI_STATUSINFO_DISPOSE, DDSI_STATUSINFO_UNREGISTER, ddsi_serdata, ddsi_serdata_init,
    ddsi_serdata_kind, ddsi_serdata_kind_SDK_DATA, ddsi_serdata_kind_SDK_KEY, ddsi_sertype,
};
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_transport::dds::RequestId;

pub(crate) use ops::ops;
pub(crate) use reply::MAX_REPLY_BYTES;

use crate::writer::{PendingChange, WindowShare};
use body::SampleBody;

/// One sample. It begins with Cyclone's part, so that a pointer to one is a pointer to the other.
#[repr(C)]
pub(crate) struct Serdata {
    common: ddsi_serdata,
    body: SampleBody,
    /// The key hash of a sample that we write. A received sample has one only if `hash_only` is
    /// set; otherwise the reader computes it from the payload.
    key: KeyHash,
    /// The instance as Cyclone DDS sees it; zero if it need not distinguish instances.
    instance: KeyHash,
    /// Whether `key` is all there is: a dispose that carries the key's hash alone.
    pub hash_only: bool,
    /// The RTPS sequence number, or 0 if it is unknown.
    pub sequence: u64,
    /// Whether the next sample of its writer came in the same datagram.
    pub is_followed: bool,
    /// Counts the sample against its writer's send window until Cyclone frees it.
    share: Option<WindowShare>,
    /// The request that this sample answers, if it is a reply. It is boxed since few samples are.
    request: Option<Box<RequestId>>,
}

/// The hash by which Cyclone looks up an instance. It can be simple, since Cyclone mixes the bits
/// itself.
fn instance_hash(key: &KeyHash) -> u32 {
    const FNV_OFFSET_BASIS: u32 = 0x811c_9dc5;
    const FNV_PRIME: u32 = 0x0100_0193;
    let (words, _) = key.0.as_chunks();
    words.iter().fold(FNV_OFFSET_BASIS, |hash, word| {
        (hash ^ u32::from_ne_bytes(*word)).wrapping_mul(FNV_PRIME).rotate_left(13)
    })
}

impl Serdata {
    /// A sample to write, owned by the receiver of the pointer. Cyclone DDS sees its instance only
    /// if `tracks_instances`.
    ///
    /// # Safety
    /// `ty` is a sertype of ours and lives longer than the result.
    pub unsafe fn for_writing(
        ty: *const ddsi_sertype,
        change: PendingChange,
        tracks_instances: bool,
        sequence: u64,
        share: Option<WindowShare>,
    ) -> *mut ddsi_serdata {
        let PendingChange { payload, key, status, time, request } = change;
        // A dispose or unregister has status bits, and its payload is a serialised key.
        let kind = if status == 0 { ddsi_serdata_kind_SDK_DATA } else { ddsi_serdata_kind_SDK_KEY };
        // SAFETY: the caller guarantees it.
        let mut serdata = unsafe { Self::new(ty, kind, SampleBody::padded(payload)) };

        serdata.key = key;
        if tracks_instances {
            serdata.set_instance(key);
        }
        serdata.sequence = sequence;
        serdata.share = share;
        serdata.common.statusinfo = status;
        serdata.common.timestamp.v = time;
        serdata.request = request.map(Box::new);
        Box::into_raw(serdata).cast()
    }

    /// # Safety
    /// `ty` is a sertype of ours and lives longer than the result.
    unsafe fn new(ty: *const ddsi_sertype, kind: ddsi_serdata_kind, body: SampleBody) -> Box<Self> {
        // SAFETY: the structure has only pointers and numbers, for which zero is a value;
        // `ddsi_serdata_init` sets them.
        let common = unsafe { std::mem::zeroed() };
        let mut serdata = Box::new(Self {
            common,
            body,
            key: KeyHash::default(),
            instance: KeyHash::default(),
            hash_only: false,
            sequence: 0,
            is_followed: false,
            share: None,
            request: None,
        });
        // SAFETY: `serdata` is writable, `ty` valid. This leaves the instance's hash at zero.
        unsafe { ddsi_serdata_init(&mut serdata.common, ty, kind) };
        serdata
    }

    fn set_instance(&mut self, instance: KeyHash) {
        self.instance = instance;
        self.common.hash = instance_hash(&instance);
    }

    /// # Safety
    /// `serdata` has our operations.
    pub unsafe fn from_ptr<'a>(serdata: *const ddsi_serdata) -> &'a Self {
        // SAFETY: whatever has our operations was made by `new`.
        unsafe { &*serdata.cast() }
    }

    /// Whether the sample is data or the end of its instance. A dispose wins over an unregister.
    pub fn instance_state(&self) -> InstanceState {
        let status = self.common.statusinfo;
        if status & DDSI_STATUSINFO_DISPOSE != 0 {
            InstanceState::Disposed
        } else if status & DDSI_STATUSINFO_UNREGISTER != 0 {
            InstanceState::Unregistered
        } else {
            InstanceState::Alive
        }
    }

    /// Whether the payload is a whole sample, and no serialised key.
    pub fn is_value(&self) -> bool {
        self.common.kind == ddsi_serdata_kind_SDK_DATA
    }

    /// When the sample was written, in ns since the Unix epoch.
    pub fn source_time(&self) -> i64 {
        self.common.timestamp.v
    }

    /// The payload, including its encapsulation header.
    pub fn payload(&self) -> Bytes {
        self.body.to_bytes()
    }

    pub fn key(&self) -> KeyHash {
        self.key
    }
}
