//! The names of the options of totals. In a plan, each is an argument that comes before its value.

pub(crate) const MAX_GAP: &str = "max_gap";
pub(crate) const ROLLOVER: &str = "rollover";
/// This one comes last, and all further arguments belong to it.
pub(crate) const SERIES: &str = "series";
