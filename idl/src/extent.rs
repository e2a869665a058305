//! Estimates how large the samples of a type usually get at most.
//!
//! The estimate is generous with padding and headers. It gives up, with `None`, on strings and
//! sequences that have no small bound, except for strings in keys, which are taken to be names.

use std::collections::HashMap;

use crate::cdr::Dialect;
use crate::descriptor::{Definition, Member, TypeDescriptor, TypeRef};

/// The assumed length of a key's string without a smaller bound: it is a name.
const KEY_STRING_BYTES: usize = 256;

/// Bounded members up to this size count in full. A larger bound is a limit, not a typical size.
const MAX_BOUNDED_BYTES: usize = 4 << 10;

/// The length that precedes a string or sequence.
const LENGTH_BYTES: usize = 4;

/// The allowance for the padding or the parameter header before a value.
const OVERHEAD_BYTES: usize = 8;

impl TypeDescriptor {
    /// The maximum size of a sample, as long as its keys are short. `None` if it depends on strings
    /// or sequences of any length.
    ///
    /// ```
    /// use tidewire_idl::TypeRegistry;
    ///
    /// let mut types = TypeRegistry::new();
    /// types.add_str("p.idl", "struct P { @key string name; double x[1000]; }; struct Q { sequence<P> all; };")?;
    /// let size = |name| types.get(name).and_then(|ty| ty.usual_size());
    /// assert!(size("P").is_some_and(|size| (8_000..9_000).contains(&size)));
    /// assert_eq!(size("Q"), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn usual_size(&self) -> Option<usize> {
        let wide_char_bytes = if Dialect::of(&self.name) == Dialect::Ros2 { 4 } else { 2 };
        SizeEstimator { ty: self, wide_char_bytes, known: HashMap::new() }.named_size(&self.name)
    }
}

/// Memoises the size of each definition.
struct SizeEstimator<'ty> {
    ty: &'ty TypeDescriptor,
    /// Bytes of a wide character.
    wide_char_bytes: usize,
    /// An entry is `None` while it is being computed, so a recursive type gets no size.
    known: HashMap<&'ty str, Option<usize>>,
}

impl<'ty> SizeEstimator<'ty> {
    fn named_size(&mut self, name: &str) -> Option<usize> {
        if let Some(known) = self.known.get(name) {
            return *known;
        }
        let (name, definition) = self.ty.types.get_key_value(name)?;
        self.known.insert(name, None);
        let size = self.definition_size(definition);
        self.known.insert(name, size);
        size
    }

    fn definition_size(&mut self, definition: &'ty Definition) -> Option<usize> {
        match definition {
            Definition::Struct { base, members, .. } => {
                let mut size = match base {
                    Some(base) => self.named_size(base)?,
                    None => 0,
                };
                for member in members {
                    size = size.checked_add(self.member_size(member)?)?;
                }
                Some(size)
            }
            Definition::Union { discriminator, cases, .. } => {
                let mut largest = 0usize;
                for case in cases {
                    largest = largest.max(self.member_size(&case.member)?);
                }
                largest.checked_add(self.value_size(discriminator, false)?)
            }
            Definition::Enum { .. } => Some(size_of::<i32>()),
            Definition::Bitmask { .. } => Some(size_of::<u64>()),
        }
    }

    fn member_size(&mut self, member: &'ty Member) -> Option<usize> {
        self.value_size(&member.ty, member.key)
    }

    /// The size of a value, with its overhead.
    fn value_size(&mut self, ty: &'ty TypeRef, is_key: bool) -> Option<usize> {
        let size = match ty {
            TypeRef::Primitive(primitive) => Some(primitive.size()),
            TypeRef::String { bound } => string_size(*bound, 1, is_key),
            TypeRef::WString { bound } => string_size(*bound, self.wide_char_bytes, is_key),
            TypeRef::Sequence { element, bound } => {
                let elements = self.elements_size(element, (*bound)? as usize)?;
                if elements > MAX_BOUNDED_BYTES {
                    return None;
                }
                Some(LENGTH_BYTES + elements)
            }
            TypeRef::Array { element, dims } => {
                let count =
                    dims.iter().try_fold(1usize, |count, dim| count.checked_mul(*dim as usize))?;
                self.elements_size(element, count)
            }
            TypeRef::Named(name) => self.named_size(name),
        };
        size?.checked_add(OVERHEAD_BYTES)
    }

    fn elements_size(&mut self, element: &'ty TypeRef, count: usize) -> Option<usize> {
        let element_size = match element {
            // Primitives follow each other without padding.
            TypeRef::Primitive(primitive) => primitive.size(),
            element => self.value_size(element, false)?,
        };
        element_size.checked_mul(count)
    }
}

fn string_size(bound: Option<u32>, char_bytes: usize, is_key: bool) -> Option<usize> {
    let max_bytes = bound.map_or(usize::MAX, |bound| (bound as usize).saturating_mul(char_bytes));
    if max_bytes <= MAX_BOUNDED_BYTES {
        return Some(LENGTH_BYTES + max_bytes);
    }
    is_key.then_some(LENGTH_BYTES + KEY_STRING_BYTES * char_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TypeRegistry;
    use crate::descriptor::Primitive;

    fn size(idl: &str) -> Option<usize> {
        let mut types = TypeRegistry::new();
        types.add_str("t.idl", idl).unwrap();
        types.get("T").unwrap().usual_size()
    }

    #[test]
    fn names_are_short_and_texts_are_not() {
        let all = size("struct T { @key string a; string<7> b; @key wstring c; };").unwrap();
        assert!((256 + 7 + 512..900).contains(&all), "{all}");
        assert_eq!(size("struct T { @key long id; string json; };"), None);
        assert_eq!(size("struct T { string<1048576> json; };"), None);
    }

    #[test]
    fn arrays_count_in_full_and_sequences_if_their_bound_is_small() {
        let frame = size("struct T { octet pixels[480][640]; };").unwrap();
        assert!((307_200..307_300).contains(&frame), "{frame}");
        let few = size("struct T { sequence<float, 16> few; };").unwrap();
        assert!((64..100).contains(&few), "{few}");
        assert_eq!(size("struct T { sequence<octet, 1048576> maybe; };"), None);
        assert_eq!(size("struct T { long n; sequence<octet> all; };"), None);
    }

    #[test]
    fn what_a_type_is_made_of_counts() {
        let idl = "struct Base { double x[100]; }; \
                   union U switch (long) { case 1: double small; case 2: float large[50]; }; \
                   struct Inner { U u; }; struct T : Base { Inner inner[3]; };";
        let all = size(idl).unwrap();
        assert!((800 + 3 * 200..1_600).contains(&all), "{all}");
        assert_eq!(size("struct A { sequence<long> all; }; struct T { A a; };"), None);
    }

    #[test]
    fn a_definition_is_looked_at_once() {
        // Each holds the next twice: 2^60 ways to the last.
        let mut idl = "struct S0 { long x; };\n".to_owned();
        for i in 1..60 {
            idl += &format!("struct S{i} {{ @optional S{} a; @optional S{} b; }};\n", i - 1, i - 1);
        }
        assert!(size(&(idl + "struct T { S59 s; };")).unwrap() > 1 << 59);
    }

    /// No parser makes these, but a description may come from anywhere.
    #[test]
    fn descriptions_without_measure_have_no_size() {
        let mut types = TypeRegistry::new();
        types.add_str("t.idl", "struct T { double x[2]; };").unwrap();
        let ty = types.get("T").unwrap();
        let with = |ty_of_x: TypeRef| {
            let mut ty = TypeDescriptor::clone(&ty);
            let Some(Definition::Struct { members, .. }) = ty.types.get_mut("T") else { panic!() };
            members[0].ty = ty_of_x;
            ty.usual_size()
        };
        let element = Box::new(TypeRef::Primitive(Primitive::F64));
        assert_eq!(with(TypeRef::Array { element, dims: vec![u32::MAX; 3] }), None);
        assert_eq!(with(TypeRef::Named("T".into())), None, "it holds itself");
        assert_eq!(with(TypeRef::Named("U".into())), None, "it is not defined");
        let nothing = TypeDescriptor { name: "V".into(), ..TypeDescriptor::clone(&ty) };
        assert_eq!(nothing.usual_size(), None);
    }
}
