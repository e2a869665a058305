//! The definitions that built-in ROS 2 messages had in earlier releases.
//!
//! A publisher of Humble announces only the name of its type, and its bags have no definitions. Its
//! messages are therefore recorded with today's definition, and only their bytes show that they
//! have another.

use std::collections::BTreeMap;

use tidewire_idl::{Codec, Definition, Encoding, Extensibility, Member, TypeDescriptor, TypeRef};

/// How a message differed from today's.
enum MemberDifference {
    /// The message did not have these members.
    Lacks(&'static [&'static str]),
    /// The message's arrays had this length.
    ArrayLength(u32),
}

/// All changes to the members of built-in messages since Foxy. No message contains more than one of
/// these.
const DIFFERENCES: [(&str, MemberDifference); 4] = [
    // These forms lasted until Humble.
    ("sensor_msgs::msg::dds_::Range_", MemberDifference::Lacks(&["variance"])),
    ("rmw_dds_common::msg::dds_::Gid_", MemberDifference::ArrayLength(24)),
    // These forms lasted until Galactic.
    ("shape_msgs::msg::dds_::SolidPrimitive_", MemberDifference::Lacks(&["polygon"])),
    (
        "visualization_msgs::msg::dds_::Marker_",
        MemberDifference::Lacks(&["texture_resource", "texture", "uv_coordinates", "mesh_file"]),
    ),
];

impl MemberDifference {
    fn apply(&self, members: &mut Vec<Member>) {
        match self {
            Self::Lacks(names) => members.retain(|member| !names.contains(&&*member.name)),
            Self::ArrayLength(length) => {
                for member in members {
                    if let TypeRef::Array { dims, .. } = &mut member.ty {
                        *dims = vec![*length];
                    }
                }
            }
        }
    }
}

/// What a type was in earlier releases of ROS 2.
#[derive(Debug)]
pub struct EarlierDefinition {
    descriptor: TypeDescriptor,
    earlier: Codec,
    current: Codec,
}

impl EarlierDefinition {
    /// Returns `None` if neither the type nor any part of it has changed.
    pub fn of(current: &TypeDescriptor) -> Option<Self> {
        let (name, difference) =
            DIFFERENCES.iter().find(|(name, _)| current.get(name).is_some())?;

        let mut current = current.clone();
        // Readers of ROS 2 need every member, whereas an appendable type would be decoded without
        // its last ones.
        if let Definition::Struct { extensibility, .. } = current.types.get_mut(*name)? {
            *extensibility = Extensibility::Final;
        }

        let mut descriptor = current.clone();
        if let Definition::Struct { members, .. } = descriptor.types.get_mut(*name)? {
            difference.apply(members);
        }
        if descriptor.is_same(&current) {
            return None;
        }
        remove_unused_types(&mut descriptor);

        let earlier = Codec::new(&descriptor).ok()?;
        Some(Self { descriptor, earlier, current: Codec::new(&current).ok()? })
    }

    pub(crate) fn descriptor(&self) -> &TypeDescriptor {
        &self.descriptor
    }

    /// Whether a message fits this definition, and not the current one.
    pub(crate) fn describes(&self, payload: &[u8]) -> bool {
        self.current.decode(payload).is_err() && self.earlier.decode(payload).is_ok()
    }

    /// Rewrites a message of this definition for the current one, with defaults in the new members.
    /// Returns `None` for any other message.
    pub fn upgrade(&self, payload: &[u8]) -> Option<Vec<u8>> {
        if self.current.decode(payload).is_ok() {
            return None;
        }
        let value = self.earlier.decode(payload).ok()?;
        self.current.encode(&value, Encoding::XCDR1).ok()
    }
}

/// The hash of a ROS 2 type covers all types of its descriptor, so those of removed members have to
/// go too.
fn remove_unused_types(descriptor: &mut TypeDescriptor) {
    let mut used = BTreeMap::new();
    let mut pending = vec![descriptor.name.clone()];
    while let Some(name) = pending.pop() {
        let Some(definition) = descriptor.types.remove(&name) else { continue };
        if let Definition::Struct { members, .. } = &definition {
            let member_types = members.iter().filter_map(|member| member.ty.named());
            pending.extend(member_types.map(str::to_owned));
        }
        used.insert(name, definition);
    }
    descriptor.types = used;
}
