//! Functions for the messages of robots: a value by its name, and the angles of a quaternion.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, UInt32Array, make_comparator,
};
use datafusion::arrow::compute::{SortOptions, cast, take};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::{Result, internal_err, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};

pub(super) const LOOKUP: &str = "lookup";

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = || Signature::variadic_any(Volatility::Immutable);
    for name in ["roll", "pitch", "yaw"] {
        registry.register_udf(Arc::new(Angle { name, signature: signature() }.into()))?;
    }
    registry.register_udf(Arc::new(Lookup(signature()).into())).map(drop)
}

/// `lookup(keys, values, key)`: the value at the position of the first key that is equal.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Lookup(Signature);

impl ScalarUDFImpl for Lookup {
    fn name(&self) -> &str {
        LOOKUP
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of {LOOKUP} follows from its fields")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        match Vec::from_iter(args.arg_fields.iter().map(|field| field.data_type()))[..] {
            [DataType::List(keys), DataType::List(values), key]
                if key.is_null()
                    || !key.is_nested() && key.is_string() == keys.data_type().is_string() =>
            {
                Ok(Field::new(LOOKUP, values.data_type().clone(), true).into())
            }
            _ => plan_err!(
                "{LOOKUP} takes a list of keys, a list of values and a key: {LOOKUP}(name, position, 'elbow')"
            ),
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let args = ColumnarValue::values_to_arrays(&call.args)?;
        let (keys, values) = (args[0].as_list::<i32>(), args[1].as_list::<i32>());
        // 1.5 is not the key 1.
        let ty = if args[2].data_type().is_floating() {
            &DataType::Float64
        } else {
            keys.values().data_type()
        };
        let wanted = cast(&args[2], ty)?;
        let compare = make_comparator(&cast(keys.values(), ty)?, &wanted, SortOptions::default())?;
        let places = (0..keys.len()).map(|row| {
            let range = |offsets: &[i32]| offsets[row] as usize..offsets[row + 1] as usize;
            let is_valid = keys.is_valid(row) && values.is_valid(row) && wanted.is_valid(row);
            let mut pairs = range(keys.value_offsets()).zip(range(values.value_offsets()));
            pairs
                .find(|(key, _)| is_valid && compare(*key, row).is_eq())
                .map(|(_, value)| value as u32)
        });
        Ok(take(values.values(), &places.collect::<UInt32Array>(), None)?.into())
    }
}

/// An angle in radians about the fixed axes X, Y and Z, as in REP 103. It takes a quaternion, or its x, y, z and w.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Angle {
    name: &'static str,
    signature: Signature,
}

const PARTS: [&str; 4] = ["x", "y", "z", "w"];

impl ScalarUDFImpl for Angle {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let is_number = |ty: &DataType| ty.is_numeric() || ty.is_null();
        let fits = match types {
            [DataType::Struct(fields)] => PARTS
                .iter()
                .all(|part| fields.find(part).is_some_and(|(_, it)| is_number(it.data_type()))),
            _ => types.len() == PARTS.len() && types.iter().all(is_number),
        };
        let name = self.name;
        if fits {
            Ok(DataType::Float64)
        } else {
            plan_err!("{name} takes a quaternion: {name}(orientation), or {name}(x, y, z, w)")
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let args = ColumnarValue::values_to_arrays(&call.args)?;
        let parts: Vec<&ArrayRef> = match args[0].as_struct_opt() {
            Some(whole) => PARTS.iter().filter_map(|part| whole.column_by_name(part)).collect(),
            None => args.iter().collect(),
        };
        let parts = parts.into_iter().map(|part| cast(part, &DataType::Float64));
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let parts: Vec<&Float64Array> =
            parts.iter().map(|it| it.as_primitive::<Float64Type>()).collect();
        let angles = (0..args[0].len()).map(|row| {
            let part = |at: usize| parts[at].is_valid(row).then(|| parts[at].value(row));
            let (x, y, z, w) = (part(0)?, part(1)?, part(2)?, part(3)?);
            // A driver sends zeros if it has no orientation.
            let norm = Some(x * x + y * y + z * z + w * w)
                .filter(|norm| *norm != 0.0 && args[0].is_valid(row))?;
            let sine = 2.0 * (w * y - z * x) / norm;
            // Straight up or down, only the sum or difference of roll and yaw is defined. Yaw is then 0, as in tf2.
            let is_vertical = sine.abs() >= 1.0 - 1e-14;
            Some(match self.name {
                "pitch" => sine.clamp(-1.0, 1.0).asin(),
                "roll" if is_vertical => (2.0 * w * x).atan2(w * w - x * x),
                "roll" => (2.0 * (w * x + y * z)).atan2(w * w - x * x - y * y + z * z),
                _ if is_vertical => 0.0,
                _ => (2.0 * (w * z + x * y)).atan2(w * w + x * x - y * y - z * z),
            })
        });
        Ok(ColumnarValue::Array(Arc::new(angles.collect::<Float64Array>())))
    }
}
