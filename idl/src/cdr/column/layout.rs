//! Decides which columns a type has, and which of its values goes to which.
//!
//! Structs are flattened member by member, and a short array of numbers is *spread* over one column
//! per element. Any other value takes one column, as JSON if it has parts.

use std::ops::Range;

use super::{Column, ColumnType};
use crate::cdr::content::Content;
use crate::cdr::plan::{NodeId, NodeKind, Plan, StructPlan};
use crate::descriptor::Primitive;
use crate::fixed::FixedType;

/// Arrays of numbers up to this many elements become a column each.
const MAX_SPREAD_ELEMENTS: usize = 16;

/// Types with more leaves, or structs, than this keep the rest of their structs as JSON.
const MAX_COLUMNS: usize = 4096;

/// How a value is read, and where it goes. The `usize` of a tuple variant is its column.
pub(super) enum ColumnMapping {
    Bool(usize),
    Signed(usize, Primitive),
    U64(usize),
    F32(usize),
    F64(usize),
    Fixed(usize, FixedType),
    Char(usize),
    WChar(usize),
    String(usize),
    WString(usize),
    Enum(usize),
    Bitmask(usize),
    Octets(usize),
    Json(usize),
    Spread { first: usize, primitive: Primitive, count: usize },
    SpreadFixed { first: usize, fixed: FixedType, count: usize },
    Struct { members: Vec<ColumnMapping>, first: usize, end: usize },
}

impl ColumnMapping {
    /// The columns that the value fills.
    pub fn columns(&self) -> Range<usize> {
        match *self {
            Self::Bool(column)
            | Self::Signed(column, _)
            | Self::U64(column)
            | Self::F32(column)
            | Self::F64(column)
            | Self::Fixed(column, _)
            | Self::Char(column)
            | Self::WChar(column)
            | Self::String(column)
            | Self::WString(column)
            | Self::Enum(column)
            | Self::Bitmask(column)
            | Self::Octets(column)
            | Self::Json(column) => column..column + 1,
            Self::Spread { first, count, .. } | Self::SpreadFixed { first, count, .. } => {
                first..first + count
            }
            Self::Struct { first, end, .. } => first..end,
        }
    }

    /// The type of one of these columns, if it holds a `fixed`.
    pub fn fixed_type(&self, column: usize) -> Option<FixedType> {
        if !self.columns().contains(&column) {
            return None;
        }
        match self {
            Self::Fixed(_, fixed) | Self::SpreadFixed { fixed, .. } => Some(*fixed),
            Self::Struct { members, .. } => {
                let index = members.partition_point(|member| member.columns().end <= column);
                members.get(index)?.fixed_type(column)
            }
            _ => None,
        }
    }
}

/// Returns the columns of the topic type, and its mapping to them.
pub(super) fn lay_out(plan: &Plan) -> (Vec<Column>, ColumnMapping) {
    let mut builder = LayoutBuilder { plan, columns: Vec::new(), struct_count: 0 };
    let key = plan.is_keyed().then_some(Content::TopicKey);
    let root = builder.add_value(plan.root, &ValueSite { path: "", key, unit: None });
    (builder.columns, root)
}

/// What a value's columns take from the members that lead to it.
struct ValueSite<'a> {
    /// The member path, which is empty for the topic type.
    path: &'a str,
    /// The part of the value that belongs to the key, if any does.
    key: Option<Content>,
    unit: Option<&'a str>,
}

struct LayoutBuilder<'a> {
    plan: &'a Plan,
    columns: Vec<Column>,
    /// Structs have their own count, because empty ones add no columns.
    struct_count: usize,
}

impl LayoutBuilder<'_> {
    fn add_value(&mut self, id: NodeId, site: &ValueSite<'_>) -> ColumnMapping {
        let plan = self.plan;
        let has_capacity = self.columns.len() < MAX_COLUMNS && self.struct_count < MAX_COLUMNS;
        match &plan.node(id).kind {
            NodeKind::Primitive(primitive) => self.add_primitive(*primitive, site),
            NodeKind::Fixed(fixed) => {
                ColumnMapping::Fixed(self.add_column(ColumnType::F64, site), *fixed)
            }
            NodeKind::Enum { .. } => ColumnMapping::Enum(self.add_column(ColumnType::Text, site)),
            NodeKind::Bitmask { .. } => {
                ColumnMapping::Bitmask(self.add_column(ColumnType::U64, site))
            }
            NodeKind::String { .. } => {
                ColumnMapping::String(self.add_column(ColumnType::Text, site))
            }
            NodeKind::WString { .. } => {
                ColumnMapping::WString(self.add_column(ColumnType::Text, site))
            }
            NodeKind::Sequence { element, .. } | NodeKind::Array { element, .. }
                if matches!(plan.node(*element).kind, NodeKind::Primitive(Primitive::U8)) =>
            {
                ColumnMapping::Octets(self.add_column(ColumnType::Bytes, site))
            }
            NodeKind::Array { element, dims, count } if *count <= MAX_SPREAD_ELEMENTS => {
                self.add_short_array(*element, dims, *count, site)
            }
            NodeKind::Struct(structure) if has_capacity => self.add_struct(structure, site),
            _ => ColumnMapping::Json(self.add_column(ColumnType::Json, site)),
        }
    }

    fn add_primitive(&mut self, primitive: Primitive, site: &ValueSite<'_>) -> ColumnMapping {
        let column = self.add_column(column_type(primitive), site);
        match primitive {
            Primitive::Bool => ColumnMapping::Bool(column),
            Primitive::U64 => ColumnMapping::U64(column),
            Primitive::F32 => ColumnMapping::F32(column),
            Primitive::F64 => ColumnMapping::F64(column),
            Primitive::Char => ColumnMapping::Char(column),
            Primitive::WChar => ColumnMapping::WChar(column),
            _ => ColumnMapping::Signed(column, primitive),
        }
    }

    fn add_short_array(
        &mut self,
        element: NodeId,
        dims: &[u32],
        count: usize,
        site: &ValueSite<'_>,
    ) -> ColumnMapping {
        let first = self.columns.len();
        let (ty, mapping) = match self.plan.node(element).kind {
            NodeKind::Primitive(primitive) if primitive.is_number() => {
                (column_type(primitive), ColumnMapping::Spread { first, primitive, count })
            }
            NodeKind::Fixed(fixed) => {
                (ColumnType::F64, ColumnMapping::SpreadFixed { first, fixed, count })
            }
            _ => return ColumnMapping::Json(self.add_column(ColumnType::Json, site)),
        };
        for index in 0..count {
            let path = format!("{}{}", site.path, subscripts(index, dims));
            self.add_column(ty, &ValueSite { path: &path, ..*site });
        }
        mapping
    }

    fn add_struct(&mut self, structure: &StructPlan, site: &ValueSite<'_>) -> ColumnMapping {
        self.struct_count += 1;
        let first = self.columns.len();
        let mut members = Vec::with_capacity(structure.members.len());
        for member in &structure.members {
            let path = match site.path {
                "" => member.name.clone(),
                parent => format!("{parent}.{}", member.name),
            };
            let key = site.key.and_then(|content| content.of_member(structure.keyed, member));
            let unit = member.unit.as_deref().or(site.unit);
            members.push(self.add_value(member.node, &ValueSite { path: &path, key, unit }));
        }
        ColumnMapping::Struct { members, first, end: self.columns.len() }
    }

    /// Appends a column, and returns its index.
    fn add_column(&mut self, ty: ColumnType, site: &ValueSite<'_>) -> usize {
        let name = if site.path.is_empty() { "value" } else { site.path };
        self.columns.push(Column {
            name: name.to_owned(),
            ty,
            key: site.key.is_some(),
            unit: site.unit.map(str::to_owned),
        });
        self.columns.len() - 1
    }
}

/// Spells the row-major index of an array's element as subscripts, such as `[1][0]`.
fn subscripts(flat: usize, dims: &[u32]) -> String {
    let mut rest = flat;
    let mut text = String::new();
    for dim in dims.iter().rev() {
        let dim = (*dim as usize).max(1);
        text.insert_str(0, &format!("[{}]", rest % dim));
        rest /= dim;
    }
    text
}

fn column_type(primitive: Primitive) -> ColumnType {
    match primitive {
        Primitive::Bool => ColumnType::Bool,
        Primitive::U64 => ColumnType::U64,
        Primitive::F32 => ColumnType::F32,
        Primitive::F64 => ColumnType::F64,
        Primitive::Char | Primitive::WChar => ColumnType::Text,
        _ => ColumnType::I64,
    }
}
