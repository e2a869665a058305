//! `to_list`: the JSON text of a sequence as a list.
//!
//! The type of the list is in the metadata of the text's column. Applied to a value that is a list
//! already, the function gives it the type whose subscripts count from 0.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::AsArray;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, internal_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use crate::source::lists::{list_of, list_type};
use crate::source::lists_from_json;

pub(crate) const TO_LIST: &str = "to_list";

/// The variant of [`TO_LIST`] that rewrites insert. It converts the text of a sequence, leaves
/// other values as they are, and does not show in the name of a column.
pub(super) const IF_SEQUENCE: &str = "list if sequence";

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct ToList {
    name: &'static str,
    signature: Signature,
}

pub(super) fn to_list() -> Arc<ScalarUDF> {
    static FUNCTION: LazyLock<Arc<ScalarUDF>> =
        LazyLock::new(|| Arc::new(ToList { name: TO_LIST, ..ToList::implicit() }.into()));
    FUNCTION.clone()
}

impl ToList {
    /// The function [`IF_SEQUENCE`].
    pub fn implicit() -> Self {
        Self { name: IF_SEQUENCE, signature: Signature::any(1, Volatility::Immutable) }
    }
}

/// Wraps an expression in `to_list` if its `field` says that it is the text of a sequence.
pub(super) fn as_list(expr: Expr, field: &Field) -> Expr {
    if list_type(field).is_some() { to_list().call(vec![expr]) } else { expr }
}

/// The type of the same list with subscripts that count from 0, at any depth. `None` for a type
/// that is no list.
pub(super) fn from_zero(ty: &DataType) -> Option<DataType> {
    let (DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _)) = ty
    else {
        return None;
    };
    Some(list_of(from_zero(item.data_type()).unwrap_or_else(|| item.data_type().clone())))
}

impl ScalarUDFImpl for ToList {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let arg = args.first().map(|arg| arg.schema_name().to_string()).unwrap_or_default();
        Ok(if self.name == TO_LIST { format!("{TO_LIST}({arg})") } else { arg })
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of {TO_LIST} depends on metadata")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let field = &args.arg_fields[0];
        let ty = match list_type(field) {
            None if self.name == IF_SEQUENCE => return Ok(field.clone()),
            None => from_zero(field.data_type()),
            Some(ty) => Some(ty),
        };
        match ty {
            Some(ty) => Ok(Field::new(self.name, ty, true).into()),
            None => plan_err!(
                "{TO_LIST} takes a sequence or array of a topic, not {}\n  hint: apply it to the column itself, before other functions",
                field.data_type()
            ),
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = call.args[0].to_array(call.number_rows)?;
        let lists = if values.data_type().is_string() {
            lists_from_json(cast(&values, &DataType::Utf8)?.as_string(), call.return_type())?
        } else {
            cast(&values, call.return_type())?
        };
        Ok(ColumnarValue::Array(lists))
    }
}
