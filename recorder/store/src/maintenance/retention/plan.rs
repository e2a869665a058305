//! Decides which files retention removes, and which it *trims*: rewrites without their oldest data.
//! It reads and changes nothing.
//!
//! Two clocks are involved. Ages count back from `expiry_time`. Data after `now` is *from the
//! future*: the clock of its source was wrong.

use super::candidates::{ExpiryCandidate, ExpiryTarget};
use crate::catalog::cutoff;

pub struct PlannedRemoval {
    pub candidate: ExpiryCandidate,
    pub action: ExpiryAction,
    pub reason: ExpiryReason,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ExpiryAction {
    Remove,
    /// Removes everything dated before this time, and whatever exceeds the retention of its table
    /// or topic.
    Trim(i64),
}

impl ExpiryAction {
    /// Removes only what exceeds its retention.
    pub const TRIM_BY_AGE: Self = Self::Trim(i64::MIN);
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ExpiryReason {
    Age,
    Space,
}

impl ExpiryReason {
    pub fn description(self) -> &'static str {
        match self {
            Self::Age => "older than the retention period",
            Self::Space => "the oldest data, removed to free space",
        }
    }
}

/// Sorts files by their dates, with rollups last. A file from the future takes its place in the
/// order of writing: at the end, it would push out all data with right times.
fn sort_oldest_first(candidates: &mut Vec<ExpiryCandidate>, now: i64) {
    candidates.sort_by_key(|file| (file.seq(), file.max > now));
    let mut latest = i64::MIN;
    let mut ranked = Vec::with_capacity(candidates.len());
    for file in candidates.drain(..) {
        let rank = if file.max > now { latest } else { file.dates.whole };
        latest = latest.max(rank);
        ranked.push((rank, file));
    }
    // The sort is stable, so files of equal rank stay in the order of writing.
    ranked.sort_by_key(|(rank, file)| (file.is_rollup, *rank));
    candidates.extend(ranked.into_iter().map(|(_, file)| file));
}

/// Plans the removal of what is too old, and of `excess` bytes in all, the oldest first. The newest
/// file is never removed for space, only trimmed, so that recent writes stay.
pub fn plan_removals(
    mut candidates: Vec<ExpiryCandidate>,
    now: i64,
    expiry_time: i64,
    mut excess: u64,
) -> Vec<PlannedRemoval> {
    sort_oldest_first(&mut candidates, now);
    move_newest_to_end(&mut candidates, now);

    let count = candidates.len();
    let mut removals = Vec::new();
    for (position, candidate) in candidates.into_iter().enumerate() {
        let is_newest = position + 1 == count;
        let has_expired = candidate.dates.whole < cutoff(candidate.aging.max_age, expiry_time);
        let (action, reason) = if has_expired {
            (ExpiryAction::Remove, ExpiryReason::Age)
        } else if excess > 0 && !is_newest {
            (ExpiryAction::Remove, ExpiryReason::Space)
        } else if excess > 0 {
            let Some(before) = trim_time(&candidate, excess, now) else { continue };
            (ExpiryAction::Trim(before), ExpiryReason::Space)
        } else if candidate.aging.is_trim_due {
            (ExpiryAction::TRIM_BY_AGE, ExpiryReason::Age)
        } else {
            continue;
        };

        if action == ExpiryAction::Remove {
            excess = excess.saturating_sub(candidate.bytes);
        }
        removals.push(PlannedRemoval { candidate, action, reason });
    }
    removals
}

/// The newest file is the one written last, rollups aside. Its times do not tell, since a row with
/// a wrong clock may be years ahead. Of the files of one flush, one with right times wins.
fn move_newest_to_end(candidates: &mut Vec<ExpiryCandidate>, now: i64) {
    let raw_data = candidates.iter().enumerate().filter(|(_, candidate)| !candidate.is_rollup);
    let newest = raw_data.max_by_key(|(_, candidate)| match &candidate.target {
        ExpiryTarget::File(entry) => (entry.seq, candidate.max <= now),
        ExpiryTarget::Folder { .. } => (0, false),
    });
    if let Some((position, _)) = newest {
        let newest = candidates.remove(position);
        candidates.push(newest);
    }
}

/// The time before which a file has `excess` bytes, or half of its bytes if that is less. It
/// assumes that they are spread evenly over time. Returns `None` if the candidate cannot be
/// trimmed.
fn trim_time(candidate: &ExpiryCandidate, excess: u64, now: i64) -> Option<i64> {
    let first = i128::from(candidate.dates.first);
    let last = i128::from(candidate.dates.last.min(now));
    if last <= first || !matches!(candidate.target, ExpiryTarget::File(_)) {
        return None;
    }
    let trimmed_bytes = i128::from(excess.min(candidate.bytes / 2));
    let trimmed_span = (last - first) * trimmed_bytes / i128::from(candidate.bytes.max(1));
    Some((first + trimmed_span) as i64 + 1)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::candidates::Aging;
    use super::super::dates::FileDates;
    use super::*;
    use crate::base::DAY;
    use crate::index::{Entry, FileKind};

    fn old(age: Option<u64>) -> impl Fn(&(i64, i64, u64)) -> ExpiryCandidate {
        move |(min, max, bytes)| {
            let (min, max, bytes) = (min * DAY, max * DAY, *bytes);
            let entry =
                Entry { kind: FileKind::Tables, number: 1, seq: 1, min, max, rows: 1, bytes };
            let age = age.map(|days| Duration::from_secs(days * 86_400));
            let due = age.is_some_and(|age| min < 100 * DAY - age.as_nanos() as i64);
            let dates = FileDates::between(min, max);
            ExpiryCandidate {
                is_rollup: false,
                min,
                max,
                dates,
                bytes,
                aging: Aging { max_age: age, is_trim_due: due },
                target: ExpiryTarget::File(entry),
            }
        }
    }

    fn planned(
        files: &[(i64, i64, u64)],
        age: Option<u64>,
        excess: u64,
    ) -> Vec<(i64, Option<i64>)> {
        let actions =
            plan_removals(files.iter().map(old(age)).collect(), 100 * DAY, 100 * DAY, excess);
        let cut = |action: &ExpiryAction| {
            if let ExpiryAction::Trim(at) = action { Some(at / DAY) } else { None }
        };
        actions.iter().map(|removal| (removal.candidate.min / DAY, cut(&removal.action))).collect()
    }

    #[test]
    fn the_oldest_goes_and_the_newest_stays() {
        let files = [(0, 40, 10), (41, 80, 10), (81, 99, 10)];
        assert_eq!(planned(&files, None, 0), []);
        assert_eq!(planned(&files, Some(30), 0), [(0, None), (41, Some(i64::MIN / DAY))]);
        assert_eq!(planned(&files, None, 5), [(0, None)]);
        assert_eq!(planned(&files, None, 25), [(0, None), (41, None), (81, Some(90))]);
        assert_eq!(planned(&[(0, 60, 10)], None, 5), [(0, Some(30))]);
        // A clock that is years ahead costs no other rows: the second file was written last.
        let ahead = [(0, 40, 10), (81, 99, 10), (9000, 9000, 10)];
        let mut old = ahead.iter().map(old(None)).collect::<Vec<_>>();
        if let ExpiryTarget::File(entry) = &mut old[1].target {
            entry.seq = 2;
        }
        let gone = |old| -> Vec<i64> {
            plan_removals(old, 100 * DAY, 100 * DAY, 15)
                .iter()
                .map(|removal| removal.candidate.min / DAY)
                .collect()
        };
        assert_eq!(gone(old), [0, 9000]);
        // The same where one flush has written both.
        assert_eq!(gone(ahead.iter().map(super::tests::old(None)).collect()), [0, 9000]);
    }

    #[test]
    fn files_from_the_future_do_not_push_out_later_ones() {
        let written = [(10, 20, 10), (9000, 9000, 10), (80, 90, 10), (91, 99, 10)];
        let mut files: Vec<_> = written.iter().map(old(None)).collect();
        for (seq, file) in (1..).zip(&mut files) {
            if let ExpiryTarget::File(entry) = &mut file.target {
                entry.seq = seq;
            }
        }
        let actions = plan_removals(files, 100 * DAY, 100 * DAY, 15);
        assert!(actions.iter().map(|removal| removal.candidate.min / DAY).eq([10, 9000]));
    }
}
