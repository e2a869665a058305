//! Extracts the keys of samples whose type is known only at run time.
//!
//! A key has two forms. The *serialised key* is a payload of the key members alone, which a dispose
//! carries. The *key hash* is the 16 bytes that identify an instance. Both are made by copying the
//! key members from a reader to a writer (`copy`), without building values.

mod copy;

use std::cell::RefCell;
use std::sync::Arc;

use super::content::Content;
use super::decode::open_payload;
use super::encoding::{Encoding, Representation};
use super::error::CdrError;
use super::fit::key_always_fits;
use super::plan::{NodeKind, Plan};
use super::read::Reader;
use super::walk::{self, Walk};
use super::write::{Writer, finish_key_hash};
use crate::descriptor::TypeDescriptor;
use crate::sample::KeyHash;
use copy::copy_key;

/// Reads keys from payloads without decoding the rest. Cheap to clone.
///
/// ```
/// use tidewire_idl::{cdr::{self, KeyReader}, TypeRegistry, Value};
///
/// let mut types = TypeRegistry::new();
/// types.add_str("q.idl", "struct Quote { @key long id; double bid; };")?;
/// let quote = types.get("Quote").expect("just defined");
/// let value = Value::from_json(&quote, &serde_json::json!({ "id": 7, "bid": 1.5 }))?;
/// let payload = cdr::encode(&quote, &value, cdr::Encoding::default())?;
///
/// let keys = KeyReader::new(&quote).expect("it has a key");
/// assert_eq!(keys.key_hash(&payload)?.0[..4], [0, 0, 0, 7], "big endian, padded");
/// assert_eq!(keys.key_payload(&payload)?, [0, 1, 0, 0, 7, 0, 0, 0]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct KeyReader {
    plan: Arc<Plan>,
    /// Whether the key never exceeds 16 bytes, under XCDR1 and XCDR2.
    fits: [bool; 2],
    /// The index of the string key member `point`, which names the collection point.
    point: Option<usize>,
}

/// The capacity that a thread's key buffer keeps between uses.
const KEY_BUFFER_BYTES: usize = 4 << 10;

thread_local! {
    /// The buffer in which a key is assembled, so that hashing need not allocate per sample.
    static KEY_BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

impl KeyReader {
    /// Prepares reading keys of a type; `None` if it has none (or its description is unusable).
    pub fn new(descriptor: &TypeDescriptor) -> Option<Self> {
        let plan = Plan::new(descriptor).ok()?;
        let NodeKind::Struct(structure) = &plan.node(plan.root).kind else { return None };
        if !structure.keyed {
            return None;
        }

        let point = structure.members.iter().position(|member| {
            member.key
                && member.name == "point"
                && matches!(plan.node(member.node).kind, NodeKind::String { .. })
        });
        let fits = [
            key_always_fits(&plan, Representation::Xcdr1),
            key_always_fits(&plan, Representation::Xcdr2),
        ];
        Some(Self { plan: Arc::new(plan), fits, point })
    }

    /// Whether the key never exceeds 16 bytes, under XCDR1 and XCDR2: its hash is then itself.
    pub fn always_fits(&self) -> [bool; 2] {
        self.fits
    }

    /// The key hash of a sample's instance (RTPS 2.5, 9.6.4.8). It is always made of the XCDR1
    /// form, so that an instance has one hash however its samples are encoded.
    ///
    /// # Errors
    /// Bytes that are no sample of this type.
    pub fn key_hash(&self, payload: &[u8]) -> Result<KeyHash, CdrError> {
        let reader = open_payload(&self.plan, payload, Content::Sample)?;
        self.hash(reader, Content::Sample, Representation::Xcdr1)
    }

    /// The [key hash](Self::key_hash) of a serialised key, as a dispose carries it.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    pub fn key_hash_of_key(&self, key_payload: &[u8]) -> Result<KeyHash, CdrError> {
        let reader = open_payload(&self.plan, key_payload, Content::TopicKey)?;
        self.hash(reader, Content::TopicKey, Representation::Xcdr1)
    }

    /// The key hash that Cyclone DDS can send along with a sample: of the sample's own
    /// representation (XTypes 1.3, 7.6.8). Under XCDR2 it differs from [`Self::key_hash`] where an
    /// 8-byte value does not stand at a multiple of 8, and where a collection has a delimiter.
    ///
    /// # Errors
    /// Bytes that are no sample of this type.
    pub fn key_hash_sent(&self, payload: &[u8]) -> Result<KeyHash, CdrError> {
        let reader = open_payload(&self.plan, payload, Content::Sample)?;
        self.hash(reader, Content::Sample, reader.encoding().representation)
    }

    fn hash(
        &self,
        mut reader: Reader<'_>,
        content: Content,
        representation: Representation,
    ) -> Result<KeyHash, CdrError> {
        let fits = self.fits[usize::from(representation == Representation::Xcdr2)];
        KEY_BUFFER.with_borrow_mut(|key| {
            let mut writer = Writer::for_key_hash(key, representation);
            let copied = copy_key(&self.plan, &mut reader, content, &mut writer);
            let hash = copied.map(|()| finish_key_hash(key, fits));

            // The buffer must be left empty after an error too.
            key.clear();
            key.shrink_to(KEY_BUFFER_BYTES);
            hash
        })
    }

    /// The serialised key of a sample with an encapsulation header, as a dispose carries it, in the
    /// sample's own encoding.
    ///
    /// # Errors
    /// Bytes that are no sample of this type.
    pub fn key_payload(&self, payload: &[u8]) -> Result<Vec<u8>, CdrError> {
        let mut reader = open_payload(&self.plan, payload, Content::Sample)?;
        let mut out = Vec::with_capacity(64);
        let writer = Writer::new(&mut out, reader.encoding(), self.plan.root_extensibility());
        let mut writer = writer.speaking(self.plan.dialect);
        copy_key(&self.plan, &mut reader, Content::Sample, &mut writer)?;
        Ok(out)
    }

    /// A serialised key in another encoding.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    pub fn transcode_key(&self, key: &[u8], encoding: Encoding) -> Result<Vec<u8>, CdrError> {
        let mut reader = open_payload(&self.plan, key, Content::TopicKey)?;
        let mut out = Vec::with_capacity(key.len());
        let writer = Writer::new(&mut out, encoding, self.plan.root_extensibility());
        let mut writer = writer.speaking(self.plan.dialect);
        copy_key(&self.plan, &mut reader, Content::TopicKey, &mut writer)?;
        Ok(out)
    }

    /// The value of the string key member named `point`, where the type has one.
    ///
    /// # Errors
    /// Bytes that are no sample of this type.
    pub fn point(&self, payload: &[u8]) -> Result<Option<String>, CdrError> {
        self.read_point(payload, Content::Sample)
    }

    /// The [collection point](Self::point) in a serialised key.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    pub fn point_of_key(&self, key_payload: &[u8]) -> Result<Option<String>, CdrError> {
        self.read_point(key_payload, Content::TopicKey)
    }

    fn read_point(&self, payload: &[u8], content: Content) -> Result<Option<String>, CdrError> {
        let Some(point_index) = self.point else { return Ok(None) };
        let plan = &*self.plan;
        let NodeKind::Struct(structure) = &plan.node(plan.root).kind else { return Ok(None) };

        let mut point = None;
        let mut reader = open_payload(plan, payload, content)?;
        walk::members(structure, &mut reader, content, &mut |i, member, content, reader| {
            if i == point_index {
                let NodeKind::String { bound } = plan.node(member.node).kind else {
                    return Ok(Walk::Stop);
                };
                point = Some(reader.string(bound)?);
                return Ok(Walk::Stop);
            }
            walk::skip(plan, member.node, reader, content)?;
            Ok(Walk::Continue)
        })?;
        Ok(point)
    }
}
