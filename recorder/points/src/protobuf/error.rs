//! Why a point or a series in Protocol Buffers is rejected. The reader turns these errors into a
//! [`PointError`] for the report.

use super::wire::Broken;
use crate::PointError;
use crate::report::TOO_OLD;
use crate::row_builder::NameError;

/// What is wrong with a message.
#[derive(Debug)]
pub struct Wrong {
    /// The path of the invalid part, such as `fields.level`. It is empty for the message as a
    /// whole.
    pub member: String,
    pub reason: String,
}

/// An error that rejects several rows of a series at once.
pub struct RejectedRows {
    pub error: Wrong,
    pub row_count: u64,
}

impl Wrong {
    pub fn new(member: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { member: member.into(), reason: reason.into() }
    }

    /// The error for a member whose wire type differs from `points.proto`.
    pub fn wire_type(member: &str) -> Self {
        Self::new(member, "its type does not match points.proto")
    }

    /// The error for an invalid name within `parent`, such as `tags`.
    pub fn name(parent: &str, name: &str, error: NameError) -> Self {
        match error {
            NameError::EmptyOrNul => Self::new(parent, "expected a name for each value"),
            NameError::Time => {
                let reason = "each point has a time of its own: give this another name";
                Self::new(format!("{parent}.{name}"), reason)
            }
        }
    }

    pub fn too_old() -> Self {
        Self::new("time", TOO_OLD)
    }
}

impl From<Broken> for Wrong {
    fn from(broken: Broken) -> Self {
        Self::new("", broken.to_string())
    }
}

impl From<Wrong> for PointError {
    fn from(error: Wrong) -> Self {
        let member = if error.member.is_empty() { None } else { Some(error.member) };
        Self { member, ..Self::new(error.reason) }
    }
}
