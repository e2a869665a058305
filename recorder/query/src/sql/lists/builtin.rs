//! Lets DataFusion's list functions take the sequences of a topic, which are columns of JSON text.
//!
//! While a statement is planned, a [`ListFunction`] stands in for each of them and accepts such
//! text. Afterwards it is expanded to the real function, with `to_list` around those arguments.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{DFSchema, Result, internal_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};

use super::as_list;
use super::convert::{from_zero, to_list};
use crate::source::lists::{counts_from_zero, list_type};
use crate::sql::robot::LOOKUP;

/// The positions of list arguments, each with the names of the functions that have them there.
/// Other arguments may well be text.
const FUNCTIONS: [(Range<usize>, &str); 6] = [
    (
        0..1,
        "array_any_value array_append array_compact array_dims array_distinct array_element array_has array_length array_max \
         array_min array_ndims array_normalize array_pop_back array_pop_front array_position array_positions array_remove \
         array_remove_all array_remove_n array_replace array_replace_all array_replace_n array_resize array_reverse array_slice \
         array_sort array_to_string array_avg array_sum cardinality empty flatten",
    ),
    (1..2, "array_prepend"),
    (0..1, super::padded::NAME),
    (0..2, LOOKUP),
    // This converts no argument, but its result has to count from 0 if its arguments do.
    (0..0, "coalesce"),
    (
        0..usize::MAX,
        "array_concat array_distance array_except array_has_all array_has_any array_intersect array_union arrays_zip \
         cosine_distance inner_product",
    ),
];

pub(super) fn wrap(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (positions, names) in FUNCTIONS {
        for name in names.split(' ') {
            let inner = registry.udf(name)?;
            let signature = Signature::user_defined(inner.signature().volatility);
            let stand_in = ListFunction { inner, list_positions: positions.clone(), signature };
            registry.register_udf(Arc::new(stand_in.into()))?;
        }
    }
    Ok(())
}

/// Stands for a list function while a statement is planned. The list that it returns for a topic's
/// list counts from 0, too.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct ListFunction {
    inner: Arc<ScalarUDF>,
    list_positions: Range<usize>,
    signature: Signature,
}

/// DataFusion's own function, if a [`ListFunction`] stands for it.
pub(crate) fn original(function: &ScalarUDF) -> &ScalarUDF {
    match function.inner().downcast_ref::<ListFunction>() {
        Some(stand_in) => &stand_in.inner,
        None => function,
    }
}

impl ListFunction {
    /// The call that it stands for.
    pub fn expand(&self, mut args: Vec<Expr>, schema: &DFSchema) -> Result<Expr> {
        for arg in self.list_arguments(&mut args) {
            let (_, field) = arg.to_field(schema)?;
            *arg = as_list(std::mem::take(arg), &field);
        }

        let has_topic_list =
            args.iter().any(|arg| arg.get_type(schema).is_ok_and(|ty| counts_from_zero(&ty)));
        let call = self.inner.call(args);
        // Applied to a list, `to_list` only makes its subscripts count from 0.
        let returns_topic_list = has_topic_list && from_zero(&call.get_type(schema)?).is_some();
        Ok(if returns_topic_list { to_list().call(vec![call]) } else { call })
    }

    fn list_arguments<'a, T>(&self, args: &'a mut [T]) -> impl Iterator<Item = &'a mut T> {
        args.iter_mut().take(self.list_positions.end).skip(self.list_positions.start)
    }
}

impl ScalarUDFImpl for ListFunction {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        self.inner.schema_name(args)
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        Ok(types.to_vec())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of {} depends on metadata", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let mut fields = args.arg_fields.to_vec();
        for field in self.list_arguments(&mut fields) {
            if let Some(ty) = list_type(field) {
                *field = Field::new(field.name(), ty, true).into();
            }
        }

        let has_topic_list = fields.iter().any(|field| counts_from_zero(field.data_type()));
        let arg_fields = &fields_with_udf(&fields, &*self.inner)?;
        let field = self.inner.return_field_from_args(ReturnFieldArgs { arg_fields, ..args })?;
        Ok(match from_zero(field.data_type()) {
            Some(ty) if has_topic_list => Field::new(field.name(), ty, true).into(),
            _ => field,
        })
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("{} was not expanded", self.name())
    }
}
