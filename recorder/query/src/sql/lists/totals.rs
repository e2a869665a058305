//! `array_sum` and `array_avg`, which treat the elements of a list as `sum` and `avg` treat rows.
//!
//! NULL elements are skipped, and a list without any value gives NULL.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};

use crate::sql::aggregates::{FloatTotal, IntegerTotal, Summarise, Summary, summarise_rows};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (is_mean, alias) in [(false, "list_sum"), (true, "list_avg")] {
        let signature = Signature::user_defined(Volatility::Immutable);
        let function = ListTotal { is_mean, aliases: vec![alias.to_owned()], signature };
        registry.register_udf(Arc::new(function.into()))?;
    }
    Ok(())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ListTotal {
    is_mean: bool,
    aliases: Vec<String>,
    signature: Signature,
}

impl ScalarUDFImpl for ListTotal {
    fn name(&self) -> &str {
        if self.is_mean { "array_avg" } else { "array_sum" }
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        use DataType::{Duration, FixedSizeList, LargeList, List, Null};
        match types {
            [Null] => Ok(vec![DataType::new_list(Null, true)]),
            [List(item) | LargeList(item) | FixedSizeList(item, _)]
                if item.data_type().is_numeric()
                    || matches!(item.data_type(), Null | Duration(_)) =>
            {
                Ok(vec![List(item.clone())])
            }
            _ => plan_err!("{0} takes one list of numbers, such as {0}([1, 2, 3])", self.name()),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let Some(DataType::List(item)) = types.first() else {
            return self.return_type(&self.coerce_types(types)?);
        };
        Ok(match item.data_type() {
            duration @ DataType::Duration(_) => duration.clone(),
            _ if self.is_mean => DataType::Float64,
            DataType::Decimal128(_, scale) => DataType::Decimal128(38, *scale),
            DataType::UInt64 => DataType::UInt64,
            integer if integer.is_integer() => DataType::Int64,
            _ => DataType::Float64,
        })
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let lists = call.args[0].to_array(call.number_rows)?;
        let totals = match IntegerTotal::new(call.return_type(), self.is_mean) {
            Some(exact) => aggregate_each_list(&exact, lists.as_list())?,
            None => aggregate_each_list(&FloatTotal { is_mean: self.is_mean }, lists.as_list())?,
        };
        Ok(ColumnarValue::Array(totals))
    }
}

fn aggregate_each_list<A: Summarise>(aggregate: &A, lists: &ListArray) -> Result<ArrayRef> {
    // The lists may be a slice of many more, so only their own elements are summarised.
    let offsets = lists.offsets();
    let first = offsets[0] as usize;
    let elements = lists.values().slice(first, offsets[lists.len()] as usize - first);
    let summaries = summarise_rows(aggregate, &[elements], None)?;

    let total = |row: usize| {
        if lists.is_null(row) {
            return A::Summary::default();
        }
        let start = offsets[row] as usize - first;
        let end = offsets[row + 1] as usize - first;
        summaries[start..end].iter().copied().fold(A::Summary::default(), Summary::merge)
    };
    aggregate.results(&(0..lists.len()).map(total).collect::<Vec<_>>())
}
