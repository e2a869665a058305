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
    for angle in [EulerAngle::Roll, EulerAngle::Pitch, EulerAngle::Yaw] {
        registry.register_udf(Arc::new(AngleFunction { angle, signature: signature() }.into()))?;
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
        let types: Vec<_> = args.arg_fields.iter().map(|field| field.data_type()).collect();
        match types[..] {
            [DataType::List(keys), DataType::List(values), key]
                if is_comparable(key, keys.data_type()) =>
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
        let keys = args[0].as_list::<i32>();
        let values = args[1].as_list::<i32>();

        // A float is not cast to the type of the keys, where 1.5 would find the key 1.
        let ty = if args[2].data_type().is_floating() {
            &DataType::Float64
        } else {
            keys.values().data_type()
        };
        let wanted = cast(&args[2], ty)?;
        let compare = make_comparator(&cast(keys.values(), ty)?, &wanted, SortOptions::default())?;

        // The lists of all rows share one array of elements, and these are indices into it.
        let places = (0..keys.len()).map(|row| {
            let range = |offsets: &[i32]| offsets[row] as usize..offsets[row + 1] as usize;
            let is_valid = keys.is_valid(row) && values.is_valid(row) && wanted.is_valid(row);
            if !is_valid {
                return None;
            }
            let mut pairs = range(keys.value_offsets()).zip(range(values.value_offsets()));
            let (_, value) = pairs.find(|(key, _)| compare(*key, row).is_eq())?;
            Some(value as u32)
        });
        Ok(take(values.values(), &places.collect::<UInt32Array>(), None)?.into())
    }
}

/// Whether a key of one type can be looked up among keys of another.
fn is_comparable(wanted: &DataType, listed: &DataType) -> bool {
    wanted.is_null() || (!wanted.is_nested() && wanted.is_string() == listed.is_string())
}

/// An angle in radians about the fixed axes X, Y and Z, as in REP 103. It takes a quaternion, or
/// its x, y, z and w.
#[derive(Debug, PartialEq, Eq, Hash)]
struct AngleFunction {
    angle: EulerAngle,
    signature: Signature,
}

const QUATERNION_PARTS: [&str; 4] = ["x", "y", "z", "w"];

impl ScalarUDFImpl for AngleFunction {
    fn name(&self) -> &str {
        match self.angle {
            EulerAngle::Roll => "roll",
            EulerAngle::Pitch => "pitch",
            EulerAngle::Yaw => "yaw",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let is_number = |ty: &DataType| ty.is_numeric() || ty.is_null();
        let fits = match types {
            [DataType::Struct(fields)] => QUATERNION_PARTS.iter().all(|part| {
                fields.find(part).is_some_and(|(_, field)| is_number(field.data_type()))
            }),
            _ => types.len() == QUATERNION_PARTS.len() && types.iter().all(is_number),
        };
        let name = self.name();
        if fits {
            Ok(DataType::Float64)
        } else {
            plan_err!("{name} takes a quaternion: {name}(orientation), or {name}(x, y, z, w)")
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let args = ColumnarValue::values_to_arrays(&call.args)?;
        let parts: Vec<&ArrayRef> = match args[0].as_struct_opt() {
            Some(quaternions) => QUATERNION_PARTS
                .iter()
                .filter_map(|part| quaternions.column_by_name(part))
                .collect(),
            None => args.iter().collect(),
        };
        let parts = parts.into_iter().map(|part| cast(part, &DataType::Float64));
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let parts: Vec<&Float64Array> =
            parts.iter().map(|part| part.as_primitive::<Float64Type>()).collect();

        let angles = (0..args[0].len()).map(|row| {
            let part = |index: usize| parts[index].is_valid(row).then(|| parts[index].value(row));
            let quaternion = [part(0)?, part(1)?, part(2)?, part(3)?];
            // A struct can be NULL although its members have values.
            if args[0].is_valid(row) { self.angle.of_quaternion(quaternion) } else { None }
        });
        Ok(ColumnarValue::Array(Arc::new(angles.collect::<Float64Array>())))
    }
}

/// From this sine of the pitch on, an orientation counts as straight up or down.
const VERTICAL_SINE: f64 = 1.0 - 1e-14;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum EulerAngle {
    Roll,
    Pitch,
    Yaw,
}

impl EulerAngle {
    /// The quaternion need not be normalised. Returns `None` for all zeros, which a driver sends if
    /// it has no orientation.
    fn of_quaternion(self, [x, y, z, w]: [f64; 4]) -> Option<f64> {
        let squared_norm = x * x + y * y + z * z + w * w;
        if squared_norm == 0.0 {
            return None;
        }
        let pitch_sine = 2.0 * (w * y - z * x) / squared_norm;
        // Straight up or down, only the sum or difference of roll and yaw is defined. Yaw is then
        // 0, as in tf2.
        let is_vertical = pitch_sine.abs() >= VERTICAL_SINE;
        Some(match self {
            Self::Pitch => pitch_sine.clamp(-1.0, 1.0).asin(),
            Self::Roll if is_vertical => (2.0 * w * x).atan2(w * w - x * x),
            Self::Roll => (2.0 * (w * x + y * z)).atan2(w * w - x * x - y * y + z * z),
            Self::Yaw if is_vertical => 0.0,
            Self::Yaw => (2.0 * (w * z + x * y)).atan2(w * w + x * x - y * y - z * z),
        })
    }
}
