//! Compiles a descriptor into a [`Plan`]: names become indices, bases are flattened, and sizes are
//! computed.
//!
//! A descriptor may come from a remote participant or a damaged file. The limits here refuse those
//! that would exhaust the stack or the memory of the code that walks the plan. The *cost* of a type
//! is the approximate memory of its default value, in bytes.

use std::collections::HashMap;

use super::dialect::{Dialect, Varies};
use super::enumerated::{bitmask_bytes, enum_bytes};
use super::error::{CdrError, CdrErrorKind};
use super::parameter::length_code;
use super::plan::{
    CasePlan, MAX_DEPTH, MemberPlan, Node, NodeId, NodeKind, Plan, StructPlan, UnionPlan,
};
use crate::descriptor::{
    Case, Definition, Extensibility, Member, Primitive, TypeDescriptor, TypeRef,
};
use crate::fixed::FixedType;

/// The most nodes in a plan, so that nested types cannot make it explode.
const MAX_NODES: usize = 1 << 16;
/// A walk of the plan recurses once per level. [`MAX_DEPTH`] alone does not bound that, because a
/// type that is already compiled is not entered again. This leaves room for collections between
/// the levels of named types that the IDL parser accepts.
const MAX_HEIGHT: usize = 4 * MAX_DEPTH;
/// The most elements in an array, counting those of the arrays that are its elements.
const MAX_ELEMENTS: usize = 1 << 28;

/// Elements that may take no bytes have a lower limit, as the payload's size does not bound them.
const MAX_EMPTY_ELEMENTS: usize = 1 << 16;
/// This stops nested types whose size doubles at every level.
const MAX_COST: usize = 1 << 30;

/// The cost of a primitive, an absent optional member, or an empty string or collection.
const SIMPLE_COST: usize = 32;
/// The cost of an enumeration or a bitmask, and of a struct or union without its members.
const NAMED_COST: usize = 64;
/// The cost of a `fixed`, whose value is a struct that holds its text.
const FIXED_COST: usize = 192;

/// The bytes of the length that begins a string or sequence.
const LENGTH_BYTES: usize = 4;

impl Plan {
    /// Compiles a descriptor, unless it is incomplete, recursive or beyond the limits above.
    pub fn new(descriptor: &TypeDescriptor) -> Result<Self, CdrError> {
        let mut compiler = PlanCompiler {
            descriptor,
            nodes: Vec::new(),
            compiled: HashMap::new(),
            enclosing: Vec::new(),
        };
        let root = compiler.compile_named(&descriptor.name, 0)?;
        let nodes = compiler.nodes;

        let varies = Varies {
            call: Dialect::is_call(&descriptor.name),
            wide: nodes.iter().any(|node| matches!(node.kind, NodeKind::WString { .. })),
            enums: has_enumerated_collection(&nodes),
        };
        let dialect = Dialect::of(&descriptor.name);
        Ok(Self { nodes, root, dialect, varies, in_place: false })
    }
}

fn has_enumerated_collection(nodes: &[Node]) -> bool {
    nodes.iter().any(|node| match node.kind {
        NodeKind::Sequence { element, .. } | NodeKind::Array { element, .. } => {
            nodes[element].kind.is_enumerated()
        }
        _ => false,
    })
}

struct PlanCompiler<'a> {
    descriptor: &'a TypeDescriptor,
    nodes: Vec<Node>,
    /// Each named type is compiled once, and all its uses share the node.
    compiled: HashMap<&'a str, NodeId>,
    /// The named types that enclose the current one. Meeting one of them again is recursion.
    enclosing: Vec<&'a str>,
}

fn unusable(reason: String) -> CdrError {
    CdrError::of_value(CdrErrorKind::Descriptor { reason })
}

impl<'a> PlanCompiler<'a> {
    fn push(
        &mut self,
        kind: NodeKind,
        min_size: usize,
        default_cost: usize,
    ) -> Result<NodeId, CdrError> {
        if self.nodes.len() >= MAX_NODES {
            return Err(unusable(format!(
                "`{}` has more than {MAX_NODES} parts",
                self.descriptor.name
            )));
        }
        if default_cost > MAX_COST {
            let name = &self.descriptor.name;
            return Err(unusable(format!("a value of `{name}` takes more than 1 GiB")));
        }
        let height = self.height(&kind);
        if height > MAX_HEIGHT {
            return Err(unusable(format!("types nest deeper than {MAX_HEIGHT}")));
        }
        self.nodes.push(Node { kind, min_size, default_cost, height });
        Ok(self.nodes.len() - 1)
    }

    fn height(&self, kind: &NodeKind) -> usize {
        let highest_part = match kind {
            NodeKind::Sequence { element, .. } | NodeKind::Array { element, .. } => {
                Some(self.nodes[*element].height)
            }
            NodeKind::Struct(structure) => {
                structure.members.iter().map(|member| self.nodes[member.node].height).max()
            }
            NodeKind::Union(union) => {
                union.cases.iter().map(|case| self.nodes[case.member.node].height).max()
            }
            _ => None,
        };
        highest_part.map_or(0, |height| height + 1)
    }

    fn compile_named(&mut self, name: &str, depth: usize) -> Result<NodeId, CdrError> {
        let Some((name, definition)) = self.descriptor.types.get_key_value(name) else {
            return Err(unusable(format!("type `{name}` is referred to but not contained")));
        };
        if let Some(&id) = self.compiled.get(name.as_str()) {
            return Ok(id);
        }
        if self.enclosing.contains(&name.as_str()) {
            return Err(unusable(format!(
                "`{name}` contains itself; recursive types are not supported"
            )));
        }
        if depth >= MAX_DEPTH {
            return Err(unusable(format!("types nest deeper than {MAX_DEPTH} at `{name}`")));
        }

        self.enclosing.push(name);
        let id = self.compile_definition(name, definition, depth)?;
        self.enclosing.pop();
        self.compiled.insert(name, id);
        Ok(id)
    }

    fn compile_definition(
        &mut self,
        name: &'a str,
        definition: &'a Definition,
        depth: usize,
    ) -> Result<NodeId, CdrError> {
        if let Some(fixed) = FixedType::named(name) {
            return self.push(NodeKind::Fixed(fixed), fixed.size(), FIXED_COST);
        }
        match definition {
            Definition::Enum { bit_bound, literals, default } => {
                let bytes = enum_bytes(*bit_bound);
                let kind = NodeKind::Enum {
                    name: name.to_owned(),
                    bytes,
                    literals: literals.clone(),
                    default: default_literal(literals, default.as_ref()),
                };
                self.push(kind, bytes, NAMED_COST)
            }
            Definition::Bitmask { bit_bound, flags } => {
                let bytes = bitmask_bytes(*bit_bound);
                self.push(NodeKind::Bitmask { bytes, flags: flags.clone() }, bytes, NAMED_COST)
            }
            Definition::Struct { extensibility, .. } => {
                let mut members = Vec::new();
                self.compile_members(name, depth, &mut members, &mut Vec::new())?;
                self.push_struct(name, *extensibility, members)
            }
            Definition::Union { extensibility, discriminator, discriminator_is_key, cases } => {
                let discriminator = self.compile_type(discriminator, depth)?;
                self.check_discriminator(name, discriminator)?;
                let cases = self.compile_cases(cases, depth)?;
                self.push_union(UnionPlan {
                    name: name.to_owned(),
                    extensibility: *extensibility,
                    discriminator,
                    discriminator_is_key: *discriminator_is_key,
                    cases,
                })
            }
        }
    }

    fn push_struct(
        &mut self,
        name: &str,
        extensibility: Extensibility,
        members: Vec<MemberPlan>,
    ) -> Result<NodeId, CdrError> {
        let mut members_size = 0usize;
        let mut cost = NAMED_COST;
        for member in &members {
            if member.optional {
                // Under XCDR2 an absent member takes one byte, its presence flag.
                members_size = members_size.saturating_add(1);
                cost = cost.saturating_add(SIMPLE_COST);
            } else {
                let node = &self.nodes[member.node];
                members_size = members_size.saturating_add(node.min_size);
                cost = cost.saturating_add(node.default_cost);
            }
        }

        let keyed = members.iter().any(|member| member.key);
        let mut by_id: Vec<usize> = (0..members.len()).collect();
        by_id.sort_by_key(|index| members[*index].id);
        let structure = StructPlan { name: name.to_owned(), extensibility, members, by_id, keyed };
        self.push(
            NodeKind::Struct(structure),
            min_aggregate_size(extensibility, members_size),
            cost,
        )
    }

    fn check_discriminator(&self, name: &str, discriminator: NodeId) -> Result<(), CdrError> {
        match &self.nodes[discriminator].kind {
            NodeKind::Enum { .. } => Ok(()),
            NodeKind::Primitive(ty) if !matches!(ty, Primitive::F32 | Primitive::F64) => Ok(()),
            _ => Err(unusable(format!("the discriminator of `{name}` is not an integer"))),
        }
    }

    fn compile_cases(
        &mut self,
        cases: &'a [Case],
        depth: usize,
    ) -> Result<Vec<CasePlan>, CdrError> {
        let mut plans = Vec::with_capacity(cases.len());
        for case in cases {
            let member = self.compile_member(&case.member, depth)?;
            plans.push(CasePlan {
                labels: case.labels.clone(),
                is_default: case.is_default,
                member,
            });
        }
        Ok(plans)
    }

    fn push_union(&mut self, union: UnionPlan) -> Result<NodeId, CdrError> {
        let case_costs = union.cases.iter().map(|case| self.nodes[case.member.node].default_cost);
        let cost = case_costs.fold(NAMED_COST, usize::saturating_add);
        let discriminator_size = self.nodes[union.discriminator].min_size;
        let min_size = min_aggregate_size(union.extensibility, discriminator_size);
        self.push(NodeKind::Union(union), min_size, cost)
    }

    /// Appends a struct's members to `out`, those of its bases first. `lineage` holds the structs
    /// that led here by inheritance.
    fn compile_members(
        &mut self,
        name: &str,
        depth: usize,
        out: &mut Vec<MemberPlan>,
        lineage: &mut Vec<String>,
    ) -> Result<(), CdrError> {
        let descriptor = self.descriptor;
        let Some(Definition::Struct { base, members, .. }) = descriptor.types.get(name) else {
            return Err(unusable(format!("base `{name}` is not a contained struct")));
        };
        if lineage.iter().any(|derived| derived == name) || lineage.len() > MAX_DEPTH {
            return Err(unusable(format!("`{name}` inherits from itself")));
        }

        lineage.push(name.to_owned());
        if let Some(base) = base {
            self.compile_members(base, depth, out, lineage)?;
        }
        for member in members {
            let plan = self.compile_member(member, depth)?;
            out.push(plan);
        }
        Ok(())
    }

    fn compile_member(&mut self, member: &'a Member, depth: usize) -> Result<MemberPlan, CdrError> {
        let node = self.compile_type(&member.ty, depth)?;
        let descriptor = self.descriptor;
        Ok(MemberPlan {
            name: member.name.clone(),
            id: member.id,
            node,
            key: member.key,
            optional: member.optional,
            must_understand: member.must_understand,
            default: member.default.clone(),
            unit: member.unit.clone(),
            length_code: length_code(&member.ty, &|name| descriptor.types.get(name)),
        })
    }

    fn compile_type(&mut self, ty: &'a TypeRef, depth: usize) -> Result<NodeId, CdrError> {
        if depth >= MAX_DEPTH {
            return Err(unusable(format!("types nest deeper than {MAX_DEPTH}")));
        }

        match ty {
            TypeRef::Primitive(primitive) => {
                // `octet` and `uint8` are the same to a codec.
                let primitive =
                    if *primitive == Primitive::Octet { Primitive::U8 } else { *primitive };
                self.push(NodeKind::Primitive(primitive), primitive.size(), SIMPLE_COST)
            }
            TypeRef::String { bound } => {
                self.push(NodeKind::String { bound: max_length(*bound) }, LENGTH_BYTES, SIMPLE_COST)
            }
            TypeRef::WString { bound } => {
                let kind = NodeKind::WString { bound: max_length(*bound) };
                self.push(kind, LENGTH_BYTES, SIMPLE_COST)
            }
            TypeRef::Named(name) => self.compile_named(name, depth + 1),
            TypeRef::Sequence { element, bound } => {
                let element = self.compile_type(element, depth + 1)?;
                let kind = NodeKind::Sequence { element, bound: max_length(*bound) };
                self.push(kind, LENGTH_BYTES, SIMPLE_COST)
            }
            TypeRef::Array { element, dims } => {
                let element = self.compile_type(element, depth + 1)?;
                self.push_array(element, dims)
            }
        }
    }

    fn push_array(&mut self, element: NodeId, dims: &[u32]) -> Result<NodeId, CdrError> {
        let node = &self.nodes[element];
        let count = dims.iter().map(|dim| *dim as usize).fold(1, usize::saturating_mul);
        let inner_count = if let NodeKind::Array { count, .. } = node.kind { count } else { 1 };
        let total = count.saturating_mul(inner_count);
        let limit = if node.min_size == 0 { MAX_EMPTY_ELEMENTS } else { MAX_ELEMENTS };
        if total > limit || dims.is_empty() {
            return Err(unusable(format!("an array of {total} elements")));
        }

        // Octets become one `Value::Bytes`, not a value each.
        let is_octets = matches!(node.kind, NodeKind::Primitive(Primitive::U8));
        let element_cost = if is_octets { 1 } else { node.default_cost };
        let cost = element_cost.saturating_mul(count).saturating_add(SIMPLE_COST);
        let min_size = node.min_size.saturating_mul(count);
        self.push(NodeKind::Array { element, dims: dims.to_vec(), count }, min_size, cost)
    }
}

fn max_length(bound: Option<u32>) -> usize {
    bound.map_or(usize::MAX, |bound| bound as usize)
}

/// The number of the literal that is `marked` as the default, or else of the first.
fn default_literal(literals: &[(String, i32)], marked: Option<&String>) -> i32 {
    let marked = literals.iter().find(|(name, _)| Some(name) == marked);
    marked.or(literals.first()).map_or(0, |(_, number)| *number)
}

/// The fewest bytes of a struct or union on the wire.
fn min_aggregate_size(extensibility: Extensibility, size_if_final: usize) -> usize {
    match extensibility {
        Extensibility::Final => size_if_final,
        // Trailing members may be missing, under XCDR1 all of them.
        Extensibility::Appendable => 0,
        // An empty parameter list still has its delimiter or its end marker.
        Extensibility::Mutable => 4,
    }
}
