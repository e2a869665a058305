//! A profile and the QoS it gives each entity of each topic.
//!
//! An *entity* is an element of a profile, such as a `<datawriter_qos>` or a `<topic_qos>`. Of each
//! kind, a topic uses the first whose `topic_filter` matches, or else the one without a filter.
//! Unset policies come from the entity's `base_name`, or from the profile's if it has none, and
//! then from the standard's defaults. A writer also gets the profile's topic policies, which its
//! own override, and its publisher policies; a reader likewise.
//!
//! ```
//! let profile = tidewire_qos::load("Event")?;
//! assert_eq!(profile.name(), "tidewire::Event");
//! let writer = profile.writer_qos("alarms");
//! let reader = profile.reader_qos("alarms");
//! assert!(tidewire_qos::check(&writer, &reader).is_empty());
//! # Ok::<(), tidewire_qos::QosError>(())
//! ```

use std::fmt;
use std::sync::Arc;

use crate::error::{FilePlace, Problem};
use crate::fnmatch::fnmatch;
use crate::inherit::DefinitionId;
use crate::library::LinkedProfiles;
use crate::xml::{self, EntityDef, EntityKind, IgnoredSetting, ProfileDef, QosDraft};
use crate::{Qos, QosError, Security};

/// The name that filters are matched against where no particular topic is meant.
const NO_TOPIC: &str = "";

/// A QoS profile, which gives the QoS of a writer or reader by topic.
#[derive(Clone)]
pub struct Profile {
    /// All profiles of the file, since this one may inherit from any.
    pub(crate) linked: Arc<LinkedProfiles>,
    pub(crate) index: usize,
}

impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Profile").field(&self.name()).finish()
    }
}

impl Profile {
    /// `Library::Profile`, or `Profile` if it is in no library.
    pub fn name(&self) -> String {
        self.definition().full_name()
    }

    /// The profile's file, as it was named.
    pub fn file(&self) -> &str {
        &self.definition().place.file
    }

    /// A warning that lists the ignored settings of the profile and its bases, such as participant
    /// names and a vendor's transport settings. `None` if there are none.
    ///
    /// ```
    /// let library = tidewire_qos::Library::parse("mine.xml", r#"
    /// <dds><qos_library name="Plant"><qos_profile name="Log">
    ///   <datareader_qos><subscription_name><name>log</name></subscription_name></datareader_qos>
    /// </qos_profile></qos_library></dds>"#)?;
    /// assert_eq!(
    ///     library.profile("Log")?.warning().unwrap(),
    ///     "mine.xml: Plant::Log is used without these settings, which Tidewire does not have: <subscription_name> (line 3)"
    /// );
    /// # Ok::<(), tidewire_qos::QosError>(())
    /// ```
    pub fn warning(&self) -> Option<String> {
        let list = xml::list_ignored(&self.ignored_settings())?;
        Some(format!(
            "{}: {} is used without these settings, which Tidewire does not have: {list}",
            self.file(),
            self.name()
        ))
    }

    /// The QoS of a writer of `topic`.
    pub fn writer_qos(&self, topic: &str) -> Qos {
        use EntityKind::{Publisher, Topic, Writer};
        self.resolve(Qos::default_writer(), &[Topic, Publisher, Writer], topic)
    }

    /// The QoS of a reader of `topic`.
    pub fn reader_qos(&self, topic: &str) -> Qos {
        use EntityKind::{Reader, Subscriber, Topic};
        let default = Qos::default_reader();
        let qos = self.resolve(default.clone(), &[Topic, Subscriber, Reader], topic);
        // A topic has these and hands them to its writers; a reader has none of them.
        Qos {
            lifespan: default.lifespan,
            transport_priority: default.transport_priority,
            durability_service: default.durability_service,
            ..qos
        }
    }

    /// The QoS of the topic itself.
    pub fn topic_qos(&self, topic: &str) -> Qos {
        self.resolve(Qos::default_reader(), &[EntityKind::Topic], topic)
    }

    /// The QoS of the participant. Only `user_data` and `entity_factory` can differ from the
    /// defaults.
    pub fn participant_qos(&self) -> Qos {
        self.resolve(Qos::default_reader(), &[EntityKind::Participant], NO_TOPIC)
    }

    /// DDS Security of the participant, if the profile or a base of it has the properties.
    ///
    /// # Errors
    /// [`QosError::Document`] if the properties are incomplete, or include unsupported ones.
    pub fn security(&self) -> Result<Option<Security>, QosError> {
        let mut draft = QosDraft::new(Qos::default_reader());
        self.apply(
            DefinitionId::Profile(self.index),
            EntityKind::Participant,
            NO_TOPIC,
            &mut draft,
        );
        let properties =
            draft.into_properties().map_err(|problems| QosError::Document { problems })?;

        Security::from_properties(&properties).map_err(|missing| {
            let problems = missing.iter().map(|name| self.missing_property(name)).collect();
            QosError::Document { problems }
        })
    }

    fn missing_property(&self, name: &str) -> Problem {
        let what = format!("DDS Security without the property `{name}`");
        let remedy = format!(
            "add <element><name>{name}</name><value>file:PATH</value></element> to <property> in \
             its <domain_participant_qos>, or remove all of them"
        );
        self.definition().place.problem(what, remedy)
    }

    fn definition(&self) -> &ProfileDef {
        &self.linked.profiles[self.index]
    }

    /// What is ignored in this profile, in all of the file that it inherits from, and outside of
    /// profiles. Shipped profiles cause no warnings.
    fn ignored_settings(&self) -> Vec<&IgnoredSetting> {
        let mut ignored = Vec::new();
        let mut pending = vec![self.index];
        let mut visited = Vec::new();
        while let Some(index) = pending.pop() {
            let profile = &self.linked.profiles[index];
            if profile.is_shipped || visited.contains(&index) {
                continue;
            }
            visited.push(index);

            let bases = &self.linked.bases[index];
            ignored.extend(bases.ignored.iter().chain(&profile.ignored));
            let inherited = bases.of_entities.iter().flatten().chain(&bases.of_profile);
            pending.extend(inherited.map(|base| base.profile()));
        }

        if !self.definition().is_shipped {
            ignored.extend(&self.linked.ignored);
        }
        ignored
    }

    /// Applies the entities of these `kinds` to `default`. A later kind overrides an earlier one.
    fn resolve(&self, default: Qos, kinds: &[EntityKind], topic: &str) -> Qos {
        let mut draft = QosDraft::new(default);
        for kind in kinds {
            self.apply(DefinitionId::Profile(self.index), *kind, topic, &mut draft);
        }
        draft.finish()
    }

    /// Applies what `start` inherits, and then its own settings, which thereby override.
    fn apply(&self, start: DefinitionId, kind: EntityKind, topic: &str, draft: &mut QosDraft) {
        let mut ancestry = Ancestry {
            linked: &self.linked,
            kind,
            topic,
            visited: Vec::new(),
            entities: Vec::new(),
        };
        ancestry.collect(start);
        for entity in ancestry.entities.into_iter().rev() {
            for setting in &entity.settings {
                setting(draft);
            }
        }
    }

    /// The QoS of a writer, of a reader, and of each entity by itself, with the places at which
    /// their contradictions are reported.
    pub(crate) fn qos_to_validate(&self) -> Vec<(&FilePlace, Qos)> {
        let profile = self.definition();
        let mut resolved = vec![
            (&profile.place, self.writer_qos(NO_TOPIC)),
            (&profile.place, self.reader_qos(NO_TOPIC)),
        ];
        for (index, entity) in profile.entities.iter().enumerate() {
            let default = match entity.kind {
                EntityKind::Writer => Qos::default_writer(),
                _ => Qos::default_reader(),
            };
            let mut draft = QosDraft::new(default);
            let id = DefinitionId::Entity { profile: self.index, entity: index };
            self.apply(id, entity.kind, NO_TOPIC, &mut draft);
            resolved.push((&entity.place, draft.finish()));
        }
        resolved
    }
}

/// Collects the entities of one kind that contribute to the QoS of a topic.
struct Ancestry<'a> {
    linked: &'a LinkedProfiles,
    kind: EntityKind,
    topic: &'a str,
    visited: Vec<DefinitionId>,
    /// The entity with the highest precedence comes first.
    entities: Vec<&'a EntityDef>,
}

impl Ancestry<'_> {
    fn collect(&mut self, id: DefinitionId) {
        // Linking has rejected cycles, but two paths may lead to one base. The first has the higher
        // precedence, and would overwrite all that the second sets.
        if self.visited.contains(&id) {
            return;
        }
        self.visited.push(id);

        let LinkedProfiles { profiles, bases, .. } = self.linked;
        let inherited = match id {
            DefinitionId::Profile(profile) => {
                if let Some(entity) = select_entity(&profiles[profile], self.kind, self.topic) {
                    return self.collect(DefinitionId::Entity { profile, entity });
                }
                bases[profile].of_profile.as_slice()
            }
            DefinitionId::Entity { profile, entity } => {
                self.entities.push(&profiles[profile].entities[entity]);
                bases[profile].inherited_by(entity)
            }
        };

        // A later base overrides an earlier one.
        for base in inherited.iter().rev() {
            self.collect(*base);
        }
    }
}

/// The index of the entity for a topic: the first whose filter matches, or else the one with
/// neither a filter nor a name, or else the first without a filter.
fn select_entity(profile: &ProfileDef, kind: EntityKind, topic: &str) -> Option<usize> {
    let of_kind = || profile.entities.iter().enumerate().filter(|(_, entity)| entity.kind == kind);
    let (index, _) = of_kind()
        .find(|(_, entity)| has_matching_filter(entity, topic))
        .or_else(|| of_kind().find(|(_, entity)| entity.is_catch_all()))
        .or_else(|| of_kind().find(|(_, entity)| entity.topic_filter.is_none()))?;
    Some(index)
}

fn has_matching_filter(entity: &EntityDef, topic: &str) -> bool {
    let Some(filter) = &entity.topic_filter else { return false };
    filter.split(',').any(|pattern| fnmatch(pattern.trim(), topic))
}
