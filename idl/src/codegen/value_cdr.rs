//! Generates the code that writes, reads and validates one value, such as a struct's member.
//!
//! The code expects the writer in `w` and the reader in `r`. A *place* is the Rust expression for
//! the value, such as `self.x` or `(*v)`. Nested loops name their elements `e0`, `e1`, … by
//! `depth`. Collections of numbers are copied as slices, all others element by element.

use super::types::{IDL, ModuleGenerator, rust_primitive};
use crate::cdr::enumerated::{bitmask_bytes, enum_bytes};
use crate::cdr::parameter::length_code;
use crate::descriptor::{Definition, Extensibility, Primitive, TypeRef};

/// Whether code handles a whole value, or only the part that belongs to a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WireForm {
    Sample,
    Key,
}

impl WireForm {
    pub fn write_method(self) -> &'static str {
        match self {
            Self::Sample => "write",
            Self::Key => "write_key",
        }
    }

    pub fn read_method(self) -> &'static str {
        match self {
            Self::Sample => "read",
            Self::Key => "read_key",
        }
    }
}

impl ModuleGenerator<'_> {
    /// Fewest bytes on the wire, as an expression.
    pub fn min_size(&self, ty: &TypeRef) -> String {
        match ty {
            TypeRef::Primitive(primitive) => primitive.size().to_string(),
            TypeRef::Named(name) => match self.definition(name) {
                Some(Definition::Enum { bit_bound, .. }) => enum_bytes(*bit_bound).to_string(),
                Some(Definition::Bitmask { bit_bound, .. }) => {
                    bitmask_bytes(*bit_bound).to_string()
                }
                _ => format!("<{} as {IDL}::CdrType>::MIN_SIZE", self.path(name)),
            },
            TypeRef::Array { element, dims } => {
                let count = dims.iter().map(|dim| u64::from(*dim)).fold(1, u64::saturating_mul);
                format!("{} * {count}", self.min_size(element))
            }
            // An empty string or sequence still has its length.
            _ => "4".to_owned(),
        }
    }

    /// A statement that writes the value at `place` (an expression that can be borrowed).
    pub fn write_value(&self, ty: &TypeRef, place: &str, form: WireForm) -> String {
        self.write_at_depth(ty, place, form, 0)
    }

    fn write_at_depth(&self, ty: &TypeRef, place: &str, form: WireForm, depth: usize) -> String {
        match ty {
            TypeRef::Primitive(primitive) => {
                // `w.u8((*v))` would cause a warning about needless brackets.
                let bare = place.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
                format!("w.{}({});", method(*primitive), bare.unwrap_or(place))
            }
            TypeRef::String { .. } => format!("w.string(&{place});"),
            TypeRef::WString { .. } => format!("w.wstring(&{place});"),
            TypeRef::Named(_) => {
                let method = form.write_method();
                format!("{IDL}::CdrType::{method}(&{place}, w);")
            }
            TypeRef::Sequence { element, .. } => {
                if let TypeRef::Primitive(primitive) = **element
                    && primitive.is_number()
                {
                    return format!("w.seq_{}(&{place});", method(primitive));
                }
                let elements = self.write_loop(element, place, form, depth);
                as_collection(element, format!("w.count({place}.len()); {elements}"))
            }
            TypeRef::Array { element, dims } => {
                let flat = flattened(place, dims);
                if let TypeRef::Primitive(primitive) = **element
                    && primitive.is_number()
                {
                    return format!("w.array_{}(&{flat}[..]);", method(primitive));
                }
                as_collection(element, self.write_loop(element, &flat, form, depth))
            }
        }
    }

    fn write_loop(
        &self,
        element: &TypeRef,
        collection: &str,
        form: WireForm,
        depth: usize,
    ) -> String {
        let write = self.write_at_depth(element, &format!("(*e{depth})"), form, depth + 1);
        format!("for e{depth} in {collection}.iter() {{ {write} }}")
    }

    /// Surrounds `write` with the header that a member of a mutable type has.
    pub fn as_parameter(
        &self,
        id: u32,
        must_understand: bool,
        ty: &TypeRef,
        write: &str,
    ) -> String {
        let code = length_code(ty, &|name| self.definition(name));
        format!(
            "let p = w.begin_parameter({id}, {must_understand}, {code}); \
             {write} w.end_parameter(p);"
        )
    }

    /// An expression of type `Result<T, CdrError>` that reads a value from `r`.
    pub fn read_value(&self, ty: &TypeRef, form: WireForm) -> String {
        match ty {
            TypeRef::Primitive(primitive) => format!("r.{}()", method(*primitive)),
            TypeRef::String { bound } => format!("r.string({})", bound_text(*bound)),
            TypeRef::WString { bound } => format!("r.wstring({})", bound_text(*bound)),
            TypeRef::Named(name) => {
                let method = form.read_method();
                format!("<{} as {IDL}::CdrType>::{method}(r)", self.path(name))
            }
            TypeRef::Sequence { element, bound } => match &**element {
                TypeRef::Primitive(primitive) if primitive.is_number() => {
                    format!("r.seq_{}({})", method(*primitive), bound_text(*bound))
                }
                other => format!(
                    "{{ let delimited = {}; {IDL}::typed::read_seq(r, {}, {}, delimited, |r| \
                     {}) }}",
                    self.delimited(other),
                    bound_text(*bound),
                    // A key may leave out any part of an element, so it has no minimum size.
                    if form == WireForm::Key { "0".to_owned() } else { self.min_size(other) },
                    self.read_value(other, form)
                ),
            },
            TypeRef::Array { element, dims } => match &**element {
                TypeRef::Primitive(primitive) if primitive.is_number() => {
                    let zero = self.type_default(ty);
                    let flat = ".as_flattened_mut()".repeat(dims.len() - 1);
                    format!(
                        "{{ let mut a = {zero}; match r.fill_{}(&mut a{flat}[..]) {{ \
                         Ok(()) => Ok(a), Err(e) => Err(e) }} }}",
                        method(*primitive)
                    )
                }
                other => self.read_array(other, dims, form),
            },
        }
    }

    fn read_array(&self, element: &TypeRef, dims: &[u32], form: WireForm) -> String {
        // The whole array has one delimiter, which the call for the outermost dimension reads.
        let mut expression = self.read_value(element, form);
        for (i, dim) in dims.iter().enumerate().rev() {
            let delimited = if i == 0 { "delimited" } else { "false" };
            expression =
                format!("{IDL}::typed::read_array::<_, {dim}>(r, {delimited}, |r| {expression})");
        }
        format!("{{ let delimited = {}; {expression} }}", self.delimited(element))
    }

    /// Whether a delimiter stands before a collection of these under XCDR2, as an expression.
    fn delimited(&self, element: &TypeRef) -> &'static str {
        match element {
            TypeRef::Primitive(_) => "false",
            TypeRef::Named(name) => match self.definition(name) {
                Some(Definition::Enum { .. } | Definition::Bitmask { .. }) => "r.delimits_enums()",
                _ => "true",
            },
            _ => "true",
        }
    }

    /// Statements that check the bounds in the value at `place`; errors end the function. `None` if
    /// there are none.
    pub fn check_value(&self, ty: &TypeRef, place: &str) -> Option<String> {
        self.check_at_depth(ty, place, 0)
    }

    fn check_at_depth(&self, ty: &TypeRef, place: &str, depth: usize) -> Option<String> {
        if !self.has_bounds(ty) {
            return None;
        }
        Some(match ty {
            TypeRef::Primitive(_) => return None,
            TypeRef::String { bound } => bound_check(format!("{place}.len()"), bound),
            TypeRef::WString { bound } => {
                bound_check(format!("{place}.encode_utf16().count()"), bound)
            }
            TypeRef::Named(_) => format!("{IDL}::CdrType::validate(&{place})?;"),
            TypeRef::Sequence { element, bound } => {
                let length_check = bound_check(format!("{place}.len()"), bound);
                length_check + &self.check_loop(element, place, depth).unwrap_or_default()
            }
            TypeRef::Array { element, dims } => {
                self.check_loop(element, &flattened(place, dims), depth)?
            }
        })
    }

    fn check_loop(&self, element: &TypeRef, collection: &str, depth: usize) -> Option<String> {
        let check = self.check_at_depth(element, &format!("(*e{depth})"), depth + 1)?;
        Some(format!("for e{depth} in {collection}.iter() {{ {check} }}"))
    }

    /// Whether a value may break a bound that its Rust type does not know.
    fn has_bounds(&self, ty: &TypeRef) -> bool {
        match ty {
            TypeRef::Primitive(_) => false,
            TypeRef::String { bound } | TypeRef::WString { bound } => bound.is_some(),
            TypeRef::Sequence { element, bound } => bound.is_some() || self.has_bounds(element),
            TypeRef::Array { element, .. } => self.has_bounds(element),
            TypeRef::Named(name) => match self.definition(name) {
                Some(Definition::Struct { .. }) => {
                    self.all_members(name).iter().any(|member| self.has_bounds(&member.ty))
                }
                Some(Definition::Union { cases, .. }) => {
                    cases.iter().any(|case| self.has_bounds(&case.member.ty))
                }
                _ => false,
            },
        }
    }
}

/// Surrounds the lines that write a struct's or union's members with its framing.
pub(super) fn framed(extensibility: Extensibility, body: &str) -> String {
    match extensibility {
        Extensibility::Final => body.to_owned(),
        Extensibility::Appendable => format!(
            "        let mark = w.begin_delimited();\n\
             {body}        w.end_delimited(mark);\n"
        ),
        Extensibility::Mutable => format!(
            "        let mark = w.begin_parameters();\n\
             {body}        w.end_parameters(mark);\n"
        ),
    }
}

/// Surrounds `write` with a delimiter, which collections of anything but primitives have.
fn as_collection(element: &TypeRef, write: String) -> String {
    match element {
        TypeRef::Primitive(_) => write,
        _ => format!("{{ let mark = w.begin_collection(); {write} w.end_collection(mark); }}"),
    }
}

/// The expression for all elements of an array in one dimension.
fn flattened(place: &str, dims: &[u32]) -> String {
    format!("{place}{}", ".as_flattened()".repeat(dims.len() - 1))
}

/// The method of reader and writer.
fn method(primitive: Primitive) -> &'static str {
    match primitive {
        Primitive::WChar => "wchar",
        other => rust_primitive(other),
    }
}

fn bound_text(bound: Option<u32>) -> String {
    bound.map_or_else(|| "usize::MAX".to_owned(), |bound| bound.to_string())
}

/// The statement that checks the expression `length`, or nothing if there is no bound.
fn bound_check(length: String, bound: &Option<u32>) -> String {
    match bound {
        Some(bound) => format!("{IDL}::typed::check_bound({length}, {bound})?;"),
        None => String::new(),
    }
}
