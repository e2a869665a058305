//! `when`: a DDS filter expression, evaluated on rows.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidewire_filter::{Filter, FilterError};
use tidewire_idl::{
    CdrError, Codec, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor,
    TypeRef, Value as Field,
};

use crate::result::{Column, Kind};

/// An expression compiled for a set of columns.
pub(crate) struct Condition {
    filter: Filter,
    codec: Codec,
    columns: Vec<Column>,
}

impl Condition {
    /// Checks an expression against columns. `rows` names the rows in errors.
    pub fn new(expression: &str, rows: &str, columns: &[Column]) -> Result<Self, FilterError> {
        let ty = describe(rows, columns);
        let filter = Filter::new(&ty, expression, &[])?;
        Ok(Self { filter, codec: Codec::new(&ty)?, columns: columns.to_vec() })
    }

    /// Whether a row meets the condition. A null matches nothing.
    pub fn holds(&self, row: &[Value]) -> Result<bool, CdrError> {
        let fields = self.columns.iter().zip(row);
        let fields = fields.map(|(column, value)| (column.name.clone(), field(column.kind, value)));
        let payload = self.codec.encode(&Field::Struct(fields.collect()), Encoding::default())?;
        self.filter.matches(&payload)
    }
}

/// A type with a member for each column.
fn describe(rows: &str, columns: &[Column]) -> TypeDescriptor {
    let members = columns.iter().enumerate().map(|(id, column)| Member {
        name: column.name.clone(),
        id: id as u32,
        ty: match column.kind {
            Kind::Text | Kind::Formatted | Kind::Other => TypeRef::String { bound: None },
            Kind::Integer => TypeRef::Primitive(Primitive::I64),
            Kind::Unsigned => TypeRef::Primitive(Primitive::U64),
            Kind::Number => TypeRef::Primitive(Primitive::F64),
            Kind::Boolean => TypeRef::Primitive(Primitive::Bool),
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
        name: rows.to_owned(),
        types: BTreeMap::from([(rows.to_owned(), row)]),
        inexact: BTreeSet::new(),
    }
}

fn field(kind: Kind, value: &Value) -> Field {
    let found = match kind {
        // A CDR string ends at its first NUL.
        Kind::Text | Kind::Formatted => {
            value.as_str().map(|text| Field::String(text.replace('\0', " ")))
        }
        Kind::Integer => value.as_i64().map(Field::I64),
        Kind::Unsigned => value.as_u64().map(Field::U64),
        Kind::Number => value.as_f64().map(Field::F64),
        Kind::Boolean => value.as_bool().map(Field::Bool),
        Kind::Other => Some(Field::String(value.to_string())).filter(|_| !value.is_null()),
    };
    found.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_expression_chooses_among_rows() {
        let column = |name: &str, kind| Column { name: name.into(), kind };
        let columns = [
            column("point", Kind::Text),
            column("celsius", Kind::Number),
            column("n", Kind::Integer),
            column("on", Kind::Boolean),
            column("time", Kind::Formatted),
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
