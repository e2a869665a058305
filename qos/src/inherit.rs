//! Resolves the `base_name`s of a file to the definitions that they name (DDS-XML 1.0, 7.3.2.4).
//!
//! A profile has *entities*, such as its `<datawriter_qos>`. A profile inherits from profiles. An
//! entity inherits from profiles or from named entities of its own kind, and from the bases of its
//! profile if it names none. All are identified by their indices in one list of profiles.

use crate::error::Problem;
use crate::xml::{BaseName, EntityDef, EntityKind, IgnoredSetting, ProfileDef};
use crate::{shipped, suggest};

/// Something that can be inherited from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DefinitionId {
    Profile(usize),
    Entity { profile: usize, entity: usize },
}

impl DefinitionId {
    /// The profile itself, or the one that holds the entity.
    pub(crate) fn profile(self) -> usize {
        match self {
            Self::Profile(profile) | Self::Entity { profile, .. } => profile,
        }
    }
}

/// The bases of one profile and of its entities, in the order in which the file names them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResolvedBases {
    pub of_profile: Vec<DefinitionId>,
    /// For each entity, the bases that it names itself.
    pub of_entities: Vec<Vec<DefinitionId>>,
    /// Bases that exist only in RTI's library, and set no policy that we know.
    pub ignored: Vec<IgnoredSetting>,
}

impl ResolvedBases {
    /// The sources of the policies that an entity does not set.
    pub(crate) fn inherited_by(&self, entity: usize) -> &[DefinitionId] {
        let named = &self.of_entities[entity];
        if named.is_empty() { &self.of_profile } else { named }
    }
}

/// The bases of each profile, or a problem for each name that means nothing. There may be cycles.
pub(crate) fn resolve(profiles: &[ProfileDef]) -> Result<Vec<ResolvedBases>, Vec<Problem>> {
    let mut problems = Vec::new();
    let mut bases = Vec::new();
    for current in 0..profiles.len() {
        let resolver =
            BaseResolver { profiles, current, ignored: Vec::new(), problems: &mut problems };
        bases.push(resolver.resolve());
    }
    if problems.is_empty() { Ok(bases) } else { Err(problems) }
}

/// Resolves the names in the `current` profile.
struct BaseResolver<'a> {
    profiles: &'a [ProfileDef],
    current: usize,
    ignored: Vec<IgnoredSetting>,
    problems: &'a mut Vec<Problem>,
}

impl BaseResolver<'_> {
    fn resolve(mut self) -> ResolvedBases {
        let profile = &self.profiles[self.current];
        let mut of_profile = Vec::new();
        for base in &profile.bases {
            match self.find_profile(&base.name) {
                Some(found) => of_profile.push(DefinitionId::Profile(found)),
                None => self.report_missing(base, "profile"),
            }
        }

        let of_entities =
            profile.entities.iter().map(|entity| self.resolve_entity(entity)).collect();
        ResolvedBases { of_profile, of_entities, ignored: self.ignored }
    }

    fn resolve_entity(&mut self, entity: &EntityDef) -> Vec<DefinitionId> {
        let mut resolved = Vec::new();
        for base in &entity.bases {
            if let Some(profile) = self.find_profile(&base.name) {
                resolved.push(DefinitionId::Profile(profile));
            } else if let Some(found) = self.find_entity(entity.kind, &base.name) {
                resolved.push(found);
            } else {
                self.report_missing(base, &format!("profile or named <{}>", entity.kind.element()));
            }
        }
        resolved
    }

    /// Finds `Library::Profile` anywhere. A bare `Profile` is looked for in the current library,
    /// and then in the whole list, where the file's profiles precede the shipped ones.
    fn find_profile(&self, name: &str) -> Option<usize> {
        match name.split_once("::") {
            Some((library, name)) if shipped::is_rti(library) => {
                self.find_rti_profile(library, name)
            }
            Some((library, name)) => self.find_in_library(library, name),
            None => self
                .find_in_library(&self.profiles[self.current].library, name)
                .or_else(|| self.profiles.iter().position(|profile| profile.name == name)),
        }
    }

    /// Only some of RTI's profiles are shipped. An unknown `A.B.C` falls back to `A.B`, then `A`.
    fn find_rti_profile(&self, library: &str, mut name: &str) -> Option<usize> {
        // RTI's older library for experiments has the same profiles.
        let library = library.trim_end_matches("Exp");
        loop {
            if let Some(found) = self.find_in_library(library, name) {
                return Some(found);
            }
            name = &name[..name.rfind('.')?];
        }
    }

    fn find_in_library(&self, library: &str, name: &str) -> Option<usize> {
        self.profiles.iter().position(|profile| profile.library == library && profile.name == name)
    }

    /// Finds `[Library::]Profile::entity`, or a bare `entity` of the current profile.
    fn find_entity(&self, kind: EntityKind, name: &str) -> Option<DefinitionId> {
        let (profile, name) = match name.rsplit_once("::") {
            Some((profile, name)) => (self.find_profile(profile)?, name),
            None => (self.current, name),
        };
        let entities = &self.profiles[profile].entities;
        let entity = entities
            .iter()
            .position(|entity| entity.kind == kind && entity.name.as_deref() == Some(name))?;
        Some(DefinitionId::Entity { profile, entity })
    }

    /// A base that is built into RTI's product only earns a warning; any other is a problem.
    fn report_missing(&mut self, base: &BaseName, expected: &str) {
        if shipped::is_rti(&base.name) {
            let what = format!("base {}", base.name);
            self.ignored.push(IgnoredSetting { what, line: base.place.line });
            return;
        }

        let suggested = self.profiles.iter().filter(|profile| !shipped::is_rti(&profile.library));
        let names: Vec<String> = suggested.map(ProfileDef::full_name).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let what = format!("base_name `{}` names no {expected}", base.name);
        self.problems.push(base.place.problem(what, suggest::remedy(&base.name, &names)));
    }
}
