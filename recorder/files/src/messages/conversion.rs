//! Converts the messages of a channel to payloads, and finds the type that describes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{
    CdrErrorKind, Codec, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor,
    TypeHandle, TypeRef, TypeRegistry,
};
use tidewire_store::{Store, TopicMeta};
use tidewire_types::ros::type_hash;

use super::channel::HASH;
use super::earlier::EarlierDefinition;
use super::importer::ChannelInfo;
use super::protobuf::Translator;
use super::{ZSTD, json, schema};

/// The limit of a recording.
const MAX_MESSAGE_BYTES: usize = 256 << 20;

/// Bytes that a writer may add to a message.
const MAX_PADDING_BYTES: usize = 8;

const SCHEMA_MISMATCH: &str = "its schema does not fit its messages";

/// How messages become payloads.
pub enum Conversion {
    /// They are CDR already.
    Cdr,
    /// They are wrapped as the only member of a struct.
    Bytes,
    Protobuf(Box<Translator>),
    Json(Box<json::Reader>),
}

/// The type of a channel's messages, and their conversion.
pub struct ChannelType {
    pub conversion: Conversion,
    /// The type name in the recording.
    pub type_name: String,
    pub ty: Option<TypeHandle>,
    /// Why their fields are not known, if so.
    pub opaque: Option<String>,
    /// Fields that the type cannot represent.
    pub lacks: Vec<String>,
}

impl ChannelType {
    /// Keeps the type of a JSON topic that an earlier release has imported, so that the topic does not get a second one.
    pub fn continue_topic(&mut self, about: &ChannelInfo<'_>, topic: &str, store: &Store) {
        let (Conversion::Json(_), Some(schema)) = (&self.conversion, about.schema) else { return };
        let Ok(earlier) = json::Reader::without_text(schema) else { return };
        let has_earlier_type = store.topics_from(0).iter().any(|meta| {
            meta.name == topic && meta.descriptor.as_ref().is_some_and(|ty| ty.is_same(&earlier.ty))
        });
        if has_earlier_type {
            self.ty = Some(earlier.ty.clone());
            self.conversion = Conversion::Json(Box::new(earlier));
        }
    }
}

impl Conversion {
    /// Finds the type from the file's schema, or else in `types` if the `first` message decodes as that type.
    pub fn find(
        about: &ChannelInfo<'_>,
        type_name: String,
        types: &TypeRegistry,
        first: &Bytes,
    ) -> ChannelType {
        if about.encoding.eq_ignore_ascii_case("cdr") {
            let found = match about.schema.filter(|schema| !schema.data.is_empty()) {
                Some(schema) => {
                    schema::find(schema, &type_name).and_then(|ty| check_coverage(ty, first))
                }
                None => Err("the file does not define its type".to_owned()),
            };
            let mut lacks = Vec::new();
            let found = found.or_else(|why| {
                let ty = known(types, &type_name, first);
                if ty.is_some() && why.starts_with(SCHEMA_MISMATCH) {
                    lacks.push(format!("{why}; the known type of that name is used"));
                }
                ty.or_else(|| without_fields(about, &type_name, first)).ok_or(why)
            });
            let (ty, opaque) = match found {
                Ok(ty) => (Some(ty), None),
                Err(why) => (None, Some(why)),
            };
            return ChannelType { conversion: Self::Cdr, type_name, ty, opaque, lacks };
        }
        Self::find_other(about, &type_name)
    }

    /// The same for messages that are not CDR.
    fn find_other(about: &ChannelInfo<'_>, type_name: &str) -> ChannelType {
        let made = match (about.encoding, about.schema) {
            ("protobuf", Some(schema)) if schema.encoding == "protobuf" => Translator::new(schema)
                .map(|(made, lacks)| {
                    Some((made.ty.clone(), Self::Protobuf(Box::new(made)), lacks))
                }),
            ("json", Some(schema)) if schema.encoding == "jsonschema" => {
                let made = json::Reader::new(schema);
                made.map(|made| Some((made.ty.clone(), Self::Json(Box::new(made)), Vec::new())))
            }
            _ => Ok(None),
        };
        let why = match made {
            Ok(Some((ty, conversion, lacks))) => {
                return ChannelType {
                    conversion,
                    type_name: ty.name.clone(),
                    ty: Some(ty),
                    opaque: None,
                    lacks,
                };
            }
            Ok(None) => String::new(),
            Err(why) => format!(", and {why}"),
        };
        let opaque = match about.encoding {
            "" => format!("its file does not specify a message encoding{why}"),
            encoding => format!("its messages are `{encoding}`{why}"),
        };
        let opaque = Some(format!("{opaque}: `data` has their bytes"));
        let ty = bytes_type(if type_name.is_empty() { about.encoding } else { type_name });
        let type_name = ty.name.clone();
        ChannelType { conversion: Self::Bytes, type_name, ty: Some(ty), opaque, lacks: Vec::new() }
    }

    /// The payload of a message, or why there is none.
    pub fn payload(&mut self, data: Bytes) -> Result<Bytes, String> {
        match self {
            Self::Cdr => plain(data),
            Self::Bytes => {
                let length = u32::try_from(data.len()).map_err(|_| "it is too large".to_owned())?;
                let head = Encoding::default().header(Extensibility::Final);
                Ok([&head[..], &length.to_le_bytes(), &data].concat().into())
            }
            Self::Protobuf(translator) => translator.payload(data),
            Self::Json(reader) => reader.payload(&data),
        }
    }
}

/// Where payloads hold the messages that they were converted from.
#[derive(Clone, Copy)]
pub enum Original {
    Bytes,
    Json,
}

impl Original {
    /// `None` unless the messages of a channel can be restored from payloads of this topic.
    pub fn find(about: &ChannelInfo<'_>, meta: &TopicMeta) -> Option<Self> {
        if about.encoding.eq_ignore_ascii_case("cdr") {
            return None;
        }
        let found = Conversion::find_other(about, &meta.type_name);
        // Another release may have converted them in another way.
        if !found.ty?.is_same(meta.descriptor.as_ref()?) {
            return None;
        }
        match found.conversion {
            Conversion::Bytes => Some(Self::Bytes),
            Conversion::Json(_) => Some(Self::Json),
            Conversion::Cdr | Conversion::Protobuf(_) => None,
        }
    }

    pub fn bytes(self, payload: &[u8]) -> Option<&[u8]> {
        match self {
            // They follow the encapsulation header and their length.
            Self::Bytes => payload.get(8..),
            Self::Json => json::original_text(payload),
        }
    }
}

/// Whether a topic has the type that messages of an unknown encoding get.
pub fn has_only_bytes(meta: &TopicMeta) -> bool {
    meta.descriptor.as_ref().is_some_and(|ty| ty.is_same(&bytes_type(&meta.type_name)))
}

/// Decompresses a message if necessary. ROS 2 can compress single messages; a plain payload begins with 0.
fn plain(data: Bytes) -> Result<Bytes, String> {
    if !data.starts_with(&ZSTD) {
        return Ok(data);
    }
    let plain =
        zstd::bulk::Decompressor::upper_bound(&data).filter(|size| *size <= MAX_MESSAGE_BYTES);
    let plain = plain.ok_or_else(|| "it has more than 256 MiB".to_owned())?;
    let plain = zstd::bulk::decompress(&data, plain);
    plain.map(Into::into).map_err(|error| format!("it cannot be decompressed: {error}"))
}

/// The known type of this name, if a message decodes as it: other types may have the same name.
fn known(types: &TypeRegistry, type_name: &str, first: &Bytes) -> Option<TypeHandle> {
    let ty = types.get(type_name)?;
    let payload = plain(first.clone()).ok()?;
    if Codec::new(&ty).ok()?.decode(&payload).is_ok() {
        return check_coverage(ty, first).ok();
    }
    let earlier = EarlierDefinition::of(&ty).filter(|earlier| earlier.describes(&payload))?;
    Some(Arc::new(earlier.descriptor().clone()))
}

/// The type of a ROS 2 message without fields. Its schema is empty, but so is that of a type that the file's writer did not know.
fn without_fields(about: &ChannelInfo<'_>, type_name: &str, first: &Bytes) -> Option<TypeHandle> {
    let schema = about.schema.filter(|it| it.data.is_empty() && it.encoding == "ros2msg")?;
    let ty = schema::find(schema, type_name).ok()?;
    let hash = about.metadata.and_then(|it| it.get(HASH)).filter(|it| it.starts_with("RIHS01_"));
    let fits = match hash {
        Some(hash) => type_hash(&ty).as_ref() == Some(hash),
        // The header, one byte in place of the fields, and padding.
        None => matches!(plain(first.clone()).ok()?.get(4..)?, [0] | [0, 0, 0, 0]),
    };
    fits.then_some(ty)
}

/// Rejects a definition that leaves most of a message unread: it is of another type. A mutable type may skip members.
fn check_coverage(ty: TypeHandle, first: &Bytes) -> Result<TypeHandle, String> {
    let is_positional = |it: &Definition| {
        !matches!(it, Definition::Struct { extensibility: Extensibility::Mutable, .. })
    };
    let lengths = || {
        let (codec, payload) = (Codec::new(&ty).ok()?, plain(first.clone()).ok()?);
        let read = match codec.decode(&payload).as_ref().map_err(|error| error.kind()) {
            Ok(value) => codec.encode(value, Encoding::XCDR1).ok()?.len(),
            Err(CdrErrorKind::Trailing { left }) => payload.len().saturating_sub(*left),
            Err(_) => return None,
        };
        // Of XCDR1, without the encapsulation header.
        (payload.get(1)? < &2).then(|| (read.saturating_sub(4), payload.len() - 4))
    };
    match lengths() {
        Some((read, all))
            if all > 2 * read + MAX_PADDING_BYTES && ty.types.values().all(is_positional) =>
        {
            Err(format!("{SCHEMA_MISMATCH}: it explains {read} of {all} bytes"))
        }
        _ => Ok(ty),
    }
}

/// A struct with only a byte sequence.
fn bytes_type(name: &str) -> TypeHandle {
    let element = Box::new(TypeRef::Primitive(Primitive::U8));
    let data = Member::new(0, "data", TypeRef::Sequence { element, bound: None });
    let name = scoped(if name.is_empty() { "bytes" } else { name });
    let types = BTreeMap::from([(name.clone(), Definition::structure(vec![data]))]);
    Arc::new(TypeDescriptor { name, types, inexact: BTreeSet::new() })
}

/// Converts a name to an IDL type name: `foxglove.Grid` is `foxglove::Grid`.
pub fn scoped(name: &str) -> String {
    let plain = |char: char| if char.is_ascii_alphanumeric() { char } else { '_' };
    let parts = name.split(['.', '/', ':']).filter(|part| !part.is_empty());
    let parts = parts.map(|part| part.chars().map(plain).collect::<String>());
    parts.collect::<Vec<_>>().join("::")
}
