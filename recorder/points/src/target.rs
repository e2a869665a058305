//! The destination and the defaults of a write.

use tidewire_table::{DATABASE, POLICY, TableName};
use tidewire_text::duration::system_time_ns;

use crate::json::time;

/// Where points are written, and the defaults for what they omit.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    pub database: &'a str,
    /// The retention policy within the database.
    pub policy: &'a str,
    /// The unit of timestamps in line protocol, in nanoseconds. With 0 it is inferred from the
    /// magnitude of each.
    pub unit: i64,
    /// The timestamp of points that have none, in nanoseconds since the Unix epoch.
    pub now: i64,
    /// Points before this time are rejected, since the retention policy would drop them at once.
    pub since: i64,
}

impl Default for Target<'_> {
    /// The default database, nanoseconds, and the system clock.
    fn default() -> Self {
        Self { database: DATABASE, policy: POLICY, unit: 1, now: system_time_ns(), since: i64::MIN }
    }
}

impl Target<'_> {
    /// A line's timestamp in nanoseconds, unless it overflows.
    #[inline]
    pub(crate) fn time(&self, count: i64) -> Option<i64> {
        match self.unit {
            0 => time::of_integer(count),
            unit => count.checked_mul(unit),
        }
    }

    pub(crate) fn table(&self, name: &str) -> TableName {
        TableName::of(self.database, self.policy, name)
    }
}
