//! Converts Protobuf messages to CDR payloads of an equivalent type.
//!
//! A message becomes a struct, a repeated field a sequence, and a map a sequence of `key` and
//! `value`. Fields that would make the type recursive are omitted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost_reflect::{
    Cardinality, DescriptorPool, DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MapKey,
    MessageDescriptor, ReflectMessage, Value as Proto,
};
use tidewire_idl::{
    Codec, Definition, Encoding, Member, Primitive, TypeDescriptor, TypeHandle, TypeRef, Value,
};

use super::conversion::MessageError;
use super::schema::{EmbeddedSchema, SchemaError, idl_name, sequence_of};

/// Building a type recurses once for each level. Fields that lie deeper are omitted.
const MAX_NESTING: usize = 24;

/// A member that a struct without any gets, as in ROS 2.
const PLACEHOLDER_MEMBER: &str = "structure_needs_at_least_one_member";

/// Transcodes messages of one type.
pub struct ProtobufTranscoder {
    pub ty: TypeHandle,
    message: MessageDescriptor,
    codec: Codec,
    encoding: Encoding,
    omitted_fields: BTreeSet<String>,
}

impl ProtobufTranscoder {
    /// Reads a schema, which is a `FileDescriptorSet`.
    pub fn new(schema: EmbeddedSchema<'_>) -> Result<Self, SchemaError> {
        let pool = crate::catch_panic(|| DescriptorPool::decode(schema.data))
            .ok_or(SchemaError::DamagedProtobuf)?
            .map_err(SchemaError::InvalidProtobuf)?;
        let message = pool
            .get_message_by_name(schema.name)
            .ok_or_else(|| SchemaError::Undefined(schema.name.to_owned()))?;

        let mut builder = TypeBuilder::default();
        let name = builder.define_message(&message);
        let has_optional_members = builder.types.values().any(|definition| match definition {
            Definition::Struct { members, .. } => members.iter().any(|member| member.optional),
            _ => false,
        });
        // XCDR2 encodes an absent member in one byte, XCDR1 in twelve.
        let encoding = if has_optional_members { Encoding::XCDR2 } else { Encoding::default() };

        let ty = TypeDescriptor { name, types: builder.types, inexact: BTreeSet::new() };
        let codec = Codec::new(&ty)?;
        Ok(Self {
            ty: Arc::new(ty),
            message,
            codec,
            encoding,
            omitted_fields: builder.omitted_fields,
        })
    }

    /// Returns a note for each field that the type cannot represent.
    pub fn notes(&self) -> Vec<String> {
        let notes = self.omitted_fields.iter().map(|field| {
            format!("its field `{field}` is left out: it is recursive, or nested too deeply")
        });
        notes.collect()
    }

    pub fn payload(&self, data: Bytes) -> Result<Bytes, MessageError> {
        let message = DynamicMessage::decode(self.message.clone(), data).map_err(|_| {
            MessageError::NotProtobuf { type_name: self.message.full_name().to_owned() }
        })?;
        let payload = self.codec.encode(&self.convert_message(&message), self.encoding)?;
        Ok(payload.into())
    }

    fn convert_message(&self, message: &DynamicMessage) -> Value {
        let descriptor = message.descriptor();
        let fields =
            descriptor.fields().filter(|field| !self.omitted_fields.contains(field.full_name()));
        let members = fields.map(|field| {
            let is_absent = is_optional(&field) && !message.has_field(&field);
            let value =
                if is_absent { Value::Null } else { self.convert(&message.get_field(&field)) };
            (field.name().to_owned(), value)
        });
        Value::Struct(members.collect())
    }

    fn convert(&self, value: &Proto) -> Value {
        match value {
            Proto::Bool(flag) => Value::Bool(*flag),
            Proto::I32(number) => Value::I32(*number),
            Proto::I64(number) => Value::I64(*number),
            Proto::U32(number) => Value::U32(*number),
            Proto::U64(number) => Value::U64(*number),
            Proto::F32(number) => Value::F32(*number),
            Proto::F64(number) => Value::F64(*number),
            Proto::String(text) => Value::String(text.clone()),
            Proto::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
            Proto::EnumNumber(number) => Value::Enum { value: *number, name: String::new() },
            Proto::Message(message) => self.convert_message(message),
            Proto::List(items) => {
                Value::Sequence(items.iter().map(|item| self.convert(item)).collect())
            }
            Proto::Map(entries) => {
                // The entries are sorted, so that a message gives the same payload each time.
                let sorted: BTreeMap<_, _> =
                    entries.iter().map(|(key, value)| (sort_key(key), (key, value))).collect();
                let pairs = sorted.into_values().map(|(key, value)| {
                    Value::Struct(vec![
                        ("key".to_owned(), self.convert(&Proto::from(key.clone()))),
                        ("value".to_owned(), self.convert(value)),
                    ])
                });
                Value::Sequence(pairs.collect())
            }
        }
    }
}

/// All keys of a map have one type, so only one half of the pair varies.
fn sort_key(key: &MapKey) -> (i128, &str) {
    match key {
        MapKey::Bool(flag) => (i128::from(*flag), ""),
        MapKey::I32(number) => (i128::from(*number), ""),
        MapKey::I64(number) => (i128::from(*number), ""),
        MapKey::U32(number) => (i128::from(*number), ""),
        MapKey::U64(number) => (i128::from(*number), ""),
        MapKey::String(text) => (0, text),
    }
}

/// Whether a field has explicit presence. A nested message may always be absent: it then has the
/// defaults of its fields, as in generated Protobuf code.
fn is_optional(field: &FieldDescriptor) -> bool {
    field.containing_oneof().is_some()
}

#[derive(Default)]
struct TypeBuilder {
    types: BTreeMap<String, Definition>,
    /// The messages that are being defined, from the root inwards.
    enclosing: Vec<String>,
    /// Fields of recursive messages, or of those nested too deeply.
    omitted_fields: BTreeSet<String>,
}

impl TypeBuilder {
    /// Adds the struct for a message and all types that it uses. Returns its name.
    fn define_message(&mut self, message: &MessageDescriptor) -> String {
        let name = idl_name(message.full_name());
        if self.types.contains_key(&name) {
            return name;
        }

        self.enclosing.push(name.clone());
        let mut members = Vec::new();
        for field in message.fields() {
            let Some(ty) = self.field_type(&field) else {
                self.omitted_fields.insert(field.full_name().to_owned());
                continue;
            };
            let mut member = Member::new(members.len(), field.name(), ty);
            member.optional = is_optional(&field);
            members.push(member);
        }
        if members.is_empty() {
            members.push(Member::new(0, PLACEHOLDER_MEMBER, TypeRef::Primitive(Primitive::U8)));
        }
        self.enclosing.pop();

        self.types.insert(name.clone(), Definition::structure(members));
        name
    }

    /// Returns `None` for a field that has to be omitted.
    fn field_type(&mut self, field: &FieldDescriptor) -> Option<TypeRef> {
        let ty = match field.kind() {
            Kind::Double => TypeRef::Primitive(Primitive::F64),
            Kind::Float => TypeRef::Primitive(Primitive::F32),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => TypeRef::Primitive(Primitive::I32),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => TypeRef::Primitive(Primitive::I64),
            Kind::Uint32 | Kind::Fixed32 => TypeRef::Primitive(Primitive::U32),
            Kind::Uint64 | Kind::Fixed64 => TypeRef::Primitive(Primitive::U64),
            Kind::Bool => TypeRef::Primitive(Primitive::Bool),
            Kind::String => TypeRef::String { bound: None },
            Kind::Bytes => sequence_of(TypeRef::Primitive(Primitive::U8)),
            Kind::Enum(kind) => TypeRef::Named(self.define_enum(&kind)),
            Kind::Message(message) => {
                let is_recursive = self.enclosing.contains(&idl_name(message.full_name()));
                if is_recursive || self.enclosing.len() >= MAX_NESTING {
                    return None;
                }
                TypeRef::Named(self.define_message(&message))
            }
        };
        let repeated = field.cardinality() == Cardinality::Repeated;
        Some(if repeated { sequence_of(ty) } else { ty })
    }

    fn define_enum(&mut self, kind: &EnumDescriptor) -> String {
        let name = idl_name(kind.full_name());
        let mut numbers = BTreeSet::new();
        let mut literals = Vec::new();
        for value in kind.values() {
            // Several names may have one number, and the first is kept.
            if numbers.insert(value.number()) {
                literals.push((value.name().to_owned(), value.number()));
            }
        }
        let default = Some(kind.default_value().name().to_owned());
        self.types.insert(name.clone(), Definition::Enum { bit_bound: 32, literals, default });
        name
    }
}
