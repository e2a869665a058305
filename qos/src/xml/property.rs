//! `<property>` of a participant: name and value pairs (DDS Security 1.1, 7.2.5).
//!
//! Only DDS Security properties are used. Unsupported ones fail the creation of a participant,
//! which would otherwise be less secure than the file says. Vendor properties are ignored.

use roxmltree::Node;

use super::element::Reader;
use super::foreign::Foreign;
use crate::error::Problem;
use crate::security::{PASSWORD, PROPERTIES};
use crate::suggest;

#[derive(Clone, Default)]
pub(super) struct Properties {
    /// Name and value.
    pub known: Vec<(String, String)>,
    /// Why no participant can be made with the others.
    pub refused: Vec<Problem>,
}

/// How vendors switch DDS Security on. Each has a standard plugin for a value.
const PLUGINS: [&str; 3] =
    ["dds.sec.auth.plugin", "dds.sec.access.plugin", "dds.sec.crypto.plugin"];

/// A standard property whose name looks like a typo of another.
const REVOKED: &str = "dds.sec.auth.identity_crl";

/// Whether RTI has this name, `com.rti.serv.secure.authentication.ca_file`, for a file of DDS Security.
fn is_rti_file(name: &str) -> bool {
    let own = ["com.rti.serv.secure.authentication.", "com.rti.serv.secure.access_control."];
    own.iter().any(|start| name.starts_with(start)) && name.ends_with("_file")
}

impl Reader<'_> {
    /// `<value>` with an `<element>` for each, or as Fast DDS has them, `<properties>` with a `<property>`.
    pub(super) fn properties(&mut self, node: Node) -> Properties {
        let (list, item) =
            if self.fast { ("properties", "property") } else { ("value", "element") };
        let fields = self.fields(node, if self.fast { &["properties"] } else { &["value"] });
        let elements = fields.get(list).map(|list| self.elements(*list, item)).unwrap_or_default();
        let mut properties = Properties::default();
        for element in elements {
            self.property(element, &mut properties);
        }
        properties
    }

    fn property(&mut self, element: Node, properties: &mut Properties) {
        let fields = self.parts(element, &["name", "value", "propagate"]);
        for part in ["name", "value"] {
            if !fields.contains_key(part) {
                let remedy = "write <element><name>…</name><value>…</value></element>".to_owned();
                self.problem(self.at(element), format!("a property without <{part}>"), remedy);
            }
        }
        let (Some(name_node), Some(value_node)) = (fields.get("name"), fields.get("value")) else {
            return;
        };
        let Some(written) = self.text(*name_node) else { return };
        // Fast DDS names the plugin in between.
        let name =
            written.replace(".builtin.PKI-DH.", ".").replace(".builtin.Access-Permissions.", ".");
        let place = self.at_text(*name_node);
        if !PROPERTIES.contains(&name.as_str()) && !PLUGINS.contains(&name.as_str()) {
            if name != REVOKED && suggest::misspelt(&name, &PROPERTIES).is_some() {
                let what = format!("unknown property `{written}`");
                self.problem(place, what, suggest::remedy(&name, &PROPERTIES));
            } else if name.starts_with("dds.sec.") || is_rti_file(&name) {
                let what =
                    format!("Tidewire does not support the property `{written}` of DDS Security");
                let remedy = "remove it if the participant is secure enough without it".to_owned();
                properties.refused.push(Problem { what, remedy, ..place });
            } else {
                self.foreign
                    .push(Foreign { what: format!("property {written}"), line: place.line });
            }
            return;
        }
        let Some(mut value) = self.text(*value_node) else { return };
        // What follows is a path here, not a host.
        if self.fast
            && let Some(path) = value.strip_prefix("file://")
        {
            value = format!("file:{path}");
        }
        if let Some(propagate) = fields.get("propagate")
            && self.boolean(Some(*propagate)) == Some(true)
        {
            let what = "discovery would announce this property to all participants".to_owned();
            self.problem(self.at_text(*propagate), what, "leave <propagate> out".to_owned());
        }
        if properties.known.iter().any(|(known, _)| *known == name) {
            let what = format!("property `{written}` appears twice");
            self.problem(self.at(element), what, "keep one of them".to_owned());
            return;
        }
        let path = value.strip_prefix("file:").or_else(|| value.strip_prefix("data:,"));
        let is_uri = name != PASSWORD && !PLUGINS.contains(&name.as_str());
        if is_uri && path.is_none_or(str::is_empty) {
            // Do not show the value: it may be a private key.
            let what = format!("the value of `{written}` is not a supported URI");
            let remedy = "write file:PATH, or data:, and the text itself".to_owned();
            self.problem(self.at(*value_node), what, remedy);
            return;
        }
        properties.known.push((name, value));
    }
}
