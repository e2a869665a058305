//! Why the type that a remote endpoint has announced cannot be read.
//!
//! Each text continues the sentence of `DdsError::Type`, so "it" is the endpoint or its type.

use std::fmt;

use crate::error::CycloneError;

#[derive(Debug)]
pub(super) enum TypeError {
    NotAnnounced,
    /// The endpoint's type is neither a struct nor a union.
    NoTopicType,
    LookupFailed(CycloneError),
    LookupEmpty,
    TooDeep {
        limit: usize,
    },
    TooManyTypes {
        limit: usize,
    },
    Map,
    Bitset,
    Recursive,
    MissingElementType,
    BaseIsNotStruct,
    UnknownIdentifierKind(u32),
    UnknownObjectKind(u32),
    UnknownTypeKind(u32),
}

impl fmt::Display for TypeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAnnounced => write!(f, "it has announced no TypeInformation"),
            Self::NoTopicType => write!(f, "its TypeInformation names no type"),
            Self::LookupFailed(reason) => write!(f, "its TypeObject did not arrive: {reason}"),
            Self::LookupEmpty => write!(f, "its TypeObject did not arrive"),
            Self::TooDeep { limit } => write!(f, "it is nested more than {limit} deep"),
            Self::TooManyTypes { limit } => write!(f, "it refers to more than {limit} types"),
            Self::Map => write!(f, "it has a map, which Tidewire cannot describe"),
            Self::Bitset => write!(f, "it has a bitset, which Tidewire cannot describe"),
            Self::Recursive => write!(f, "it refers to itself, which Tidewire cannot describe"),
            Self::MissingElementType => write!(f, "it has a collection of nothing"),
            Self::BaseIsNotStruct => write!(f, "it extends a type that is not a struct"),
            Self::UnknownIdentifierKind(kind) => {
                write!(f, "it has a member of the unknown kind {kind:#x}")
            }
            Self::UnknownObjectKind(kind) => {
                write!(f, "its TypeObject is of the unknown kind {kind:#x}")
            }
            Self::UnknownTypeKind(kind) => write!(f, "it has a type of the unknown kind {kind:#x}"),
        }
    }
}

impl std::error::Error for TypeError {}
