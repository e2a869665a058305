//! Compiles a type descriptor into a [`Plan`], which splits the type's CDR payloads into columns.
//!
//! It walks the type in the order of a payload. Each field adds a column and the [`FieldOp`] that
//! fills it. It may also add a *leaf*, by which queries read the column, and a check of its values.
//! Every step returns `None` if the type can have no plan.
//!
//! Blocks do not store their plan, so the same type must always compile to the same columns.

use tidewire_idl::{Definition, Extensibility, FixedType, Primitive, TypeDescriptor, TypeRef};

use super::leaf::{LeafKind, LeafSpec, ValueCheck, ValueCount};
use super::op::FieldOp;
use super::values::ColumnKind;
use super::{Plan, StatColumn};

/// A type that is nested deeper than this is taken to be recursive.
const MAX_DEPTH: usize = 32;
/// A type with more columns has no plan.
const MAX_COLUMNS: usize = 512;
/// Arrays of numbers up to this length get one column per element.
const MAX_UNROLLED: u64 = 16;

// The names of the leaves that every type has.
const RECEPTION_TIME: &str = "@reception_time";
const SEQUENCE_NUMBER: &str = "@sequence_number";

/// The place of a field in its topic's type.
#[derive(Clone, Copy)]
struct FieldPath<'a> {
    /// The name of its leaf, such as `pose.points[].x`. It is empty for the type itself.
    name: &'a str,
    count: ValueCount,
    depth: usize,
}

impl FieldPath<'_> {
    /// The path of a member or an element of this field.
    fn child(self, name: &str, count: ValueCount) -> FieldPath<'_> {
        FieldPath { name, count, depth: self.depth + 1 }
    }
}

impl Plan {
    /// Compiles the plan of a type. If there is none, its payloads are kept as bytes.
    pub fn new(descriptor: &TypeDescriptor) -> Option<Self> {
        let plan = Self { is_checkable: true, ..Self::default() };
        let mut compiler = PlanCompiler { types: descriptor, plan };
        let root = FieldPath { name: "", count: ValueCount::ONE, depth: 0 };
        let mut ops = Vec::new();
        compiler.compile(&TypeRef::Named(descriptor.name.clone()), root, &mut ops)?;
        compiler.add_leaf_without_column(RECEPTION_TIME, ValueCount::ONE, LeafKind::ReceptionTime);
        compiler.add_leaf_without_column(
            SEQUENCE_NUMBER,
            ValueCount::ONE,
            LeafKind::SequenceNumber,
        );

        let mut plan = Self { ops, ..compiler.plan };
        plan.find_keys(descriptor);
        Some(plan)
    }
}

struct PlanCompiler<'a> {
    types: &'a TypeDescriptor,
    plan: Plan,
}

impl PlanCompiler<'_> {
    /// Appends the steps for a field of the type `ty` to `ops`.
    fn compile(
        &mut self,
        ty: &TypeRef,
        field: FieldPath<'_>,
        ops: &mut Vec<FieldOp>,
    ) -> Option<()> {
        if field.depth > MAX_DEPTH {
            return None;
        }
        match ty {
            TypeRef::Primitive(primitive) => ops.push(self.primitive(*primitive, field)?),
            TypeRef::String { bound } => ops.push(self.string(*bound, field)?),
            // Vendors differ in what a wide string's length counts.
            TypeRef::WString { .. } => return None,
            TypeRef::Sequence { element, bound } => {
                ops.push(self.sequence(element, *bound, field)?)
            }
            TypeRef::Array { element, dims } => self.array(element, dims, field, ops)?,
            TypeRef::Named(type_name) => match FixedType::named(type_name) {
                Some(fixed) => ops.push(self.decimal(fixed, field)?),
                None => self.definition(self.types.get(type_name)?, field, ops)?,
            },
        }
        Some(())
    }

    fn primitive(&mut self, primitive: Primitive, field: FieldPath<'_>) -> Option<FieldOp> {
        let column = self.add_column(column_kind(primitive)?, field)?;
        match primitive {
            // Characters are not leaves, since no chart uses them.
            Primitive::Char => {}
            Primitive::Bool => {
                self.plan.checks.push((column, ValueCheck::Booleans));
                self.add_leaf(field.name, column, LeafKind::Bool);
            }
            _ => {
                let is_int8 = matches!(primitive, Primitive::I8);
                let kind = if is_int8 { LeafKind::Signed } else { LeafKind::Number };
                self.add_leaf(field.name, column, kind);
                if field.count == ValueCount::ONE {
                    self.plan.stats.push(StatColumn { name: field.name.into(), column, is_int8 });
                }
            }
        }
        Some(FieldOp::Number { column })
    }

    fn string(&mut self, bound: Option<u32>, field: FieldPath<'_>) -> Option<FieldOp> {
        let column = self.add_column(ColumnKind::Text, field)?;
        let max = bound.map_or(usize::MAX, |bound| bound as usize);
        self.plan.checks.push((column, ValueCheck::Text(max)));
        self.add_leaf(field.name, column, LeafKind::Text);
        Some(FieldOp::Text { column })
    }

    fn decimal(&mut self, fixed: FixedType, field: FieldPath<'_>) -> Option<FieldOp> {
        let column = self.add_column(ColumnKind::Text, field)?;
        self.plan.checks.push((column, ValueCheck::Fixed(fixed)));
        self.add_leaf(field.name, column, LeafKind::Fixed(fixed));
        Some(FieldOp::Octets { len: fixed.size(), column })
    }

    fn sequence(
        &mut self,
        element: &TypeRef,
        bound: Option<u32>,
        field: FieldPath<'_>,
    ) -> Option<FieldOp> {
        if is_octet(element) {
            let column = self.add_octets_column(element, field)?;
            self.add_bound_check(column, bound);
            return Some(FieldOp::Text { column });
        }

        self.plan.xcdr1_only |= !matches!(element, TypeRef::Primitive(_));
        let length_column = self.add_column(ColumnKind::U32, field)?;
        self.add_bound_check(length_column, bound);
        self.add_leaf(&format!("{}#", field.name), length_column, LeafKind::Number);

        let body = self.elements(element, ValueCount::of_sequence(length_column), field)?;
        Some(FieldOp::Sequence { length_column, body })
    }

    fn array(
        &mut self,
        element: &TypeRef,
        dims: &[u32],
        field: FieldPath<'_>,
        ops: &mut Vec<FieldOp>,
    ) -> Option<()> {
        let length = dims.iter().try_fold(1u64, |product, &dim| product.checked_mul(dim.into()))?;
        let is_primitive = matches!(element, TypeRef::Primitive(_));
        self.plan.xcdr1_only |= !is_primitive;

        if is_octet(element) {
            let column = self.add_octets_column(element, field)?;
            ops.push(FieldOp::Octets { len: usize::try_from(length).ok()?, column });
        } else if is_primitive && length <= MAX_UNROLLED {
            for i in 0..length {
                let name = format!("{}{}", field.name, subscripts(i, dims));
                self.compile(element, field.child(&name, field.count), ops)?;
            }
        } else {
            let length = usize::try_from(length).ok()?;
            if let [only_dim] = dims {
                let name = format!("{}#", field.name);
                self.add_leaf_without_column(&name, field.count, LeafKind::Length(*only_dim));
            }
            let body = self.elements(element, field.count.of_array(length), field)?;
            ops.push(FieldOp::Array { length, body });
        }
        Some(())
    }

    /// The steps for one element of the sequence or array `field`. All elements share their
    /// columns.
    fn elements(
        &mut self,
        element: &TypeRef,
        count: ValueCount,
        field: FieldPath<'_>,
    ) -> Option<Vec<FieldOp>> {
        let name = format!("{}[]", field.name);
        let mut body = Vec::new();
        self.compile(element, field.child(&name, count), &mut body)?;
        Some(body)
    }

    fn definition(
        &mut self,
        definition: &Definition,
        field: FieldPath<'_>,
        ops: &mut Vec<FieldOp>,
    ) -> Option<()> {
        match definition {
            Definition::Struct { extensibility, base, members } => {
                if *extensibility == Extensibility::Mutable {
                    return None;
                }
                self.plan.xcdr1_only |= *extensibility == Extensibility::Appendable;

                if let Some(base) = base {
                    let base = TypeRef::Named(base.clone());
                    self.compile(&base, field.child(field.name, field.count), ops)?;
                }
                for member in members {
                    if member.optional {
                        return None;
                    }
                    let name = match field.name {
                        "" => member.name.clone(),
                        outer => format!("{outer}.{}", member.name),
                    };
                    self.compile(&member.ty, field.child(&name, field.count), ops)?;
                }
            }
            Definition::Enum { bit_bound, .. } | Definition::Bitmask { bit_bound, .. } => {
                // For other bounds, the CDR decoder may take another number of bytes than the plan.
                self.plan.is_checkable &= (1..=32).contains(bit_bound);
                let kind = match bit_bound {
                    1..=8 => ColumnKind::U8,
                    9..=16 => ColumnKind::U16,
                    17..=32 => ColumnKind::U32,
                    _ => ColumnKind::U64,
                };
                let column = self.add_column(kind, field)?;
                ops.push(FieldOp::Number { column });
            }
            Definition::Union { .. } => return None,
        }
        Some(())
    }

    /// Returns the number of the new column.
    fn add_column(&mut self, kind: ColumnKind, field: FieldPath<'_>) -> Option<usize> {
        let column = self.plan.kinds.len();
        if column == MAX_COLUMNS {
            return None;
        }
        self.plan.kinds.push(kind);
        self.plan.counts.push(field.count);
        Some(column)
    }

    /// Adds the column of a sequence or array of single bytes, each of which is stored as one text.
    fn add_octets_column(&mut self, element: &TypeRef, field: FieldPath<'_>) -> Option<usize> {
        let column = self.add_column(ColumnKind::Text, field)?;
        if matches!(element, TypeRef::Primitive(Primitive::Bool)) {
            self.plan.checks.push((column, ValueCheck::Booleans));
        }
        Some(column)
    }

    fn add_bound_check(&mut self, column: usize, bound: Option<u32>) {
        if let Some(bound) = bound {
            self.plan.checks.push((column, ValueCheck::MaxLen(bound as usize)));
        }
    }

    fn add_leaf(&mut self, name: &str, column: usize, kind: LeafKind) {
        let count = self.plan.counts[column];
        self.plan.leaves.push(LeafSpec { name: name.to_owned(), column, count, kind });
    }

    fn add_leaf_without_column(&mut self, name: &str, count: ValueCount, kind: LeafKind) {
        self.plan.leaves.push(LeafSpec { name: name.to_owned(), column: 0, count, kind });
    }
}

fn column_kind(primitive: Primitive) -> Option<ColumnKind> {
    Some(match primitive {
        Primitive::Bool | Primitive::Octet | Primitive::U8 | Primitive::I8 | Primitive::Char => {
            ColumnKind::U8
        }
        Primitive::I16 => ColumnKind::I16,
        Primitive::U16 => ColumnKind::U16,
        Primitive::I32 => ColumnKind::I32,
        Primitive::U32 => ColumnKind::U32,
        Primitive::I64 => ColumnKind::I64,
        Primitive::U64 => ColumnKind::U64,
        Primitive::F32 => ColumnKind::F32,
        Primitive::F64 => ColumnKind::F64,
        Primitive::WChar => return None,
    })
}

/// Whether a type is a primitive of one byte.
fn is_octet(ty: &TypeRef) -> bool {
    matches!(ty, TypeRef::Primitive(primitive) if column_kind(*primitive) == Some(ColumnKind::U8))
}

/// Writes the index `i` into a row-major array as `[x][y]`.
fn subscripts(mut i: u64, dims: &[u32]) -> String {
    let mut parts = Vec::new();
    for &dim in dims.iter().rev() {
        parts.push(format!("[{}]", i % u64::from(dim)));
        i /= u64::from(dim);
    }
    parts.into_iter().rev().collect()
}
