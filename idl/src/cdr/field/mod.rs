//! Reads single values by path without decoding the rest, for content filters.
//!
//! A *field* is a value that a path such as `pose.position[2]` leads to, and its *slot* is its
//! index in the output. [`Fields::add`] checks a path against the type (`path`) and merges it into
//! one tree of all wanted values (`projection`), which [`Fields::read`] follows in a single pass
//! (`read`).

mod path;
mod projection;
mod read;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use super::content::Content;
use super::decode::open_payload;
use super::error::CdrError;
use super::plan::Plan;
use super::read::Reader;
use crate::descriptor::TypeDescriptor;
use path::ResolvedPath;
use projection::Projection;

/// One step of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldStep {
    /// A struct's member, a union's by its name, or `$discriminator`.
    Member(String),
    /// An element; an array of two dimensions takes two.
    Index(usize),
}

/// A path that leads to no single value of the type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct FieldError {
    /// Which step of the path, from 0; the number of steps if the path ends too early.
    pub step: usize,
    /// What is wrong.
    pub message: String,
    /// What to do.
    pub help: Option<String>,
}

/// What a path leads to.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub ty: FieldType,
    /// Whether a serialised key holds it.
    pub key: bool,
}

/// The kind of a field's values, and the IDL types that map to it.
#[derive(Clone, Debug, PartialEq)]
pub enum FieldType {
    /// `boolean`.
    Bool,
    /// Every integer that fits `i64`.
    I64,
    /// `unsigned long long` and bitmasks.
    U64,
    /// `float`.
    F32,
    /// `double`, and `fixed` as the nearest one.
    F64,
    /// `char` and `wchar`.
    Char,
    /// `string` and `wstring`.
    Text,
    /// An enumeration; its values are numbers ([`FieldValue::I64`]).
    Enum {
        /// Scoped name.
        name: String,
        /// Names and numbers.
        literals: Vec<(String, i32)>,
    },
}

/// A field of one sample.
#[derive(Clone, Debug, PartialEq, Default)]
pub enum FieldValue<'payload> {
    /// Not there: an absent optional member, another union case, an element past the end.
    #[default]
    Null,
    /// [`FieldType::Bool`].
    Bool(bool),
    /// [`FieldType::I64`] and [`FieldType::Enum`].
    I64(i64),
    /// [`FieldType::U64`].
    U64(u64),
    /// [`FieldType::F32`].
    F32(f32),
    /// [`FieldType::F64`].
    F64(f64),
    /// [`FieldType::Char`].
    Char(char),
    /// [`FieldType::Text`].
    Text(Cow<'payload, str>),
}

/// Fields of a type and how to read them from payloads in one pass. Cheap to clone once all are
/// added.
///
/// A member that an older writer does not know has its default, as when decoding.
///
/// ```
/// use tidewire_idl::{cdr::{FieldStep, Fields, FieldValue}, TypeRegistry, Value};
///
/// let mut types = TypeRegistry::new();
/// types.add_str("p.idl", "struct V { float x, y; }; struct P { string name; V v[2]; };")?;
/// let ty = types.get("P").expect("just defined");
///
/// let mut fields = Fields::new(&ty)?;
/// let path = [FieldStep::Member("v".into()), FieldStep::Index(1), FieldStep::Member("y".into())];
/// let y = fields.add(&path)?;
///
/// let json = serde_json::json!({ "name": "P1", "v": [{ "x": 1.0, "y": 2.0 }, { "x": 3.0, "y": 4.0 }] });
/// let payload = tidewire_idl::encode(&ty, &Value::from_json(&ty, &json)?, Default::default())?;
/// let mut values = vec![FieldValue::Null; fields.len()];
/// fields.read(&payload, &mut values)?;
/// assert_eq!(values[y], FieldValue::F32(4.0));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Fields {
    plan: Arc<Plan>,
    /// The projection of the root; `None` before the first field.
    projection: Option<Projection>,
    /// The fields by slot.
    fields: Vec<ResolvedPath>,
}

impl fmt::Debug for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.fields.iter().map(|resolved| &resolved.field)).finish()
    }
}

impl Fields {
    /// Starts without fields.
    ///
    /// # Errors
    /// A description that refers to types it lacks, to itself, or nests too deeply.
    pub fn new(descriptor: &TypeDescriptor) -> Result<Self, CdrError> {
        Ok(Self { plan: Arc::new(Plan::new(descriptor)?), projection: None, fields: Vec::new() })
    }

    /// Adds a field and returns its index; the same path again gives the same index.
    ///
    /// # Errors
    /// A path that leads to no single value.
    pub fn add(&mut self, path: &[FieldStep]) -> Result<usize, FieldError> {
        let resolved = path::resolve(&self.plan, path)?;
        if let Some(slot) = self.fields.iter().position(|known| known.steps == resolved.steps) {
            return Ok(slot);
        }

        let slot = self.fields.len();
        let projection = self.projection.get_or_insert(Projection::Value(slot));
        projection.insert(&self.plan, self.plan.root, &resolved.steps, slot);
        self.fields.push(resolved);
        Ok(slot)
    }

    /// What a field is.
    pub fn get(&self, field: usize) -> Option<&Field> {
        self.fields.get(field).map(|resolved| &resolved.field)
    }

    pub fn len(&self) -> usize {
        self.fields.len()
    }

    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// Reads the fields of a payload into `out`, which has a slot for each. What follows the last
    /// field is not read.
    ///
    /// # Errors
    /// Bytes that are no sample of this type.
    pub fn read<'p>(&self, payload: &'p [u8], out: &mut [FieldValue<'p>]) -> Result<(), CdrError> {
        self.read_as(payload, Content::Sample, out)
    }

    /// Reads the fields of a serialised key. Only fields that are keys have a meaning then.
    ///
    /// # Errors
    /// Bytes that are no key of this type.
    pub fn read_key<'p>(
        &self,
        key_payload: &'p [u8],
        out: &mut [FieldValue<'p>],
    ) -> Result<(), CdrError> {
        self.read_as(key_payload, Content::TopicKey, out)
    }

    fn read_as<'p>(
        &self,
        payload: &'p [u8],
        content: Content,
        out: &mut [FieldValue<'p>],
    ) -> Result<(), CdrError> {
        for place in out.iter_mut().take(self.fields.len()) {
            // Most slots are null already, and the check spares them the drop.
            if !matches!(place, FieldValue::Null) {
                *place = FieldValue::Null;
            }
        }

        let Some(projection) = &self.projection else {
            // Without fields there is only the encapsulation header to check.
            return Reader::new(payload).map(drop);
        };
        let mut reader = open_payload(&self.plan, payload, content)?;
        let may_stop = true;
        read::read_projection(
            &self.plan,
            self.plan.root,
            projection,
            &mut reader,
            content,
            may_stop,
            out,
        )
    }
}
