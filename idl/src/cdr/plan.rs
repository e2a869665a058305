//! The *plan* of a type: its descriptor in the form that the dynamic readers and writers walk.
//!
//! A plan is a list of *nodes*, one for each named type and each use of an unnamed one. Nodes refer
//! to each other by index, so no name is looked up per sample. `compile` makes plans.

use super::dialect::{Dialect, Varies};
use super::error::CdrError;
use super::read::{Delimited, Reader};
use crate::descriptor::{Extensibility, Primitive};
use crate::fixed::FixedType;

/// Types nested deeper than this are refused, so that nothing recurses without bound.
pub(crate) const MAX_DEPTH: usize = 64;

/// An index into [`Plan::nodes`].
pub(crate) type NodeId = usize;

/// A descriptor ready to be walked.
#[derive(Debug)]
pub(crate) struct Plan {
    pub nodes: Vec<Node>,
    /// The topic type.
    pub root: NodeId,
    /// The dialect in which samples are written, and which is tried first when reading.
    pub dialect: Dialect,
    /// The parts of the type that other dialects encode differently.
    pub varies: Varies,
    /// Whether collections of numbers stay bytes, for [`Codec::in_place`](super::Codec::in_place).
    pub in_place: bool,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub kind: NodeKind,
    /// Fewest bytes a value takes on the wire.
    pub min_size: usize,
    /// The approximate memory of a default value. A decoder charges it to the reader's budget when
    /// it makes up a missing member.
    pub default_cost: usize,
    /// How many levels of nodes lie below this one.
    pub height: usize,
}

/// What a node describes. `bytes` is a size on the wire, a `bound` of `usize::MAX` means unbounded,
/// and an array's `count` is the product of its `dims`. `octet` appears as [`Primitive::U8`].
#[derive(Debug)]
pub(crate) enum NodeKind {
    Primitive(Primitive),
    Fixed(FixedType),
    Enum { name: String, bytes: usize, literals: Vec<(String, i32)>, default: i32 },
    Bitmask { bytes: usize, flags: Vec<(String, u16)> },
    String { bound: usize },
    WString { bound: usize },
    Sequence { element: NodeId, bound: usize },
    Array { element: NodeId, dims: Vec<u32>, count: usize },
    Struct(StructPlan),
    Union(UnionPlan),
}

#[derive(Debug)]
pub(crate) struct StructPlan {
    pub name: String,
    pub extensibility: Extensibility,
    /// The members in wire order, inherited ones first.
    pub members: Vec<MemberPlan>,
    /// Indices into `members`, sorted by member id, which is the order in a key hash.
    pub by_id: Vec<usize>,
    /// Whether any member is a key.
    pub keyed: bool,
}

#[derive(Debug)]
pub(crate) struct MemberPlan {
    pub name: String,
    pub id: u32,
    pub node: NodeId,
    pub key: bool,
    pub optional: bool,
    pub must_understand: bool,
    /// The value of `@default`.
    pub default: Option<serde_json::Value>,
    pub unit: Option<String>,
    /// How the member's XCDR2 parameter header states its length, if the type is mutable.
    pub length_code: u8,
}

#[derive(Debug)]
pub(crate) struct UnionPlan {
    pub name: String,
    pub extensibility: Extensibility,
    pub discriminator: NodeId,
    pub discriminator_is_key: bool,
    pub cases: Vec<CasePlan>,
}

#[derive(Debug)]
pub(crate) struct CasePlan {
    pub labels: Vec<i64>,
    pub is_default: bool,
    pub member: MemberPlan,
}

impl UnionPlan {
    /// The case a discriminator chooses.
    pub fn choose(&self, discriminator: i64) -> Option<&CasePlan> {
        let labelled = self.cases.iter().find(|case| case.labels.contains(&discriminator));
        labelled.or_else(|| self.cases.iter().find(|case| case.is_default))
    }

    /// The discriminator of a default value: the default literal of an enumeration, else zero
    /// (XTypes 1.3, table 9).
    pub fn default_discriminator(&self, plan: &Plan) -> i64 {
        match &plan.node(self.discriminator).kind {
            NodeKind::Enum { default, .. } => i64::from(*default),
            _ => 0,
        }
    }
}

impl NodeKind {
    /// Whether this is an enumeration or a bitmask: a number on the wire, but no primitive.
    pub fn is_enumerated(&self) -> bool {
        matches!(self, Self::Enum { .. } | Self::Bitmask { .. })
    }
}

impl StructPlan {
    /// The member with this member id, and its index in `members`.
    #[inline]
    pub fn member_with_id(&self, id: u32) -> Option<(usize, &MemberPlan)> {
        self.members.iter().enumerate().find(|(_, member)| member.id == id)
    }
}

impl Plan {
    #[inline]
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id]
    }

    pub fn root_extensibility(&self) -> Extensibility {
        match &self.node(self.root).kind {
            NodeKind::Struct(structure) => structure.extensibility,
            NodeKind::Union(union) => union.extensibility,
            _ => Extensibility::Final,
        }
    }

    pub fn is_primitive(&self, id: NodeId) -> bool {
        matches!(self.node(id).kind, NodeKind::Primitive(_))
    }

    /// Whether the topic type is a struct with key members.
    pub fn is_keyed(&self) -> bool {
        matches!(&self.node(self.root).kind, NodeKind::Struct(structure) if structure.keyed)
    }

    /// The size of an element, if [`Self::in_place`] leaves collections of it as bytes.
    pub fn packed_size(&self, element: NodeId) -> Option<usize> {
        match self.node(element).kind {
            NodeKind::Primitive(ty) if self.in_place && ty.is_number() => Some(ty.size()),
            _ => None,
        }
    }

    /// Opens a collection of `element`. Returns `None`, and reads nothing, if such collections have
    /// no delimiter even under XCDR2.
    #[inline]
    pub fn begin_collection<'a>(
        &self,
        element: NodeId,
        reader: &mut Reader<'a>,
    ) -> Result<Option<Delimited<'a>>, CdrError> {
        let is_delimited = !self.is_primitive(element)
            && (reader.delimits_enums() || !self.node(element).kind.is_enumerated());
        if is_delimited { reader.begin_collection().map(Some) } else { Ok(None) }
    }
}
