//! The schemas that files embed, and the types of those that describe CDR messages.
//!
//! A schema of ROS 2 is the text of its type, followed by that of each type that it uses, with a
//! line such as `MSG: std_msgs/Header` before each. The type registry reads packages from disk, so
//! these definitions are laid out in a temporary folder.

use std::path::Path;
use std::{fs, io};

use tidewire_idl::{CdrError, IdlError, TypeHandle, TypeRef, TypeRegistry};

/// Every event of a service has a member of this type, though its schema does not define it.
const EVENT_INFO: &str = "service_msgs::msg::dds_::ServiceEventInfo_";

#[derive(Clone, Copy)]
pub struct EmbeddedSchema<'a> {
    /// The type's name as the file's writer spells it.
    pub name: &'a str,
    /// The language of its text: `ros2msg`, `omgidl`.
    pub encoding: &'a str,
    pub data: &'a [u8],
}

/// Why a schema gives no type. The messages speak of the channel.
#[derive(Debug, thiserror::Error)]
pub enum SchemaError {
    #[error("the file does not define its type")]
    Absent,
    #[error("its schema does not fit its messages: it explains {explained} of {total} bytes")]
    Mismatch { explained: usize, total: usize },
    #[error("its schema is not UTF-8")]
    NotUtf8,
    #[error("schemas of the kind `{0}` are not read")]
    UnknownEncoding(String),
    #[error("its schema does not define `{0}`")]
    Undefined(String),
    /// This has the parser's message on a definition.
    #[error("{0}")]
    Unusable(String),
    #[error("its schema is not JSON: {0}")]
    NotJson(serde_json::Error),
    #[error("its schema names no properties")]
    NoProperties,
    #[error("its schema cannot be read: {0}")]
    InvalidProtobuf(prost_reflect::DescriptorError),
    #[error("its schema cannot be read: it is damaged")]
    DamagedProtobuf,
    #[error("its schema: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Idl(#[from] IdlError),
    #[error(transparent)]
    Codec(#[from] CdrError),
}

/// Returns the type that a schema describes, which the registry knows by its `dds_name`.
pub fn parse_type(schema: EmbeddedSchema<'_>, dds_name: &str) -> Result<TypeHandle, SchemaError> {
    let text = std::str::from_utf8(schema.data).map_err(|_| SchemaError::NotUtf8)?;
    let dir = tempfile::tempdir()?;
    match schema.encoding {
        "ros2msg" => {
            for definition in split_definitions(text, schema.name, "MSG: ") {
                definition.write(dir.path(), "msg")?;
            }
        }
        "ros2idl" => {
            for definition in split_definitions(text, schema.name, "IDL: ") {
                definition.write(dir.path(), "idl")?;
            }
        }
        "omgidl" => fs::write(dir.path().join("types.idl"), text)?,
        other => return Err(SchemaError::UnknownEncoding(other.to_owned())),
    }

    let mut types = TypeRegistry::new();
    if let Some(info) = tidewire_types::registry().get(EVENT_INFO) {
        types.insert(info);
        types.may_be_replaced();
    }
    let loaded = types.load(dir.path())?;
    if let Some(ty) = types.get(dds_name) {
        return Ok(ty);
    }

    let Some(error) = loaded.unusable.first() else {
        return Err(SchemaError::Undefined(schema.name.to_owned()));
    };
    // The temporary path would only confuse the user.
    let temporary_prefix = format!("{}/", dir.path().display());
    Err(SchemaError::Unusable(error.brief().replace(&temporary_prefix, "")))
}

/// Converts a name to an IDL type name: `foxglove.Grid` is `foxglove::Grid`.
pub fn idl_name(name: &str) -> String {
    name.split(['.', '/', ':'])
        .filter(|part| !part.is_empty())
        .map(|part| part.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
        .collect::<Vec<_>>()
        .join("::")
}

pub fn sequence_of(element: TypeRef) -> TypeRef {
    TypeRef::Sequence { element: Box::new(element), bound: None }
}

struct RosDefinition<'a> {
    /// This is `package/Type` or `package/msg/Type`.
    name: &'a str,
    text: String,
}

/// Splits a schema at the lines that begin with `marker`. The text before the first such line
/// defines `root_name`.
fn split_definitions<'a>(
    text: &'a str,
    root_name: &'a str,
    marker: &str,
) -> Vec<RosDefinition<'a>> {
    let mut definitions = vec![RosDefinition { name: root_name, text: String::new() }];
    for line in text.lines() {
        let is_separator = line.len() >= 3 && line.chars().all(|c| c == '=');
        if let Some(name) = line.strip_prefix(marker) {
            definitions.push(RosDefinition { name: name.trim(), text: String::new() });
        } else if !is_separator && let Some(current) = definitions.last_mut() {
            current.text.push_str(line);
            current.text.push('\n');
        }
    }

    // If the root has a marker, too, the blank text before it defines nothing.
    let root_has_marker = definitions[1..].iter().any(|definition| definition.name == root_name);
    if root_has_marker && definitions[0].text.trim().is_empty() {
        definitions.remove(0);
    }
    definitions
}

impl RosDefinition<'_> {
    /// Writes the definition to its path in its package below `dir`.
    fn write(&self, dir: &Path, extension: &str) -> io::Result<()> {
        // The name comes from the file and becomes a path, so it must not lead out of `dir`.
        let parts: Vec<&str> = self.name.split('/').collect();
        if !parts.iter().copied().all(is_identifier) {
            let what = format!("`{}` is not a type name", self.name);
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        let package = parts[0];
        let subfolder = if parts.len() == 3 { parts[1] } else { "msg" };
        let type_name = parts[parts.len() - 1];

        // A service's event type is defined by the text of the service.
        let is_service = self.text.lines().any(|line| line.trim_end() == "---");
        let file_name = match type_name.strip_suffix("_Event") {
            Some(service) if is_service => format!("{service}.srv"),
            _ => format!("{type_name}.{extension}"),
        };
        let folder = dir.join(package).join(subfolder);
        fs::create_dir_all(&folder)?;
        fs::write(folder.join(file_name), &self.text)
    }
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || c == '_')
}
