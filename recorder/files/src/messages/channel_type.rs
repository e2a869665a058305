//! Finds the type under which the messages of a file's channel are recorded.
//!
//! CDR messages take the file's schema, or else a known type of the same name. Either is tried on
//! the channel's first message. Protobuf and JSON get a type that mirrors their schema. Messages
//! without a usable type are *opaque*: their bytes are stored, but they have no columns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{
    CdrErrorKind, Codec, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor,
    TypeHandle, TypeRef, TypeRegistry,
};
use tidewire_store::{Store, TopicMeta};
use tidewire_types::ros::type_hash;

use super::conversion::{
    CDR_HEADER_BYTES, OriginalMessage, PayloadConversion, decompress_if_needed, is_cdr,
};
use super::earlier::EarlierDefinition;
use super::json::JsonTranscoder;
use super::protobuf::ProtobufTranscoder;
use super::register::ChannelInfo;
use super::schema::{self, SchemaError, idl_name, sequence_of};

/// A writer may add so many bytes to a message.
const MAX_PADDING_BYTES: usize = 8;

/// The type of a channel's messages, and their conversion.
pub struct ChannelType {
    pub conversion: PayloadConversion,
    /// The type name in the recording.
    pub type_name: String,
    pub ty: Option<TypeHandle>,
    /// Why the fields are not known, if so.
    pub opaque: Option<String>,
    /// Notes for the user on how the type differs from the file's schema.
    pub notes: Vec<String>,
}

impl ChannelType {
    pub fn find(
        channel: &ChannelInfo<'_>,
        type_name: String,
        known_types: &TypeRegistry,
        first_message: &Bytes,
    ) -> Self {
        if is_cdr(channel.encoding) {
            Self::for_cdr(channel, type_name, known_types, first_message)
        } else {
            Self::for_other_encoding(channel, &type_name)
        }
    }

    /// Keeps the type of a JSON topic that an earlier release of Tidewire has imported, so that the
    /// topic does not get a second one.
    pub fn keep_legacy_json_type(&mut self, channel: &ChannelInfo<'_>, topic: &str, store: &Store) {
        let PayloadConversion::Json(_) = self.conversion else { return };
        let Some(schema) = channel.schema else { return };
        let Ok(legacy) = JsonTranscoder::without_text(schema) else { return };
        let has_legacy_type = store.topics_from(0).iter().any(|meta| {
            meta.name == topic && meta.descriptor.as_ref().is_some_and(|ty| ty.is_same(&legacy.ty))
        });
        if has_legacy_type {
            self.ty = Some(legacy.ty.clone());
            self.conversion = PayloadConversion::Json(Box::new(legacy));
        }
    }

    fn for_cdr(
        channel: &ChannelInfo<'_>,
        type_name: String,
        known_types: &TypeRegistry,
        first_message: &Bytes,
    ) -> Self {
        let mut notes = Vec::new();
        let mut found = type_from_file(channel, &type_name, first_message);
        if let Err(error) = &found {
            if let Some(ty) = known_type(known_types, &type_name, first_message) {
                if matches!(error, SchemaError::Mismatch { .. }) {
                    notes.push(format!("{error}; the known type of that name is used"));
                }
                found = Ok(ty);
            } else if let Some(ty) = type_without_fields(channel, &type_name, first_message) {
                found = Ok(ty);
            }
        }
        let opaque = found.as_ref().err().map(ToString::to_string);
        Self { conversion: PayloadConversion::Cdr, type_name, ty: found.ok(), opaque, notes }
    }

    fn for_other_encoding(channel: &ChannelInfo<'_>, type_name: &str) -> Self {
        let cause = match Self::transcoded(channel) {
            Ok(Some(found)) => return found,
            Ok(None) => String::new(),
            Err(error) => format!(", and {error}"),
        };
        let why = match channel.encoding {
            "" => format!("its file does not specify a message encoding{cause}"),
            encoding => format!("its messages are `{encoding}`{cause}"),
        };
        let ty = bytes_type(if type_name.is_empty() { channel.encoding } else { type_name });
        let opaque = Some(format!("{why}: `data` has their bytes"));
        Self { opaque, ..Self::new(ty, PayloadConversion::Bytes) }
    }

    /// Returns `None` unless the channel has Protobuf or JSON with a schema of the matching kind.
    fn transcoded(channel: &ChannelInfo<'_>) -> Result<Option<Self>, SchemaError> {
        let Some(schema) = channel.schema else { return Ok(None) };
        match (channel.encoding, schema.encoding) {
            ("protobuf", "protobuf") => {
                let transcoder = Box::new(ProtobufTranscoder::new(schema)?);
                let notes = transcoder.notes();
                let ty = transcoder.ty.clone();
                Ok(Some(Self { notes, ..Self::new(ty, PayloadConversion::Protobuf(transcoder)) }))
            }
            ("json", "jsonschema") => {
                let transcoder = Box::new(JsonTranscoder::new(schema)?);
                Ok(Some(Self::new(transcoder.ty.clone(), PayloadConversion::Json(transcoder))))
            }
            _ => Ok(None),
        }
    }

    fn new(ty: TypeHandle, conversion: PayloadConversion) -> Self {
        Self {
            conversion,
            type_name: ty.name.clone(),
            ty: Some(ty),
            opaque: None,
            notes: Vec::new(),
        }
    }
}

/// Tells an export how to restore the messages of an imported channel from the payloads of its
/// topic. Returns `None` if the payloads have to be written as they are.
pub fn find_original(channel: &ChannelInfo<'_>, meta: &TopicMeta) -> Option<OriginalMessage> {
    if is_cdr(channel.encoding) {
        return None;
    }
    let found = ChannelType::for_other_encoding(channel, &meta.type_name);
    // Another release may have converted them in another way.
    if !found.ty?.is_same(meta.descriptor.as_ref()?) {
        return None;
    }
    found.conversion.inverse()
}

/// Whether a topic has the type that messages of an unknown encoding get.
pub fn has_only_bytes(meta: &TopicMeta) -> bool {
    meta.descriptor.as_ref().is_some_and(|ty| ty.is_same(&bytes_type(&meta.type_name)))
}

fn type_from_file(
    channel: &ChannelInfo<'_>,
    type_name: &str,
    message: &Bytes,
) -> Result<TypeHandle, SchemaError> {
    let schema = channel.schema.filter(|schema| !schema.data.is_empty());
    let ty = schema::parse_type(schema.ok_or(SchemaError::Absent)?, type_name)?;
    check_coverage(&ty, message)?;
    Ok(ty)
}

/// Returns the known type of this name, or its form in earlier releases of ROS 2, if the message
/// decodes as it. Other types may have the same name.
fn known_type(types: &TypeRegistry, type_name: &str, message: &Bytes) -> Option<TypeHandle> {
    let ty = types.get(type_name)?;
    let payload = decompress_if_needed(message.clone()).ok()?;
    if Codec::new(&ty).ok()?.decode(&payload).is_ok() {
        return check_coverage(&ty, message).is_ok().then_some(ty);
    }
    let earlier = EarlierDefinition::of(&ty).filter(|earlier| earlier.describes(&payload))?;
    Some(Arc::new(earlier.descriptor().clone()))
}

/// The type of a ROS 2 message without fields. Its schema is empty, but so is that of a type that
/// the file's writer did not know.
fn type_without_fields(
    channel: &ChannelInfo<'_>,
    type_name: &str,
    message: &Bytes,
) -> Option<TypeHandle> {
    let schema = channel.schema?;
    if !schema.data.is_empty() || schema.encoding != "ros2msg" {
        return None;
    }
    let ty = schema::parse_type(schema, type_name).ok()?;
    let fits = match channel.ros_type_hash() {
        Some(hash) => type_hash(&ty).as_deref() == Some(hash),
        None => {
            // Such a message has one byte in place of the fields, and perhaps padding.
            let payload = decompress_if_needed(message.clone()).ok()?;
            matches!(payload.get(CDR_HEADER_BYTES..)?, [0] | [0, 0, 0, 0])
        }
    };
    fits.then_some(ty)
}

/// Rejects a definition that leaves most of a message unread: it is of another type.
fn check_coverage(ty: &TypeDescriptor, message: &Bytes) -> Result<(), SchemaError> {
    let Some(ByteCoverage { explained, total }) = measure_coverage(ty, message) else {
        return Ok(());
    };
    let may_skip_members = ty.types.values().any(|definition| {
        matches!(definition, Definition::Struct { extensibility: Extensibility::Mutable, .. })
    });
    if total > 2 * explained + MAX_PADDING_BYTES && !may_skip_members {
        return Err(SchemaError::Mismatch { explained, total });
    }
    Ok(())
}

/// How many bytes after a message's header a type accounts for.
struct ByteCoverage {
    explained: usize,
    total: usize,
}

/// Returns `None` if the message cannot be decoded, or is not in plain XCDR1.
fn measure_coverage(ty: &TypeDescriptor, message: &Bytes) -> Option<ByteCoverage> {
    let codec = Codec::new(ty).ok()?;
    let payload = decompress_if_needed(message.clone()).ok()?;
    let bytes_read = match codec.decode(&payload).as_ref().map_err(|error| error.kind()) {
        // The decoder does not say how far it got, but encoding the value again shows it.
        Ok(value) => codec.encode(value, Encoding::XCDR1).ok()?.len(),
        Err(CdrErrorKind::Trailing { left }) => payload.len().saturating_sub(*left),
        Err(_) => return None,
    };

    let is_xcdr1 = matches!(payload.get(1), Some(0 | 1));
    is_xcdr1.then(|| ByteCoverage {
        explained: bytes_read.saturating_sub(CDR_HEADER_BYTES),
        total: payload.len() - CDR_HEADER_BYTES,
    })
}

/// Builds a struct whose only member is a byte sequence.
fn bytes_type(name: &str) -> TypeHandle {
    let data = Member::new(0, "data", sequence_of(TypeRef::Primitive(Primitive::U8)));
    let name = idl_name(if name.is_empty() { "bytes" } else { name });
    let types = BTreeMap::from([(name.clone(), Definition::structure(vec![data]))]);
    Arc::new(TypeDescriptor { name, types, inexact: BTreeSet::new() })
}
