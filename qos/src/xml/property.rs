//! `<property>` of a participant: name and value pairs (DDS Security 1.1, 7.2.5).
//!
//! Only DDS Security properties are used. Unsupported ones fail the creation of a participant,
//! which would otherwise be less secure than the file says. Vendor properties are ignored.

use roxmltree::Node;

use super::IgnoredSetting;
use super::reader::XmlReader;
use crate::error::{FilePlace, Problem};
use crate::security::{PASSWORD, PROPERTIES, SecurityProperty};
use crate::suggest;

/// Vendors switch DDS Security on with these properties, whose values name standard plugins.
const PLUGINS: [&str; 3] =
    ["dds.sec.auth.plugin", "dds.sec.access.plugin", "dds.sec.crypto.plugin"];

/// This is a standard property, though its name looks like a typo of `identity_ca`.
const REVOCATION_LIST: &str = "dds.sec.auth.identity_crl";

#[derive(Clone, Default)]
pub(super) struct ParticipantProperties {
    pub supported: Vec<SecurityProperty>,
    /// A problem for each unsupported property of DDS Security. These do not stop the file from
    /// loading, and are reported only when the profile's security is asked for.
    pub refused: Vec<Problem>,
}

impl ParticipantProperties {
    fn has(&self, name: &str) -> bool {
        self.supported.iter().any(|property| property.name == name)
    }

    /// Adds the properties of a derived profile. Inherited ones stay unless they are set again.
    pub fn override_with(&mut self, derived: &Self) {
        self.supported.retain(|inherited| !derived.has(&inherited.name));
        self.supported.extend_from_slice(&derived.supported);
        self.refused.extend_from_slice(&derived.refused);
    }
}

/// The name of a property.
struct PropertyName {
    /// Messages quote this.
    written: String,
    standard: String,
}

impl PropertyName {
    fn new(written: String) -> Self {
        // Fast DDS names the plugin in the middle.
        let standard =
            written.replace(".builtin.PKI-DH.", ".").replace(".builtin.Access-Permissions.", ".");
        Self { written, standard }
    }

    fn is_supported(&self) -> bool {
        PROPERTIES.contains(&self.standard.as_str()) || PLUGINS.contains(&self.standard.as_str())
    }

    fn takes_uri(&self) -> bool {
        self.standard != PASSWORD && !PLUGINS.contains(&self.standard.as_str())
    }

    /// RTI has names of its own for the files: `com.rti.serv.secure.authentication.ca_file`.
    fn concerns_security(&self) -> bool {
        let name = &self.standard;
        let has_rti_prefix = name.starts_with("com.rti.serv.secure.authentication.")
            || name.starts_with("com.rti.serv.secure.access_control.");
        name.starts_with("dds.sec.") || (has_rti_prefix && name.ends_with("_file"))
    }
}

impl XmlReader<'_> {
    pub(super) fn properties(&mut self, node: Node) -> ParticipantProperties {
        let elements = if self.is_fast_dds {
            self.list_field(node, "properties", "property")
        } else {
            self.list_field(node, "value", "element")
        };

        let mut properties = ParticipantProperties::default();
        for element in elements.unwrap_or_default() {
            self.add_property(element, &mut properties);
        }
        properties
    }

    fn add_property(&mut self, element: Node, properties: &mut ParticipantProperties) {
        let [name_node, value_node, propagate] =
            self.strict_fields(element, ["name", "value", "propagate"]);
        for (part, node) in [("name", name_node), ("value", value_node)] {
            if node.is_none() {
                let remedy = "write <element><name>…</name><value>…</value></element>";
                self.report(
                    self.at_element(element),
                    format!("a property without <{part}>"),
                    remedy,
                );
            }
        }
        let (Some(name_node), Some(value_node)) = (name_node, value_node) else { return };

        let Some(name) = self.text(name_node).map(PropertyName::new) else { return };
        if !name.is_supported() {
            self.handle_unsupported(&name, self.at_text(name_node), properties);
            return;
        }
        let Some(value) = self.property_value(value_node) else { return };
        if let Some(node) = propagate
            && self.boolean(propagate) == Some(true)
        {
            let what = "discovery would announce this property to all participants";
            self.report(self.at_text(node), what, "leave <propagate> out");
        }

        if properties.has(&name.standard) {
            let what = format!("property `{}` appears twice", name.written);
            self.report(self.at_element(element), what, "keep one of them");
        } else if name.takes_uri() && !is_supported_uri(&value) {
            // The message leaves out the value, which may be a private key.
            let what = format!("the value of `{}` is not a supported URI", name.written);
            let remedy = "write file:PATH, or data:, and the text itself";
            self.report(self.at_element(value_node), what, remedy);
        } else {
            properties.supported.push(SecurityProperty { name: name.standard, value });
        }
    }

    /// An unsupported property is a typo, or a measure of security that must not be dropped
    /// silently, or a vendor's setting.
    fn handle_unsupported(
        &mut self,
        name: &PropertyName,
        place: FilePlace,
        properties: &mut ParticipantProperties,
    ) {
        let PropertyName { written, standard } = name;
        if standard != REVOCATION_LIST && suggest::misspelt(standard, &PROPERTIES).is_some() {
            let what = format!("unknown property `{written}`");
            self.report(place, what, suggest::remedy(standard, &PROPERTIES));
        } else if name.concerns_security() {
            let what =
                format!("Tidewire does not support the property `{written}` of DDS Security");
            let remedy = "remove it if the participant is secure enough without it";
            properties.refused.push(place.problem(what, remedy));
        } else {
            let what = format!("property {written}");
            self.ignored.push(IgnoredSetting { what, line: place.line });
        }
    }

    fn property_value(&mut self, node: Node) -> Option<String> {
        let value = self.text(node)?;
        // In Fast DDS, what follows `file://` is a path, not a host.
        if self.is_fast_dds
            && let Some(path) = value.strip_prefix("file://")
        {
            return Some(format!("file:{path}"));
        }
        Some(value)
    }
}

fn is_supported_uri(value: &str) -> bool {
    let content = value.strip_prefix("file:").or_else(|| value.strip_prefix("data:,"));
    content.is_some_and(|content| !content.is_empty())
}
