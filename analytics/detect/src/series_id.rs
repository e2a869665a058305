//! Names a series within its topic, and the fields of that series.

use std::borrow::Cow;
use std::sync::Arc;

/// Identifies a series of one topic. The series of a collection point sort next to each other.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SeriesId {
    /// The collection point: a machine, robot or gateway.
    pub point: Arc<str>,
    /// The values of the other key fields, or the tags of a line. It is empty if there are none.
    pub group: Arc<str>,
}

impl SeriesId {
    pub fn new(point: &str, group: &str) -> Self {
        Self { point: point.into(), group: group.into() }
    }
}

/// The name of a field in anomalies and forecasts. These have no member for the group, so it goes
/// before the name, as in `kiln=a/celsius`.
pub(crate) fn qualified_field<'a>(group: &str, field: &'a str) -> Cow<'a, str> {
    if group.is_empty() { field.into() } else { format!("{group}/{field}").into() }
}
