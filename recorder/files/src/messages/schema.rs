//! Builds types from the schemas embedded in files.

use std::fs;
use std::path::Path;

use tidewire_idl::{TypeHandle, TypeRegistry};

/// What every event of a service has, though its schema does not define it.
const EVENT_INFO: &str = "service_msgs::msg::dds_::ServiceEventInfo_";

#[derive(Clone, Copy)]
pub struct Schema<'a> {
    /// As its writer calls it.
    pub name: &'a str,
    /// The language of its text: `ros2msg`, `omgidl`.
    pub encoding: &'a str,
    pub data: &'a [u8],
}

/// The type that a schema describes, under its DDS name.
///
/// # Errors
/// Why the type is unknown, as a message.
pub fn find(schema: Schema<'_>, dds_name: &str) -> Result<TypeHandle, String> {
    let text = std::str::from_utf8(schema.data).map_err(|_| "its schema is not UTF-8")?;
    let dir = tempfile::tempdir().map_err(|error| format!("its schema: {error}"))?;
    let mark = match schema.encoding {
        "ros2msg" => "MSG: ",
        "ros2idl" => "IDL: ",
        "omgidl" => "",
        other => return Err(format!("schemas of the kind `{other}` are not read")),
    };
    let written = match mark {
        "" => fs::write(dir.path().join("types.idl"), text),
        mark => split(text, schema.name, mark).into_iter().try_for_each(|(name, text)| {
            write(dir.path(), &name, if mark == "MSG: " { "msg" } else { "idl" }, &text)
        }),
    };
    written.map_err(|error| format!("its schema: {error}"))?;
    let mut types = TypeRegistry::new();
    if let Some(info) = tidewire_types::registry().get(EVENT_INFO) {
        types.insert(info);
        types.may_be_replaced();
    }
    let loaded = types.load(dir.path()).map_err(|error| error.to_string())?;
    // The temporary path would only confuse the user.
    let own = format!("{}/", dir.path().display());
    let unusable = loaded.unusable.first().map(|error| error.brief().replace(&own, ""));
    types.get(dds_name).ok_or_else(|| {
        unusable.unwrap_or_else(|| format!("its schema does not define `{}`", schema.name))
    })
}

/// The definitions of a schema, each with its name: the first may have none.
fn split(text: &str, first: &str, mark: &str) -> Vec<(String, String)> {
    let mut parts = vec![(first.to_owned(), String::new())];
    for line in text.lines() {
        let is_rule = line.len() >= 3 && line.chars().all(|char| char == '=');
        if let Some(name) = line.strip_prefix(mark) {
            parts.push((name.trim().to_owned(), String::new()));
        } else if !is_rule && let Some((_, text)) = parts.last_mut() {
            text.push_str(line);
            text.push('\n');
        }
    }
    // What preceded a definition with an explicit name.
    let has_name = parts.iter().skip(1).any(|(name, _)| name == first);
    if has_name && parts[0].1.trim().is_empty() {
        parts.remove(0);
    }
    parts
}

/// Writes a definition to its path in its package.
fn write(dir: &Path, name: &str, end: &str, text: &str) -> std::io::Result<()> {
    let plain =
        |part: &str| !part.is_empty() && part.chars().all(|c| c.is_alphanumeric() || c == '_');
    let parts: Vec<&str> = name.split('/').collect();
    let (Some(package), Some(own)) = (parts.first(), parts.last()) else { return Ok(()) };
    if !parts.iter().copied().all(plain) {
        let what = format!("`{name}` is not a type name");
        return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, what));
    }
    let kind = if parts.len() == 3 { parts[1] } else { "msg" };
    // A service's event type is defined by the text of the service.
    let service =
        own.strip_suffix("_Event").filter(|_| text.lines().any(|line| line.trim_end() == "---"));
    let (own, end) = service.map_or((*own, end), |service| (service, "srv"));
    let dir = dir.join(package).join(kind);
    fs::create_dir_all(&dir)?;
    fs::write(dir.join(format!("{own}.{end}")), text)
}
