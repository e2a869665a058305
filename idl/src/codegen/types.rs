//! The generator's view of types: what they are called in Rust, and which properties they have.
//!
//! The methods of [`ModuleGenerator`] that make declarations and trait implementations are in the
//! neighbouring files. All of them return Rust source as text.

use super::input::CodegenInput;
use super::name::{doc, path};
use crate::descriptor::{Definition, Extensibility, Member, Primitive, TypeRef};
use crate::fixed::FixedType;

/// Generates the items of one module. Paths to types are relative to that module, because the
/// generated file may be included anywhere in a crate.
pub(crate) struct ModuleGenerator<'a> {
    pub input: &'a CodegenInput,
    pub module: Vec<&'a str>,
}

/// How the generated code names this crate.
pub(crate) const IDL: &str = "::tidewire_idl";

pub(crate) fn rust_primitive(primitive: Primitive) -> &'static str {
    match primitive {
        Primitive::Bool => "bool",
        Primitive::U8 | Primitive::Octet => "u8",
        Primitive::I8 => "i8",
        Primitive::I16 => "i16",
        Primitive::U16 => "u16",
        Primitive::I32 => "i32",
        Primitive::U32 => "u32",
        Primitive::I64 => "i64",
        Primitive::U64 => "u64",
        Primitive::F32 => "f32",
        Primitive::F64 => "f64",
        Primitive::Char | Primitive::WChar => "char",
    }
}

/// Longest array serde and `Default` know.
const MAX_SERDE_ARRAY_LEN: u32 = 32;

/// Whether an array is too long for serde's own implementation.
pub(super) fn is_big_array(ty: &TypeRef) -> bool {
    match ty {
        TypeRef::Array { element, dims } => {
            dims.iter().any(|dim| *dim > MAX_SERDE_ARRAY_LEN) || is_big_array(element)
        }
        _ => false,
    }
}

/// Wraps a type or a value in one `[…; N]` per dimension, the last dimension innermost.
pub(super) fn nest_in_arrays(element: String, dims: &[u32]) -> String {
    dims.iter().rev().fold(element, |inner, dim| format!("[{inner}; {dim}]"))
}

/// The memory layout of a *plain* type: one whose memory, as `repr(C)`, is its XCDR1 little-endian
/// body. The generated `unsafe impl PlainCdr` relies on this.
pub(crate) struct PlainLayout {
    size: u64,
    alignment: u64,
}

impl<'a> ModuleGenerator<'a> {
    pub fn definition(&self, name: &str) -> Option<&'a Definition> {
        self.input.types.get(name)
    }

    /// A type's doc comment: that of the IDL, or else one that names its origin.
    pub fn type_doc(&self, keyword: &str, full_name: &str) -> String {
        match self.input.docs.get(full_name) {
            Some(text) => doc(text, ""),
            None => doc(&format!("IDL {keyword} `{full_name}`."), ""),
        }
    }

    /// What the IDL says about a member, a literal or a flag of a type.
    pub fn member_doc(&self, full_name: &str, member: &str) -> Option<&str> {
        self.input.docs.get(&format!("{full_name}::{member}")).map(String::as_str)
    }

    /// The Rust path of a named type, from this module.
    pub fn path(&self, name: &str) -> String {
        match FixedType::named(name) {
            Some(fixed) => format!("{IDL}::Fixed<{}, {}>", fixed.digits(), fixed.scale()),
            None => path(&self.module, name),
        }
    }

    /// The Rust type.
    pub fn rust_type(&self, ty: &TypeRef) -> String {
        match ty {
            TypeRef::Primitive(primitive) => rust_primitive(*primitive).to_owned(),
            TypeRef::String { .. } | TypeRef::WString { .. } => "::std::string::String".to_owned(),
            TypeRef::Named(name) => self.path(name),
            TypeRef::Sequence { element, .. } => {
                format!("::std::vec::Vec<{}>", self.rust_type(element))
            }
            TypeRef::Array { element, dims } => nest_in_arrays(self.rust_type(element), dims),
        }
    }

    /// Whether the Rust type is `Copy`.
    pub fn is_copy(&self, ty: &TypeRef) -> bool {
        match ty {
            TypeRef::Primitive(_) => true,
            TypeRef::String { .. } | TypeRef::WString { .. } | TypeRef::Sequence { .. } => false,
            TypeRef::Array { element, .. } => self.is_copy(element),
            TypeRef::Named(name) => match self.definition(name) {
                Some(Definition::Struct { .. }) => {
                    self.all_members(name).iter().all(|member| self.is_copy(&member.ty))
                }
                Some(Definition::Union { discriminator, cases, .. }) => {
                    self.is_copy(discriminator)
                        && cases.iter().all(|case| self.is_copy(&case.member.ty))
                }
                _ => true,
            },
        }
    }

    /// Members of a struct, those of its bases first.
    pub fn all_members(&self, name: &str) -> Vec<&'a Member> {
        let mut chain = Vec::new();
        let mut next = Some(name);
        while let Some(name) = next {
            let Some(Definition::Struct { base, members, .. }) = self.definition(name) else {
                break;
            };
            chain.push(members);
            next = base.as_deref();
        }
        chain.into_iter().rev().flatten().collect()
    }

    /// `None` unless the type is plain: numbers only, in arrays and final structs.
    pub fn plain_layout(&self, ty: &TypeRef) -> Option<PlainLayout> {
        match ty {
            // Booleans and characters have invalid bit patterns.
            TypeRef::Primitive(primitive) if primitive.is_number() => {
                let size = primitive.size() as u64;
                Some(PlainLayout { size, alignment: size })
            }
            TypeRef::Array { element, dims } => {
                let element = self.plain_layout(element)?;
                let count = dims.iter().map(|dim| u64::from(*dim)).try_fold(1, u64::checked_mul)?;
                Some(PlainLayout { size: element.size.checked_mul(count)?, ..element })
            }
            // A `fixed` is described as a struct of octets, but is an `i128` in memory.
            TypeRef::Named(name) if FixedType::named(name).is_some() => None,
            TypeRef::Named(name) => match self.definition(name)? {
                Definition::Struct { extensibility: Extensibility::Final, .. } => {
                    self.plain_struct_layout(name)
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// A plain struct has no padding, neither between its members nor after the last.
    fn plain_struct_layout(&self, name: &str) -> Option<PlainLayout> {
        let mut size = 0u64;
        let mut alignment = 1;
        for member in self.all_members(name) {
            let layout = self.plain_layout(&member.ty)?;
            if member.optional || !size.is_multiple_of(layout.alignment) {
                return None;
            }
            size = size.checked_add(layout.size)?;
            alignment = alignment.max(layout.alignment);
        }
        (size > 0 && size.is_multiple_of(alignment)).then_some(PlainLayout { size, alignment })
    }
}
