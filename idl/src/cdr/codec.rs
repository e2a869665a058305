//! The dynamic codec, which converts between payloads and [`Value`]s of a type that is known only
//! at run time. It compiles the descriptor once, into a *plan*, and uses that for every sample.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use super::content::Content;
use super::decode::{decode_root, packed_range};
use super::default::default_of_type;
use super::encode::encode_node;
use super::encoding::Encoding;
use super::error::CdrError;
use super::plan::Plan;
use super::read::Reader;
use super::write::Writer;
use crate::descriptor::TypeDescriptor;
use crate::value::Value;

/// Encodes and decodes samples of one type. Creating it walks the whole descriptor, so keep it for
/// many samples. Cheap to clone.
///
/// ```
/// use tidewire_idl::{cdr::{Codec, Encoding}, TypeRegistry, Value};
///
/// let mut types = TypeRegistry::new();
/// types.add_str("p.idl", "struct P { long x; sequence<double, 4> list; };")?;
/// let codec = Codec::new(&types.get("P").expect("just defined"))?;
/// let value = codec.default_value()?;
/// let payload = codec.encode(&value, Encoding::XCDR2.big_endian())?;
/// assert_eq!(codec.decode(&payload)?, value);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Codec {
    plan: Arc<Plan>,
}

impl fmt::Debug for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Codec").field("parts", &self.plan.nodes.len()).finish()
    }
}

impl Codec {
    /// Compiles a descriptor.
    ///
    /// # Errors
    /// A descriptor that refers to types it lacks, to itself, or nests too deeply.
    pub fn new(descriptor: &TypeDescriptor) -> Result<Self, CdrError> {
        Ok(Self { plan: Arc::new(Plan::new(descriptor)?) })
    }

    /// A codec for callers with their own array type. It does not decode sequences and arrays of
    /// integers and floats, but gives a placeholder with their [`place`](Self::place). To encode
    /// them it also takes [`Value::Bytes`] of the numbers in little endian.
    ///
    /// ```
    /// use tidewire_idl::{Codec, Encoding, TypeRegistry, Value};
    ///
    /// let mut types = TypeRegistry::new();
    /// types.add_str("p.idl", "struct P { sequence<short> list; };")?;
    /// let codec = Codec::in_place(&types.get("P").expect("just defined"))?;
    /// let value = Value::Struct(vec![("list".into(), Value::Bytes(vec![1, 0, 2, 0]))]);
    /// let payload = codec.encode(&value, Encoding::default().big_endian())?;
    /// let place = codec.decode(&payload)?.get("list").and_then(Codec::place).expect("it was there");
    /// assert_eq!(payload[place], [0, 1, 0, 2]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// A descriptor that [`Self::new`] refuses.
    pub fn in_place(descriptor: &TypeDescriptor) -> Result<Self, CdrError> {
        Ok(Self { plan: Arc::new(Plan { in_place: true, ..Plan::new(descriptor)? }) })
    }

    /// The byte range in its payload of a collection that [`in_place`](Self::in_place) has skipped,
    /// in the payload's byte order. `None` if the payload lacks it, and the value is the member's
    /// default.
    pub fn place(value: &Value) -> Option<Range<usize>> {
        packed_range(value)
    }

    /// Decodes a payload with its encapsulation header.
    ///
    /// # Errors
    /// Bytes that are no sample of this type; the error names byte and member.
    pub fn decode(&self, payload: &[u8]) -> Result<Value, CdrError> {
        self.read(payload, Content::Sample)
    }

    /// Decodes a serialised key, as a dispose carries it: a struct of the key members only.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    pub fn decode_key(&self, payload: &[u8]) -> Result<Value, CdrError> {
        self.read(payload, Content::TopicKey)
    }

    fn read(&self, payload: &[u8], content: Content) -> Result<Value, CdrError> {
        decode_root(&self.plan, Reader::new(payload)?, content).map(|(value, _)| value)
    }

    /// Encodes a value with its encapsulation header. Members not given take their defaults.
    ///
    /// # Errors
    /// A value of another shape, out of range or longer than a bound; the error names the member.
    pub fn encode(&self, value: &Value, encoding: Encoding) -> Result<Vec<u8>, CdrError> {
        let mut out = Vec::with_capacity(64);
        let writer = Writer::new(&mut out, encoding, self.plan.root_extensibility());
        let mut writer = writer.speaking(self.plan.dialect);
        encode_node(&self.plan, self.plan.root, value, &mut writer)?;
        Ok(out)
    }

    /// The type's default value.
    ///
    /// # Errors
    /// A `@default` that does not fit its member.
    pub fn default_value(&self) -> Result<Value, CdrError> {
        default_of_type(&self.plan, self.plan.root)
    }

    /// Reads the JSON form; see [`Value::from_json`].
    ///
    /// # Errors
    /// JSON of another shape than the type; the error names the member.
    pub fn value_from_json(&self, json: &serde_json::Value) -> Result<Value, CdrError> {
        crate::value::from_json(&self.plan, self.plan.root, json)
    }

    /// Whether the type marks a key.
    pub fn is_keyed(&self) -> bool {
        self.plan.is_keyed()
    }
}

/// Decodes one payload (with its encapsulation header). For many of a type keep a [`Codec`].
///
/// # Errors
/// An unusable descriptor, or bytes that are no sample of its type.
pub fn decode(descriptor: &TypeDescriptor, payload: &[u8]) -> Result<Value, CdrError> {
    Codec::new(descriptor)?.decode(payload)
}

/// Encodes one value (with an encapsulation header). For many of a type keep a [`Codec`].
///
/// # Errors
/// An unusable descriptor, or a value that does not fit its type.
pub fn encode(
    descriptor: &TypeDescriptor,
    value: &Value,
    encoding: Encoding,
) -> Result<Vec<u8>, CdrError> {
    Codec::new(descriptor)?.encode(value, encoding)
}
