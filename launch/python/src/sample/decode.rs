//! Converts a decoded [`Value`] to a Python object, guided by the [`Shape`] of its type.
//!
//! For an array of numbers the codec yields only its byte range in the payload, so that numpy can
//! read the numbers from there.

use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyTuple};
use tidewire_idl::{Codec, Value};

use super::loan::LentPayload;
use super::shape::{ClassShape, Shape};

pub fn to_object<'py>(
    py: Python<'py>,
    shape: &Shape,
    value: Value,
    payload: &mut LentPayload<'_>,
) -> PyResult<Bound<'py, PyAny>> {
    match (shape, value) {
        (_, Value::Null) => Ok(py.None().into_bound(py)),
        (Shape::Numbers(numbers), value) => match Codec::place(&value) {
            Some(range) => payload.array(py, numbers, range),
            // The writer's type does not have this member, so the value is its default.
            None => {
                let args = (to_builtin(py, value)?, &numbers.little_endian_dtype, &numbers.dims);
                py.import("tidewire._arrays")?.call_method1("filled", args)
            }
        },
        (Shape::List(element), Value::Sequence(items)) => {
            let items = items.into_iter().map(|item| to_object(py, element, item, payload));
            Ok(PyList::new(py, items.collect::<PyResult<Vec<_>>>()?)?.into_any())
        }
        (Shape::Decimal(class), value) => {
            let digits = value.as_decimal().unwrap_or_default().to_string();
            class.bind(py).call1((digits,))
        }
        (Shape::Enum(shape), Value::Enum { value, .. }) => match shape.literals.get(&value) {
            Some(literal) => Ok(literal.bind(py).clone()),
            // A newer writer may know more literals. Those stay integers.
            None => value.into_bound_py_any(py),
        },
        (Shape::Enum(shape), Value::Bitmask { value, .. }) => shape.class.bind(py).call1((value,)),
        (Shape::Struct(shape), Value::Struct(members)) => {
            let args = shape
                .fields
                .iter()
                .zip(members)
                .map(|(field, (_, member))| to_object(py, &field.shape, member, payload))
                .collect::<PyResult<Vec<_>>>()?;
            shape.class.bind(py).call1(PyTuple::new(py, args)?)
        }
        (Shape::Union(shape), Value::Union { discriminator, member }) => {
            union_object(py, shape, *discriminator, member, payload)
        }
        (_, value) => to_builtin(py, value),
    }
}

/// Calls `Class(discriminator, case=value)`, which leaves all other cases at `None`.
fn union_object<'py>(
    py: Python<'py>,
    shape: &ClassShape,
    discriminator: Value,
    member: Option<(String, Box<Value>)>,
    payload: &mut LentPayload<'_>,
) -> PyResult<Bound<'py, PyAny>> {
    let keywords = PyDict::new(py);
    if let Some((name, value)) = member
        && let Some(case) = shape.union_cases().iter().find(|case| case.idl_name == name)
    {
        keywords.set_item(&case.attribute, to_object(py, &case.shape, *value, payload)?)?;
    }
    let discriminator = to_object(py, &shape.union_discriminator().shape, discriminator, payload)?;
    shape.class.bind(py).call((discriminator,), Some(&keywords))
}

/// Converts a value to one of Python's built-in types, which needs no shape.
fn to_builtin(py: Python<'_>, value: Value) -> PyResult<Bound<'_, PyAny>> {
    match value {
        Value::Bool(scalar) => scalar.into_bound_py_any(py),
        Value::F32(scalar) => scalar.into_bound_py_any(py),
        Value::F64(scalar) => scalar.into_bound_py_any(py),
        Value::U64(scalar) => scalar.into_bound_py_any(py),
        Value::Char(scalar) => scalar.into_bound_py_any(py),
        Value::String(scalar) => scalar.into_bound_py_any(py),
        Value::Bytes(items) => Ok(PyList::new(py, items)?.into_any()),
        Value::Sequence(items) => {
            let objects = items.into_iter().map(|item| to_builtin(py, item));
            objects.collect::<PyResult<Vec<_>>>()?.into_pyobject(py)
        }
        other => other.as_i64().into_bound_py_any(py),
    }
}
