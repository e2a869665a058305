//! Prints a descriptor as source text: as IDL (`idl`), and as `.msg` where ROS 2 can express it
//! (`ros`). Both print the types in an order that follows their dependencies.

mod idl;
mod ros;

use std::collections::BTreeSet;

use crate::descriptor::{Definition, TypeDescriptor, TypeRef};
use crate::fixed::FixedType;

/// The names of the types to print, each after those that it refers to. A `fixed` is built in, and
/// so left out.
fn dependency_order(descriptor: &TypeDescriptor) -> Vec<&str> {
    let mut order = Vec::new();
    visit(descriptor, &descriptor.name, &mut BTreeSet::new(), &mut order);
    order
}

fn visit<'a>(
    descriptor: &'a TypeDescriptor,
    name: &'a str,
    visited: &mut BTreeSet<&'a str>,
    order: &mut Vec<&'a str>,
) {
    let Some(definition) = descriptor.get(name) else { return };
    if FixedType::named(name).is_some() || !visited.insert(name) {
        return;
    }

    let used_types: Vec<&TypeRef> = match definition {
        Definition::Struct { base, members, .. } => {
            if let Some(base) = base {
                visit(descriptor, base, visited, order);
            }
            members.iter().map(|member| &member.ty).collect()
        }
        Definition::Union { discriminator, cases, .. } => {
            cases.iter().map(|case| &case.member.ty).chain([discriminator]).collect()
        }
        Definition::Enum { .. } | Definition::Bitmask { .. } => Vec::new(),
    };
    for used in used_types.into_iter().filter_map(TypeRef::named) {
        visit(descriptor, used, visited, order);
    }
    order.push(name);
}
