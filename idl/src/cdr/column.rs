//! Flattens a type into columns, which is how SQL and column compression see samples.
//!
//! [`Columns::new`] decides once which value goes to which column (`layout`). [`Columns::read`]
//! then passes the values of each payload straight to a [`ColumnSink`] (`read`).

mod layout;
mod read;

use std::fmt;
use std::sync::Arc;

use tidewire_text::Decimal;

use super::content::Content;
use super::decode::open_payload;
use super::error::CdrError;
use super::plan::Plan;
use crate::descriptor::TypeDescriptor;
use crate::fixed::FixedType;
use crate::value::Value;
use layout::ColumnMapping;

/// One column of a flattened type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Member path: `accel.x`, `position[2]`.
    pub name: String,
    pub ty: ColumnType,
    /// Part of the instance's key.
    pub key: bool,
    /// The `@unit` of the member, or of the nearest enclosing member that has one.
    pub unit: Option<String>,
}

/// The kind of a column's values, and the IDL types that map to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ColumnType {
    /// `boolean`.
    Bool,
    /// Every integer that fits `i64`.
    I64,
    /// `unsigned long long` and bitmasks.
    U64,
    /// `float`.
    F32,
    /// `double`, and `fixed`: see [`Columns::fixed`].
    F64,
    /// Strings, characters, enumeration literals.
    Text,
    /// Sequences, unions, larger arrays: JSON text.
    Json,
    /// Sequences and arrays of octets.
    Bytes,
}

/// Receives the values of one sample: exactly one call per column, in no particular order.
pub trait ColumnSink {
    /// An absent optional member, or one an older writer did not know.
    fn null(&mut self, column: usize);
    /// [`ColumnType::Bool`].
    fn bool(&mut self, column: usize, value: bool);
    /// [`ColumnType::I64`].
    fn i64(&mut self, column: usize, value: i64);
    /// [`ColumnType::U64`].
    fn u64(&mut self, column: usize, value: u64);
    /// [`ColumnType::F32`].
    fn f32(&mut self, column: usize, value: f32);
    /// [`ColumnType::F64`].
    fn f64(&mut self, column: usize, value: f64);
    /// A `fixed`. By default it passes the nearest double to [`Self::f64`].
    fn decimal(&mut self, column: usize, value: Decimal) {
        self.f64(column, value.to_f64());
    }
    /// [`ColumnType::Text`] and [`ColumnType::Json`].
    fn text(&mut self, column: usize, value: &str);
    /// [`ColumnType::Bytes`].
    fn bytes(&mut self, column: usize, value: &[u8]);
    /// [`ColumnType::Json`]. By default it passes the JSON text to [`Self::text`].
    fn nested(&mut self, column: usize, value: &Value) {
        self.text(column, &value.to_json().to_string());
    }
}

/// The flat columns of a type and how to read them from payloads. Cheap to clone.
///
/// Nested structs are `a.b`, arrays of up to 16 numbers `a[0]`…, enumerations text; sequences,
/// unions and larger arrays are one JSON text column, octets one of bytes.
///
/// ```
/// use tidewire_idl::{cdr::Columns, TypeRegistry};
///
/// let mut types = TypeRegistry::new();
/// types.add_str("t.idl", "struct V { float x; float y; }; \
///                         struct T { @key string name; V v; double a[2]; sequence<long> s; };")?;
/// let columns = Columns::new(&types.get("T").expect("just defined"));
/// let names: Vec<_> = columns.columns().iter().map(|c| c.name.as_str()).collect();
/// assert_eq!(names, ["name", "v.x", "v.y", "a[0]", "a[1]", "s"]);
/// # Ok::<(), tidewire_idl::IdlError>(())
/// ```
#[derive(Clone)]
pub struct Columns {
    columns: Arc<[Column]>,
    /// How to read payloads, or why the descriptor is unusable.
    layout: Result<Arc<ColumnLayout>, CdrError>,
}

struct ColumnLayout {
    plan: Plan,
    root: ColumnMapping,
}

impl fmt::Debug for Columns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Columns").field("columns", &self.columns).finish_non_exhaustive()
    }
}

impl Columns {
    /// Lays out a type's columns. An unusable description has none, and reading says why.
    pub fn new(descriptor: &TypeDescriptor) -> Self {
        match Plan::new(descriptor) {
            Ok(plan) => {
                let (columns, root) = layout::lay_out(&plan);
                Self { columns: columns.into(), layout: Ok(Arc::new(ColumnLayout { plan, root })) }
            }
            Err(error) => Self { columns: Arc::new([]), layout: Err(error) },
        }
    }

    /// The columns, in the order of the members.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// The type of a column, if it is a `fixed`. Its values go to [`ColumnSink::decimal`].
    pub fn fixed(&self, column: usize) -> Option<FixedType> {
        self.layout.as_ref().ok()?.root.fixed_type(column)
    }

    /// Reads one payload into `out`: every column gets exactly one call.
    ///
    /// # Errors
    /// Bytes that are no sample of this type; `out` has then got some columns only.
    pub fn read(&self, payload: &[u8], out: &mut dyn ColumnSink) -> Result<(), CdrError> {
        let ColumnLayout { plan, root } = self.layout.as_deref().map_err(CdrError::clone)?;
        let mut reader = open_payload(plan, payload, Content::Sample)?;
        read::read_columns(plan, plan.root, root, &mut reader, out)
    }
}
