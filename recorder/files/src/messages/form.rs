//! What a recording makes of the messages of a channel: payloads, and the type that describes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{
    CdrErrorKind, Codec, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor,
    TypeHandle, TypeRef, TypeRegistry,
};

use super::intake::About;
use super::protobuf::Translator;
use super::{ZSTD, json, schema};

/// The largest message that a recording takes.
const MAX: usize = 256 << 20;

/// Bytes that a writer may add to a message.
const PADDING: usize = 8;

const UNREAD: &str = "its schema does not fit its messages";

/// How messages become payloads.
pub enum Form {
    /// They are.
    Cdr,
    /// They come as the one member of a struct.
    Bytes,
    Protobuf(Box<Translator>),
    Json(Box<json::Reader>),
}

/// What is known of a channel's messages.
pub struct Found {
    pub form: Form,
    /// What the recording calls their type.
    pub type_name: String,
    pub ty: Option<TypeHandle>,
    /// Why their fields are not known, if so.
    pub opaque: Option<String>,
    /// Fields that the type cannot have.
    pub lacks: Vec<String>,
}

impl Form {
    /// Finds it by what the file says, else in `types` if the `first` message is one of that type.
    pub fn find(
        about: &About<'_>,
        type_name: String,
        types: &TypeRegistry,
        first: &Bytes,
    ) -> Found {
        if about.encoding.eq_ignore_ascii_case("cdr") {
            let found = match about.schema.filter(|schema| !schema.data.is_empty()) {
                Some(schema) => schema::find(schema, &type_name).and_then(|ty| believed(ty, first)),
                None => Err("the file does not define its type".to_owned()),
            };
            let mut lacks = Vec::new();
            let found = found.or_else(|why| {
                let ty = known(types, &type_name, first);
                if ty.is_some() && why.starts_with(UNREAD) {
                    lacks.push(format!("{why}; the known type of that name is used"));
                }
                ty.ok_or(why)
            });
            let (ty, opaque) = match found {
                Ok(ty) => (Some(ty), None),
                Err(why) => (None, Some(why)),
            };
            return Found { form: Self::Cdr, type_name, ty, opaque, lacks };
        }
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
            Ok(Some((ty, form, lacks))) => {
                return Found {
                    form,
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
            "" => format!("its file does not say how its messages are written{why}"),
            encoding => format!("its messages are `{encoding}`{why}"),
        };
        let opaque = Some(format!("{opaque}: `data` has their bytes"));
        let ty = bytes_type(if type_name.is_empty() { about.encoding } else { &type_name });
        let type_name = ty.name.clone();
        Found { form: Self::Bytes, type_name, ty: Some(ty), opaque, lacks: Vec::new() }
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

/// A message as its writer wrote it. ROS 2 compresses single messages, which no payload looks like: those begin with 0.
fn plain(data: Bytes) -> Result<Bytes, String> {
    if !data.starts_with(&ZSTD) {
        return Ok(data);
    }
    let plain = zstd::bulk::Decompressor::upper_bound(&data).filter(|size| *size <= MAX);
    let plain = plain.ok_or_else(|| "it has more than 256 MiB".to_owned())?;
    let plain = zstd::bulk::decompress(&data, plain);
    plain.map(Into::into).map_err(|error| format!("it cannot be decompressed: {error}"))
}

/// A type that we know by its name, if a message fits it: there may be others of that name.
fn known(types: &TypeRegistry, type_name: &str, first: &Bytes) -> Option<TypeHandle> {
    let ty = types.get(type_name)?;
    Codec::new(&ty).ok()?.decode(&plain(first.clone()).ok()?).ok()?;
    believed(ty, first).ok()
}

/// A definition that leaves most of a message unread is of another type. A mutable one may skip members.
fn believed(ty: TypeHandle, first: &Bytes) -> Result<TypeHandle, String> {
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
        Some((read, all)) if all > 2 * read + PADDING && ty.types.values().all(is_positional) => {
            Err(format!("{UNREAD}: it explains {read} of {all} bytes"))
        }
        _ => Ok(ty),
    }
}

/// A struct that has bytes alone.
fn bytes_type(name: &str) -> TypeHandle {
    let element = Box::new(TypeRef::Primitive(Primitive::U8));
    let data = Member::new(0, "data", TypeRef::Sequence { element, bound: None });
    let name = scoped(if name.is_empty() { "bytes" } else { name });
    let types = BTreeMap::from([(name.clone(), Definition::structure(vec![data]))]);
    Arc::new(TypeDescriptor { name, types, inexact: BTreeSet::new() })
}

/// A name that types can have: `foxglove.Grid` is `foxglove::Grid`.
pub fn scoped(name: &str) -> String {
    let plain = |char: char| if char.is_ascii_alphanumeric() { char } else { '_' };
    let parts = name.split(['.', '/', ':']).filter(|part| !part.is_empty());
    let parts = parts.map(|part| part.chars().map(plain).collect::<String>());
    parts.collect::<Vec<_>>().join("::")
}
