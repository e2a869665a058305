//! Types as DDS announces them (DDS-XTypes 1.3, 7.3 and 7.6.3.2).
//!
//! A *TypeObject* is the serialised description of one named type, for programs that do not know
//! it. Its hash tells whether two programs mean the same type. Each type has a minimal and a
//! complete TypeObject (see [`Relation`]), and these refer to other named types by their hashes.
//!
//! ```
//! use tidewire_idl::{TypeRegistry, xtypes::{Relation, TypeObjects}};
//!
//! let mut types = TypeRegistry::new();
//! types.add_str("p.idl", "struct P { @key long id; double x; };")?;
//! let objects = TypeObjects::of(&*types.get("P").expect("just defined"))?;
//! let hash = objects.hash(Relation::Complete).to_string();
//! assert_eq!(hash, "fe56f008dd35b7eeb7803530cf3f");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod identifier;
mod object;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use md5::{Digest, Md5};

use crate::descriptor::{Definition, TypeDescriptor, TypeRef};
use crate::fixed::FixedType;
use identifier::write_hash;
use wire::ObjectWriter;

/// The longest name of a type or member in a TypeObject, in bytes.
const MAX_NAME_BYTES: usize = 255;
/// Building recurses for each nested type. The limit also stops a type that contains itself.
const MAX_DEPTH: usize = 64;

// The member ids of the two halves of a TypeInformation.
const MINIMAL_ID: u32 = 0x1001;
const COMPLETE_ID: u32 = 0x1002;

/// The equivalence relation under which two types are compared (7.3.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Compares only what decides whether one type can be read as the other.
    Minimal,
    /// Compares names and units too.
    Complete,
}

impl Relation {
    /// The byte that stands for the relation: `EK_MINIMAL` or `EK_COMPLETE`.
    fn kind(self) -> u8 {
        match self {
            Self::Minimal => 0xf1,
            Self::Complete => 0xf2,
        }
    }
}

/// The hash that stands for a type: 14 bytes of the MD5 of its TypeObject (7.3.4.2). Shown in hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeHash(pub [u8; 14]);

impl fmt::Display for TypeHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Why a type cannot be announced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TypeObjectError {
    /// A type it refers to is missing.
    #[error("`{0}` is not described; load the IDL that defines it")]
    Unknown(String),
    /// The type's hash would differ from other vendors' for the same IDL.
    #[error(
        "`{0}` has typedefs, @nested, @autoid(HASH) or others of which the description keeps nothing; types \
         that contain it are matched by name"
    )]
    Inexact(String),
    /// TypeObjects limit names to 255 bytes.
    #[error(
        "the name `{0}` is longer than {MAX_NAME_BYTES} bytes; DDS does not announce such types"
    )]
    Name(String),
    /// TypeObjects limit labels to 32 bits.
    #[error("the case label {0} does not fit 32 bits; DDS does not announce such unions")]
    Label(i64),
    /// DDS-XTypes has no TypeObject for `fixed`.
    #[error("DDS cannot describe `{0}`; types that contain it are matched by name")]
    Fixed(FixedType),
    /// It contains itself, or nearly so.
    #[error("its parts nest more than {MAX_DEPTH} deep; flatten them")]
    Deep,
}

struct HashedObject {
    hash: TypeHash,
    bytes: Vec<u8>,
}

impl HashedObject {
    fn new(bytes: Vec<u8>) -> Self {
        let digest = Md5::digest(&bytes);
        Self { hash: TypeHash(std::array::from_fn(|i| digest[i])), bytes }
    }
}

/// A named type's TypeObjects.
struct ObjectPair {
    minimal: HashedObject,
    complete: HashedObject,
}

impl ObjectPair {
    fn under(&self, relation: Relation) -> &HashedObject {
        match relation {
            Relation::Minimal => &self.minimal,
            Relation::Complete => &self.complete,
        }
    }
}

type ObjectsByName = BTreeMap<String, ObjectPair>;

/// Whether a sequence or array of named types is among its members.
fn has_collection_of_named(definition: &Definition) -> bool {
    match definition {
        Definition::Struct { members, .. } => {
            members.iter().any(|member| is_collection_of_named(&member.ty))
        }
        Definition::Union { cases, .. } => {
            cases.iter().any(|case| is_collection_of_named(&case.member.ty))
        }
        _ => false,
    }
}

fn is_collection_of_named(ty: &TypeRef) -> bool {
    matches!(ty, TypeRef::Sequence { .. } | TypeRef::Array { .. }) && ty.named().is_some()
}

fn write_hash_and_size(
    out: &mut ObjectWriter,
    relation: Relation,
    (hash, bytes): (TypeHash, &[u8]),
) {
    out.delimited(|out| {
        write_hash(out, relation, hash);
        out.u32(bytes.len() as u32);
    });
}

/// A type's TypeObjects, and those of all types it refers to.
pub struct TypeObjects {
    /// The type itself first, each before those it refers to.
    order: Vec<String>,
    known: ObjectsByName,
}

impl TypeObjects {
    /// Makes the TypeObjects that Cyclone DDS makes of the same IDL.
    ///
    /// A type is *inexact* if its IDL has something that a descriptor does not keep: typedefs,
    /// `@autoid(HASH)`, `@hashid`, `@min` or `@max`. Its hash then differs from other vendors'. The
    /// topic type itself may be inexact, because others go on to compare it member by member. The
    /// types within it are compared by hash alone, so an inexact one is refused.
    ///
    /// # Errors
    /// A type that DDS cannot announce.
    pub fn of(ty: &TypeDescriptor) -> Result<Self, TypeObjectError> {
        if let Some(fixed) = ty.types.keys().find_map(|name| FixedType::named(name)) {
            return Err(TypeObjectError::Fixed(fixed));
        }
        if let Some(part) = ty.inexact.iter().find(|name| **name != ty.name) {
            return Err(TypeObjectError::Inexact(part.clone()));
        }
        // A typedef may be what a collection is made of, and that is compared by its hash.
        if ty.inexact.contains(&ty.name) && has_collection_of_named(ty.root()) {
            return Err(TypeObjectError::Inexact(ty.name.clone()));
        }

        let mut objects = Self { order: Vec::new(), known: ObjectsByName::new() };
        objects.add(&ty.name, ty, 0)?;
        Ok(objects)
    }

    /// The hash that stands for the type itself.
    pub fn hash(&self, relation: Relation) -> TypeHash {
        self.known[&self.order[0]].under(relation).hash
    }

    /// The TypeObjects under one relation with their hashes, the type itself first.
    pub fn objects(&self, relation: Relation) -> impl ExactSizeIterator<Item = (TypeHash, &[u8])> {
        self.order.iter().map(move |name| {
            let object = self.known[name].under(relation);
            (object.hash, object.bytes.as_slice())
        })
    }

    /// The TypeInformation that endpoints announce (7.6.3.2.1), without encapsulation header:
    /// XCDR2, little endian.
    pub fn information(&self) -> Vec<u8> {
        ObjectWriter::bytes(|out| {
            out.delimited(|out| {
                out.parameter(MINIMAL_ID, |out| self.write_dependencies(out, Relation::Minimal));
                out.parameter(COMPLETE_ID, |out| self.write_dependencies(out, Relation::Complete));
            });
        })
    }

    /// Writes hash and size of the type's own TypeObject, and then of those that it depends on.
    fn write_dependencies(&self, out: &mut ObjectWriter, relation: Relation) {
        let mut objects = self.objects(relation);
        let root = objects.next().expect("the type itself is known");

        // Different types may have the same minimal TypeObject, which is listed once.
        let mut listed = BTreeSet::new();
        let mut dependencies: Vec<_> = objects.collect();
        dependencies.retain(|(hash, _)| listed.insert(*hash));

        out.delimited(|out| {
            write_hash_and_size(out, relation, root);
            out.i32(dependencies.len() as i32);
            out.sequence(dependencies.into_iter(), |out, object| {
                write_hash_and_size(out, relation, object)
            });
        });
    }

    /// All TypeObjects by their hashes, as Cyclone DDS takes them (its `TypeMapping`): XCDR2,
    /// little endian.
    pub fn mapping(&self) -> Vec<u8> {
        ObjectWriter::bytes(|out| {
            for relation in [Relation::Minimal, Relation::Complete] {
                out.sequence(self.objects(relation), |out, (hash, bytes)| {
                    write_hash(out, relation, hash);

                    // A TypeObject begins with its length. Writing that as a number aligns it.
                    let (length, body) = bytes.split_at(4);
                    out.u32(u32::from_le_bytes(length.try_into().expect("four bytes")));
                    out.raw(body);
                });
            }

            // The third list maps each complete hash to the minimal one.
            out.sequence(self.order.iter().map(|name| &self.known[name]), |out, pair| {
                write_hash(out, Relation::Complete, pair.complete.hash);
                write_hash(out, Relation::Minimal, pair.minimal.hash);
            });
        })
    }

    fn add(
        &mut self,
        name: &str,
        ty: &TypeDescriptor,
        depth: usize,
    ) -> Result<(), TypeObjectError> {
        if self.known.contains_key(name) {
            return Ok(());
        }
        self.order.push(name.to_owned());
        if depth > MAX_DEPTH {
            return Err(TypeObjectError::Deep);
        }
        let definition = ty.get(name).ok_or_else(|| TypeObjectError::Unknown(name.to_owned()))?;
        check_limits(name, definition)?;

        // A TypeObject holds the hashes of the types within it, so those are made first.
        for part in crate::parse::referenced_types(definition) {
            self.add(part, ty, depth + 1)?;
        }
        let minimal = object::bytes(name, definition, Relation::Minimal, &self.known);
        let complete = object::bytes(name, definition, Relation::Complete, &self.known);
        let pair = ObjectPair {
            minimal: HashedObject::new(minimal),
            complete: HashedObject::new(complete),
        };
        self.known.insert(name.to_owned(), pair);
        Ok(())
    }
}

/// Checks that the type's names and labels fit a TypeObject.
fn check_limits(name: &str, definition: &Definition) -> Result<(), TypeObjectError> {
    check_name(name)?;
    match definition {
        Definition::Struct { members, .. } => {
            members.iter().try_for_each(|member| check_name(&member.name))
        }
        Definition::Union { cases, .. } => cases.iter().try_for_each(|case| {
            if let Some(label) = case.labels.iter().find(|label| i32::try_from(**label).is_err()) {
                return Err(TypeObjectError::Label(*label));
            }
            check_name(&case.member.name)
        }),
        Definition::Enum { literals, .. } => {
            literals.iter().try_for_each(|(name, _)| check_name(name))
        }
        Definition::Bitmask { flags, .. } => {
            flags.iter().try_for_each(|(name, _)| check_name(name))
        }
    }
}

fn check_name(name: &str) -> Result<(), TypeObjectError> {
    if name.len() > MAX_NAME_BYTES {
        return Err(TypeObjectError::Name(name.to_owned()));
    }
    Ok(())
}
