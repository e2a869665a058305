//! Which backups a prune keeps.

use jiff::Timestamp;
use jiff::tz::TimeZone;

// Two times are in the same period if they print alike in its format. Weeks are those of ISO 8601.
const DAY_FORMAT: &str = "%F";
const WEEK_FORMAT: &str = "%G %V";
const MONTH_FORMAT: &str = "%Y %m";

/// How many backups of each recording stay. A backup stays if any rule keeps it, and the latest
/// always does.
///
/// The rules count backups, not time, so that neither a wrong clock nor a pause removes them all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PrunePolicy {
    /// Keeps this many of the latest backups.
    pub last: usize,
    /// Keeps the last backup of each of so many days that have any. Days, weeks and months are
    /// those of UTC.
    pub daily: usize,
    pub weekly: usize,
    pub monthly: usize,
}

/// What the policy needs to know of a backup.
#[derive(Clone, Copy, Debug)]
pub struct PruneCandidate {
    pub time: Timestamp,
    pub is_intact: bool,
    /// It has all groups of a sharded cluster. A backup of only one group has the same source.
    pub has_all_groups: bool,
}

impl PrunePolicy {
    /// Whether each backup of one recording stays. The newest comes first.
    pub(crate) fn keeps(&self, backups: &[PruneCandidate]) -> Vec<bool> {
        let latest_count = self.last.max(1);
        let mut keeps: Vec<bool> = (0..backups.len()).map(|index| index < latest_count).collect();

        let rules =
            [(self.daily, DAY_FORMAT), (self.weekly, WEEK_FORMAT), (self.monthly, MONTH_FORMAT)];
        for (count, format) in rules {
            for index in newest_of_each_period(backups, format).into_iter().take(count) {
                keeps[index] = true;
            }
        }

        // Damage that goes unnoticed for long must not push out the last good backup.
        if let Some(intact) = backups.iter().position(|backup| backup.is_intact) {
            keeps[intact] = true;
        }
        if let Some(whole) = backups.iter().position(|backup| backup.has_all_groups) {
            keeps[whole] = true;
        }
        keeps
    }
}

/// The indices at which another period begins, among backups that come newest first.
fn newest_of_each_period(backups: &[PruneCandidate], period_format: &str) -> Vec<usize> {
    let mut indices = Vec::new();
    let mut previous_period = None;
    for (index, backup) in backups.iter().enumerate() {
        let period = backup.time.to_zoned(TimeZone::UTC).strftime(period_format).to_string();
        if previous_period.as_ref() != Some(&period) {
            indices.push(index);
        }
        previous_period = Some(period);
    }
    indices
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times that stay. A `!` marks a backup with damage, and a `*` one of all groups.
    fn kept<'a>(policy: PrunePolicy, times: &[&'a str]) -> Vec<&'a str> {
        let candidate = |text: &&str| PruneCandidate {
            time: format!("{}:00Z", text.trim_end_matches(['!', '*'])).parse().unwrap(),
            is_intact: !text.ends_with('!'),
            has_all_groups: text.ends_with('*'),
        };
        let keeps = policy.keeps(&Vec::from_iter(times.iter().map(candidate)));
        times.iter().zip(keeps).filter(|(_, keeps)| *keeps).map(|(time, _)| *time).collect()
    }

    const TIMES: [&str; 6] = [
        "2027-01-04T09",
        "2027-01-04T01",
        "2027-01-02T23",
        "2026-12-31T12",
        "2026-12-27T12",
        "2026-06-01T00",
    ];

    #[test]
    fn each_rule_keeps_the_last_backup_of_its_periods() {
        let none = PrunePolicy::default();
        assert_eq!(kept(none, &TIMES), TIMES[..1]);
        assert_eq!(kept(PrunePolicy { last: 2, ..none }, &TIMES), TIMES[..2]);
        assert_eq!(kept(PrunePolicy { daily: 3, ..none }, &TIMES), [0, 2, 3].map(|at| TIMES[at]));
        // 2 January 2027 is in the last week of 2026.
        assert_eq!(kept(PrunePolicy { weekly: 3, ..none }, &TIMES), [0, 2, 4].map(|at| TIMES[at]));
        let both = PrunePolicy { last: 2, monthly: 9, ..none };
        assert_eq!(kept(both, &TIMES), [0, 1, 3, 5].map(|at| TIMES[at]));
    }

    #[test]
    fn a_backup_with_a_wrong_clock_takes_one_place() {
        let times = ["2027-01-04T01", "2036-02-07T06", "2027-01-02T01", "2027-01-01T01"];
        assert_eq!(kept(PrunePolicy { daily: 3, ..PrunePolicy::default() }, &times), times[..3]);
    }

    #[test]
    fn a_backup_of_one_group_does_not_replace_the_last_of_all_groups() {
        let times = ["2027-01-04T01", "2027-01-03T01*", "2027-01-02T01*"];
        assert_eq!(kept(PrunePolicy::default(), &times), times[..2]);
    }

    #[test]
    fn the_last_backup_without_damage_stays() {
        let times = ["2027-01-04T01!", "2027-01-03T01!", "2027-01-02T01", "2027-01-01T01"];
        assert_eq!(kept(PrunePolicy::default(), &times), [times[0], times[2]]);
    }
}
