//! The traits of generated types.
//!
//! Generated code lives in `tidewire-types` and in the crates of users; this page shows the traits
//! on a type written by hand the way the generator writes it.
//!
//! ```
//! use tidewire_idl::{CdrError, CdrType, Encoding, TypeHandle, TypeRegistry, TypeSupport};
//! use tidewire_idl::cdr::{Reader, Writer, Within};
//!
//! #[derive(Debug, PartialEq)]
//! struct Tank { name: String, level: f64 }
//!
//! impl CdrType for Tank {
//!     const MIN_SIZE: usize = 12;
//!     fn write(&self, w: &mut Writer<'_>) {
//!         w.string(&self.name);
//!         w.f64(self.level);
//!     }
//!     fn read(r: &mut Reader<'_>) -> Result<Self, CdrError> {
//!         Ok(Self { name: r.string(63).within("name")?, level: r.f64().within("level")? })
//!     }
//! }
//!
//! impl TypeSupport for Tank {
//!     const TYPE_NAME: &'static str = "plant::Tank";
//!     const KEYED: bool = false;
//!     fn descriptor() -> TypeHandle {
//!         let mut types = TypeRegistry::new();
//!         let idl = "module plant { struct Tank { string<63> name; double level; }; };";
//!         types.add_str("tank.idl", idl).expect("valid IDL");
//!         types.get(Self::TYPE_NAME).expect("just defined")
//!     }
//! }
//!
//! let tank = Tank { name: "T1".into(), level: 0.5 };
//! let mut payload = Vec::new();
//! tank.encode(Encoding::default(), &mut payload);
//! assert_eq!(Tank::decode(&payload)?, tank);
//! assert_eq!(tidewire_idl::decode(&Tank::descriptor(), &payload)?.to_string(), "name: T1\nlevel: 0.5");
//! # Ok::<(), CdrError>(())
//! ```

use crate::cdr::{CdrError, CdrErrorKind, Encoding, Reader, Representation, Within, Writer};
use crate::cdr::{Dialect, Varies, decide, finish_key_hash};
use crate::descriptor::{Extensibility, TypeHandle};
use crate::sample::KeyHash;

pub mod big_array;
mod fixed;

pub use fixed::Fixed;

/// Elements may be much larger in memory than on the wire, so a longer collection grows only as
/// they are read.
const MAX_RESERVED_ELEMENTS: usize = 64;

/// A type with a CDR form. Implemented by generated code.
pub trait CdrType: Sized {
    /// Fewest bytes a value takes on the wire.
    const MIN_SIZE: usize;

    /// Writes the value at the writer's position.
    fn write(&self, writer: &mut Writer<'_>);

    /// Reads a value at the cursor.
    ///
    /// # Errors
    /// Bytes that are no value of this type.
    fn read(reader: &mut Reader<'_>) -> Result<Self, CdrError>;

    /// Writes what of the value belongs to a key: its key members, or all if none is marked.
    fn write_key(&self, writer: &mut Writer<'_>) {
        self.write(writer);
    }

    /// Reads what [`Self::write_key`] wrote; the rest has its defaults.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    fn read_key(reader: &mut Reader<'_>) -> Result<Self, CdrError> {
        Self::read(reader)
    }

    /// Checks what the Rust type cannot: bounds of strings and sequences.
    ///
    /// # Errors
    /// The first member that exceeds its bound.
    fn validate(&self) -> Result<(), CdrError> {
        Ok(())
    }
}

/// A topic type. Implemented by generated code.
pub trait TypeSupport: CdrType + Send + Sync + 'static {
    /// The DDS type name: `tidewire::sensor::Imu`.
    const TYPE_NAME: &'static str;
    /// Whether it has a key.
    const KEYED: bool;
    /// How the type may evolve, which decides its encapsulation header.
    const EXTENSIBILITY: Extensibility = Extensibility::Final;
    /// Whether the key never exceeds 16 bytes, under XCDR1 and XCDR2.
    const KEY_FITS: [bool; 2] = [false, false];
    /// The parts of the type that vendors encode differently. If it has any, decoding tries their
    /// dialects in turn.
    const VARIES: Varies = Varies { wide: false, enums: false, call: false };
    /// The dialect in which the type is written, and which is tried first when reading.
    const DIALECT: Dialect = Dialect::of(Self::TYPE_NAME);

    /// The run-time description; made once.
    fn descriptor() -> TypeHandle;

    /// Appends an encapsulation header and the sample. Strings and sequences beyond their bounds
    /// are written as they are: call [`CdrType::validate`] before where that may happen.
    fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) {
        let writer = Writer::new(out, encoding, Self::EXTENSIBILITY);
        self.write(&mut writer.speaking(Self::DIALECT));
    }

    /// Reads a payload with its encapsulation header.
    ///
    /// # Errors
    /// Bytes that are no sample of this type; the error names byte and member.
    fn decode(payload: &[u8]) -> Result<Self, CdrError> {
        let may_grow = matches!(Self::EXTENSIBILITY, Extensibility::Appendable);
        let reader = Reader::new(payload)?;
        decide(Self::DIALECT, Self::VARIES, reader, may_grow, Self::read).map(|(value, _)| value)
    }

    /// The instance's key hash (RTPS 2.5, 9.6.4.8), of the XCDR1 form; zero without a key.
    fn key_hash(&self) -> KeyHash {
        if !Self::KEYED {
            return KeyHash::default();
        }
        let mut key = Vec::with_capacity(64);
        self.write_key(&mut Writer::for_key_hash(&mut key, Representation::Xcdr1));
        finish_key_hash(&key, Self::KEY_FITS[0])
    }

    /// Appends an encapsulation header and the key, as a dispose carries it.
    fn encode_key(&self, encoding: Encoding, out: &mut Vec<u8>) {
        let mut writer = Writer::new(out, encoding, Self::EXTENSIBILITY).speaking(Self::DIALECT);
        if Self::KEYED {
            self.write_key(&mut writer);
        }
    }

    /// Reads what [`Self::encode_key`] wrote; members that are no keys have their defaults.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    fn decode_key(payload: &[u8]) -> Result<Self, CdrError> {
        let may_grow = matches!(Self::EXTENSIBILITY, Extensibility::Appendable);
        let reader = Reader::new(payload)?;
        decide(Self::DIALECT, Self::VARIES, reader, may_grow, Self::read_key)
            .map(|(value, _)| value)
    }

    /// The collection point: the key member named `point`, where the type has it.
    fn point(&self) -> Option<&str> {
        None
    }
}

/// A type whose memory is its XCDR1 little-endian body, so that it can be written by filling shared
/// memory. Implemented by generated code, on little-endian hosts only.
///
/// # Safety
/// The type is `repr(C)`, without padding, without types that have invalid bit patterns (booleans,
/// characters, enumerations, references), and its memory equals the XCDR1 little-endian body of the
/// same value.
pub unsafe trait PlainCdr: TypeSupport + Copy {}

/// The memory of a plain value: its XCDR1 little-endian body.
pub fn plain_bytes<T: PlainCdr>(value: &T) -> &[u8] {
    // SAFETY: `PlainCdr` promises no padding: every byte is initialised.
    unsafe { std::slice::from_raw_parts(std::ptr::from_ref(value).cast(), size_of::<T>()) }
}

/// A plain value in place; `None` where length or alignment do not fit.
pub fn plain_ref<T: PlainCdr>(bytes: &[u8]) -> Option<&T> {
    let pointer = bytes.as_ptr().cast::<T>();
    if bytes.len() != size_of::<T>() || !pointer.is_aligned() {
        return None;
    }
    // SAFETY: length and alignment were checked; `PlainCdr` promises that all bit patterns are
    // valid.
    Some(unsafe { &*pointer })
}

/// A plain value in place, to be filled; `None` where length or alignment do not fit.
pub fn plain_mut<T: PlainCdr>(bytes: &mut [u8]) -> Option<&mut T> {
    let pointer = bytes.as_mut_ptr().cast::<T>();
    if bytes.len() != size_of::<T>() || !pointer.is_aligned() {
        return None;
    }
    // SAFETY: as in `plain_ref`; whatever is written back has no uninitialised bytes either.
    Some(unsafe { &mut *pointer })
}

/// An all-zero plain value on the heap, without passing through the stack.
pub fn plain_boxed<T: PlainCdr>() -> Box<T> {
    // SAFETY: `PlainCdr` promises that all bit patterns, zero among them, are valid.
    unsafe { Box::<T>::new_zeroed().assume_init() }
}

/// Reads a sequence element by element, for generated code. Each takes at least `min_size` bytes.
/// `delimited` says whether XCDR2 puts the length in bytes before such a sequence.
#[inline]
pub fn read_seq<'a, T>(
    reader: &mut Reader<'a>,
    bound: usize,
    min_size: usize,
    delimited: bool,
    mut element: impl FnMut(&mut Reader<'a>) -> Result<T, CdrError>,
) -> Result<Vec<T>, CdrError> {
    let open = if delimited { Some(reader.begin_collection()?) } else { None };
    let count = reader.count(min_size, bound)?;
    let mut out = Vec::with_capacity(count.min(MAX_RESERVED_ELEMENTS));
    for i in 0..count {
        out.push(element(reader).within_index(i)?);
    }
    if let Some(open) = open {
        reader.end_collection(open)?;
    }
    Ok(out)
}

/// Reads an array element by element, for generated code. `delimited` is as in [`read_seq`].
#[inline]
pub fn read_array<'a, T, const N: usize>(
    reader: &mut Reader<'a>,
    delimited: bool,
    mut element: impl FnMut(&mut Reader<'a>) -> Result<T, CdrError>,
) -> Result<[T; N], CdrError> {
    let open = if delimited { Some(reader.begin_collection()?) } else { None };
    let mut out = Vec::with_capacity(N.min(MAX_RESERVED_ELEMENTS));
    for i in 0..N {
        out.push(element(reader).within_index(i)?);
    }
    if let Some(open) = open {
        reader.end_collection(open)?;
    }

    // Exactly `N` elements were read, so the conversion cannot fail.
    let left = reader.remaining();
    out.try_into().map_err(|_| reader.error(CdrErrorKind::Count { count: N, left }))
}

/// Reads an optional member of a final or appendable type.
#[inline]
pub fn read_optional<'a, T>(
    reader: &mut Reader<'a>,
    id: u32,
    value: impl FnOnce(&mut Reader<'a>) -> Result<T, CdrError>,
) -> Result<Option<T>, CdrError> {
    let Some(open) = reader.begin_optional(id)? else { return Ok(None) };
    let value = value(reader)?;
    reader.end_optional(open);
    Ok(Some(value))
}

/// Checks a length against a bound.
#[inline]
pub fn check_bound(length: usize, bound: usize) -> Result<(), CdrError> {
    if length <= bound {
        return Ok(());
    }
    Err(CdrError::of_value(CdrErrorKind::Bound { length, bound }))
}

/// Parses the descriptor that generated code carries as JSON.
#[doc(hidden)]
pub fn descriptor_of(json: &str) -> TypeHandle {
    let descriptor = serde_json::from_str(json).expect("the generator wrote it from a descriptor");
    std::sync::Arc::new(descriptor)
}
