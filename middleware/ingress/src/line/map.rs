use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Map, Number, Value as Json};
use tidewire_bus::now_ns;
use tidewire_idl::cdr::Codec;
use tidewire_idl::{
    Definition, Encoding, Primitive, TypeDescriptor, TypeRef, TypeRegistry, TypeSupport,
};
use tidewire_types::line::Row;

use super::row::row;
use super::{FieldValue, Line, parse};
use crate::frame::Frame;
use crate::intake::{Origin, Write};
use crate::{IngressError, IngressOptions, Precision, Reason, Reject};

pub(crate) struct LineMap {
    targets: HashMap<String, Target>,
    point: String,
    point_tag: String,
    precision: Precision,
    warned: AtomicBool,
}

/// A type of the user's.
struct Target {
    topic: String,
    type_name: String,
    codec: Codec,
    members: BTreeMap<String, TypeRef>,
}

impl LineMap {
    /// Looks up the types that measurements are mapped to.
    ///
    /// # Errors
    /// A type is unknown or not a struct.
    pub fn new(options: &IngressOptions, types: &TypeRegistry) -> Result<Self, IngressError> {
        let mut targets = HashMap::new();
        for (measurement, target) in &options.measurements {
            let (type_name, topic) =
                target.split_once('@').unwrap_or((target.as_str(), measurement.as_str()));
            let wrong = |what: String| IngressError::Type {
                measurement: measurement.clone(),
                type_name: type_name.to_owned(),
                what,
            };
            let ty = types.get(type_name).ok_or_else(|| {
                let names = types.names();
                match tidewire_idl::nearest(type_name, names.iter().map(String::as_str)) {
                    Some(near) => wrong(format!("no such type; did you mean `{near}`?")),
                    None => wrong("no such type; give the folder of its IDL with --types".into()),
                }
            })?;
            let codec = Codec::new(&ty).map_err(|error| wrong(error.to_string()))?;
            let members = members(&ty).ok_or_else(|| wrong("it is not a struct".into()))?;
            let target =
                Target { topic: topic.to_owned(), type_name: ty.name.clone(), codec, members };
            targets.insert(measurement.clone(), target);
        }
        Ok(Self {
            targets,
            point: options.point.clone(),
            point_tag: options.point_tag.clone(),
            precision: options.precision,
            warned: AtomicBool::new(false),
        })
    }

    /// Parses a line and its timestamp, if any. `None` for a comment or an empty line.
    pub fn read<'a>(&self, bytes: &'a [u8]) -> Result<Option<(Line<'a>, Option<i64>)>, Reject> {
        let text = std::str::from_utf8(bytes).map_err(|error| {
            let at = error.valid_up_to() + 1;
            Reject::new(Reason::Malformed, format!("byte {at} is not UTF-8"))
        })?;
        let Some(line) = parse(text)? else { return Ok(None) };
        let time = line.timestamp.map(|count| self.time(count)).transpose()?;
        Ok(Some((line, time)))
    }

    pub fn write(&self, bytes: &[u8], out: Write<'_>) -> Result<(), Reject> {
        let Some((line, time)) = self.read(bytes)? else { return Ok(()) };
        let time = time.unwrap_or_else(now_ns);
        match self.targets.get(&*line.measurement) {
            Some(target) => self.write_typed(&line, target, time, out),
            None => self.write_row(&line, time, out),
        }
    }

    /// Converts a timestamp to ns. One that would be plausible in another unit is still taken as
    /// written, and a warning names the option once.
    fn time(&self, count: i64) -> Result<i64, Reject> {
        let (time, unit) = (count.checked_mul(self.precision.nanos()), self.precision.name());
        let likely = Precision::of(count).filter(|likely| *likely != self.precision);
        let remedy = || {
            let remedy = |unit: &str| {
                format!(
                    ": it seems to count {unit}, so use `--precision {unit}` (launch file: `precision: {unit}`)"
                )
            };
            likely.map_or_else(String::new, |likely| remedy(likely.name()))
        };
        let Some(time) = time else {
            let text =
                format!("timestamp {count} read as {unit} is beyond the year 2262{}", remedy());
            return Err(Reject::new(Reason::Malformed, text));
        };
        if likely.is_some() && !self.warned.swap(true, Ordering::Relaxed) {
            tracing::warn!("timestamp {count} read as {unit} is far from now{}", remedy());
        }
        Ok(time)
    }

    fn write_typed(
        &self,
        line: &Line<'_>,
        target: &Target,
        time: i64,
        out: Write<'_>,
    ) -> Result<(), Reject> {
        let mut object = Map::new();
        if is_string(target.members.get("point")) {
            object.insert("point".into(), self.point.as_str().into());
        }
        for (tag, value) in &line.tags {
            let name = if *tag == self.point_tag && !target.members.contains_key(&**tag) {
                "point"
            } else {
                tag
            };
            object.insert(name.to_owned(), from_tag(target.members.get(name), value));
        }
        for (field, value) in &line.fields {
            if line.tags.iter().any(|(tag, _)| tag == field) {
                let text = format!("`{field}` is both a tag and a field of `{}`", target.type_name);
                return Err(Reject::new(Reason::Type, text));
            }
            object.insert(field.to_string(), from_field(value));
        }
        let refuse = |error: tidewire_idl::CdrError| {
            Reject::new(Reason::Type, format!("does not fit `{}`: {error}", target.type_name))
        };
        let value = target.codec.value_from_json(&Json::Object(object)).map_err(refuse)?;
        let payload = target.codec.encode(&value, Encoding::XCDR1).map_err(refuse)?;
        let frame = Frame {
            topic: &target.topic,
            type_name: &target.type_name,
            source_time: time,
            payload: &payload,
            ..Frame::default()
        };
        out(&frame, time, Origin::Ingress)
    }

    fn write_row(&self, line: &Line<'_>, time: i64, out: Write<'_>) -> Result<(), Reject> {
        let row = row(line, &self.point, &self.point_tag)?;
        let mut payload = Vec::with_capacity(256);
        row.encode(Encoding::XCDR1, &mut payload);
        let frame = Frame {
            topic: &line.measurement,
            type_name: Row::TYPE_NAME,
            keyed: true,
            key: Some(row.key_hash()),
            source_time: time,
            payload: &payload,
            ..Frame::default()
        };
        out(&frame, time, Origin::Ingress)
    }
}

fn members(ty: &TypeDescriptor) -> Option<BTreeMap<String, TypeRef>> {
    let mut out = BTreeMap::new();
    let mut name = Some(ty.name.as_str());
    while let Some(Definition::Struct { base, members, .. }) = name.and_then(|name| ty.get(name)) {
        out.extend(members.iter().map(|m| (m.name.clone(), m.ty.clone())));
        name = base.as_deref();
    }
    matches!(ty.root(), Definition::Struct { .. }).then_some(out)
}

fn is_string(ty: Option<&TypeRef>) -> bool {
    matches!(ty, Some(TypeRef::String { .. } | TypeRef::WString { .. }))
}

/// Tags are text; where the member is a number or a boolean they are read as one.
fn from_tag(ty: Option<&TypeRef>, text: &str) -> Json {
    let as_number = || {
        let whole = text.parse::<i64>().ok().map(Number::from);
        let whole = whole.or_else(|| text.parse::<u64>().ok().map(Number::from));
        whole.or_else(|| text.parse().ok().and_then(Number::from_f64)).map(Json::Number)
    };
    let value = match ty {
        Some(TypeRef::Primitive(Primitive::Bool)) => text.parse().ok().map(Json::Bool),
        Some(TypeRef::Primitive(Primitive::Char | Primitive::WChar)) => None,
        Some(TypeRef::Primitive(_)) => as_number(),
        _ => None,
    };
    value.unwrap_or_else(|| text.into())
}

fn from_field(value: &FieldValue<'_>) -> Json {
    match value {
        FieldValue::Float(v) => Json::from(*v),
        FieldValue::Integer(v) => Json::from(*v),
        FieldValue::Unsigned(v) => Json::from(*v),
        FieldValue::Boolean(v) => Json::from(*v),
        FieldValue::String(v) => Json::from(v.as_ref()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(precision: Precision, count: i64) -> Result<(i64, bool), String> {
        let options = IngressOptions { precision, ..IngressOptions::default() };
        let map = LineMap::new(&options, &TypeRegistry::new()).unwrap();
        let time = map.time(count).map_err(|reject| reject.text)?;
        Ok((time, map.warned.load(Ordering::Relaxed)))
    }

    #[test]
    fn a_time_in_another_unit_is_reported_with_the_option() {
        use Precision::{Ms, Ns, S, Us};
        assert_eq!(time(S, 1_700_000_000), Ok((1_700_000_000_000_000_000, false)));
        assert_eq!(time(Ns, 0), Ok((0, false)));
        assert_eq!(time(Ms, -5), Ok((-5_000_000, false)));
        assert_eq!(time(Ns, 1_700_000_000), Ok((1_700_000_000, true)));
        assert_eq!(time(Us, 1_700_000_000_000), Ok((1_700_000_000_000_000, true)));
        for (precision, count, word) in [
            (S, 1_700_000_000_000, "--precision ms"),
            (Ms, 1_700_000_000_000_000, "--precision us"),
            (Us, 1_700_000_000_000_000_000, "--precision ns"),
            (S, i64::MAX, "beyond the year 2262"),
        ] {
            let error = time(precision, count).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
