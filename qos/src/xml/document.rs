//! The frame of a document: libraries, profiles, entities and their attributes.

use roxmltree::Node;

use super::element::{self, Reader};
use super::foreign::Foreign;
use super::{BaseName, EntityDef, EntityKind, ProfileDef};
use crate::error::Problem;

#[derive(Default)]
pub(crate) struct Document {
    /// Every profile, in its order.
    pub profiles: Vec<ProfileDef>,
    /// Ignored settings outside of profiles.
    pub foreign: Vec<Foreign>,
    /// Everything wrong in it.
    pub problems: Vec<Problem>,
}

/// Reads a document as the standard, RTI, OpenSplice and OpenDDS have it, or Fast DDS.
pub(crate) fn parse(file: &str, source: &str) -> Document {
    let mut reader = Reader::new(file, source);
    let document = match element::document(file, source) {
        Ok(document) => document,
        Err(problem) => return Document { problems: vec![problem], ..Document::default() },
    };
    let root = document.root_element();
    let mut profiles: Vec<ProfileDef> = Vec::new();
    match root.tag_name().name() {
        "dds" => reader.dds(root, &mut profiles),
        "profiles" => reader.fast_profiles(root, &mut profiles),
        other => {
            let what = format!("the root element is <{other}>, not <dds>");
            let remedy = "a profile file is <dds><qos_library name=\"…\">…</qos_library></dds>, or Fast DDS's <profiles>";
            reader.problem(reader.at(root), what, remedy.to_owned());
        }
    }
    if profiles.is_empty() && reader.problems.is_empty() {
        reader.problem(
            reader.at(root),
            "the file has no QoS profile".to_owned(),
            "add <qos_library name=\"…\"><qos_profile name=\"…\">…".to_owned(),
        );
    }
    Document { profiles, foreign: reader.foreign, problems: reader.problems }
}

impl Reader<'_> {
    fn dds(&mut self, root: Node, profiles: &mut Vec<ProfileDef>) {
        self.attributes(root, &["version"]);
        self.no_text(root);
        self.variables(root);
        for node in root.children().filter(Node::is_element) {
            match node.tag_name().name() {
                "configuration_variables" => {}
                "qos_library" => self.library(node, profiles),
                "qos_profile" => self.add(node, "", profiles),
                "profiles" => self.fast_profiles(node, profiles),
                _ => self.unknown(node, &["qos_library", "qos_profile", "profiles"]),
            }
        }
    }

    fn library(&mut self, node: Node, profiles: &mut Vec<ProfileDef>) {
        self.attributes(node, &["name"]);
        self.no_text(node);
        let library = self.required(node, "name").unwrap_or_default();
        for child in node.children().filter(Node::is_element) {
            let name = child.tag_name().name();
            if name == "qos_profile" || EntityKind::from_element(name).is_some() {
                self.add(child, &library, profiles);
            } else {
                self.unknown(child, &["qos_profile"]);
            }
        }
    }

    /// Reads a profile, or a named entity that a library holds in place of one.
    fn add(&mut self, node: Node, library: &str, profiles: &mut Vec<ProfileDef>) {
        let outside = std::mem::take(&mut self.foreign);
        let mut profile = match EntityKind::from_element(node.tag_name().name()) {
            None => self.profile(node),
            Some(kind) => {
                let name = self.required(node, "name").unwrap_or_default();
                let entity = EntityDef { name: None, ..self.entity(node, kind) };
                let place = self.at_attribute(node, "name");
                ProfileDef { name, entities: vec![entity], place, ..ProfileDef::default() }
            }
        };
        profile.library = library.to_owned();
        profile.foreign = std::mem::replace(&mut self.foreign, outside);
        let taken =
            profiles.iter().any(|other| other.library == library && other.name == profile.name);
        if taken && !profile.name.is_empty() {
            let what = match library {
                "" => format!("there are two profiles `{}`", profile.name),
                _ => format!("library `{library}` has two profiles `{}`", profile.name),
            };
            self.problem(profile.place.clone(), what, "rename one of them".to_owned());
        }
        profiles.push(profile);
    }

    /// A switch among the attributes.
    pub(super) fn marked(&mut self, node: Node, name: &str) -> bool {
        match node.attribute(name).map(|value| value.trim().to_ascii_lowercase()).as_deref() {
            None | Some("false" | "0") => false,
            Some("true" | "1") => true,
            Some(other) => {
                let remedy = "write true or false".to_owned();
                self.problem(self.at_attribute(node, name), format!("{name} is `{other}`"), remedy);
                false
            }
        }
    }

    fn profile(&mut self, node: Node) -> ProfileDef {
        self.attributes(node, &["name", "base_name", "is_default_qos"]);
        self.no_text(node);
        let name = self.required(node, "name").unwrap_or_default();
        let is_default = self.marked(node, "is_default_qos");
        let mut entities: Vec<EntityDef> = Vec::new();
        for child in node.children().filter(Node::is_element) {
            if child.tag_name().name() == "base_name" {
                continue;
            }
            let Some(kind) = EntityKind::from_element(child.tag_name().name()) else {
                self.unknown(child, &EntityKind::ALL.map(EntityKind::element));
                continue;
            };
            let entity = self.entity(child, kind);
            // RTI merges a second participant element into the first.
            if let Some(first) = entities.iter_mut().find(|e| e.kind == kind)
                && kind == EntityKind::Participant
            {
                first.settings.extend(entity.settings);
                first.bases.extend(entity.bases);
                continue;
            }
            let catches_all = |e: &EntityDef| e.topic_filter.is_none() && e.name.is_none();
            if catches_all(&entity) && entities.iter().any(|e| e.kind == kind && catches_all(e)) {
                self.problem(
                    self.at(child),
                    format!("a second <{}> for every topic of `{name}`", kind.element()),
                    "give one of them a topic_filter, or a name to be a base_name".to_owned(),
                );
            }
            if let Some(taken) = &entity.name
                && entities.iter().any(|e| e.kind == kind && e.name.as_ref() == Some(taken))
            {
                self.problem(
                    self.at_attribute(child, "name"),
                    format!("profile `{name}` has two <{}> named `{taken}`", kind.element()),
                    "rename one of them".to_owned(),
                );
            }
            entities.push(entity);
        }
        ProfileDef {
            name,
            bases: self.bases(node),
            is_default,
            entities,
            place: self.at_attribute(node, "name"),
            ..ProfileDef::default()
        }
    }

    fn entity(&mut self, node: Node, kind: EntityKind) -> EntityDef {
        self.attributes(node, &["name", "base_name", "topic_filter"]);
        EntityDef {
            kind,
            name: node.attribute("name").map(|name| name.trim().to_owned()),
            bases: self.bases(node),
            topic_filter: node.attribute("topic_filter").map(|filter| filter.trim().to_owned()),
            settings: self.policies(node, kind),
            place: self.at(node),
        }
    }

    /// The attribute `base_name`, then RTI's element of that name with an `<element>` for each. Later ones overwrite
    /// what earlier ones say.
    fn bases(&mut self, node: Node) -> Vec<BaseName> {
        let mut bases = Vec::new();
        if let Some(name) = node.attribute("base_name") {
            let place = self.at_attribute(node, "base_name");
            bases.push(BaseName { name: name.trim().to_owned(), place });
        }
        let is_base = |child: &Node| child.tag_name().name() == "base_name";
        if let Some(list) = node.children().find(is_base) {
            for element in self.elements(list, "element") {
                if let Some(name) = self.text(element) {
                    bases.push(BaseName { name, place: self.at_text(element) });
                }
            }
        }
        bases
    }
}
