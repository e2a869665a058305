//! Resolves a path such as `pose.position[2]` against a type: names become indices. A path that
//! does not lead to a single value gets an error that names the step and suggests a remedy.

use super::{Field, FieldError, FieldStep, FieldType};
use crate::cdr::content::Content;
use crate::cdr::plan::{NodeId, NodeKind, Plan};
use crate::descriptor::Primitive;
use crate::nearest;
use crate::value::DISCRIMINATOR;

/// The maximum number of members that an error lists.
const MAX_LISTED_MEMBERS: usize = 12;

/// A resolved [`FieldStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResolvedStep {
    Member(usize),
    Case(usize),
    Discriminator,
    /// The index counts over all dimensions of an array, in row-major order.
    Element(usize),
}

/// A valid path, and what it leads to.
#[derive(Clone)]
pub(super) struct ResolvedPath {
    pub steps: Vec<ResolvedStep>,
    pub field: Field,
}

pub(super) fn resolve(plan: &Plan, path: &[FieldStep]) -> Result<ResolvedPath, FieldError> {
    let key = plan.is_keyed().then_some(Content::TopicKey);
    let mut resolver = PathResolver { plan, path, position: 0, steps: Vec::new(), key };
    let mut id = plan.root;
    while resolver.position < path.len() {
        id = resolver.descend(id)?;
    }

    let Some(ty) = field_type(plan, id) else { return Err(resolver.unfinished(id)) };
    let field = Field { ty, key: resolver.key.is_some() };
    Ok(ResolvedPath { steps: resolver.steps, field })
}

struct PathResolver<'a> {
    plan: &'a Plan,
    path: &'a [FieldStep],
    /// The index of the next step in `path`.
    position: usize,
    steps: Vec<ResolvedStep>,
    /// The part of the current value that a serialised key holds; `None` outside the key.
    key: Option<Content>,
}

impl PathResolver<'_> {
    /// Descends from a value to the part that the next step names.
    fn descend(&mut self, id: NodeId) -> Result<NodeId, FieldError> {
        let plan = self.plan;
        let next = match (&plan.node(id).kind, &self.path[self.position]) {
            (NodeKind::Struct(structure), FieldStep::Member(name)) => {
                let Some(i) = structure.members.iter().position(|member| member.name == *name)
                else {
                    let names = structure.members.iter().map(|member| member.name.as_str());
                    return Err(self.no_member(&structure.name, name, names.collect()));
                };
                let member = &structure.members[i];
                self.key = self.key.and_then(|content| content.of_member(structure.keyed, member));
                self.steps.push(ResolvedStep::Member(i));
                member.node
            }
            (NodeKind::Union(union), FieldStep::Member(name)) if name == DISCRIMINATOR => {
                self.steps.push(ResolvedStep::Discriminator);
                union.discriminator
            }
            (NodeKind::Union(union), FieldStep::Member(name)) => {
                let Some(i) = union.cases.iter().position(|case| case.member.name == *name) else {
                    let names = union.cases.iter().map(|case| case.member.name.as_str());
                    return Err(self.no_member(&union.name, name, names.collect()));
                };
                if union.discriminator_is_key {
                    self.key = None;
                }
                self.steps.push(ResolvedStep::Case(i));
                union.cases[i].member.node
            }
            (NodeKind::Sequence { element, bound }, FieldStep::Index(index)) => {
                self.check_index(*index, *bound)?;
                self.steps.push(ResolvedStep::Element(*index));
                *element
            }
            (NodeKind::Array { element, dims, .. }, FieldStep::Index(_)) => {
                self.index_array(dims)?;
                return Ok(*element);
            }
            (kind, FieldStep::Member(name)) => {
                let prefix = self.resolved_prefix();
                let description = describe(kind);
                let help = matches!(kind, NodeKind::Sequence { .. } | NodeKind::Array { .. })
                    .then(|| format!("choose an element: `{prefix}[0].{name}`"));
                return Err(
                    self.error(format!("`{prefix}` is {description}: it has no members"), help)
                );
            }
            (kind, FieldStep::Index(_)) => {
                let prefix = self.resolved_prefix();
                let description = describe(kind);
                return Err(
                    self.error(format!("`{prefix}` is {description}: it has no elements"), None)
                );
            }
        };
        self.position += 1;
        Ok(next)
    }

    /// Takes one index per dimension from the path, and makes one step of them.
    fn index_array(&mut self, dims: &[u32]) -> Result<(), FieldError> {
        let mut flat = 0;
        for dim in dims {
            let Some(FieldStep::Index(index)) = self.path.get(self.position) else {
                let prefix = self.resolved_prefix();
                let message =
                    format!("`{prefix}` lacks an index: the array has {} of them", dims.len());
                return Err(self.error(message, Some(format!("write `{prefix}[0]`"))));
            };
            self.check_index(*index, *dim as usize)?;
            flat = flat * *dim as usize + index;
            self.position += 1;
        }
        self.steps.push(ResolvedStep::Element(flat));
        Ok(())
    }

    fn check_index(&self, index: usize, count: usize) -> Result<(), FieldError> {
        if index < count {
            return Ok(());
        }
        let message = format!(
            "`{}` has at most {count} elements, there is none [{index}]",
            self.resolved_prefix()
        );
        let help = (count > 0).then(|| format!("indexes go from 0 to {}", count - 1));
        Err(self.error(message, help))
    }

    fn no_member(&self, ty: &str, name: &str, names: Vec<&str>) -> FieldError {
        let help = match nearest(name, names.iter().copied()) {
            Some(near) => format!("did you mean `{near}`?"),
            None if names.is_empty() => "the type has no members".to_owned(),
            None => {
                let more = if names.len() > MAX_LISTED_MEMBERS { ", …" } else { "" };
                let shown: Vec<_> = names
                    .iter()
                    .take(MAX_LISTED_MEMBERS)
                    .map(|known| format!("`{known}`"))
                    .collect();
                format!("its members are {}{more}", shown.join(", "))
            }
        };
        self.error(format!("`{ty}` has no member `{name}`"), Some(help))
    }

    /// The error for a path that ends at a value with parts.
    fn unfinished(&self, id: NodeId) -> FieldError {
        let prefix = self.resolved_prefix();
        let kind = &self.plan.node(id).kind;
        let description = describe(kind);
        let example = match kind {
            NodeKind::Struct(structure) => structure.members.first().map(|member| &member.name),
            NodeKind::Union(union) => union.cases.first().map(|case| &case.member.name),
            _ => None,
        };
        let dot = if prefix.is_empty() { "" } else { "." };
        let help = match example {
            Some(name) => format!("name one of its members, such as `{prefix}{dot}{name}`"),
            None => format!("name one of its elements, such as `{prefix}[0]`"),
        };
        self.error(format!("`{prefix}` is {description}, not a single value"), Some(help))
    }

    fn error(&self, message: String, help: Option<String>) -> FieldError {
        FieldError { step: self.position, message, help }
    }

    /// The path up to here as text.
    fn resolved_prefix(&self) -> String {
        let mut text = String::new();
        for step in &self.path[..self.position] {
            match step {
                FieldStep::Member(name) if text.is_empty() => text.push_str(name),
                FieldStep::Member(name) => text.extend([".", name]),
                FieldStep::Index(i) => text.push_str(&format!("[{i}]")),
            }
        }
        text
    }
}

fn describe(kind: &NodeKind) -> String {
    match kind {
        NodeKind::Primitive(primitive) => match primitive {
            Primitive::Bool => "a boolean",
            Primitive::F32 | Primitive::F64 => "a floating point number",
            Primitive::Char | Primitive::WChar => "a character",
            _ => "an integer",
        }
        .into(),
        NodeKind::Enum { name, .. } => format!("an enumeration `{name}`"),
        NodeKind::Fixed(_) => "a decimal".into(),
        NodeKind::Bitmask { .. } => "a bitmask".into(),
        NodeKind::String { .. } | NodeKind::WString { .. } => "a string".into(),
        NodeKind::Sequence { .. } => "a sequence".into(),
        NodeKind::Array { .. } => "an array".into(),
        NodeKind::Struct(structure) => format!("a struct `{}`", structure.name),
        NodeKind::Union(union) => format!("a union `{}`", union.name),
    }
}

/// `None` for a value that has parts.
fn field_type(plan: &Plan, id: NodeId) -> Option<FieldType> {
    Some(match &plan.node(id).kind {
        NodeKind::Primitive(primitive) => match primitive {
            Primitive::Bool => FieldType::Bool,
            Primitive::U64 => FieldType::U64,
            Primitive::F32 => FieldType::F32,
            Primitive::F64 => FieldType::F64,
            Primitive::Char | Primitive::WChar => FieldType::Char,
            _ => FieldType::I64,
        },
        NodeKind::Enum { name, literals, .. } => {
            FieldType::Enum { name: name.clone(), literals: literals.clone() }
        }
        NodeKind::Fixed(_) => FieldType::F64,
        NodeKind::Bitmask { .. } => FieldType::U64,
        NodeKind::String { .. } | NodeKind::WString { .. } => FieldType::Text,
        NodeKind::Sequence { .. }
        | NodeKind::Array { .. }
        | NodeKind::Struct(_)
        | NodeKind::Union(_) => {
            return None;
        }
    })
}
