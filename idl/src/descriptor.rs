//! Run-time descriptions of types: what the parser makes, the codec walks and a recording carries.
//!
//! ```
//! use tidewire_idl::{Definition, TypeDescriptor, TypeRegistry};
//!
//! let mut types = TypeRegistry::new();
//! types.add_str("p.idl", "struct P { @key long id; double x; };")?;
//! let p = types.get("P").expect("just defined");
//! let Definition::Struct { members, .. } = p.root() else { panic!("it is a struct") };
//! assert!(members[0].key && members[1].name == "x");
//!
//! // A recording keeps it as JSON beside the samples.
//! let json = serde_json::to_string(&*p)?;
//! assert_eq!(serde_json::from_str::<TypeDescriptor>(&json)?, *p);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// How a type may evolve (DDS-XTypes 1.3, 7.2.2.4.4.4). Decides the encapsulation under XCDR2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Extensibility {
    /// The members never change.
    Final,
    /// Members may be added or removed at the end.
    Appendable,
    /// Members may be added, removed or reordered: each is sent with its id.
    Mutable,
}

/// IDL primitive types (OMG IDL 4.2, 7.4.1.4.4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Primitive {
    Bool,
    /// `octet`, which DDS-XTypes distinguishes from `uint8` though both are the same on the wire.
    Octet,
    /// `uint8`.
    U8,
    I8,
    I16,
    U16,
    I32,
    U32,
    I64,
    U64,
    F32,
    F64,
    /// `char`: one byte, ISO 8859-1.
    Char,
    /// `wchar`: one UTF-16 unit.
    WChar,
}

impl Primitive {
    /// Whether it is an integer or a float. Reader and writer have methods for slices of these.
    pub(crate) fn is_number(self) -> bool {
        !matches!(self, Self::Bool | Self::Char | Self::WChar)
    }

    /// What IDL calls it (OMG IDL 4.2, 7.4.1.4.4.2 and 7.4.13.4).
    pub const fn idl(self) -> &'static str {
        match self {
            Self::Bool => "boolean",
            Self::Octet => "octet",
            Self::Char => "char",
            Self::WChar => "wchar",
            Self::I8 => "int8",
            Self::U8 => "uint8",
            Self::I16 => "int16",
            Self::U16 => "uint16",
            Self::I32 => "int32",
            Self::U32 => "uint32",
            Self::I64 => "int64",
            Self::U64 => "uint64",
            Self::F32 => "float",
            Self::F64 => "double",
        }
    }

    /// Bytes on the wire and in memory.
    pub const fn size(self) -> usize {
        match self {
            Self::Bool | Self::Octet | Self::U8 | Self::I8 | Self::Char => 1,
            Self::I16 | Self::U16 | Self::WChar => 2,
            Self::I32 | Self::U32 | Self::F32 => 4,
            Self::I64 | Self::U64 | Self::F64 => 8,
        }
    }
}

/// A use of a type in a member, an element or a discriminator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypeRef {
    Primitive(Primitive),
    /// `string` (`bound` in bytes without the terminating NUL).
    String {
        bound: Option<u32>,
    },
    /// `wstring` (`bound` in UTF-16 units).
    WString {
        bound: Option<u32>,
    },
    Sequence {
        element: Box<TypeRef>,
        bound: Option<u32>,
    },
    /// `T name[d0][d1]`, row-major.
    Array {
        element: Box<TypeRef>,
        dims: Vec<u32>,
    },
    /// A struct, union, enum, bitmask by scoped name (`a::b::C`), or a
    /// [`fixed`](crate::FixedType::named). Typedefs are resolved by the parser.
    Named(String),
}

impl TypeRef {
    /// The type that a member has or holds, if it has a name.
    pub fn named(&self) -> Option<&str> {
        match self {
            Self::Named(name) => Some(name),
            Self::Sequence { element, .. } | Self::Array { element, .. } => element.named(),
            _ => None,
        }
    }
}

/// A struct's member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    /// Member id (`@id`, else sequential): what XCDR parameter lists carry.
    pub id: u32,
    pub ty: TypeRef,
    /// Whether the member is part of the key, which tells the instances of a topic apart.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub key: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
    /// A reader that does not know the member must refuse the sample.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub must_understand: bool,
    /// `@default(...)` as JSON; a missing member of an evolved type takes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<serde_json::Value>,
    /// `@unit("m/s^2")`, for people and axes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
}

impl Member {
    /// A member without annotations.
    pub fn new(id: usize, name: &str, ty: TypeRef) -> Self {
        Self {
            name: name.to_owned(),
            id: id as u32,
            ty,
            key: false,
            optional: false,
            must_understand: false,
            default: None,
            unit: None,
        }
    }
}

/// One branch of a union.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// The discriminators that choose the branch, as numbers whatever their type.
    pub labels: Vec<i64>,
    /// Whether the branch also takes all discriminators that no label names.
    pub is_default: bool,
    pub member: Member,
}

/// What a named type is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Definition {
    /// `members` are the struct's own. On the wire they follow those of `base`.
    Struct { extensibility: Extensibility, base: Option<String>, members: Vec<Member> },
    Union {
        extensibility: Extensibility,
        discriminator: TypeRef,
        discriminator_is_key: bool,
        cases: Vec<Case>,
    },
    /// `bit_bound` is 32 unless `@bit_bound` says otherwise (8, 16 or 32 bits on the wire).
    Enum { bit_bound: u16, literals: Vec<(String, i32)>, default: Option<String> },
    /// `flags` are (name, bit position).
    Bitmask { bit_bound: u16, flags: Vec<(String, u16)> },
}

impl Definition {
    /// A final struct without a base, as ROS 2 has them.
    pub fn structure(members: Vec<Member>) -> Self {
        Self::Struct { extensibility: Extensibility::Final, base: None, members }
    }
}

/// A topic type with everything it refers to: enough to decode its samples years later.
///
/// It is plain data (serde), so a recording keeps it as JSON next to the samples.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Stored")]
pub struct TypeDescriptor {
    /// Scoped name with `::`, as DDS type names are written.
    pub name: String,
    /// `name` and every type reachable from it, by scoped name.
    pub types: BTreeMap<String, Definition>,
    /// The types whose IDL says more than is kept here: typedefs, `@nested`, `@autoid(HASH)`. Other
    /// vendors announce them with another type hash; their samples are the same.
    pub inexact: BTreeSet<String>,
}

/// The stored form. Old ones lack `inexact`: then every type may be inexact.
#[derive(Deserialize)]
struct Stored {
    name: String,
    types: StoredDefinitions,
    inexact: Option<BTreeSet<String>>,
}

/// Definitions are read by way of a JSON value, so that their large deserializer is compiled only
/// here, and not again in each crate that reads a descriptor.
#[derive(Deserialize)]
#[serde(try_from = "serde_json::Value")]
struct StoredDefinitions(BTreeMap<String, Definition>);

impl TryFrom<serde_json::Value> for StoredDefinitions {
    type Error = serde_json::Error;

    fn try_from(json: serde_json::Value) -> Result<Self, Self::Error> {
        serde_json::from_value(json).map(Self)
    }
}

impl From<Stored> for TypeDescriptor {
    fn from(Stored { name, types: StoredDefinitions(types), inexact }: Stored) -> Self {
        let inexact = inexact.unwrap_or_else(|| types.keys().cloned().collect());
        Self { name, types, inexact }
    }
}

impl TypeDescriptor {
    /// Whether both describe the same samples; what is inexact says nothing about them.
    pub fn is_same(&self, other: &Self) -> bool {
        self.name == other.name && self.types == other.types
    }

    /// The same type for a writer that must not announce it over DDS, and so matches readers by the
    /// type's name.
    #[doc(hidden)]
    #[must_use]
    pub fn unannounced(&self) -> Self {
        let mut ty = self.clone();
        // A type with an inexact part is never announced. No real part has this name, so the type's
        // definitions stay as they are.
        ty.inexact.insert("*".to_owned());
        ty
    }

    /// The description as one line of JSON, in which it is sent to other processes.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("names and numbers always serialise")
    }

    /// Reads what [`to_json`](Self::to_json) wrote; `None` unless samples can be decoded with it.
    pub fn from_json(json: &[u8]) -> Option<Self> {
        let ty: Self = serde_json::from_slice(json).ok()?;
        crate::cdr::Codec::new(&ty).is_ok().then_some(ty)
    }

    /// The definition of the topic type itself.
    pub fn root(&self) -> &Definition {
        &self.types[&self.name]
    }

    /// Looks up a type this descriptor refers to.
    pub fn get(&self, name: &str) -> Option<&Definition> {
        self.types.get(name)
    }
}

/// Shared handle: descriptors are immutable once made.
pub type TypeHandle = Arc<TypeDescriptor>;
