//! Generates random types, and random values of a type, for property tests and fuzzers.
//!
//! The same seed gives the same result, so a failure can be repeated. Changing the order of the
//! draws changes what every seed and every fuzzer input stands for.

// Several crates include this file, and each uses only a part of it.
#![allow(dead_code)]

use std::collections::BTreeMap;

use tidewire_idl::{
    Case, ColumnSink, Decimal, Definition, Extensibility, FixedType, Member, Primitive,
    TypeDescriptor, TypeRef, TypeRegistry, Value,
};

/// The generator SplitMix64. Its field starts as the seed.
pub struct Rng(pub u64);

/// Where randomness comes from: a seed here, a fuzzer's bytes in `tests/fuzz`.
pub trait Dice {
    fn next(&mut self) -> u64;

    /// Returns a number in `0..limit`, or 0 if that range is empty.
    fn below(&mut self, limit: usize) -> usize {
        (self.next() % limit.max(1) as u64) as usize
    }

    fn chance(&mut self, one_in: usize) -> bool {
        self.below(one_in) == 0
    }
}

impl Dice for Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }
}

/// Returns a random value of the descriptor's root type.
pub fn value(descriptor: &TypeDescriptor, rng: &mut impl Dice) -> Value {
    value_of_named(descriptor, &descriptor.name, rng)
}

fn value_of_named(descriptor: &TypeDescriptor, name: &str, rng: &mut impl Dice) -> Value {
    if let Some(fixed) = FixedType::named(name) {
        let bits = i128::from(rng.next() as i64) << 64 | i128::from(rng.next());
        let units = bits % 10i128.pow(rng.below(usize::from(fixed.digits()) + 1) as u32);
        return Decimal { units, scale: fixed.scale() }.into();
    }
    match &descriptor.types[name] {
        Definition::Struct { .. } => Value::Struct(struct_members(descriptor, name, rng)),
        Definition::Union { discriminator, cases, .. } => {
            union_value(descriptor, discriminator, cases, rng)
        }
        Definition::Enum { literals, .. } => {
            let (name, value) = literals[rng.below(literals.len())].clone();
            Value::Enum { value, name }
        }
        Definition::Bitmask { flags, .. } => {
            let mut value = 0;
            let mut names = Vec::new();
            for (name, position) in flags {
                if rng.chance(2) {
                    value |= 1 << position;
                    names.push(name.clone());
                }
            }
            Value::Bitmask { value, flags: names }
        }
    }
}

/// Returns a value for each member of a struct, beginning with the members that it inherits.
fn struct_members(
    descriptor: &TypeDescriptor,
    name: &str,
    rng: &mut impl Dice,
) -> Vec<(String, Value)> {
    let Definition::Struct { base, members, .. } = &descriptor.types[name] else {
        return Vec::new();
    };
    let mut values = match base {
        Some(base) => struct_members(descriptor, base, rng),
        None => Vec::new(),
    };
    for member in members {
        let absent = member.optional && rng.chance(2);
        let value = if absent { Value::Null } else { value_of_type(descriptor, &member.ty, rng) };
        values.push((member.name.clone(), value));
    }
    values
}

fn union_value(
    descriptor: &TypeDescriptor,
    discriminator: &TypeRef,
    cases: &[Case],
    rng: &mut impl Dice,
) -> Value {
    // A random number seldom hits a label, so two of three draws take the label of a case.
    let mut selector = value_of_type(descriptor, discriminator, rng);
    if rng.below(3) > 0
        && let Some(label) = cases.get(rng.below(cases.len())).and_then(|case| case.labels.first())
    {
        selector = discriminator_value(&selector, *label, descriptor, discriminator);
    }

    let number = selector.as_i64().unwrap_or_default();
    let chosen = cases
        .iter()
        .find(|case| case.labels.contains(&number))
        .or_else(|| cases.iter().find(|case| case.is_default));
    let member = chosen.map(|case| {
        (case.member.name.clone(), Box::new(value_of_type(descriptor, &case.member.ty, rng)))
    });
    Value::Union { discriminator: Box::new(selector), member }
}

/// Returns `number` as a value of the type `ty`, of which `like` is an example.
fn discriminator_value(
    like: &Value,
    number: i64,
    descriptor: &TypeDescriptor,
    ty: &TypeRef,
) -> Value {
    match like {
        Value::Bool(_) => Value::Bool(number != 0),
        Value::U8(_) => Value::U8(number as u8),
        Value::I8(_) => Value::I8(number as i8),
        Value::I16(_) => Value::I16(number as i16),
        Value::U16(_) => Value::U16(number as u16),
        Value::I32(_) => Value::I32(number as i32),
        Value::U32(_) => Value::U32(number as u32),
        Value::I64(_) => Value::I64(number),
        Value::U64(_) => Value::U64(number as u64),
        Value::Char(_) => Value::Char(char::from_u32(number as u32).unwrap()),
        Value::Enum { .. } => {
            let TypeRef::Named(name) = ty else { unreachable!() };
            let Definition::Enum { literals, .. } = &descriptor.types[name] else { unreachable!() };
            let (name, value) =
                literals.iter().find(|(_, value)| i64::from(*value) == number).unwrap();
            Value::Enum { value: *value, name: name.clone() }
        }
        other => panic!("{other:?} is no discriminator"),
    }
}

fn value_of_type(descriptor: &TypeDescriptor, ty: &TypeRef, rng: &mut impl Dice) -> Value {
    match ty {
        TypeRef::Primitive(kind) => primitive(*kind, rng),
        TypeRef::String { bound } | TypeRef::WString { bound } => {
            let max = bound.map_or(9, |bound| bound.min(9)) as usize;
            // With a byte for each letter, the text stays within its bound.
            let ascii = bound.is_some();
            let length = rng.below(max + 1);
            let letters = if ascii { "abc XYZ/_9" } else { "aé€ 𝄞x" };
            let letters: Vec<char> = letters.chars().collect();
            Value::String((0..length).map(|_| letters[rng.below(letters.len())]).collect())
        }
        TypeRef::Named(name) => value_of_named(descriptor, name, rng),
        TypeRef::Sequence { element, bound } => {
            let max = bound.map_or(4, |bound| bound.min(4)) as usize;
            let length = rng.below(max + 1);
            list(descriptor, element, length, rng)
        }
        TypeRef::Array { element, dims } => array(descriptor, element, dims, rng),
    }
}

fn list(
    descriptor: &TypeDescriptor,
    element: &TypeRef,
    length: usize,
    rng: &mut impl Dice,
) -> Value {
    if let TypeRef::Primitive(Primitive::U8 | Primitive::Octet) = element {
        return Value::Bytes((0..length).map(|_| rng.next() as u8).collect());
    }
    Value::Sequence((0..length).map(|_| value_of_type(descriptor, element, rng)).collect())
}

fn array(
    descriptor: &TypeDescriptor,
    element: &TypeRef,
    dims: &[u32],
    rng: &mut impl Dice,
) -> Value {
    // An array of bytes is flat, however many dimensions it has.
    if let TypeRef::Primitive(Primitive::U8 | Primitive::Octet) = element {
        let count: u32 = dims.iter().product();
        return list(descriptor, element, count as usize, rng);
    }
    match dims.split_first() {
        Some((first, rest)) => {
            Value::Sequence((0..*first).map(|_| array(descriptor, element, rest, rng)).collect())
        }
        None => value_of_type(descriptor, element, rng),
    }
}

fn primitive(kind: Primitive, rng: &mut impl Dice) -> Value {
    let bits = if rng.chance(4) { 0 } else { rng.next() };
    match kind {
        Primitive::Bool => Value::Bool(bits & 1 == 1),
        Primitive::U8 | Primitive::Octet => Value::U8(bits as u8),
        Primitive::I8 => Value::I8(bits as i8),
        Primitive::I16 => Value::I16(bits as i16),
        Primitive::U16 => Value::U16(bits as u16),
        Primitive::I32 => Value::I32(bits as i32),
        Primitive::U32 => Value::U32(bits as u32),
        Primitive::I64 => Value::I64(bits as i64),
        Primitive::U64 => Value::U64(bits),
        Primitive::F32 => Value::F32((bits as i32) as f32 / 1024.0),
        Primitive::F64 => Value::F64((bits as i64) as f64 / 1048576.0),
        Primitive::Char => Value::Char(char::from(bits as u8)),
        // The mask keeps the character below the surrogates.
        Primitive::WChar => Value::Char(char::from_u32(bits as u32 & 0x7fff).unwrap()),
    }
}

const PRIMITIVES: [Primitive; 14] = [
    Primitive::Octet,
    Primitive::Bool,
    Primitive::U8,
    Primitive::I8,
    Primitive::I16,
    Primitive::U16,
    Primitive::I32,
    Primitive::U32,
    Primitive::I64,
    Primitive::U64,
    Primitive::F32,
    Primitive::F64,
    Primitive::Char,
    Primitive::WChar,
];

/// How deep sequences and arrays nest within one member.
const MAX_COLLECTION_DEPTH: usize = 3;

/// Returns a random struct with up to four other types. Each type may use those before it.
pub fn descriptor(rng: &mut impl Dice) -> TypeDescriptor {
    let mut types = BTreeMap::new();
    let mut names: Vec<String> = Vec::new();
    let count = 1 + rng.below(5);
    for index in 0..count {
        let name = format!("T{index}");
        let is_root = index + 1 == count;
        let (name, definition) = match rng.below(6) {
            0 if !is_root => (name, random_enum(rng)),
            1 if !is_root => (name, random_bitmask(rng)),
            2 if !is_root => (name, random_union(&names, rng)),
            3 if !is_root => random_fixed(rng),
            _ => (name, random_struct(&names, rng)),
        };
        types.insert(name.clone(), definition);
        names.push(name);
    }
    TypeDescriptor { name: names.pop().unwrap(), types, inexact: Default::default() }
}

/// Returns a decimal type with its name, which holds its parameters. The parser defines it.
fn random_fixed(rng: &mut impl Dice) -> (String, Definition) {
    let digits = 1 + rng.below(31);
    let name = format!("fixed<{digits},{}>", rng.below(digits + 1));
    let mut parsed = TypeRegistry::new();
    parsed.add_str("t.idl", &format!("struct T {{ {name} x; }};")).unwrap();
    let definition = parsed.get("T").unwrap().types[&name].clone();
    (name, definition)
}

fn random_enum(rng: &mut impl Dice) -> Definition {
    let bit_bound = [8, 16, 32][rng.below(3)];
    let literals = (0..1 + rng.below(4)).map(|index| (format!("L{index}"), index as i32 * 3));
    Definition::Enum { bit_bound, literals: literals.collect(), default: None }
}

fn random_bitmask(rng: &mut impl Dice) -> Definition {
    let bit_bound = [8, 16, 32, 64][rng.below(4)];
    let flags = vec![("F0".into(), 0), ("F5".into(), 5)];
    Definition::Bitmask { bit_bound, flags }
}

fn random_union(names: &[String], rng: &mut impl Dice) -> Definition {
    let kinds = [Primitive::I32, Primitive::U8, Primitive::Bool, Primitive::I64];
    let discriminator = TypeRef::Primitive(kinds[rng.below(4)]);
    let mut case = |label: i64, is_default: bool| Case {
        labels: if is_default { vec![] } else { vec![label] },
        is_default,
        member: random_member(&format!("m{label}"), label as u32 + 1, names, rng),
    };
    let cases = vec![case(0, false), case(1, false), case(2, true)];
    let extensibility = extensibility(rng);
    let key = rng.chance(2);
    Definition::Union { extensibility, discriminator, discriminator_is_key: key, cases }
}

fn random_struct(names: &[String], rng: &mut impl Dice) -> Definition {
    let mut members = Vec::new();
    for index in 0..1 + rng.below(6) as u32 {
        let mut member = random_member(&format!("m{index}"), index * 2, names, rng);
        member.key = rng.chance(4);
        member.optional = !member.key && rng.chance(5);
        member.must_understand = rng.chance(8);
        members.push(member);
    }
    let extensibility = extensibility(rng);
    Definition::Struct { extensibility, base: None, members }
}

fn extensibility(rng: &mut impl Dice) -> Extensibility {
    [Extensibility::Final, Extensibility::Appendable, Extensibility::Mutable][rng.below(3)]
}

fn random_member(name: &str, id: u32, names: &[String], rng: &mut impl Dice) -> Member {
    Member {
        name: name.to_owned(),
        id,
        ty: random_type(names, rng, MAX_COLLECTION_DEPTH),
        key: false,
        optional: false,
        must_understand: false,
        default: None,
        unit: None,
    }
}

/// Returns a type that may refer to `names`. At `depth` 0, it is a primitive or a string.
fn random_type<D: Dice>(names: &[String], rng: &mut D, depth: usize) -> TypeRef {
    let bound = |rng: &mut D| rng.chance(2).then(|| 1 + rng.below(6) as u32);
    match rng.below(if depth == 0 { 4 } else { 10 }) {
        0 | 1 => TypeRef::Primitive(PRIMITIVES[rng.below(PRIMITIVES.len())]),
        2 => TypeRef::String { bound: bound(rng) },
        3 => TypeRef::WString { bound: bound(rng) },
        4 | 5 => TypeRef::Sequence {
            element: Box::new(random_type(names, rng, depth - 1)),
            bound: bound(rng),
        },
        6 | 7 => TypeRef::Array {
            element: Box::new(random_type(names, rng, depth - 1)),
            dims: (0..1 + rng.below(2)).map(|_| 1 + rng.below(3) as u32).collect(),
        },
        _ if names.is_empty() => TypeRef::Primitive(Primitive::F64),
        _ => TypeRef::Named(names[rng.below(names.len())].clone()),
    }
}

/// Accepts and discards every value.
pub struct Discard;

impl ColumnSink for Discard {
    fn null(&mut self, _: usize) {}
    fn bool(&mut self, _: usize, _: bool) {}
    fn i64(&mut self, _: usize, _: i64) {}
    fn u64(&mut self, _: usize, _: u64) {}
    fn f32(&mut self, _: usize, _: f32) {}
    fn f64(&mut self, _: usize, _: f64) {}
    fn text(&mut self, _: usize, _: &str) {}
    fn bytes(&mut self, _: usize, _: &[u8]) {}
}
