//! Cyclone DDS without Tidewire: its C interface, with serialised samples on the `blob` type that
//! `cyclors` brings.
//!
//! All endpoints are RELIABLE and KEEP_ALL. Each keeps its participant alive.

use std::ffi::CStr;
use std::ptr;
use std::sync::Arc;
use std::time::Duration;

use cyclors as c;

/// Bytes of the encapsulation header.
pub const HEADER_BYTES: usize = 4;

/// How long a write waits for room in the writer's history.
const MAX_BLOCKING_NS: i64 = 1_000_000_000;

/// A return code of the C interface.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("Cyclone DDS: {}", self.text())]
pub struct CycloneError(c::dds_return_t);

impl CycloneError {
    pub fn is_timeout(self) -> bool {
        self.0 == c::DDS_RETCODE_TIMEOUT
    }

    fn text(self) -> String {
        // SAFETY: the function accepts every code and returns a static string.
        unsafe { CStr::from_ptr(c::dds_strretcode(self.0)) }.to_string_lossy().into_owned()
    }
}

fn check(code: c::dds_return_t) -> Result<c::dds_return_t, CycloneError> {
    if code >= 0 { Ok(code) } else { Err(CycloneError(code)) }
}

#[derive(Clone, Copy)]
pub struct Topic<'a> {
    pub name: &'a CStr,
    pub type_name: &'a CStr,
    /// The blob type knows one instance only, whose key is all zeros.
    pub has_key: bool,
}

/// The policies of an endpoint.
struct Policies(*mut c::dds_qos_t);

impl Policies {
    fn new(is_batching: bool) -> Self {
        // SAFETY: the setters get the policies that were just created.
        unsafe {
            let qos = c::dds_create_qos();
            let reliable = c::dds_reliability_kind_DDS_RELIABILITY_RELIABLE;
            c::dds_qset_reliability(qos, reliable, MAX_BLOCKING_NS);
            c::dds_qset_history(qos, c::dds_history_kind_DDS_HISTORY_KEEP_ALL, -1);
            c::dds_qset_writer_batching(qos, is_batching);
            Self(qos)
        }
    }
}

impl Drop for Policies {
    fn drop(&mut self) {
        // SAFETY: ours, and endpoints have copies.
        unsafe { c::dds_delete_qos(self.0) };
    }
}

pub struct Participant(c::dds_entity_t);

impl Participant {
    /// Joins a domain, configured by `CYCLONEDDS_URI`.
    pub fn join(domain: u16) -> Result<Arc<Self>, CycloneError> {
        // SAFETY: policies and listener are optional.
        let entity = unsafe { c::dds_create_participant(domain.into(), ptr::null(), ptr::null()) };
        Ok(Arc::new(Self(check(entity)?)))
    }

    fn topic(&self, topic: Topic<'_>) -> Result<c::dds_entity_t, CycloneError> {
        let name = topic.name.as_ptr().cast_mut();
        let type_name = topic.type_name.as_ptr().cast_mut();
        // SAFETY: both strings are copied, and neither is written to.
        check(unsafe { c::cdds_create_blob_topic(self.0, name, type_name, !topic.has_key) })
    }

    /// A batching writer sends when a packet is full, or on [`Writer::flush`].
    pub fn writer(
        self: &Arc<Self>,
        topic: Topic<'_>,
        is_batching: bool,
    ) -> Result<Writer, CycloneError> {
        let topic = self.topic(topic)?;
        let policies = Policies::new(is_batching);
        // SAFETY: the policies are copied, and the listener is optional.
        let entity =
            check(unsafe { c::dds_create_writer(self.0, topic, policies.0, ptr::null()) })?;
        let mut sample_type = ptr::null();
        // SAFETY: the call writes one pointer.
        check(unsafe { c::dds_get_entity_sertype(entity, &mut sample_type) })?;
        Ok(Writer { entity, sample_type, _participant: self.clone() })
    }

    pub fn reader(self: &Arc<Self>, topic: Topic<'_>) -> Result<Reader, CycloneError> {
        let topic = self.topic(topic)?;
        let policies = Policies::new(false);
        // SAFETY: the policies are copied, and the listener is optional.
        let entity =
            check(unsafe { c::dds_create_reader(self.0, topic, policies.0, ptr::null()) })?;
        Ok(Reader { entity, _participant: self.clone() })
    }

    /// A wait set that triggers when one of the readers has samples.
    pub fn wait_set(&self, readers: &[Reader]) -> Result<WaitSet, CycloneError> {
        let has_samples = 1 << c::dds_status_id_DDS_DATA_AVAILABLE_STATUS_ID;
        // SAFETY: the calls take only handles, which they validate.
        unsafe {
            let wait_set = check(c::dds_create_waitset(self.0))?;
            for (index, reader) in readers.iter().enumerate() {
                check(c::dds_set_status_mask(reader.entity, has_samples))?;
                check(c::dds_waitset_attach(wait_set, reader.entity, index as c::dds_attach_t))?;
            }
            Ok(WaitSet { entity: wait_set, triggered: vec![0; readers.len()] })
        }
    }
}

impl Drop for Participant {
    fn drop(&mut self) {
        // SAFETY: ours, and not used again.
        unsafe { c::dds_delete(self.0) };
    }
}

pub struct Writer {
    entity: c::dds_entity_t,
    /// The participant owns it.
    sample_type: *const c::ddsi_sertype,
    _participant: Arc<Participant>,
}

impl Writer {
    /// Writes a serialised sample, which begins with its encapsulation header.
    pub fn write(&self, bytes: &[u8]) -> Result<(), CycloneError> {
        let size = bytes.len();
        let part = c::ddsrt_iovec_t { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: size };
        // SAFETY: the bytes are copied; the sample is handed over.
        let result = unsafe {
            let kind = c::ddsi_serdata_kind_SDK_DATA;
            let serdata = c::ddsi_serdata_from_ser_iov(self.sample_type, kind, 1, &part, size);
            c::dds_writecdr(self.entity, serdata)
        };
        check(result).map(drop)
    }

    pub fn flush(&self) -> Result<(), CycloneError> {
        // SAFETY: the writer is ours.
        check(unsafe { c::dds_write_flush(self.entity) }).map(drop)
    }

    /// Whether all matched readers have acknowledged all samples.
    pub fn is_acknowledged(&self) -> bool {
        // SAFETY: the writer is ours.
        unsafe { c::dds_wait_for_acks(self.entity, 0) >= 0 }
    }

    pub fn has_reader(&self) -> bool {
        // SAFETY: no buffer for handles is given, so none are written.
        unsafe { c::dds_get_matched_subscriptions(self.entity, ptr::null_mut(), 0) > 0 }
    }
}

pub struct Reader {
    entity: c::dds_entity_t,
    _participant: Arc<Participant>,
}

impl Reader {
    /// Takes the next sample that has data, and passes the bytes after its header to `read`.
    pub fn take<T>(&self, read: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, CycloneError> {
        let mut serdata = ptr::null_mut();
        // SAFETY: the buffer holds one sample, whose loan is returned after its bytes were read.
        unsafe {
            let mut info: c::dds_sample_info = std::mem::zeroed();
            loop {
                let taken =
                    c::dds_takecdr(self.entity, &mut serdata, 1, &mut info, c::DDS_ANY_STATE);
                if check(taken)? == 0 {
                    return Ok(None);
                }
                if info.valid_data {
                    break;
                }
                c::ddsi_serdata_unref(serdata);
            }
            let mut part = c::ddsrt_iovec_t { iov_base: ptr::null_mut(), iov_len: 0 };
            let size = c::ddsi_serdata_size(serdata) as usize;
            let held = c::ddsi_serdata_to_ser_ref(serdata, 0, size, &mut part);
            let bytes = std::slice::from_raw_parts(part.iov_base.cast::<u8>(), part.iov_len);
            let result = read(&bytes[HEADER_BYTES.min(bytes.len())..]);
            c::ddsi_serdata_to_ser_unref(held, &part);
            c::ddsi_serdata_unref(serdata);
            Ok(Some(result))
        }
    }

    pub fn has_writer(&self) -> bool {
        // SAFETY: no buffer for handles is given, so none are written.
        unsafe { c::dds_get_matched_publications(self.entity, ptr::null_mut(), 0) > 0 }
    }
}

pub struct WaitSet {
    entity: c::dds_entity_t,
    triggered: Vec<c::dds_attach_t>,
}

impl WaitSet {
    /// Waits for samples. Returns the indices of the readers that have some: none after `timeout`.
    pub fn wait(&mut self, timeout: Duration) -> Result<impl Iterator<Item = usize>, CycloneError> {
        let room = self.triggered.len();
        let timeout_ns = timeout.as_nanos() as i64;
        // SAFETY: the call writes at most `room` triggers.
        let count = check(unsafe {
            c::dds_waitset_wait(self.entity, self.triggered.as_mut_ptr(), room, timeout_ns)
        })?;
        Ok(self.triggered.iter().take(count as usize).map(|index| *index as usize))
    }
}
