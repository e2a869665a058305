//! Evaluates a rule's `when`, which is a DDS content filter, on the rows of a result.
//!
//! A filter works on serialised samples of a known type. So the columns are described as a struct
//! with optional members, and each row is encoded in CDR before it is tested.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidewire_filter::{Filter, FilterError};
use tidewire_idl::{
    CdrError, Codec, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor,
    TypeRef, Value as IdlValue,
};

use crate::result::{Column, ColumnKind};

/// An expression compiled for a set of columns.
pub(crate) struct Condition {
    filter: Filter,
    codec: Codec,
    columns: Vec<Column>,
}

impl Condition {
    /// Checks an expression against columns. `type_name` names the rows in errors.
    pub fn new(expression: &str, type_name: &str, columns: &[Column]) -> Result<Self, FilterError> {
        let ty = row_type(type_name, columns);
        let filter = Filter::new(&ty, expression, &[])?;
        Ok(Self { filter, codec: Codec::new(&ty)?, columns: columns.to_vec() })
    }

    /// Whether a row meets the condition. A null matches nothing.
    pub fn holds(&self, row: &[Value]) -> Result<bool, CdrError> {
        let fields = self.columns.iter().zip(row);
        let fields =
            fields.map(|(column, value)| (column.name.clone(), to_idl(column.kind, value)));
        let payload =
            self.codec.encode(&IdlValue::Struct(fields.collect()), Encoding::default())?;
        self.filter.matches(&payload)
    }
}

/// The words of an expression. The names of its columns are among them.
pub(crate) fn words(expression: &str) -> impl Iterator<Item = &str> {
    expression.split(|c: char| !c.is_alphanumeric() && c != '_')
}

/// A type with a member for each column.
fn row_type(type_name: &str, columns: &[Column]) -> TypeDescriptor {
    let members = columns.iter().enumerate().map(|(id, column)| Member {
        name: column.name.clone(),
        id: id as u32,
        ty: match column.kind {
            ColumnKind::Text | ColumnKind::Formatted | ColumnKind::Other => {
                TypeRef::String { bound: None }
            }
            ColumnKind::Integer => TypeRef::Primitive(Primitive::I64),
            ColumnKind::Unsigned => TypeRef::Primitive(Primitive::U64),
            ColumnKind::Number => TypeRef::Primitive(Primitive::F64),
            ColumnKind::Boolean => TypeRef::Primitive(Primitive::Bool),
        },
        key: false,
        optional: true,
        must_understand: false,
        default: None,
        unit: None,
    });
    let row = Definition::Struct {
        extensibility: Extensibility::Final,
        base: None,
        members: members.collect(),
    };
    TypeDescriptor {
        name: type_name.to_owned(),
        types: BTreeMap::from([(type_name.to_owned(), row)]),
        inexact: BTreeSet::new(),
    }
}

/// A null, or a value that does not fit its column, becomes an absent member.
fn to_idl(kind: ColumnKind, value: &Value) -> IdlValue {
    let converted = match kind {
        // A CDR string ends at its first NUL.
        ColumnKind::Text | ColumnKind::Formatted => {
            value.as_str().map(|text| IdlValue::String(text.replace('\0', " ")))
        }
        ColumnKind::Integer => value.as_i64().map(IdlValue::I64),
        ColumnKind::Unsigned => value.as_u64().map(IdlValue::U64),
        ColumnKind::Number => value.as_f64().map(IdlValue::F64),
        ColumnKind::Boolean => value.as_bool().map(IdlValue::Bool),
        ColumnKind::Other if value.is_null() => None,
        ColumnKind::Other => Some(IdlValue::String(value.to_string())),
    };
    converted.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_expression_chooses_among_rows() {
        let column = |name: &str, kind| Column { name: name.into(), kind };
        let columns = [
            column("point", ColumnKind::Text),
            column("celsius", ColumnKind::Number),
            column("n", ColumnKind::Integer),
            column("on", ColumnKind::Boolean),
            column("time", ColumnKind::Formatted),
        ];
        let holds = |expression: &str, row: Value| {
            let condition = Condition::new(expression, "result", &columns).unwrap();
            condition.holds(row.as_array().unwrap()).unwrap()
        };
        let row = || json!(["pump1", 91.5, 3, true, "2026-05-01T12:00:00Z"]);
        for expression in [
            "celsius > 90",
            "celsius > n AND on = TRUE",
            "point LIKE 'pump%' AND NOT n BETWEEN 5 AND 9",
            "time > '2026-04'",
        ] {
            assert!(holds(expression, row()), "{expression}");
        }
        assert!(!holds("celsius > 92", row()));
        let nothing = || json!([null, null, null, null, null]);
        assert!(!holds("celsius < 90", nothing()) && !holds("celsius >= 90", nothing()));
        let wrong = Condition::new("celcius > 3", "result", &columns).err().unwrap().to_string();
        assert!(wrong.contains("`result` has no member `celcius`"), "{wrong}");
        assert!(wrong.contains("did you mean `celsius`?"), "{wrong}");
    }
}
