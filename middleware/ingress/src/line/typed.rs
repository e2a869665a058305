//! Converts lines to an IDL type of the user's, as the option `measurements` (`--map`) asks.
//!
//! Tags and fields fill the top-level members of the same name. They are collected in a JSON
//! object, which the type's codec checks and encodes.

use std::collections::BTreeMap;

use serde_json::{Map, Number, Value as Json};
use tidewire_idl::cdr::Codec;
use tidewire_idl::{
    CdrError, Definition, Encoding, Primitive, TypeDescriptor, TypeRef, TypeRegistry,
};

use super::{FieldValue, Line};
use crate::{IngressError, Reason, Reject};

/// The member that holds the collection point: the machine, robot or gateway of a sample.
const POINT_MEMBER: &str = "point";

/// The topic and the type that the lines of one measurement are published with.
pub(super) struct TypedTarget {
    pub topic: String,
    pub type_name: String,
    codec: Codec,
    member_types: BTreeMap<String, TypeRef>,
}

impl TypedTarget {
    /// Looks up `target`, which is `TYPE@TOPIC`, or just `TYPE` if the measurement is the topic.
    pub fn new(
        measurement: &str,
        target: &str,
        types: &TypeRegistry,
    ) -> Result<Self, IngressError> {
        let (type_name, topic) = target.split_once('@').unwrap_or((target, measurement));
        let unusable = |what: String| IngressError::Type {
            measurement: measurement.to_owned(),
            type_name: type_name.to_owned(),
            what,
        };

        let ty = types.get(type_name).ok_or_else(|| unusable(no_such_type(type_name, types)))?;
        let codec = Codec::new(&ty).map_err(|error| unusable(error.to_string()))?;
        if !matches!(ty.root(), Definition::Struct { .. }) {
            return Err(unusable("it is not a struct".into()));
        }
        Ok(Self {
            topic: topic.to_owned(),
            type_name: ty.name.clone(),
            codec,
            member_types: member_types(&ty),
        })
    }

    /// Encodes a line in XCDR1. The tag `point_tag` gives its collection point, or else
    /// `default_point` does.
    pub fn encode(
        &self,
        line: &Line<'_>,
        default_point: &str,
        point_tag: &str,
    ) -> Result<Vec<u8>, Reject> {
        let object = self.to_json(line, default_point, point_tag)?;
        let value =
            self.codec.value_from_json(&object).map_err(|error| self.does_not_fit(error))?;
        self.codec.encode(&value, Encoding::XCDR1).map_err(|error| self.does_not_fit(error))
    }

    fn to_json(
        &self,
        line: &Line<'_>,
        default_point: &str,
        point_tag: &str,
    ) -> Result<Json, Reject> {
        let mut object = Map::new();
        let point_type = self.member_types.get(POINT_MEMBER);
        if matches!(point_type, Some(TypeRef::String { .. } | TypeRef::WString { .. })) {
            // This comes first, so that the line can overwrite it.
            object.insert(POINT_MEMBER.into(), default_point.into());
        }

        for (tag, value) in &line.tags {
            let is_point = tag == point_tag && !self.member_types.contains_key(point_tag);
            let member = if is_point { POINT_MEMBER } else { tag };
            object.insert(member.to_owned(), tag_to_json(value, self.member_types.get(member)));
        }

        for (field, value) in &line.fields {
            if line.tags.iter().any(|(tag, _)| tag == field) {
                let text = format!("`{field}` is both a tag and a field of `{}`", self.type_name);
                return Err(Reject::new(Reason::Type, text));
            }
            object.insert(field.to_string(), field_to_json(value));
        }
        Ok(Json::Object(object))
    }

    fn does_not_fit(&self, error: CdrError) -> Reject {
        Reject::new(Reason::Type, format!("does not fit `{}`: {error}", self.type_name))
    }
}

fn no_such_type(type_name: &str, types: &TypeRegistry) -> String {
    let names = types.names();
    match tidewire_idl::nearest(type_name, names.iter().map(String::as_str)) {
        Some(nearest) => format!("no such type; did you mean `{nearest}`?"),
        None => "no such type; give the folder of its IDL with --types".into(),
    }
}

/// Returns the type of each member of a struct, including the members that it inherits.
fn member_types(ty: &TypeDescriptor) -> BTreeMap<String, TypeRef> {
    let mut types = BTreeMap::new();
    let mut definition = ty.get(&ty.name);
    while let Some(Definition::Struct { base, members, .. }) = definition {
        types.extend(members.iter().map(|member| (member.name.clone(), member.ty.clone())));
        definition = base.as_deref().and_then(|base| ty.get(base));
    }
    types
}

/// A tag is text, but is read as a number or a boolean if its member is one. If that fails it stays
/// text, for the codec to judge.
fn tag_to_json(text: &str, member_type: Option<&TypeRef>) -> Json {
    let parsed = match member_type {
        Some(TypeRef::Primitive(Primitive::Bool)) => text.parse().ok().map(Json::Bool),
        Some(TypeRef::Primitive(Primitive::Char | Primitive::WChar)) => None,
        Some(TypeRef::Primitive(_)) => parse_number(text).map(Json::Number),
        _ => None,
    };
    parsed.unwrap_or_else(|| text.into())
}

/// Integers are tried first, since a float cannot hold all of their 64 bits.
fn parse_number(text: &str) -> Option<Number> {
    if let Ok(signed) = text.parse::<i64>() {
        return Some(signed.into());
    }
    if let Ok(unsigned) = text.parse::<u64>() {
        return Some(unsigned.into());
    }
    Number::from_f64(text.parse().ok()?)
}

fn field_to_json(value: &FieldValue<'_>) -> Json {
    match value {
        FieldValue::Float(number) => Json::from(*number),
        FieldValue::Integer(number) => Json::from(*number),
        FieldValue::Unsigned(number) => Json::from(*number),
        FieldValue::Boolean(flag) => Json::from(*flag),
        FieldValue::String(text) => Json::from(text.as_ref()),
    }
}
