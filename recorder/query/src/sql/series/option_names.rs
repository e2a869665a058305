//! The named options of totals, as in `increase(kwh, time, rollover => 65536)`.
//!
//! In a plan, the name is a string argument that comes before its value:
//! `increase(kwh, time, 'rollover', 65536)`.

/// A value is unknown once its reading is older than this interval.
pub(crate) const MAX_GAP: &str = "max_gap";
/// The number at which a counter shows 0 again.
pub(crate) const ROLLOVER: &str = "rollover";
/// The columns that tell series apart. This option comes last, and all further arguments belong to
/// it.
pub(crate) const SERIES: &str = "series";
