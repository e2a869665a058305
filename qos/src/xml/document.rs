//! Reads the frame of a document, down to the elements that hold policies:
//!
//! ```text
//! <dds>
//!   <qos_library name="…">
//!     <qos_profile name="…" base_name="…" is_default_qos="…">
//!       <datawriter_qos name="…" base_name="…" topic_filter="…">    an "entity"
//! ```
//!
//! A profile may also stand outside a library, and a named entity may stand in for a profile.

use roxmltree::{Document, Node};

use super::reader::{XmlReader, child_elements};
use super::secrets::hide_secrets;
use super::{BaseName, EntityDef, EntityKind, IgnoredSetting, ProfileDef};
use crate::error::Problem;

#[derive(Default)]
pub(crate) struct ParsedFile {
    /// The profiles in the order of the file. They are incomplete if there are problems.
    pub profiles: Vec<ProfileDef>,
    /// The ignored settings outside of profiles.
    pub ignored: Vec<IgnoredSetting>,
    pub problems: Vec<Problem>,
}

/// Reads a document as the standard, RTI, OpenSplice and OpenDDS have it, or Fast DDS.
pub(crate) fn parse(file: &str, source: &str) -> ParsedFile {
    let document = match Document::parse(source) {
        Ok(document) => document,
        Err(error) => {
            let problems = vec![markup_problem(file, source, &error)];
            return ParsedFile { problems, ..ParsedFile::default() };
        }
    };

    let mut reader = XmlReader::new(file, source);
    let root = document.root_element();
    let mut profiles: Vec<ProfileDef> = Vec::new();
    match root.tag_name().name() {
        "dds" => reader.dds(root, &mut profiles),
        "profiles" => reader.fast_dds_profiles(root, &mut profiles),
        other => {
            let what = format!("the root element is <{other}>, not <dds>");
            let remedy = "a profile file is <dds><qos_library name=\"…\">…</qos_library></dds>, or \
                          Fast DDS's <profiles>";
            reader.report(reader.at_element(root), what, remedy);
        }
    }

    if profiles.is_empty() && reader.problems.is_empty() {
        reader.report(
            reader.at_element(root),
            "the file has no QoS profile",
            "add <qos_library name=\"…\"><qos_profile name=\"…\">…",
        );
    }
    ParsedFile { profiles, ignored: reader.ignored, problems: reader.problems }
}

/// Turns an error of the XML parser into a problem with a place.
fn markup_problem(file: &str, source: &str, error: &roxmltree::Error) -> Problem {
    let pos = error.pos();
    let source = hide_secrets(source);
    let text = source.lines().nth(pos.row.saturating_sub(1) as usize).unwrap_or("");
    // The parser's message ends in the position, which the problem shows by itself.
    let message = error.to_string();
    let what = message.split(" at ").next().unwrap_or(&message);
    Problem {
        file: file.to_owned(),
        line: pos.row.max(1),
        column: pos.col.max(1),
        width: 1,
        text: text.to_owned(),
        what: format!("not well-formed XML: {what}"),
        remedy: "fix the markup here; a profile file is a <dds> element with <qos_library> \
                 elements in it"
            .to_owned(),
    }
}

impl XmlReader<'_> {
    fn dds(&mut self, root: Node, profiles: &mut Vec<ProfileDef>) {
        self.check_attributes(root, &["version"]);
        self.refuse_text(root);
        // The variables are read first, so that a value can use one that is defined below it.
        self.read_variables(root);

        for node in child_elements(root) {
            match node.tag_name().name() {
                "configuration_variables" => {}
                "qos_library" => self.library(node, profiles),
                "qos_profile" => self.add_profile(node, "", profiles),
                "profiles" => self.fast_dds_profiles(node, profiles),
                _ => self.report_or_ignore(node, &["qos_library", "qos_profile", "profiles"]),
            }
        }
    }

    fn library(&mut self, node: Node, profiles: &mut Vec<ProfileDef>) {
        self.check_attributes(node, &["name"]);
        self.refuse_text(node);
        let library = self.required_attribute(node, "name").unwrap_or_default();

        for child in child_elements(node) {
            let name = child.tag_name().name();
            if name == "qos_profile" || EntityKind::from_element(name).is_some() {
                self.add_profile(child, &library, profiles);
            } else {
                self.report_or_ignore(child, &["qos_profile"]);
            }
        }
    }

    /// Reads a profile, or a named entity that a library holds in place of one.
    fn add_profile(&mut self, node: Node, library: &str, profiles: &mut Vec<ProfileDef>) {
        let (mut profile, ignored) =
            self.collect_ignored(|reader| match EntityKind::from_element(node.tag_name().name()) {
                Some(kind) => reader.entity_as_profile(node, kind),
                None => reader.profile(node),
            });
        profile.library = library.to_owned();
        profile.ignored = ignored;

        let is_taken =
            profiles.iter().any(|other| other.library == library && other.name == profile.name);
        // A missing name has been reported already.
        if is_taken && !profile.name.is_empty() {
            let what = match library {
                "" => format!("there are two profiles `{}`", profile.name),
                _ => format!("library `{library}` has two profiles `{}`", profile.name),
            };
            self.report(profile.place.clone(), what, "rename one of them");
        }
        profiles.push(profile);
    }

    /// The entity's name becomes that of a profile, which has just this entity.
    fn entity_as_profile(&mut self, node: Node, kind: EntityKind) -> ProfileDef {
        let name = self.required_attribute(node, "name").unwrap_or_default();
        let entity = EntityDef { name: None, ..self.entity(node, kind) };
        let place = self.at_attribute(node, "name");
        ProfileDef { name, entities: vec![entity], place, ..ProfileDef::default() }
    }

    fn profile(&mut self, node: Node) -> ProfileDef {
        self.check_attributes(node, &["name", "base_name", "is_default_qos"]);
        self.refuse_text(node);
        let name = self.required_attribute(node, "name").unwrap_or_default();
        let is_default = self.boolean_attribute(node, "is_default_qos");
        let entities = self.entities(node, &name);
        ProfileDef {
            name,
            bases: self.bases(node),
            is_default,
            entities,
            place: self.at_attribute(node, "name"),
            ..ProfileDef::default()
        }
    }

    fn entities(&mut self, profile: Node, profile_name: &str) -> Vec<EntityDef> {
        let mut entities: Vec<EntityDef> = Vec::new();
        for child in child_elements(profile).filter(|child| !is_base_list(child)) {
            let Some(kind) = EntityKind::from_element(child.tag_name().name()) else {
                self.report_or_ignore(child, &EntityKind::ALL.map(EntityKind::element));
                continue;
            };
            let entity = self.entity(child, kind);

            // RTI merges a second participant element into the first.
            if kind == EntityKind::Participant
                && let Some(first) = entities.iter_mut().find(|other| other.kind == kind)
            {
                first.settings.extend(entity.settings);
                first.bases.extend(entity.bases);
                continue;
            }

            self.check_distinct(child, &entity, &entities, profile_name);
            entities.push(entity);
        }
        entities
    }

    /// Reports an entity that could not be told from an `earlier` one of its kind.
    fn check_distinct(
        &mut self,
        node: Node,
        entity: &EntityDef,
        earlier: &[EntityDef],
        profile: &str,
    ) {
        let element = entity.kind.element();
        let of_same_kind = || earlier.iter().filter(|other| other.kind == entity.kind);

        if entity.is_catch_all() && of_same_kind().any(EntityDef::is_catch_all) {
            let what = format!("a second <{element}> for every topic of `{profile}`");
            let remedy = "give one of them a topic_filter, or a name to be a base_name";
            self.report(self.at_element(node), what, remedy);
        }
        if let Some(name) = &entity.name
            && of_same_kind().any(|other| other.name == entity.name)
        {
            let what = format!("profile `{profile}` has two <{element}> named `{name}`");
            self.report(self.at_attribute(node, "name"), what, "rename one of them");
        }
    }

    fn entity(&mut self, node: Node, kind: EntityKind) -> EntityDef {
        self.check_attributes(node, &["name", "base_name", "topic_filter"]);
        EntityDef {
            kind,
            name: node.attribute("name").map(|name| name.trim().to_owned()),
            bases: self.bases(node),
            topic_filter: node.attribute("topic_filter").map(|filter| filter.trim().to_owned()),
            settings: self.policies(node, kind),
            place: self.at_element(node),
        }
    }

    /// The attribute `base_name`, and then the list of bases. Later ones override earlier ones.
    fn bases(&mut self, node: Node) -> Vec<BaseName> {
        let mut bases = Vec::new();
        if let Some(name) = node.attribute("base_name") {
            let place = self.at_attribute(node, "base_name");
            bases.push(BaseName { name: name.trim().to_owned(), place });
        }
        if let Some(list) = node.children().find(is_base_list) {
            for element in self.list_items(list, "element") {
                if let Some(name) = self.text(element) {
                    bases.push(BaseName { name, place: self.at_text(element) });
                }
            }
        }
        bases
    }
}

/// Whether this is RTI's `<base_name>`, which has an `<element>` for each of several bases.
pub(super) fn is_base_list(node: &Node) -> bool {
    node.tag_name().name() == "base_name"
}
