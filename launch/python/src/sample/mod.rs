//! Converts between the CDR payloads of samples and Python objects.
//!
//! Both directions pass through the dynamic `Value` of `tidewire_idl`. `tidewire/_classes.py` makes
//! a dataclass for each IDL type, `shape` records how each member appears in Python, and `decode`
//! and `encode` follow that. `loan` lets large numpy arrays point into the payload.

mod decode;
mod encode;
mod loan;
mod shape;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict};
use tidewire_bus::origin::point_of_key;
use tidewire_idl::{Codec, Encoding, KeyReader, SampleInfo, TypeHandle};

pub use self::loan::Lender;
use self::shape::Shape;
use crate::error::{Raise, SampleError, TypesError};

/// The descriptors, as JSON, of the shipped types and those of files, and the typedefs of named types. `texts` are file name and content.
#[pyfunction]
pub fn describe(
    py: Python<'_>,
    paths: Vec<PathBuf>,
    texts: Vec<(String, String)>,
) -> PyResult<(Vec<String>, BTreeMap<String, String>)> {
    let load = || -> anyhow::Result<_> {
        let mut types = tidewire::embed::types_of(&paths)?;
        for (file_name, text) in &texts {
            types.add_str(file_name, text)?;
        }

        let descriptors = types.names().into_iter().filter_map(|name| types.get(&name));
        let aliases = types.aliases().map(|(alias, name)| (alias.to_owned(), name.to_owned()));
        Ok((descriptors.map(|ty| ty.to_json()).collect(), aliases.collect()))
    };
    py.detach(load).raise::<TypesError>()
}

/// A type, and the conversion between its payloads and its objects.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Type {
    pub handle: TypeHandle,
    pub keys: Option<KeyReader>,
    codec: Codec,
    shape: Shape,
}

impl Type {
    /// Decodes a payload. Large arrays of the object point into `payload`.
    pub fn decode_payload<'py>(
        &self,
        py: Python<'py>,
        payload: bytes::Bytes,
        lender: &Lender,
    ) -> PyResult<Bound<'py, PyAny>> {
        let value = self.codec.decode(&payload).raise::<SampleError>()?;
        decode::to_object(py, &self.shape, value, &mut lender.lend(payload))
    }

    pub fn encode_payload(
        &self,
        object: &Bound<'_, PyAny>,
        encoding: Encoding,
    ) -> PyResult<Vec<u8>> {
        let name = &self.handle.name;
        let value = encode::to_value(&self.shape, object)
            .map_err(|error| error.into_exception(object.py(), name))?;
        let payload = self.codec.encode(&value, encoding);
        payload.map_err(|error| SampleError::new_err(format!("{name}: {error}")))
    }
}

#[pymethods]
impl Type {
    /// `classes` has one for each type that the descriptor names.
    #[new]
    fn new(descriptor: &str, classes: &Bound<'_, PyDict>) -> PyResult<Self> {
        let handle: TypeHandle = Arc::new(serde_json::from_str(descriptor).raise::<TypesError>()?);
        // IMPORTANT: the codec comes first. It refuses types that contain themselves or nest
        // without end, on which the shape would recurse for ever.
        let codec = Codec::in_place(&handle).raise::<TypesError>()?;
        let shape = Shape::of(&handle, classes)?;
        Ok(Self { keys: KeyReader::new(&handle), codec, shape, handle })
    }

    #[getter]
    fn name(&self) -> &str {
        &self.handle.name
    }

    fn encode<'py>(&self, object: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(object.py(), &self.encode_payload(object, Encoding::default())?))
    }

    fn decode<'py>(&self, py: Python<'py>, payload: &[u8]) -> PyResult<Bound<'py, PyAny>> {
        self.decode_payload(py, bytes::Bytes::copy_from_slice(payload), &Lender::default())
    }
}

/// A sample taken by a reader: `data`, and its writer and timestamps.
#[pyclass(frozen, generic, module = "tidewire")]
pub struct Sample {
    /// An object of the topic's type.
    #[pyo3(get)]
    pub data: Py<PyAny>,
    /// The name of the topic.
    #[pyo3(get)]
    pub topic: Py<PyAny>,
    pub info: SampleInfo,
}

#[pymethods]
impl Sample {
    /// When it was written, ns since the Unix epoch.
    #[getter]
    fn time_ns(&self) -> i64 {
        self.info.source_time
    }

    /// When it was received, ns since the Unix epoch.
    #[getter]
    fn received_ns(&self) -> i64 {
        self.info.reception_time
    }

    /// The collection point: the member `point`, or else the name of the writer's participant.
    #[getter]
    fn point(&self, py: Python<'_>) -> String {
        match self.data.bind(py).getattr("point").and_then(|member| member.extract::<String>()) {
            Ok(member) => point_of_key(&self.info.point, &member).into_owned(),
            Err(_) => self.info.point.to_string(),
        }
    }

    /// The writer's sequence number, from 1.
    #[getter]
    fn sequence(&self) -> u64 {
        self.info.sequence
    }

    /// The GUID of its writer.
    #[getter]
    fn writer(&self) -> String {
        self.info.writer.to_string()
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        let topic = self.topic.bind(py).repr()?;
        let data = self.data.bind(py).repr()?;
        Ok(format!("Sample(topic={topic}, time_ns={}, data={data})", self.info.source_time))
    }
}
