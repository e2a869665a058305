//! Encodes the JSON or YAML that `tidewire topic pub` is given as CDR payloads of an IDL type.
//!
//! Errors point into the text, as `origin:line:column`. The *origin* says where the text comes
//! from, such as `stdin`.

use serde_json::Value as Json;
use tidewire_graph::{Document, GraphError, Problem};
use tidewire_idl::{
    CdrError, CdrErrorKind, Codec, Definition, Encoding, FixedType, InstanceState, KeyHash,
    KeyReader, TypeDescriptor,
};

pub struct PayloadEncoder {
    type_name: String,
    /// The type, if it has fixed-point decimals, whose digits must not pass through a float.
    with_decimals: Option<TypeDescriptor>,
    codec: Codec,
    keys: Option<KeyReader>,
    encoding: Encoding,
}

pub struct EncodedSample {
    pub payload: Vec<u8>,
    pub key: Option<KeyHash>,
    pub state: InstanceState,
}

/// Why a text is not a value of the type.
#[derive(Debug, thiserror::Error)]
pub enum ValueError {
    /// The text is neither JSON nor YAML.
    #[error("{0}")]
    Syntax(GraphError),
    /// The value does not fit the type.
    #[error("{0}")]
    Mismatch(Box<Problem>),
    /// The value does not fit, and the YAML parser, which knows positions, cannot read its JSON.
    #[error("{origin}: {cause}; {remedy}")]
    MismatchWithoutPosition { origin: String, cause: CdrError, remedy: String },
    #[error(
        "`{type_name}` has no key, so there are no instances to dispose; mark a member @key in \
         its IDL"
    )]
    Unkeyed { type_name: String },
    #[error("the key of `{type_name}` cannot be computed: {cause}")]
    Key { type_name: String, cause: CdrError },
}

impl PayloadEncoder {
    /// Fails if the description of the type cannot be used.
    pub fn new(ty: &TypeDescriptor, encoding: Encoding) -> Result<Self, CdrError> {
        let has_decimals = ty.types.keys().any(|name| FixedType::named(name).is_some());
        Ok(Self {
            type_name: ty.name.clone(),
            with_decimals: has_decimals.then(|| ty.clone()),
            codec: Codec::new(ty)?,
            keys: KeyReader::new(ty),
            encoding,
        })
    }

    pub fn keyed(&self) -> bool {
        self.keys.is_some()
    }

    /// The sample that `text` describes. `line` counts from 1.
    pub fn sample(
        &self,
        origin: &str,
        line: usize,
        text: &str,
    ) -> Result<EncodedSample, ValueError> {
        let payload = self.encode(origin, line, text)?;
        let key = match &self.keys {
            Some(keys) => Some(keys.key_hash(&payload).map_err(|error| self.key_error(error))?),
            None => None,
        };
        Ok(EncodedSample { payload, key, state: InstanceState::Alive })
    }

    /// A dispose message for the instance whose key members `text` gives.
    pub fn dispose(
        &self,
        origin: &str,
        line: usize,
        text: &str,
    ) -> Result<EncodedSample, ValueError> {
        let Some(keys) = &self.keys else {
            return Err(ValueError::Unkeyed { type_name: self.type_name.clone() });
        };
        let payload = self.encode(origin, line, text)?;
        let fail = |error: CdrError| self.key_error(error);
        Ok(EncodedSample {
            key: Some(keys.key_hash(&payload).map_err(fail)?),
            payload: keys.key_payload(&payload).map_err(fail)?,
            state: InstanceState::Disposed,
        })
    }

    fn key_error(&self, cause: CdrError) -> ValueError {
        ValueError::Key { type_name: self.type_name.clone(), cause }
    }

    fn encode(&self, origin: &str, line: usize, text: &str) -> Result<Vec<u8>, ValueError> {
        // JSON is tried first. It is not quite a subset of YAML, which has no surrogate-pair
        // escapes.
        let mut json = match serde_json::from_str(text) {
            Ok(json) => json,
            Err(_) => parse_at_line(origin, line, text).map_err(ValueError::Syntax)?.to_json(),
        };
        if let Some(ty) = &self.with_decimals
            && let Ok(document) = Document::parse(origin, text)
        {
            restore_digits(ty, &ty.name, &document, "", &mut json);
        }

        let value = self.codec.value_from_json(&json);
        let encoded = value.and_then(|value| self.codec.encode(&value, self.encoding));
        encoded.map_err(|error| match parse_at_line(origin, line, text) {
            Ok(document) => ValueError::Mismatch(Box::new(self.problem(&document, &error))),
            Err(_) => ValueError::MismatchWithoutPosition {
                origin: origin.to_owned(),
                remedy: self.remedy(error.kind()),
                cause: error,
            },
        })
    }

    /// Locates an encoding error in the text: at the name of an unknown member, or else at the
    /// value.
    fn problem(&self, document: &Document, error: &CdrError) -> Problem {
        let path = error.path();
        let span = match error.kind() {
            CdrErrorKind::UnknownMember { name, .. } => document.key(path, name),
            _ => None,
        };
        let span = span.unwrap_or_else(|| document.place(path));
        let member = match path {
            "" => String::new(),
            path => format!("member `{path}`: "),
        };
        Problem {
            span,
            what: format!("{member}{}", error.kind()),
            remedy: self.remedy(error.kind()),
        }
    }

    fn remedy(&self, kind: &CdrErrorKind) -> String {
        match kind {
            CdrErrorKind::Mismatch { expected, .. } if expected == "a string" => {
                "put quotes around it".to_owned()
            }
            CdrErrorKind::Range { ty, .. } => match integer_range(ty) {
                Some((min, max)) => format!("give a number from {min} to {max}"),
                None => "give a smaller number".to_owned(),
            },
            CdrErrorKind::Bound { .. } => "shorten it".to_owned(),
            _ => format!("`tidewire idl print {}` shows the members", self.type_name),
        }
    }
}

/// Parses a text that begins at `line` of its origin. Blank lines before it keep that line number.
fn parse_at_line(origin: &str, line: usize, text: &str) -> Result<Document, GraphError> {
    Document::parse(origin, &("\n".repeat(line - 1) + text))
}

/// Replaces the floats that stand for a `fixed` by their text, since parsing may have rounded them.
///
/// `json` is the value at `path` in `document`. It has the type `type_name`, or is a list of those.
fn restore_digits(
    ty: &TypeDescriptor,
    type_name: &str,
    document: &Document,
    path: &str,
    json: &mut Json,
) {
    match json {
        Json::Number(number) if number.is_f64() && FixedType::named(type_name).is_some() => {
            if let Some(text) = document.text(path) {
                *json = text.into();
            }
        }
        Json::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                restore_digits(ty, type_name, document, &format!("{path}[{index}]"), item);
            }
        }
        Json::Object(object) => {
            let members = match ty.get(type_name) {
                Some(Definition::Struct { members, .. }) => members.iter().collect(),
                Some(Definition::Union { cases, .. }) => {
                    cases.iter().map(|case| &case.member).collect()
                }
                _ => Vec::new(),
            };
            for member in members {
                if let Some(type_name) = member.ty.named()
                    && let Some(json) = object.get_mut(&member.name)
                {
                    restore_digits(
                        ty,
                        type_name,
                        document,
                        &format!("{path}.{}", member.name),
                        json,
                    );
                }
            }
            if let Some(Definition::Struct { base: Some(base), .. }) = ty.get(type_name) {
                restore_digits(ty, base, document, path, json);
            }
        }
        _ => {}
    }
}

/// The lowest and the highest value of an integer type of IDL.
fn integer_range(ty: &str) -> Option<(i128, i128)> {
    let (bits, signed) = match ty {
        "octet" => (8, false),
        "int8" => (8, true),
        "short" => (16, true),
        "unsigned short" => (16, false),
        "long" => (32, true),
        "unsigned long" => (32, false),
        "long long" => (64, true),
        "unsigned long long" => (64, false),
        _ => return None,
    };
    let count = 1i128 << bits;
    Some(if signed { (-count / 2, count / 2 - 1) } else { (0, count - 1) })
}

#[cfg(test)]
mod tests {
    use tidewire_idl::TypeRegistry;

    use super::*;

    fn encoder() -> PayloadEncoder {
        let mut types = TypeRegistry::new();
        let idl = "struct V { long x; octet list[2]; short s; };\n\
                   struct T { @key string<5> name; V v; sequence<V> many; double d; };";
        types.add_str("t.idl", idl).unwrap();
        PayloadEncoder::new(&types.get("T").unwrap(), Encoding::default()).unwrap()
    }

    fn error(text: &str) -> String {
        encoder().sample("VALUE", 1, text).err().map(|e| e.to_string()).unwrap_or_default()
    }

    #[test]
    fn json_and_yaml_make_the_same_sample() {
        let encoder = encoder();
        let json = encoder.sample("VALUE", 1, r#"{"name": "😀", "v": {"x": 7}, "d": 1e3}"#);
        let yaml = encoder.sample("VALUE", 1, "name: 😀\nv:\n  x: 7\nd: 1000\n").unwrap();
        assert_eq!(json.unwrap().payload, yaml.payload);
        assert!(yaml.key.is_some() && encoder.sample("VALUE", 1, "{}").is_ok());
        // What YAML does not understand of JSON.
        assert!(encoder.sample("VALUE", 1, r#"{"name": "\ud83d\ude00"}"#).is_ok());
    }

    #[test]
    fn decimals_keep_every_digit() {
        let mut types = TypeRegistry::new();
        let idl = "typedef fixed<31,20> P; struct B { P a; }; union U switch (long) { case 1: P c; }; \
                   struct T : B { sequence<U> b; double d; };";
        types.add_str("t.idl", idl).unwrap();
        let ty = types.get("T").unwrap();
        let encoder = PayloadEncoder::new(&ty, Encoding::default()).unwrap();
        let (a, c) = ("0.10000000000000000001", "-12345678901.00000000000000000009");
        let json = format!(r#"{{"a": {a}, "b": [{{"c": {c}}}], "d": {a}}}"#);
        for text in [json.replace('"', ""), json] {
            let payload = encoder.sample("VALUE", 1, &text).unwrap().payload;
            let value = tidewire_idl::decode(&ty, &payload).unwrap().to_json();
            assert_eq!((&value["a"], &value["b"][0]["c"]), (&a.into(), &c.into()));
            assert_eq!(value["d"], 0.1);
        }
        let error = encoder.sample("VALUE", 1, &format!("{{a: {a}1}}")).err().unwrap().to_string();
        assert!(error.starts_with("VALUE:1:5") && error.contains("20 after it"), "{error}");
    }

    #[test]
    fn a_dispose_is_the_key_alone() {
        let encoded = encoder().dispose("VALUE", 1, "{name: a, d: 5}").unwrap();
        assert_eq!(encoded.payload, [0, 1, 0, 0, 2, 0, 0, 0, b'a', 0]);
        assert_eq!(encoded.state, InstanceState::Disposed);
        assert_eq!(encoded.key, encoder().sample("VALUE", 1, "{name: a}").unwrap().key);
        let mut types = TypeRegistry::new();
        types.add_str("u.idl", "struct U { long x; };").unwrap();
        let unkeyed = PayloadEncoder::new(&types.get("U").unwrap(), Encoding::default()).unwrap();
        let error = unkeyed.dispose("VALUE", 1, "{}").err().unwrap().to_string();
        assert!(error.contains("no key"), "{error}");
    }

    #[test]
    fn errors_point_at_the_member() {
        for (text, place, words) in [
            ("{nmae: a}", "VALUE:1:2", "did you mean `name`?"),
            ("{v: {x: 3, lsit: [1]}}", "VALUE:1:12", "did you mean `list`?"),
            ("{\"v\": {\"x\": 1.5}}", "VALUE:1:13", "expected an integer, found 1.5"),
            ("{many: [{x: 1}, {s: 40000}]}", "VALUE:1:21", "from -32768 to 32767"),
            ("{name: 12}", "VALUE:1:8", "put quotes around it"),
            ("{name: abcdefgh}", "VALUE:1:8", "bound of 5"),
            ("v:\n  x: no", "VALUE:2:6", "expected an integer, found \"no\""),
            ("{v: {list: [1, 2, 3]}}", "VALUE:1:12", "list"),
            ("{v: {x: 1}", "VALUE:1:", "not well-formed"),
            ("[1, 2]", "VALUE:1:1", "an object with the members of `T`"),
        ] {
            let error = error(text);
            assert!(error.starts_with(place) && error.contains(words), "{text}: {error}");
            assert!(error.contains('^') && error.contains(" = "), "{text}: {error}");
        }
        let third = encoder().sample("stdin", 3, "{\"x\": 1}").err().unwrap().to_string();
        assert!(third.starts_with("stdin:3:2: no member `x`"), "{third}");
    }
}
