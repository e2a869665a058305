//! Which members of a type a payload holds.
//!
//! A sample has all members, but the serialised key that a dispose carries has only the key
//! members. Readers pass a [`Content`] down as they descend, so one walk serves both.

use super::plan::{MemberPlan, NodeId, Plan, UnionPlan};

/// What a payload holds.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Content {
    /// All members.
    Sample,
    /// Key members; all members of a nested struct that marks none.
    Key,
    /// The key members of a struct that must mark some: the topic type.
    TopicKey,
}

impl Content {
    /// The content of a struct's member, given that of the struct. `None` if it is left out.
    pub fn of_member(self, struct_is_keyed: bool, member: &MemberPlan) -> Option<Self> {
        match self {
            Self::Sample => Some(Self::Sample),
            Self::Key if !struct_is_keyed => Some(Self::Key),
            _ => member.key.then_some(Self::Key),
        }
    }

    /// Whether only the union's discriminator is there, because that alone is marked as key.
    pub fn omits_member_of(self, union: &UnionPlan) -> bool {
        self != Self::Sample && union.discriminator_is_key
    }

    /// The minimum size of a value on the wire; 0 for a key, which may omit any part.
    pub fn min_size(self, plan: &Plan, id: NodeId) -> usize {
        if self == Self::Sample { plan.node(id).min_size } else { 0 }
    }
}
