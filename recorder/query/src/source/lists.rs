//! The Arrow types of sequences and arrays, and of the list fields of tables.
//!
//! SQL shows such a member as a column of JSON text, whose metadata names its type as an Arrow
//! list. A hidden column, `name[]`, has the list itself. This file reads and writes that metadata,
//! and derives the list types from a topic's IDL type. See `docs/decisions/0026-lists-in-sql.md`.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use tidewire_idl::cdr::{Column, ColumnType};
use tidewire_idl::{Definition, FixedType, Member, Primitive, TypeDescriptor, TypeRef};

use super::column::Digits;
use super::time_type;
use crate::output::JSON_MARK;

/// The metadata key under which a JSON column has its list type.
const LIST_TYPE: &str = "tidewire.list";

/// The metadata that marks the seconds of a ROS 2 `Duration`. Other seconds are those of a time.
const DURATION_MARK: &str = "tidewire.duration";

/// The name of the elements in a topic's list. DataFusion's lists have `item`, and their subscripts
/// count from 1.
const ELEMENT: &str = "element";

/// The members of ROS 2's `Time` and `Duration`.
pub(crate) const SECONDS: &str = "sec";
pub(crate) const NANOSECONDS: &str = "nanosec";

/// The most members that are visited for one type. The remaining columns are only JSON text.
const MAX_MEMBERS: usize = 10_000;

/// This ends the walk through a recursive type, which has no columns anyway.
const MAX_DEPTH: usize = 64;

/// Joins the two members of a ROS 2 `Time` or `Duration`.
pub(super) fn nanoseconds(seconds: i64, subsecond_nanos: i64) -> i64 {
    seconds.saturating_mul(1_000_000_000).saturating_add(subsecond_nanos)
}

/// The type of a list whose subscripts count from 0.
pub(crate) fn list_of(element: DataType) -> DataType {
    DataType::List(Arc::new(Field::new(ELEMENT, element, true)))
}

/// Whether it is a type from [`list_of`].
pub(crate) fn counts_from_zero(ty: &DataType) -> bool {
    matches!(ty, DataType::List(field) if field.name() == ELEMENT)
}

/// The type of a column of JSON text as a list, if it has one.
pub(crate) fn list_type(field: &Field) -> Option<DataType> {
    if !field.data_type().is_string() {
        return None;
    }
    field.metadata().get(LIST_TYPE)?.parse().ok()
}

/// Marks a text column as JSON, and records its list type.
pub(super) fn with_list_type(mut text: Field, list: &DataType) -> Field {
    text.metadata_mut().insert(JSON_MARK.to_owned(), String::new());
    // Arrow does not read back a member's name with quotes or backslashes. Such a column stays
    // text, rather than lose that member.
    let name = list.to_string();
    if name.parse::<DataType>().is_ok_and(|read| read == *list) {
        text.metadata_mut().insert(LIST_TYPE.to_owned(), name);
    }
    text
}

/// Whether a column has the seconds of a ROS 2 `Duration`.
pub(crate) fn is_duration(seconds: &Field) -> bool {
    seconds.metadata().contains_key(DURATION_MARK)
}

/// The hidden column that has the lists of a column of JSON text.
pub(crate) fn column_of(text: &Field) -> Option<Field> {
    Some(Field::new(format!("{}[]", text.name()), list_type(text)?, true))
}

/// The types of members by their dotted path. `None` stands for one that is only JSON text.
type TypesByPath = HashMap<String, Option<DataType>>;

/// The types of those members that a topic's flat columns do not describe: lists and durations.
pub(super) struct MemberTypes(TypesByPath);

impl MemberTypes {
    /// If several descriptions have a member, the first one counts. Its decimals get the digits of
    /// all.
    pub fn new<'a>(descriptors: impl Iterator<Item = &'a TypeDescriptor>) -> Self {
        let mut found = HashMap::new();
        for descriptor in descriptors {
            let root = TypeRef::Named(descriptor.name.clone());
            let mut walk = TypeWalk { descriptor, members_left: MAX_MEMBERS };
            // A walk that reaches a limit keeps what it has found so far.
            walk.visit_flat(&root, "", 0, &mut found);
        }
        Self(found)
    }

    /// Adds the metadata of a column to its field.
    pub fn describe(&self, column: &Column, mut field: Field) -> Field {
        let (key, value) = match (self.0.get(&column.name), column.ty) {
            (Some(Some(DataType::Duration(_))), _) => (DURATION_MARK, String::new()),
            (Some(Some(list)), ColumnType::Json) => (LIST_TYPE, list.to_string()),
            _ => return field,
        };
        field.metadata_mut().insert(key.to_owned(), value);
        field
    }
}

/// Widens the decimals in a type so that they hold those at the same place in another.
fn with_digits_of(ty: &DataType, other: &DataType) -> DataType {
    let widened = |field: &FieldRef, other: Option<&FieldRef>| {
        let ty = with_digits_of(field.data_type(), other.unwrap_or(field).data_type());
        Arc::new(Field::clone(field).with_data_type(ty))
    };
    match (ty, other) {
        (DataType::List(item), DataType::List(other)) => DataType::List(widened(item, Some(other))),
        (DataType::Struct(fields), DataType::Struct(others)) => {
            let member = |field: &FieldRef| {
                widened(field, others.find(field.name()).map(|(_, other)| other))
            };
            DataType::Struct(fields.iter().map(member).collect())
        }
        _ => {
            let both = Digits::of(ty).zip(Digits::of(other)).and_then(|(a, b)| a.union(b));
            both.map_or_else(|| ty.clone(), Digits::data_type)
        }
    }
}

/// A walk through the members of an IDL type, within [`MAX_MEMBERS`] and [`MAX_DEPTH`].
struct TypeWalk<'a> {
    descriptor: &'a TypeDescriptor,
    members_left: usize,
}

impl<'a> TypeWalk<'a> {
    /// Visits the members outside of lists, and adds to `found`. Returns `None` at a limit.
    fn visit_flat(
        &mut self,
        ty: &TypeRef,
        path: &str,
        depth: usize,
        found: &mut TypesByPath,
    ) -> Option<()> {
        self.enter_member(depth)?;
        let child_path =
            |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
        match ty {
            TypeRef::Sequence { .. } | TypeRef::Array { .. } => {
                let list = self.nested_type(ty, depth);
                match (found.get_mut(path), list) {
                    (Some(Some(first)), Some(list)) => *first = with_digits_of(first, &list),
                    (None, list) => {
                        found.insert(path.to_owned(), list);
                    }
                    _ => {}
                }
            }
            TypeRef::Named(name) if FixedType::named(name).is_some() => {}
            TypeRef::Named(name) => match (self.members(name), self.ros_time(name)) {
                (_, Some(time @ DataType::Duration(_))) => {
                    found.insert(child_path(SECONDS), Some(time));
                }
                (Some(members), _) => {
                    for member in members {
                        self.visit_flat(&member.ty, &child_path(&member.name), depth + 1, found)?;
                    }
                }
                (None, _)
                    if matches!(self.descriptor.get(name), Some(Definition::Union { .. })) =>
                {
                    // The entry keeps a list of another description from claiming this path.
                    found.entry(path.to_owned()).or_default();
                }
                (None, _) => {}
            },
            _ => {}
        }
        Some(())
    }

    /// The type of a list or of a value in one. Enumerations, bitmasks and unions are text, as in
    /// JSON.
    fn nested_type(&mut self, ty: &TypeRef, depth: usize) -> Option<DataType> {
        self.enter_member(depth)?;
        Some(match ty {
            TypeRef::Primitive(Primitive::Bool) => DataType::Boolean,
            TypeRef::Primitive(Primitive::U64) => DataType::UInt64,
            TypeRef::Primitive(Primitive::F32) => DataType::Float32,
            TypeRef::Primitive(Primitive::F64) => DataType::Float64,
            TypeRef::Primitive(Primitive::Char | Primitive::WChar)
            | TypeRef::String { .. }
            | TypeRef::WString { .. } => DataType::Utf8,
            TypeRef::Primitive(_) => DataType::Int64,
            TypeRef::Sequence { element, .. } | TypeRef::Array { element, .. }
                if matches!(**element, TypeRef::Primitive(Primitive::U8 | Primitive::Octet)) =>
            {
                DataType::Binary
            }
            TypeRef::Sequence { element, .. } => list_of(self.nested_type(element, depth + 1)?),
            TypeRef::Array { element, dims } => {
                let element = self.nested_type(element, depth + dims.len())?;
                dims.iter().fold(element, |ty, _| list_of(ty))
            }
            TypeRef::Named(name) if let Some(fixed) = FixedType::named(name) => {
                Digits::from(fixed).data_type()
            }
            TypeRef::Named(name) => match (self.ros_time(name), self.members(name)) {
                (Some(time), _) => time,
                (None, Some(members)) if !members.is_empty() => {
                    let fields = members.iter().map(|member| {
                        Some(Field::new(
                            &member.name,
                            self.nested_type(&member.ty, depth + 1)?,
                            true,
                        ))
                    });
                    DataType::Struct(fields.collect::<Option<_>>()?)
                }
                _ => DataType::Utf8,
            },
        })
    }

    /// Accounts for one more member. Returns `None` if that exceeds a limit.
    fn enter_member(&mut self, depth: usize) -> Option<()> {
        if depth > MAX_DEPTH {
            return None;
        }
        self.members_left = self.members_left.checked_sub(1)?;
        Some(())
    }

    /// The members of a struct, those of its bases first.
    fn members(&self, name: &str) -> Option<Vec<&'a Member>> {
        let mut levels = Vec::new();
        let mut next = Some(name);
        while let Some(name) = next
            && levels.len() <= MAX_DEPTH
        {
            let Definition::Struct { base, members, .. } = self.descriptor.get(name)? else {
                return None;
            };
            levels.push(members);
            next = base.as_deref();
        }
        Some(levels.into_iter().rev().flatten().collect())
    }

    /// The Arrow type of a struct, if it is ROS 2's `Time` or `Duration`.
    fn ros_time(&self, name: &str) -> Option<DataType> {
        let short_name = name.strip_prefix("builtin_interfaces::")?.rsplit("::").next()?;
        let member_names = self.members(name)?.into_iter().map(|member| &member.name);
        if !member_names.eq([SECONDS, NANOSECONDS]) {
            return None;
        }
        match short_name.trim_end_matches('_') {
            "Time" => Some(time_type()),
            "Duration" => Some(DataType::Duration(TimeUnit::Nanosecond)),
            _ => None,
        }
    }
}
