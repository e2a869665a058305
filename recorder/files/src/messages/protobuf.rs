//! Protobuf messages as payloads of an equivalent type.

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

use super::conversion::scoped;
use super::schema::Schema;

const MAX_DEPTH: usize = 24;

/// A member that a struct without any gets, as in ROS 2.
const PLACEHOLDER_MEMBER: &str = "structure_needs_at_least_one_member";

/// Transcodes messages of one type.
pub struct Translator {
    pub ty: TypeHandle,
    message: MessageDescriptor,
    codec: Codec,
    encoding: Encoding,
    left: BTreeSet<String>,
}

impl Translator {
    /// Reads a schema, a `FileDescriptorSet`. Also returns the fields that the type cannot represent.
    pub fn new(schema: Schema<'_>) -> Result<(Self, Vec<String>), String> {
        let pool =
            crate::catch_panic(|| DescriptorPool::decode(schema.data).map_err(|it| it.to_string()));
        let pool = pool.unwrap_or_else(|| Err("it is damaged".to_owned()));
        let pool = pool.map_err(|error| format!("its schema cannot be read: {error}"))?;
        let message = pool.get_message_by_name(schema.name);
        let message =
            message.ok_or_else(|| format!("its schema does not define `{}`", schema.name))?;
        let mut builder = TypeBuilder::default();
        let name = builder.message(&message);
        let is_optional = builder.types.values().any(|it| match it {
            Definition::Struct { members, .. } => members.iter().any(|member| member.optional),
            _ => false,
        });
        let ty = TypeDescriptor { name, types: builder.types, inexact: BTreeSet::new() };
        let codec = Codec::new(&ty).map_err(|error| error.to_string())?;
        // XCDR2 encodes an absent member in one byte, XCDR1 in twelve.
        let encoding = if is_optional { Encoding::XCDR2 } else { Encoding::default() };
        let lacks = builder.left.iter().map(|field| {
            format!("its field `{field}` is left out: it is recursive, or nested too deeply")
        });
        let lacks = lacks.collect();
        Ok((Self { ty: Arc::new(ty), message, codec, encoding, left: builder.left }, lacks))
    }

    pub fn payload(&self, data: Bytes) -> Result<Bytes, String> {
        let message = DynamicMessage::decode(self.message.clone(), data)
            .map_err(|_| format!("it is not a `{}`", self.message.full_name()))?;
        let payload = self.codec.encode(&self.value(&message), self.encoding);
        payload.map(Into::into).map_err(|error| error.to_string())
    }

    fn value(&self, message: &DynamicMessage) -> Value {
        let fields = message.descriptor();
        let fields = fields.fields().filter(|field| !self.left.contains(field.full_name()));
        let members = fields.map(|field| {
            let value = match is_optional(&field) && !message.has_field(&field) {
                true => Value::Null,
                false => self.item(&message.get_field(&field)),
            };
            (field.name().to_owned(), value)
        });
        Value::Struct(members.collect())
    }

    fn item(&self, value: &Proto) -> Value {
        match value {
            Proto::Bool(it) => Value::Bool(*it),
            Proto::I32(it) => Value::I32(*it),
            Proto::I64(it) => Value::I64(*it),
            Proto::U32(it) => Value::U32(*it),
            Proto::U64(it) => Value::U64(*it),
            Proto::F32(it) => Value::F32(*it),
            Proto::F64(it) => Value::F64(*it),
            Proto::String(it) => Value::String(it.clone()),
            Proto::Bytes(it) => Value::Bytes(it.to_vec()),
            Proto::EnumNumber(it) => Value::Enum { value: *it, name: String::new() },
            Proto::Message(it) => self.value(it),
            Proto::List(items) => Value::Sequence(items.iter().map(|it| self.item(it)).collect()),
            Proto::Map(entries) => {
                // In the same order each time.
                let entries: BTreeMap<_, _> =
                    entries.iter().map(|(key, it)| (order(key), (key, it))).collect();
                let entries = entries.into_values().map(|(key, value)| {
                    let key = ("key".to_owned(), self.item(&Proto::from(key.clone())));
                    Value::Struct(vec![key, ("value".to_owned(), self.item(value))])
                });
                Value::Sequence(entries.collect())
            }
        }
    }
}

fn order(key: &MapKey) -> (i128, &str) {
    match key {
        MapKey::Bool(it) => (i128::from(*it), ""),
        MapKey::I32(it) => (i128::from(*it), ""),
        MapKey::I64(it) => (i128::from(*it), ""),
        MapKey::U32(it) => (i128::from(*it), ""),
        MapKey::U64(it) => (i128::from(*it), ""),
        MapKey::String(it) => (0, it),
    }
}

/// Whether a field has explicit presence. A nested message may always be absent: it then has the defaults of its
/// fields, as in generated Protobuf code.
fn is_optional(field: &FieldDescriptor) -> bool {
    field.containing_oneof().is_some()
}

#[derive(Default)]
struct TypeBuilder {
    types: BTreeMap<String, Definition>,
    open: Vec<String>,
    /// Fields of recursive messages, or of those nested too deeply.
    left: BTreeSet<String>,
}

impl TypeBuilder {
    fn message(&mut self, message: &MessageDescriptor) -> String {
        let name = scoped(message.full_name());
        if self.types.contains_key(&name) {
            return name;
        }
        self.open.push(name.clone());
        let mut members = Vec::new();
        for field in message.fields() {
            match self.field(&field) {
                Some(ty) => {
                    let mut own = Member::new(members.len(), field.name(), ty);
                    own.optional = is_optional(&field);
                    members.push(own);
                }
                None => drop(self.left.insert(field.full_name().to_owned())),
            }
        }
        if members.is_empty() {
            members.push(Member::new(0, PLACEHOLDER_MEMBER, TypeRef::Primitive(Primitive::U8)));
        }
        self.open.pop();
        self.types.insert(name.clone(), Definition::structure(members));
        name
    }

    fn field(&mut self, field: &FieldDescriptor) -> Option<TypeRef> {
        let ty = match field.kind() {
            Kind::Double => TypeRef::Primitive(Primitive::F64),
            Kind::Float => TypeRef::Primitive(Primitive::F32),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => TypeRef::Primitive(Primitive::I32),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => TypeRef::Primitive(Primitive::I64),
            Kind::Uint32 | Kind::Fixed32 => TypeRef::Primitive(Primitive::U32),
            Kind::Uint64 | Kind::Fixed64 => TypeRef::Primitive(Primitive::U64),
            Kind::Bool => TypeRef::Primitive(Primitive::Bool),
            Kind::String => TypeRef::String { bound: None },
            Kind::Bytes => {
                let element = Box::new(TypeRef::Primitive(Primitive::U8));
                TypeRef::Sequence { element, bound: None }
            }
            Kind::Enum(kind) => TypeRef::Named(self.enumeration(&kind)),
            Kind::Message(message) => {
                let is_open = self.open.contains(&scoped(message.full_name()));
                if is_open || self.open.len() >= MAX_DEPTH {
                    return None;
                }
                TypeRef::Named(self.message(&message))
            }
        };
        let repeated = field.cardinality() == Cardinality::Repeated;
        Some(if repeated { TypeRef::Sequence { element: Box::new(ty), bound: None } } else { ty })
    }

    fn enumeration(&mut self, kind: &EnumDescriptor) -> String {
        let name = scoped(kind.full_name());
        let mut numbers = BTreeSet::new();
        // Several names may have one number.
        let literals = kind.values().filter(|value| numbers.insert(value.number()));
        let literals = literals.map(|value| (value.name().to_owned(), value.number())).collect();
        let default = Some(kind.default_value().name().to_owned());
        self.types.insert(name.clone(), Definition::Enum { bit_bound: 32, literals, default });
        name
    }
}
