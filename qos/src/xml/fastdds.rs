//! Fast DDS's own format: `<profiles>` with one element for each endpoint, participant and topic.
//!
//! Its policy names are ours in camel case (`latencyBudget`), and its enumerators lack the suffix.
//! Elements with the same `profile_name` form one profile. Those marked `is_default_profile` form
//! one together, since Fast DDS gives each endpoint the default of its kind.

use roxmltree::Node;

use super::element::Reader;
use super::foreign::Foreign;
use super::policy::{self, allowed};
use super::{EntityDef, EntityKind, ProfileDef};

/// Group and topic policies, which this format lists with those of an endpoint.
const SHARED: [&str; 4] = ["presentation", "partition", "group_data", "topic_data"];

impl Reader<'_> {
    pub(super) fn fast_profiles(&mut self, node: Node, profiles: &mut Vec<ProfileDef>) {
        self.fast = true;
        self.no_text(node);
        let mut defaults: Vec<(String, EntityDef)> = Vec::new();
        for child in node.children().filter(Node::is_element) {
            let kind = match child.tag_name().name() {
                "data_writer" | "publisher" => EntityKind::Writer,
                "data_reader" | "subscriber" => EntityKind::Reader,
                "topic" => EntityKind::Topic,
                "participant" => EntityKind::Participant,
                _ => {
                    self.unknown(child, &["data_writer", "data_reader", "topic", "participant"]);
                    continue;
                }
            };
            let outside = std::mem::take(&mut self.foreign);
            self.attributes(child, &["profile_name", "is_default_profile"]);
            let Some(name) = self.required(child, "profile_name") else { continue };
            let is_default = self.marked(child, "is_default_profile");
            let entity = self.fast_entity(child, kind);
            let foreign = std::mem::replace(&mut self.foreign, outside);
            if is_default {
                defaults.push((name.clone(), entity.clone()));
            }
            self.fast_add(profiles, name, entity, foreign);
        }
        add_default(profiles, &defaults);
        self.fast = false;
    }

    /// Puts an entity to the profile of its name.
    fn fast_add(
        &mut self,
        profiles: &mut Vec<ProfileDef>,
        name: String,
        entity: EntityDef,
        foreign: Vec<Foreign>,
    ) {
        match find(profiles, &name) {
            Some(profile) if profile.entities.iter().any(|e| e.kind == entity.kind) => {
                let what = format!("a second profile `{name}` of this kind");
                self.problem(entity.place, what, "rename one of them".to_owned());
            }
            Some(profile) => {
                profile.entities.push(entity);
                profile.foreign.extend(foreign);
            }
            None => profiles.push(ProfileDef {
                name,
                place: entity.place.clone(),
                entities: vec![entity],
                foreign,
                ..ProfileDef::default()
            }),
        }
    }

    fn fast_entity(&mut self, node: Node, kind: EntityKind) -> EntityDef {
        let mut settings = Vec::new();
        if kind == EntityKind::Writer {
            // By default, Fast DDS's writers keep samples for late joiners.
            settings.push(policy::transient_local());
        }
        let groups: &[&str] = match kind {
            EntityKind::Topic => &[],
            EntityKind::Participant => &["rtps"],
            _ => &["qos", "topic"],
        };
        if groups.is_empty() {
            self.fast_policies(node, kind, &mut settings);
        } else {
            for child in node.children().filter(Node::is_element) {
                if groups.contains(&child.tag_name().name()) {
                    self.fast_policies(child, kind, &mut settings);
                } else {
                    self.unknown(child, groups);
                }
            }
        }
        EntityDef {
            kind,
            name: None,
            bases: Vec::new(),
            topic_filter: None,
            settings,
            place: self.at(node),
        }
    }

    fn fast_policies(&mut self, node: Node, kind: EntityKind, settings: &mut Vec<super::Setting>) {
        let is_endpoint = matches!(kind, EntityKind::Writer | EntityKind::Reader);
        for child in node.children().filter(Node::is_element) {
            let name = snake(child.tag_name().name());
            if allowed(kind).contains(&&*name) || (is_endpoint && SHARED.contains(&&*name)) {
                settings.push(self.policy(child, &name));
            } else if EntityKind::ALL.into_iter().any(|kind| allowed(kind).contains(&&*name)) {
                self.ignore(child);
            } else {
                self.unknown(child, allowed(kind));
            }
        }
    }
}

/// The default of the file: the profile that is marked so, or `A+B` of what is marked in the profiles `A` and `B`.
fn add_default(profiles: &mut Vec<ProfileDef>, defaults: &[(String, EntityDef)]) {
    let mut names: Vec<&str> = Vec::new();
    for (name, _) in defaults {
        if !names.contains(&name.as_str()) {
            names.push(name);
        }
    }
    if let [only] = names[..]
        && let Some(profile) = find(profiles, only)
    {
        profile.is_default = true;
        return;
    }
    let Some((_, first)) = defaults.first() else { return };
    let of_them = |profile: &&ProfileDef| names.contains(&profile.name.as_str());
    let foreign = profiles.iter().filter(of_them).flat_map(|p| p.foreign.clone()).collect();
    let mut name = names.join("+");
    while find(profiles, &name).is_some() {
        name.push('+');
    }
    profiles.push(ProfileDef {
        name,
        place: first.place.clone(),
        entities: defaults.iter().map(|(_, entity)| entity.clone()).collect(),
        foreign,
        is_default: true,
        ..ProfileDef::default()
    });
}

/// Finds a profile outside any library.
fn find<'p>(profiles: &'p mut [ProfileDef], name: &str) -> Option<&'p mut ProfileDef> {
    profiles.iter_mut().find(|profile| profile.library.is_empty() && profile.name == name)
}

/// `latencyBudget`, `historyQos` and `propertiesPolicy` as DDS-XML has them.
fn snake(name: &str) -> String {
    let mut snake = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(c.to_ascii_lowercase());
    }
    match snake.as_str() {
        "properties_policy" => "property".to_owned(),
        other => other.strip_suffix("_qos").unwrap_or(other).to_owned(),
    }
}
