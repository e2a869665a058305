//! Fast DDS's own format: `<profiles>` with one element for each endpoint, participant and topic.
//!
//! ```text
//! <data_writer profile_name="…" is_default_profile="true">
//!   <qos><latencyBudget>…</latencyBudget></qos>
//!   <topic><historyQos>…</historyQos></topic>
//! </data_writer>
//! ```
//!
//! Its policy names are ours in camel case (`latencyBudget`), and its enumerators lack the suffix.
//! Elements with the same `profile_name` form one profile. Those marked `is_default_profile` form
//! one together, since Fast DDS gives each endpoint the default of its kind.

use roxmltree::Node;

use super::policy::{self, allowed_policies, first_owner};
use super::reader::{XmlReader, child_elements};
use super::{EntityDef, EntityKind, IgnoredSetting, PolicySetting, ProfileDef};

/// These are policies of a group or a topic, which this format lists with those of an endpoint.
const EXTRA_ENDPOINT_POLICIES: [&str; 4] =
    ["presentation", "partition", "group_data", "topic_data"];

/// One element in `<profiles>`.
#[derive(Clone)]
struct FastDdsEntry {
    profile_name: String,
    is_default: bool,
    entity: EntityDef,
}

impl XmlReader<'_> {
    /// Reads `<profiles>`, which is the root or stands in `<dds>` beside elements of the standard.
    pub(super) fn fast_dds_profiles(&mut self, node: Node, profiles: &mut Vec<ProfileDef>) {
        self.is_fast_dds = true;
        self.refuse_text(node);

        let mut defaults = Vec::new();
        for child in child_elements(node) {
            let Some(kind) = entity_kind(child.tag_name().name()) else {
                self.report_or_ignore(
                    child,
                    &["data_writer", "data_reader", "topic", "participant"],
                );
                continue;
            };
            let (entry, ignored) =
                self.collect_ignored(|reader| reader.fast_dds_entry(child, kind));
            let Some(entry) = entry else { continue };

            if entry.is_default {
                defaults.push(entry.clone());
            }
            self.add_to_profile(profiles, entry, ignored);
        }

        set_default_profile(profiles, &defaults);
        self.is_fast_dds = false;
    }

    fn fast_dds_entry(&mut self, node: Node, kind: EntityKind) -> Option<FastDdsEntry> {
        self.check_attributes(node, &["profile_name", "is_default_profile"]);
        let profile_name = self.required_attribute(node, "profile_name")?;
        let is_default = self.boolean_attribute(node, "is_default_profile");
        let entity = EntityDef {
            kind,
            name: None,
            bases: Vec::new(),
            topic_filter: None,
            settings: self.fast_dds_settings(node, kind),
            place: self.at_element(node),
        };
        Some(FastDdsEntry { profile_name, is_default, entity })
    }

    /// Adds an entry to the profile of its name, which the first such entry creates.
    fn add_to_profile(
        &mut self,
        profiles: &mut Vec<ProfileDef>,
        entry: FastDdsEntry,
        ignored: Vec<IgnoredSetting>,
    ) {
        let FastDdsEntry { profile_name: name, entity, .. } = entry;
        match find_profile(profiles, &name) {
            Some(profile) if profile.entities.iter().any(|other| other.kind == entity.kind) => {
                let what = format!("a second profile `{name}` of this kind");
                self.report(entity.place, what, "rename one of them");
            }
            Some(profile) => {
                profile.entities.push(entity);
                profile.ignored.extend(ignored);
            }
            None => profiles.push(ProfileDef {
                name,
                place: entity.place.clone(),
                entities: vec![entity],
                ignored,
                ..ProfileDef::default()
            }),
        }
    }

    fn fast_dds_settings(&mut self, node: Node, kind: EntityKind) -> Vec<PolicySetting> {
        // Only a topic has its policies as direct children. The others have them in sections.
        let sections: &[&str] = match kind {
            EntityKind::Topic => return self.fast_dds_policies(node, kind),
            EntityKind::Participant => &["rtps"],
            _ => &["qos", "topic"],
        };

        let mut settings = Vec::new();
        if kind == EntityKind::Writer {
            // By default, Fast DDS's writers keep samples for late joiners.
            settings.push(policy::transient_local());
        }
        for child in child_elements(node) {
            if sections.contains(&child.tag_name().name()) {
                settings.extend(self.fast_dds_policies(child, kind));
            } else {
                self.report_or_ignore(child, sections);
            }
        }
        settings
    }

    fn fast_dds_policies(&mut self, node: Node, kind: EntityKind) -> Vec<PolicySetting> {
        let mut settings = Vec::new();
        for child in child_elements(node) {
            let name = standard_name(child.tag_name().name());
            if is_policy_of(kind, &name) {
                settings.push(self.policy(child, &name));
            } else if first_owner(&name).is_some() {
                // A policy of another kind of entity is no error in this format.
                self.ignore(child);
            } else {
                self.report_or_ignore(child, allowed_policies(kind));
            }
        }
        settings
    }
}

/// In this format, `<publisher>` and `<subscriber>` mean the endpoints, not their groups.
fn entity_kind(element: &str) -> Option<EntityKind> {
    Some(match element {
        "data_writer" | "publisher" => EntityKind::Writer,
        "data_reader" | "subscriber" => EntityKind::Reader,
        "topic" => EntityKind::Topic,
        "participant" => EntityKind::Participant,
        _ => return None,
    })
}

fn is_policy_of(kind: EntityKind, name: &str) -> bool {
    let is_endpoint = matches!(kind, EntityKind::Writer | EntityKind::Reader);
    allowed_policies(kind).contains(&name)
        || (is_endpoint && EXTRA_ENDPOINT_POLICIES.contains(&name))
}

/// Marks the profile of the `defaults` as the file's default. If they belong to several profiles,
/// `A` and `B`, a new profile `A+B` is made of them.
fn set_default_profile(profiles: &mut Vec<ProfileDef>, defaults: &[FastDdsEntry]) {
    let Some(first) = defaults.first() else { return };
    let mut names: Vec<&str> = Vec::new();
    for entry in defaults {
        if !names.contains(&entry.profile_name.as_str()) {
            names.push(&entry.profile_name);
        }
    }
    if let [only] = names[..]
        && let Some(profile) = find_profile(profiles, only)
    {
        profile.is_default = true;
        return;
    }

    let mut name = names.join("+");
    // The file may use that name itself.
    while find_profile(profiles, &name).is_some() {
        name.push('+');
    }
    let sources = profiles.iter().filter(|profile| names.contains(&profile.name.as_str()));
    let ignored = sources.flat_map(|profile| profile.ignored.clone()).collect();
    profiles.push(ProfileDef {
        name,
        place: first.entity.place.clone(),
        entities: defaults.iter().map(|entry| entry.entity.clone()).collect(),
        ignored,
        is_default: true,
        ..ProfileDef::default()
    });
}

/// Finds a profile outside any library.
fn find_profile<'p>(profiles: &'p mut [ProfileDef], name: &str) -> Option<&'p mut ProfileDef> {
    profiles.iter_mut().find(|profile| profile.library.is_empty() && profile.name == name)
}

/// Converts names such as `latencyBudget`, `historyQos` and `propertiesPolicy` to those of DDS-XML.
fn standard_name(name: &str) -> String {
    let mut snake_case = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() {
            snake_case.push('_');
        }
        snake_case.push(c.to_ascii_lowercase());
    }
    match snake_case.as_str() {
        "properties_policy" => "property".to_owned(),
        other => other.strip_suffix("_qos").unwrap_or(other).to_owned(),
    }
}
