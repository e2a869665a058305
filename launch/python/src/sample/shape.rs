//! Describes how each part of an IDL type appears in Python.
//!
//! A [`Shape`] is a tree that mirrors the type. It is built once, and holds the Python classes,
//! attribute names and numpy dtypes, so that converting a sample need not look them up.

use std::collections::HashMap;
use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::{PyDict, PyString};
use tidewire_idl::{Case, Definition, FixedType, Member, Primitive, TypeDescriptor, TypeRef};

#[derive(Clone)]
pub enum Shape {
    Bool,
    Int,
    Float,
    /// A `decimal.Decimal`; this is that class.
    Decimal(Arc<Py<PyAny>>),
    Char,
    Text,
    /// A numpy array.
    Numbers(Arc<NumpyShape>),
    List(Arc<Shape>),
    /// An `IntEnum` or an `IntFlag`.
    Enum(Arc<EnumShape>),
    Struct(Arc<ClassShape>),
    /// The first field is the discriminator, and the others are the cases.
    Union(Arc<ClassShape>),
}

/// A sequence or an array of numbers.
pub struct NumpyShape {
    /// The numpy type code without the byte order, such as `f4`.
    pub type_code: &'static str,
    pub item_bytes: usize,
    /// The dimensions of an array. A sequence has none.
    pub dims: Vec<u32>,
    pub little_endian_dtype: Py<PyAny>,
    pub big_endian_dtype: Py<PyAny>,
}

/// An enumeration or a bitmask.
pub struct EnumShape {
    pub class: Py<PyAny>,
    /// The members of an enumeration's class, by their values. A bitmask has none.
    pub literals: HashMap<i32, Py<PyAny>>,
}

/// A struct or a union, which is a dataclass.
pub struct ClassShape {
    pub class: Py<PyAny>,
    pub fields: Vec<FieldShape>,
}

impl ClassShape {
    pub fn union_discriminator(&self) -> &FieldShape {
        &self.fields[0]
    }

    pub fn union_cases(&self) -> &[FieldShape] {
        &self.fields[1..]
    }
}

pub struct FieldShape {
    pub idl_name: String,
    /// The name in Python.
    pub attribute: Py<PyString>,
    pub shape: Shape,
    /// The attribute may be `None`, as all those of a union may.
    pub optional: bool,
    /// For the case of a union, this is a value of the discriminator that selects it.
    pub label: i64,
}

impl Shape {
    /// `classes` has the Python class for each type that the descriptor names.
    pub fn of(ty: &TypeDescriptor, classes: &Bound<'_, PyDict>) -> PyResult<Self> {
        ShapeBuilder { ty, classes, known: HashMap::new() }.named(&ty.name)
    }
}

/// What the IDL says about a field. [`FieldShape`] adds the Python side.
struct IdlField<'a> {
    name: &'a str,
    ty: &'a TypeRef,
    optional: bool,
    label: i64,
}

struct ShapeBuilder<'a, 'py> {
    ty: &'a TypeDescriptor,
    classes: &'a Bound<'py, PyDict>,
    /// The shapes of named types, so that each is built only once.
    known: HashMap<&'a str, Shape>,
}

impl<'a, 'py> ShapeBuilder<'a, 'py> {
    fn shape(&mut self, ty: &'a TypeRef) -> PyResult<Shape> {
        match ty {
            TypeRef::Primitive(Primitive::Bool) => Ok(Shape::Bool),
            TypeRef::Primitive(Primitive::Char | Primitive::WChar) => Ok(Shape::Char),
            TypeRef::Primitive(Primitive::F32 | Primitive::F64) => Ok(Shape::Float),
            TypeRef::Primitive(_) => Ok(Shape::Int),
            TypeRef::String { .. } | TypeRef::WString { .. } => Ok(Shape::Text),
            TypeRef::Sequence { element, .. } => self.collection(element, &[]),
            TypeRef::Array { element, dims } => self.collection(element, dims),
            TypeRef::Named(name) => self.named(name),
        }
    }

    /// Builds the shape of an array, or of a sequence if there are no `dims`.
    fn collection(&mut self, element: &'a TypeRef, dims: &[u32]) -> PyResult<Shape> {
        if let TypeRef::Primitive(number) = element
            && let Some(type_code) = numpy_type_code(*number)
        {
            let numpy = self.classes.py().import("numpy")?;
            let dtype =
                |byte_order| numpy.call_method1("dtype", (format!("{byte_order}{type_code}"),));
            return Ok(Shape::Numbers(Arc::new(NumpyShape {
                type_code,
                item_bytes: number.size(),
                dims: dims.into(),
                little_endian_dtype: dtype('<')?.unbind(),
                big_endian_dtype: dtype('>')?.unbind(),
            })));
        }

        // Anything else is a list, nested once per dimension.
        let mut shape = self.shape(element)?;
        for _ in 0..dims.len().max(1) {
            shape = Shape::List(shape.into());
        }
        Ok(shape)
    }

    fn named(&mut self, name: &'a str) -> PyResult<Shape> {
        if let Some(known) = self.known.get(name) {
            return Ok(known.clone());
        }

        let class = self.classes.as_any().get_item(name)?;
        let shape = match &self.ty.types[name] {
            _ if FixedType::named(name).is_some() => Shape::Decimal(class.unbind().into()),
            Definition::Enum { literals, .. } => enum_shape(class, literals)?,
            Definition::Bitmask { .. } => enum_shape(class, &[])?,
            Definition::Struct { .. } => {
                Shape::Struct(self.class_shape(class, self.struct_fields(name))?)
            }
            Definition::Union { discriminator, cases, .. } => {
                Shape::Union(self.class_shape(class, self.union_fields(discriminator, cases))?)
            }
        };
        self.known.insert(name, shape.clone());
        Ok(shape)
    }

    /// Returns the fields of a struct, the inherited ones first.
    fn struct_fields(&self, name: &str) -> Vec<IdlField<'a>> {
        let Some(Definition::Struct { base, members, .. }) = self.ty.get(name) else {
            return Vec::new();
        };
        let mut fields = base.as_ref().map(|base| self.struct_fields(base)).unwrap_or_default();
        for Member { name, ty, optional, .. } in members {
            fields.push(IdlField { name, ty, optional: *optional, label: 0 });
        }
        fields
    }

    fn union_fields(&self, discriminator: &'a TypeRef, cases: &'a [Case]) -> Vec<IdlField<'a>> {
        let default_label = self.unused_label(discriminator, cases).unwrap_or(0);
        let mut fields =
            vec![IdlField { name: "discriminator", ty: discriminator, optional: true, label: 0 }];
        for Case { labels, member, .. } in cases {
            let label = labels.first().copied().unwrap_or(default_label);
            fields.push(IdlField { name: &member.name, ty: &member.ty, optional: true, label });
        }
        fields
    }

    /// Finds a value of the discriminator that no case lists, which selects the default case.
    fn unused_label(&self, discriminator: &TypeRef, cases: &[Case]) -> Option<i64> {
        let is_unused = |label: &i64| cases.iter().all(|case| !case.labels.contains(label));
        if let TypeRef::Named(name) = discriminator
            && let Some(Definition::Enum { literals, .. }) = self.ty.get(name)
        {
            return literals.iter().map(|(_, value)| i64::from(*value)).find(is_unused);
        }
        (0..).find(is_unused)
    }

    fn class_shape(
        &mut self,
        class: Bound<'py, PyAny>,
        idl_fields: Vec<IdlField<'a>>,
    ) -> PyResult<Arc<ClassShape>> {
        // A dataclass lists its attributes here, in the order of the IDL.
        let attributes: Vec<Py<PyString>> = class.getattr("__match_args__")?.extract()?;
        let mut fields = Vec::new();
        for (IdlField { name, ty, optional, label }, attribute) in
            idl_fields.into_iter().zip(attributes)
        {
            let shape = self.shape(ty)?;
            fields.push(FieldShape { idl_name: name.into(), attribute, shape, optional, label });
        }
        Ok(Arc::new(ClassShape { class: class.unbind(), fields }))
    }
}

fn enum_shape(class: Bound<'_, PyAny>, idl_literals: &[(String, i32)]) -> PyResult<Shape> {
    let mut literals = HashMap::new();
    for (_, value) in idl_literals {
        literals.insert(*value, class.call1((value,))?.unbind());
    }
    Ok(Shape::Enum(Arc::new(EnumShape { class: class.unbind(), literals })))
}

fn numpy_type_code(number: Primitive) -> Option<&'static str> {
    Some(match number {
        Primitive::Octet | Primitive::U8 => "u1",
        Primitive::I8 => "i1",
        Primitive::I16 => "i2",
        Primitive::U16 => "u2",
        Primitive::I32 => "i4",
        Primitive::U32 => "u4",
        Primitive::I64 => "i8",
        Primitive::U64 => "u8",
        Primitive::F32 => "f4",
        Primitive::F64 => "f8",
        Primitive::Bool | Primitive::Char | Primitive::WChar => return None,
    })
}
