//! Follows the names by which definitions refer to each other: to gather a type's descriptor, and
//! to repair the references of ROS 2 types once it is known which types exist.

use std::collections::{BTreeMap, BTreeSet};

use super::{ParsedSource, ros};
use crate::descriptor::{Definition, TypeDescriptor, TypeRef};

/// The names of the types that a definition uses directly, its base or discriminator first.
pub(crate) fn referenced_types(definition: &Definition) -> Vec<&str> {
    let mut names = Vec::new();
    match definition {
        Definition::Struct { base, members, .. } => {
            names.extend(base.as_deref());
            names.extend(members.iter().filter_map(|member| member.ty.named()));
        }
        Definition::Union { discriminator, cases, .. } => {
            names.extend(discriminator.named());
            names.extend(cases.iter().filter_map(|case| case.member.ty.named()));
        }
        Definition::Enum { .. } | Definition::Bitmask { .. } => {}
    }
    names
}

/// The descriptor of a type: its definition and all that it refers to, taken from `types` or else
/// from `fallback`. `None` if one is missing.
pub(crate) fn collect_descriptor(
    name: &str,
    types: &BTreeMap<String, Definition>,
    fallback: &BTreeMap<String, Definition>,
    inexact: &BTreeSet<String>,
) -> Option<TypeDescriptor> {
    let mut collected = BTreeMap::new();
    let mut pending = vec![name.to_owned()];
    while let Some(name) = pending.pop() {
        if collected.contains_key(&name) {
            continue;
        }
        let definition = types.get(&name).or_else(|| fallback.get(&name))?;
        pending.extend(referenced_types(definition).into_iter().map(str::to_owned));
        collected.insert(name, definition.clone());
    }

    let inexact = inexact.iter().filter(|name| collected.contains_key(*name)).cloned().collect();
    Some(TypeDescriptor { name: name.to_owned(), types: collected, inexact })
}

/// Replaces the undefined names that a ROS 2 type refers to by alternatives. If its file had a
/// `bare_header`, a `Header` without a package, that becomes the one of `std_msgs`. And a package
/// that has only IDL defines `pkg::msg::Name` in place of `pkg::msg::dds_::Name_`.
pub(crate) fn resolve_ros_names(
    definition: &mut Definition,
    bare_header: bool,
    is_defined: &dyn Fn(&str) -> bool,
) {
    let Definition::Struct { members, .. } = definition else { return };
    for name in members.iter_mut().filter_map(|member| type_name_mut(&mut member.ty)) {
        if is_defined(name) {
            continue;
        }
        if bare_header && name.ends_with("::msg::dds_::Header_") {
            *name = ros::wire_name("std_msgs", "msg", "Header");
        }
        if !is_defined(name)
            && let Some(other) = ros::alternative_name(name)
            && is_defined(&other)
        {
            *name = other;
        }
    }
}

fn type_name_mut(ty: &mut TypeRef) -> Option<&mut String> {
    match ty {
        TypeRef::Named(name) => Some(name),
        TypeRef::Sequence { element, .. } | TypeRef::Array { element, .. } => {
            type_name_mut(element)
        }
        _ => None,
    }
}

impl ParsedSource {
    /// See [`resolve_ros_names`].
    pub fn resolve_ros_names(&mut self, is_defined: &dyn Fn(&str) -> bool) {
        for (name, definition) in &mut self.types {
            resolve_ros_names(definition, self.bare_headers.contains(name), is_defined);
        }
    }
}
