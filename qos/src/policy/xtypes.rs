//! Policies that DDS-XTypes 1.3 adds: data representation and type consistency.

use std::fmt;

use serde::{Deserialize, Serialize};

/// An encoding of samples, as DATA_REPRESENTATION lists them (DDS-XTypes 1.3, 7.6.3.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(i16)]
pub enum DataRepresentation {
    /// `XCDR_DATA_REPRESENTATION`: classic CDR and parameter lists.
    Xcdr1 = 0,
    /// `XML_DATA_REPRESENTATION`.
    Xml = 1,
    /// `XCDR2_DATA_REPRESENTATION`.
    Xcdr2 = 2,
}

impl DataRepresentation {
    /// `DataRepresentationId_t` on the wire.
    pub const fn id(self) -> i16 {
        self as i16
    }

    /// `None` for an id the standard does not name.
    pub const fn from_id(id: i16) -> Option<Self> {
        match id {
            0 => Some(Self::Xcdr1),
            1 => Some(Self::Xml),
            2 => Some(Self::Xcdr2),
            _ => None,
        }
    }
}

impl fmt::Display for DataRepresentation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Xcdr1 => "XCDR1",
            Self::Xml => "XML",
            Self::Xcdr2 => "XCDR2",
        })
    }
}

/// Whether a reader accepts writers of an assignable type, or only of its own (DDS-XTypes 1.3,
/// 7.6.3.4).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypeConsistencyKind {
    DisallowTypeCoercion,
    #[default]
    AllowTypeCoercion,
}

impl fmt::Display for TypeConsistencyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::DisallowTypeCoercion => "DISALLOW_TYPE_COERCION",
            Self::AllowTypeCoercion => "ALLOW_TYPE_COERCION",
        })
    }
}

/// TYPE_CONSISTENCY_ENFORCEMENT (DDS-XTypes 1.3, 7.6.3.4): how far a writer's type may differ from
/// that of a reader. Only readers have this policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct TypeConsistency {
    pub kind: TypeConsistencyKind,
    /// The writer's sequences may have a larger bound.
    pub ignore_sequence_bounds: bool,
    /// The writer's strings may have a larger bound.
    pub ignore_string_bounds: bool,
    /// Members are matched by their ids alone.
    pub ignore_member_names: bool,
    /// The writer's type must have every member of the reader's.
    pub prevent_type_widening: bool,
    /// A writer that sends no type information is refused.
    pub force_type_validation: bool,
}

impl Default for TypeConsistency {
    fn default() -> Self {
        Self {
            kind: TypeConsistencyKind::AllowTypeCoercion,
            ignore_sequence_bounds: true,
            ignore_string_bounds: true,
            ignore_member_names: false,
            prevent_type_widening: false,
            force_type_validation: false,
        }
    }
}
