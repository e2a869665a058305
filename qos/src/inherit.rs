//! Resolves `base_name` references and rejects cycles (DDS-XML 1.0, 7.3.2.4).

use crate::error::Problem;
use crate::library::full_name;
use crate::xml::{BaseName, EntityKind, Foreign, ProfileDef};
use crate::{shipped, suggest};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Profile(usize),
    /// Profile and entity in it.
    Entity(usize, usize),
}

/// The bases of one profile and of its entities, in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    pub bases: Vec<usize>,
    pub entities: Vec<Vec<Target>>,
    /// Bases that exist only in RTI's library, and set no policy that we know.
    pub foreign: Vec<Foreign>,
}

impl Links {
    /// The sources of the policies that an entity does not set.
    pub(crate) fn of_entity(&self, entity: usize) -> Vec<Target> {
        match &self.entities[entity][..] {
            [] => self.of_profile(),
            own => own.to_vec(),
        }
    }

    pub(crate) fn of_profile(&self) -> Vec<Target> {
        self.bases.iter().copied().map(Target::Profile).collect()
    }
}

/// Resolves every base, and reports unresolved ones and cycles.
pub(crate) fn link(profiles: &[ProfileDef]) -> (Vec<Links>, Vec<Problem>) {
    let mut problems = Vec::new();
    let mut links = Vec::new();
    for (index, profile) in profiles.iter().enumerate() {
        let mut foreign = Vec::new();
        let mut missing = |base: &BaseName, sort: &str| {
            if shipped::is_rti(&base.name) {
                foreign
                    .push(Foreign { what: format!("base {}", base.name), line: base.place.line });
            } else {
                problems.push(unresolved(profiles, base, sort));
            }
        };
        let mut bases = Vec::new();
        for base in &profile.bases {
            match find_profile(profiles, index, &base.name) {
                Some(found) => bases.push(found),
                None => missing(base, "profile"),
            }
        }
        let mut entities = Vec::new();
        for entity in &profile.entities {
            let mut targets = Vec::new();
            for base in &entity.bases {
                match find_target(profiles, index, entity.kind, &base.name) {
                    Some(found) => targets.push(found),
                    None => missing(base, &format!("profile or named <{}>", entity.kind.element())),
                }
            }
            entities.push(targets);
        }
        links.push(Links { bases, entities, foreign });
    }
    if problems.is_empty() {
        problems = cycles(profiles, &links);
    }
    (links, problems)
}

fn unresolved(profiles: &[ProfileDef], base: &BaseName, sort: &str) -> Problem {
    let ours = profiles.iter().filter(|profile| !shipped::is_rti(&profile.library));
    let names: Vec<String> = ours.map(full_name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    Problem {
        what: format!("base_name `{}` names no {sort}", base.name),
        remedy: suggest::remedy(&base.name, &names),
        ..base.place.clone()
    }
}

/// `Library::Profile` anywhere; `Profile` in the same library, then in the file, then shipped.
fn find_profile(profiles: &[ProfileDef], from: usize, name: &str) -> Option<usize> {
    let position = |test: &dyn Fn(&ProfileDef) -> bool| profiles.iter().position(test);
    match name.split_once("::") {
        Some((library, name)) if shipped::is_rti(library) => {
            // Its older library for experiments has the same profiles.
            let library = library.trim_end_matches("Exp");
            std::iter::successors(Some(name), |name| Some(name.rsplit_once('.')?.0))
                .find_map(|name| position(&|p| p.library == library && p.name == name))
        }
        Some((library, name)) => position(&|p| p.library == library && p.name == name),
        None => position(&|p| p.library == profiles[from].library && p.name == name)
            .or_else(|| position(&|p| p.name == name)),
    }
}

fn find_target(
    profiles: &[ProfileDef],
    from: usize,
    kind: EntityKind,
    name: &str,
) -> Option<Target> {
    if let Some(profile) = find_profile(profiles, from, name) {
        return Some(Target::Profile(profile));
    }
    let (profile, name) = match name.rsplit_once("::") {
        Some((profile, name)) => (find_profile(profiles, from, profile)?, name),
        None => (from, name),
    };
    let entities = &profiles[profile].entities;
    let entity = entities.iter().position(|e| e.kind == kind && e.name.as_deref() == Some(name))?;
    Some(Target::Entity(profile, entity))
}

/// A depth-first search for cycles, one entity kind at a time: a writer may inherit from a profile
/// whose reader inherits back.
fn cycles(profiles: &[ProfileDef], links: &[Links]) -> Vec<Problem> {
    let mut problems: Vec<Problem> = Vec::new();
    for kind in EntityKind::ALL {
        let mut walk = Walk {
            profiles,
            links,
            kind,
            path: Vec::new(),
            done: Vec::new(),
            problems: Vec::new(),
        };
        for index in 0..profiles.len() {
            walk.visit(Target::Profile(index));
        }
        for problem in walk.problems {
            let known =
                problems.iter().any(|p| (p.line, p.column) == (problem.line, problem.column));
            if !known {
                problems.push(problem);
            }
        }
    }
    problems
}

struct Walk<'a> {
    profiles: &'a [ProfileDef],
    links: &'a [Links],
    kind: EntityKind,
    path: Vec<Target>,
    done: Vec<Target>,
    problems: Vec<Problem>,
}

impl Walk<'_> {
    fn visit(&mut self, target: Target) {
        if self.done.contains(&target) {
            return;
        }
        if let Some(start) = self.path.iter().position(|seen| *seen == target) {
            self.report(start);
            return;
        }
        self.path.push(target);
        match target {
            Target::Profile(p) => {
                for (e, entity) in self.profiles[p].entities.iter().enumerate() {
                    if entity.kind == self.kind {
                        self.visit(Target::Entity(p, e));
                    }
                }
                for base in self.links[p].of_profile() {
                    self.visit(base);
                }
            }
            Target::Entity(p, e) => {
                for base in self.links[p].of_entity(e) {
                    self.visit(base);
                }
            }
        }
        self.path.pop();
        self.done.push(target);
    }

    fn report(&mut self, start: usize) {
        let circle = &self.path[start..];
        let mut names: Vec<String> = Vec::new();
        for target in circle.iter().chain(&circle[..1]) {
            let name = match *target {
                Target::Profile(p) => full_name(&self.profiles[p]),
                Target::Entity(p, e) => match &self.profiles[p].entities[e].name {
                    Some(name) => format!("{}::{name}", full_name(&self.profiles[p])),
                    None => full_name(&self.profiles[p]),
                },
            };
            if names.last() != Some(&name) || circle.len() == 1 {
                names.push(name);
            }
        }
        if names.len() == 1 {
            names.push(names[0].clone());
        }
        let place = circle.iter().rev().find_map(|target| match *target {
            Target::Profile(p) => self.profiles[p].bases.first().map(|base| &base.place),
            Target::Entity(p, e) => {
                self.profiles[p].entities[e].bases.first().map(|base| &base.place)
            }
        });
        if let Some(place) = place {
            self.problems.push(Problem {
                what: format!("the profiles inherit in a cycle: {}", names.join(" -> ")),
                remedy: "remove one base_name of the cycle".to_owned(),
                ..place.clone()
            });
        }
    }
}
