//! Serialises the TypeObject of one named type (DDS-XTypes 1.3, 7.3.4.3 and annex B).
//!
//! The type's hash is made of these bytes, so they must equal those of Cyclone DDS. A *complete*
//! TypeObject has names and units. A *minimal* one has no type name, and only hashes of member
//! names. Each begins with its kind (`TK_*`) and flags, then has a header, and ends with its
//! members.

use md5::{Digest, Md5};

use super::identifier::{self, DISCARD, TK_NONE};
use super::wire::ObjectWriter;
use super::{ObjectsByName, Relation};
use crate::descriptor::{Case, Definition, Extensibility, Member, TypeRef};

const IS_OPTIONAL: u16 = 1 << 3;
const IS_MUST_UNDERSTAND: u16 = 1 << 4;
const IS_KEY: u16 = 1 << 5;
const IS_DEFAULT: u16 = 1 << 6;

const TK_ENUM: u8 = 0x40;
const TK_BITMASK: u8 = 0x41;
const TK_STRUCTURE: u8 = 0x51;
const TK_UNION: u8 = 0x52;

/// Cyclone DDS also sets this for enumerations and bitmasks, to which the standard gives no flags.
const IS_FINAL: u16 = 1;
const IS_APPENDABLE: u16 = 2;
const IS_MUTABLE: u16 = 4;

// One of these precedes each optional part of a TypeObject.
const ABSENT: u8 = 0;
const PRESENT: u8 = 1;

/// A minimal TypeObject has this much of the MD5 of a member's name.
const NAME_HASH_BYTES: usize = 4;

fn type_flags(extensibility: Extensibility) -> u16 {
    match extensibility {
        Extensibility::Final => IS_FINAL,
        Extensibility::Appendable => IS_APPENDABLE,
        Extensibility::Mutable => IS_MUTABLE,
    }
}

fn flag_if(condition: bool, flag: u16) -> u16 {
    if condition { flag } else { 0 }
}

/// Keys are not marked as to be understood, though 7.2.2.4.4.4.8 says so: Cyclone DDS does not
/// either, because others cannot deal with it.
fn member_flags(member: &Member) -> u16 {
    DISCARD
        | flag_if(member.optional, IS_OPTIONAL)
        | flag_if(member.must_understand, IS_MUST_UNDERSTAND)
        | flag_if(member.key, IS_KEY)
}

/// The TypeObject of the type called `name`, whose parts are all `known`.
pub(super) fn bytes(
    name: &str,
    definition: &Definition,
    relation: Relation,
    known: &ObjectsByName,
) -> Vec<u8> {
    let encoder = TypeObjectEncoder { name, relation, known };
    ObjectWriter::bytes(|out| {
        out.delimited(|out| {
            out.u8(relation.kind());
            encoder.write(out, definition);
        });
    })
}

struct TypeObjectEncoder<'a> {
    name: &'a str,
    relation: Relation,
    known: &'a ObjectsByName,
}

impl TypeObjectEncoder<'_> {
    fn write(&self, out: &mut ObjectWriter, definition: &Definition) {
        match definition {
            Definition::Struct { extensibility, base, members } => {
                out.u8(TK_STRUCTURE);
                out.u16(type_flags(*extensibility));
                out.delimited(|out| {
                    match base {
                        Some(base) => self.identifier(out, &TypeRef::Named(base.clone())),
                        None => out.u8(TK_NONE),
                    }
                    self.type_detail(out);
                });
                out.sequence(members.iter(), |out, member| {
                    out.delimited(|out| self.member(out, member))
                });
            }
            Definition::Union { extensibility, discriminator, discriminator_is_key, cases } => {
                out.u8(TK_UNION);
                out.u16(type_flags(*extensibility));
                out.delimited(|out| self.type_detail(out));
                out.delimited(|out| {
                    out.u16(DISCARD | IS_MUST_UNDERSTAND | flag_if(*discriminator_is_key, IS_KEY));
                    self.identifier(out, discriminator);
                    self.no_annotations(out);
                });
                out.sequence(cases.iter(), |out, case| out.delimited(|out| self.case(out, case)));
            }
            Definition::Enum { bit_bound, literals, default } => {
                self.write_enum(out, *bit_bound, literals, default.as_ref());
            }
            Definition::Bitmask { bit_bound, flags } => {
                self.write_bitmask(out, *bit_bound, flags);
            }
        }
    }

    fn write_enum(
        &self,
        out: &mut ObjectWriter,
        bit_bound: u16,
        literals: &[(String, i32)],
        default: Option<&String>,
    ) {
        out.u8(TK_ENUM);
        out.u16(IS_FINAL);
        self.enumerated_header(out, bit_bound);

        // Without `@default_literal` the first literal is the default.
        let default = default.or(literals.first().map(|(name, _)| name));
        let mut literals: Vec<_> = literals.iter().collect();
        literals.sort_by_key(|(_, value)| *value);
        out.sequence(literals.into_iter(), |out, (name, value)| {
            out.delimited(|out| {
                out.delimited(|out| {
                    out.i32(*value);
                    out.u16(flag_if(default == Some(name), IS_DEFAULT));
                });
                self.member_detail(out, name, None);
            });
        });
    }

    fn write_bitmask(&self, out: &mut ObjectWriter, bit_bound: u16, flags: &[(String, u16)]) {
        out.u8(TK_BITMASK);
        out.delimited(|out| {
            out.u16(IS_FINAL);
            self.enumerated_header(out, bit_bound);
            let mut flags: Vec<_> = flags.iter().collect();
            flags.sort_by_key(|(_, position)| *position);
            out.sequence(flags.into_iter(), |out, (name, position)| {
                out.delimited(|out| {
                    out.u16(*position);

                    // A bit has no member flags.
                    out.u16(0);
                    self.member_detail(out, name, None);
                });
            });
        });
    }

    fn identifier(&self, out: &mut ObjectWriter, ty: &TypeRef) {
        identifier::write(out, ty, self.relation, self.known);
    }

    fn is_complete(&self) -> bool {
        self.relation == Relation::Complete
    }

    /// Marks both the built-in and the custom annotations as absent. Minimal TypeObjects have
    /// neither.
    fn no_annotations(&self, out: &mut ObjectWriter) {
        if self.is_complete() {
            out.u8(ABSENT);
            out.u8(ABSENT);
        }
    }

    fn type_detail(&self, out: &mut ObjectWriter) {
        self.no_annotations(out);
        if self.is_complete() {
            out.string(self.name);
        }
    }

    fn enumerated_header(&self, out: &mut ObjectWriter, bit_bound: u16) {
        out.delimited(|out| {
            out.u16(bit_bound);
            self.type_detail(out);
        });
    }

    fn member_detail(&self, out: &mut ObjectWriter, name: &str, unit: Option<&str>) {
        if !self.is_complete() {
            out.raw(&Md5::digest(name)[..NAME_HASH_BYTES]);
            return;
        }
        out.string(name);
        match unit {
            None => self.no_annotations(out),
            Some(unit) => {
                // The unit is the first of the built-in annotations. No custom ones follow them.
                out.u8(PRESENT);
                out.delimited(|out| {
                    out.u8(PRESENT);
                    out.string(unit);
                    // These are `@min`, `@max` and `@hashid`.
                    out.raw(&[ABSENT; 3]);
                });
                out.u8(ABSENT);
            }
        }
    }

    fn member(&self, out: &mut ObjectWriter, member: &Member) {
        out.u32(member.id);
        out.u16(member_flags(member));
        self.identifier(out, &member.ty);
        self.member_detail(out, &member.name, member.unit.as_deref());
    }

    fn case(&self, out: &mut ObjectWriter, case: &Case) {
        let member = &case.member;
        out.u32(member.id);
        out.u16(DISCARD | flag_if(case.is_default, IS_DEFAULT));
        self.identifier(out, &member.ty);
        out.u32(case.labels.len() as u32);
        // `TypeObjects::of` has checked that they fit.
        case.labels.iter().for_each(|label| out.i32(*label as i32));
        self.member_detail(out, &member.name, member.unit.as_deref());
    }
}
