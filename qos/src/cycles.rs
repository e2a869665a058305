//! Finds cycles in the inheritance of profiles and of their entities (`<datawriter_qos>` and so
//! on).
//!
//! The search is depth-first, and looks at one kind of entity at a time: a writer may inherit from
//! a profile whose reader inherits back, and that is no cycle.

use crate::error::Problem;
use crate::inherit::{DefinitionId, ResolvedBases};
use crate::xml::{BaseName, EntityKind, ProfileDef};

/// A problem for each cycle. `bases` has an entry for each of the `profiles`.
pub(crate) fn find(profiles: &[ProfileDef], bases: &[ResolvedBases]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for kind in EntityKind::ALL {
        let mut search = CycleSearch {
            profiles,
            bases,
            kind,
            path: Vec::new(),
            finished: Vec::new(),
            problems: &mut problems,
        };
        for index in 0..profiles.len() {
            search.visit(DefinitionId::Profile(index));
        }
    }
    problems
}

struct CycleSearch<'a> {
    profiles: &'a [ProfileDef],
    bases: &'a [ResolvedBases],
    kind: EntityKind,
    /// The definitions that are being visited. Each leads to the next.
    path: Vec<DefinitionId>,
    finished: Vec<DefinitionId>,
    problems: &'a mut Vec<Problem>,
}

impl CycleSearch<'_> {
    fn visit(&mut self, id: DefinitionId) {
        if self.finished.contains(&id) {
            return;
        }
        if let Some(start) = self.path.iter().position(|seen| *seen == id) {
            self.report(start);
            return;
        }

        self.path.push(id);
        let bases = match id {
            DefinitionId::Profile(profile) => {
                for (entity, definition) in self.profiles[profile].entities.iter().enumerate() {
                    if definition.kind == self.kind {
                        self.visit(DefinitionId::Entity { profile, entity });
                    }
                }
                self.bases[profile].of_profile.as_slice()
            }
            DefinitionId::Entity { profile, entity } => self.bases[profile].inherited_by(entity),
        };
        for base in bases {
            self.visit(*base);
        }
        self.path.pop();
        self.finished.push(id);
    }

    /// Reports the cycle that the path makes from `start` on, at its last definition with a base.
    fn report(&mut self, start: usize) {
        let cycle = &self.path[start..];
        let Some(BaseName { place, .. }) = cycle.iter().rev().find_map(|id| self.first_base(*id))
        else {
            return;
        };
        // A cycle of profiles is found again for each kind of entity.
        if self
            .problems
            .iter()
            .any(|known| known.line == place.line && known.column == place.column)
        {
            return;
        }

        let what = format!("the profiles inherit in a cycle: {}", self.describe(cycle));
        let problem = place.problem(what, "remove one base_name of the cycle");
        self.problems.push(problem);
    }

    /// Writes a cycle as `A -> B -> A`.
    fn describe(&self, cycle: &[DefinitionId]) -> String {
        let mut names: Vec<String> =
            cycle.iter().chain(&cycle[..1]).map(|id| self.name(*id)).collect();
        // An entity without a name goes by that of its profile, which would then stand twice.
        names.dedup();
        // What inherits from itself is still written `A -> A`.
        if names.len() == 1 {
            names.push(names[0].clone());
        }
        names.join(" -> ")
    }

    fn name(&self, id: DefinitionId) -> String {
        let profile = &self.profiles[id.profile()];
        if let DefinitionId::Entity { entity, .. } = id
            && let Some(name) = &profile.entities[entity].name
        {
            return format!("{}::{name}", profile.full_name());
        }
        profile.full_name()
    }

    fn first_base(&self, id: DefinitionId) -> Option<&BaseName> {
        let profile = &self.profiles[id.profile()];
        match id {
            DefinitionId::Profile(_) => profile.bases.first(),
            DefinitionId::Entity { entity, .. } => profile.entities[entity].bases.first(),
        }
    }
}
