//! Converts a Python object to the [`Value`] that the codec encodes, guided by its type's
//! [`Shape`].
//!
//! This checks only that each member has a fitting Python type. The codec checks ranges and bounds.

use pyo3::exceptions::{PyException, PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PyFloat, PyString};
use tidewire_idl::Value;

use super::shape::{ClassShape, FieldShape, NumpyShape, Shape};
use crate::error::SampleError;

/// A conversion error, and the member that caused it.
pub struct EncodeError {
    error: PyErr,
    /// A path such as `.poses[2].x`. It grows at the front while the error travels outwards.
    path: String,
}

impl From<PyErr> for EncodeError {
    fn from(error: PyErr) -> Self {
        Self { error, path: String::new() }
    }
}

impl EncodeError {
    fn within(self, part: &str) -> Self {
        Self { path: format!("{part}{}", self.path), ..self }
    }

    pub fn into_exception(self, py: Python<'_>, type_name: &str) -> PyErr {
        // `KeyboardInterrupt` and its like are no fault of the sample, and pass unchanged.
        if !self.error.is_instance_of::<PyException>(py) {
            return self.error;
        }
        SampleError::new_err(format!("{type_name}{}: {}", self.path, self.error.value(py)))
    }
}

fn type_error(what: &str, found: &Bound<'_, PyAny>) -> EncodeError {
    let name = found.get_type().name().map(|name| name.to_string()).unwrap_or_default();
    PyTypeError::new_err(format!("expected {what}, not {name}")).into()
}

pub fn to_value(shape: &Shape, object: &Bound<'_, PyAny>) -> Result<Value, EncodeError> {
    match shape {
        Shape::Bool => {
            object.extract().map(Value::Bool).map_err(|_| type_error("True or False", object))
        }
        Shape::Float => {
            object.extract().map(Value::F64).map_err(|_| type_error("a number", object))
        }
        Shape::Decimal(_) if object.is_instance_of::<PyFloat>() => {
            Ok(Value::F64(object.extract()?))
        }
        // This may be a `Decimal`, an integer or a string. The codec refuses any other text.
        Shape::Decimal(_) => Ok(Value::String(object.str()?.extract()?)),
        Shape::Char => {
            object.extract().map(Value::Char).map_err(|_| type_error("one character", object))
        }
        Shape::Text | Shape::Enum(_) if object.is_instance_of::<PyString>() => {
            Ok(Value::String(object.extract()?))
        }
        Shape::Text => Err(type_error("a str", object)),
        Shape::Int | Shape::Enum(_) => {
            let number =
                object.extract().map(Value::I64).or_else(|_| object.extract().map(Value::U64));
            number.map_err(|_| type_error("an integer of 64 bits at most", object))
        }
        Shape::Numbers(numbers) => Ok(Value::Bytes(pack_numbers(numbers, object)?)),
        Shape::List(element) => list_value(element, object),
        Shape::Struct(shape) => struct_value(shape, &as_instance(shape, object)?),
        Shape::Union(shape) => union_value(shape, &as_instance(shape, object)?),
    }
}

fn list_value(element: &Shape, list: &Bound<'_, PyAny>) -> Result<Value, EncodeError> {
    let items = list.try_iter().map_err(|_| type_error("a list", list))?;
    // A `str` is iterable too, but it stands only for a list of characters.
    if !matches!(element, Shape::Char) && list.is_instance_of::<PyString>() {
        return Err(type_error("a list", list));
    }

    let mut values = Vec::new();
    for (index, item) in items.enumerate() {
        let value =
            to_value(element, &item?).map_err(|error| error.within(&format!("[{index}]")))?;
        values.push(value);
    }
    Ok(Value::Sequence(values))
}

/// Returns an object that has the attributes of the class. A dict is passed to the constructor.
/// An object of another class will do if it has all attributes, as a message of rclpy does.
fn as_instance<'py>(
    shape: &ClassShape,
    object: &Bound<'py, PyAny>,
) -> Result<Bound<'py, PyAny>, EncodeError> {
    let class = shape.class.bind(object.py());
    if let Ok(members) = object.cast::<PyDict>() {
        return Ok(class.call((), Some(members))?);
    }
    if object.is_instance(class)?
        || shape.fields.iter().all(|field| object.hasattr(&field.attribute).unwrap_or(false))
    {
        return Ok(object.clone());
    }
    Err(type_error(&format!("a {} or a dict", class.getattr("__name__")?), object))
}

fn struct_value(shape: &ClassShape, object: &Bound<'_, PyAny>) -> Result<Value, EncodeError> {
    let mut members = Vec::with_capacity(shape.fields.len());
    for field in &shape.fields {
        members.push((field.idl_name.clone(), field_value(field, object)?));
    }
    Ok(Value::Struct(members))
}

fn field_value(field: &FieldShape, parent: &Bound<'_, PyAny>) -> Result<Value, EncodeError> {
    let object = parent.getattr(&field.attribute)?;
    if field.optional && object.is_none() {
        return Ok(Value::Null);
    }
    to_value(&field.shape, &object).map_err(|error| error.within(&format!(".{}", field.attribute)))
}

fn union_value(shape: &ClassShape, object: &Bound<'_, PyAny>) -> Result<Value, EncodeError> {
    let chosen = chosen_case(shape, object)?;

    // A discriminator that is `None` follows from the chosen case, or else from the first one.
    let label = match &chosen {
        Some((case, _)) => case.label,
        None => shape.union_cases().first().map_or(0, |case| case.label),
    };
    let field = shape.union_discriminator();
    let discriminator = match (field_value(field, object)?, &field.shape) {
        (Value::Null, Shape::Bool) => Value::Bool(label != 0),
        (Value::Null, Shape::Char) => Value::Char(char::from_u32(label as u32).unwrap_or_default()),
        (Value::Null, _) => Value::I64(label),
        (given, _) => given,
    };

    let member = chosen.map(|(case, value)| (case.idl_name.clone(), value.into()));
    Ok(Value::Union { discriminator: discriminator.into(), member })
}

/// Returns the one case of a union whose attribute is not `None`, and its value.
fn chosen_case<'s>(
    shape: &'s ClassShape,
    object: &Bound<'_, PyAny>,
) -> Result<Option<(&'s FieldShape, Value)>, EncodeError> {
    let mut chosen: Option<(&FieldShape, Value)> = None;
    for case in shape.union_cases() {
        let value = field_value(case, object)?;
        if matches!(value, Value::Null) {
            continue;
        }
        if let Some((earlier, _)) = &chosen {
            let message = format!(
                "a union has one member: set `{}` or `{}` to None",
                earlier.attribute, case.attribute
            );
            return Err(PyValueError::new_err(message).into());
        }
        chosen = Some((case, value));
    }
    Ok(chosen)
}

/// The numbers as contiguous little-endian bytes.
fn pack_numbers(numbers: &NumpyShape, object: &Bound<'_, PyAny>) -> PyResult<Vec<u8>> {
    static PACK: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let bytes = match object.cast::<PyBytes>() {
        Ok(bytes) if numbers.item_bytes == 1 => bytes.clone(),
        _ => {
            let pack = PACK.import(object.py(), "tidewire._arrays", "pack")?;
            pack.call1((object, &numbers.little_endian_dtype, &numbers.dims))?.cast_into()?
        }
    };
    Ok(bytes.as_bytes().to_vec())
}
