//! A profile and the QoS it gives each entity of each topic.
//!
//! A topic uses the profile's first element whose `topic_filter` matches, or else the one without a
//! filter. Unset policies come from the element's `base_name`, then the profile's `base_name`, then
//! the standard's defaults. A writer also gets the profile's topic policies, which its own
//! override, and its publisher policies; a reader likewise.
//!
//! ```
//! let profile = tidewire_qos::load("Event")?;
//! assert_eq!(profile.name(), "tidewire::Event");
//! let (writer, reader) = (profile.writer_qos("alarms"), profile.reader_qos("alarms"));
//! assert!(tidewire_qos::check(&writer, &reader).is_empty());
//! # Ok::<(), tidewire_qos::QosError>(())
//! ```

use std::fmt;
use std::sync::Arc;

use crate::error::Problem;
use crate::fnmatch::fnmatch;
use crate::inherit::Target;
use crate::library::{Set, full_name};
use crate::xml::{self, Draft, EntityKind, Foreign};
use crate::{Qos, QosError, Security};

/// A QoS profile, which gives the QoS of a writer or reader by topic.
#[derive(Clone)]
pub struct Profile {
    pub(crate) set: Arc<Set>,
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
        full_name(&self.set.profiles[self.index])
    }

    /// The profile's file, as it was named.
    pub fn file(&self) -> &str {
        &self.set.profiles[self.index].place.file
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
        let mut foreign: Vec<&Foreign> = Vec::new();
        let mut open = vec![self.index];
        let mut seen = Vec::new();
        while let Some(index) = open.pop() {
            let (profile, links) = (&self.set.profiles[index], &self.set.links[index]);
            if profile.shipped || seen.contains(&index) {
                continue;
            }
            seen.push(index);
            foreign.extend(links.foreign.iter().chain(&profile.foreign));
            open.extend(links.entities.iter().flatten().map(|target| match target {
                Target::Profile(profile) | Target::Entity(profile, _) => *profile,
            }));
            open.extend(&links.bases);
        }
        if !seen.is_empty() {
            foreign.extend(&self.set.foreign);
        }
        let list = xml::list(foreign)?;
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

    /// The participant's: only `user_data` and `entity_factory` can differ from the defaults.
    pub fn participant_qos(&self) -> Qos {
        self.resolve(Qos::default_reader(), &[EntityKind::Participant], "")
    }

    /// DDS Security of the participant, if the profile or a base of it has the properties.
    ///
    /// # Errors
    /// [`QosError::Document`] if the properties are incomplete, or include unsupported ones.
    pub fn security(&self) -> Result<Option<Security>, QosError> {
        let mut draft = Draft::new(Qos::default_reader());
        self.apply(Target::Profile(self.index), EntityKind::Participant, "", &mut draft);
        let properties =
            draft.into_properties().map_err(|problems| QosError::Document { problems })?;
        Security::of(&properties).map_err(|missing| {
            let problem = |name: &str| Problem {
                what: format!("DDS Security without the property `{name}`"),
                remedy: format!(
                    "add <element><name>{name}</name><value>file:PATH</value></element> to <property> \
                     in its <domain_participant_qos>, or remove all of them"
                ),
                ..self.set.profiles[self.index].place.clone()
            };
            QosError::Document { problems: missing.into_iter().map(problem).collect() }
        })
    }

    fn resolve(&self, default: Qos, kinds: &[EntityKind], topic: &str) -> Qos {
        let mut draft = Draft::new(default);
        for kind in kinds {
            self.apply(Target::Profile(self.index), *kind, topic, &mut draft);
        }
        draft.finish()
    }

    /// Applies the bases first, then the target's own settings.
    fn apply(&self, target: Target, kind: EntityKind, topic: &str, draft: &mut Draft) {
        let mut chain = Vec::new();
        self.chain(target, kind, topic, &mut Vec::new(), &mut chain);
        for (profile, entity) in chain.into_iter().rev() {
            for setting in &self.set.profiles[profile].entities[entity].settings {
                setting(draft);
            }
        }
    }

    /// The entities that `target` inherits from, highest precedence first. Each appears once, since a
    /// later application overwrites an earlier one. It terminates because linking rejected cycles.
    fn chain(
        &self,
        target: Target,
        kind: EntityKind,
        topic: &str,
        seen: &mut Vec<Target>,
        chain: &mut Vec<(usize, usize)>,
    ) {
        if seen.contains(&target) {
            return;
        }
        seen.push(target);
        let bases = match target {
            Target::Profile(profile) => match self.select(profile, kind, topic) {
                Some(entity) => vec![Target::Entity(profile, entity)],
                None => self.set.links[profile].of_profile(),
            },
            Target::Entity(profile, entity) => {
                chain.push((profile, entity));
                self.set.links[profile].of_entity(entity)
            }
        };
        for base in bases.into_iter().rev() {
            self.chain(base, kind, topic, seen, chain);
        }
    }

    fn select(&self, profile: usize, kind: EntityKind, topic: &str) -> Option<usize> {
        let entities = &self.set.profiles[profile].entities;
        let find = |test: &dyn Fn(Option<&str>, bool) -> bool| {
            entities.iter().position(|entity| {
                entity.kind == kind && test(entity.topic_filter.as_deref(), entity.name.is_none())
            })
        };
        let matches = |filter: &str| filter.split(',').any(|glob| fnmatch(glob.trim(), topic));
        find(&|filter, _| filter.is_some_and(matches))
            .or_else(|| find(&|filter, nameless| filter.is_none() && nameless))
            .or_else(|| find(&|filter, _| filter.is_none()))
    }

    /// Every QoS that this profile can yield, each with the place to report its errors.
    pub(crate) fn every_qos(&self) -> Vec<(&Problem, Qos)> {
        let profile = &self.set.profiles[self.index];
        let mut all =
            vec![(&profile.place, self.writer_qos("")), (&profile.place, self.reader_qos(""))];
        for (e, entity) in profile.entities.iter().enumerate() {
            let default = match entity.kind {
                EntityKind::Writer => Qos::default_writer(),
                _ => Qos::default_reader(),
            };
            let mut draft = Draft::new(default);
            self.apply(Target::Entity(self.index, e), entity.kind, "", &mut draft);
            all.push((&entity.place, draft.finish()));
        }
        all
    }
}
