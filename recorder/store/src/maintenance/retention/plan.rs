//! Decides which files retention removes or trims.

use super::{Action, Candidate, NO_SPACE, Target};
use crate::catalog::cutoff;

/// Sorts files by their dates, with rollups last. A file from the future takes its place in the order of writing: at the end, it would
/// push out all data with right times.
fn sort_oldest_first(all: &mut Vec<Candidate>, now: i64) {
    all.sort_by_key(|file| (file.seq(), file.max > now));
    let mut latest = i64::MIN;
    let mut ranked = Vec::with_capacity(all.len());
    for file in all.drain(..) {
        let rank = if file.max > now { latest } else { file.dates.whole };
        latest = latest.max(rank);
        ranked.push((rank, file));
    }
    // The sort is stable, so files of equal rank stay in the order of writing.
    ranked.sort_by_key(|(rank, file)| (file.is_rollup, *rank));
    all.extend(ranked.into_iter().map(|(_, file)| file));
}

/// Plans the removals, the oldest first. Under a size limit the newest file loses only the excess, and at most its older half, so
/// that recent writes stay.
pub(super) fn plan_removals(
    mut all: Vec<Candidate>,
    now: i64,
    expiry_time: i64,
    mut excess: u64,
) -> Vec<(Candidate, Action, &'static str)> {
    sort_oldest_first(&mut all, now);
    // The newest file is the one written last: a row with a wrong clock may be years ahead.
    let written = |old: &Candidate| match &old.what {
        Target::File(entry) => (entry.seq, old.max <= now),
        Target::Folder(..) => (0, false),
    };
    let rows = (0..all.len()).filter(|at| !all[*at].is_rollup);
    if let Some(newest) = rows.max_by_key(|at| written(&all[*at])) {
        let newest = all.remove(newest);
        all.push(newest);
    }
    let (mut actions, count) = (Vec::new(), all.len());
    for (at, old) in all.into_iter().enumerate() {
        let aged = "older than the retention period";
        if old.dates.whole < cutoff(old.age, expiry_time) {
            excess = excess.saturating_sub(old.bytes);
            actions.push((old, Action::Remove, aged));
        } else if excess > 0 {
            let why = NO_SPACE;
            let first = old.dates.first;
            let last = old.dates.last.min(now);
            if at + 1 < count {
                excess = excess.saturating_sub(old.bytes);
                actions.push((old, Action::Remove, why));
            } else if last > first && matches!(old.what, Target::File(_)) {
                let span = i128::from(last) - i128::from(first);
                let max = old.bytes / 2;
                let part = span * i128::from(excess.min(max)) / i128::from(old.bytes.max(1));
                let before = (i128::from(first) + part) as i64 + 1;
                actions.push((old, Action::Trim(before), why));
            }
        } else if old.due {
            actions.push((old, Action::Trim(i64::MIN), aged));
        }
    }
    actions
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::dates::FileDates;
    use super::*;
    use crate::base::DAY;
    use crate::index::{Entry, Kind};

    fn old(age: Option<u64>) -> impl Fn(&(i64, i64, u64)) -> Candidate {
        move |(min, max, bytes)| {
            let (min, max, bytes) = (min * DAY, max * DAY, *bytes);
            let entry = Entry { kind: Kind::Tables, number: 1, seq: 1, min, max, rows: 1, bytes };
            let age = age.map(|days| Duration::from_secs(days * 86_400));
            let due = age.is_some_and(|age| min < 100 * DAY - age.as_nanos() as i64);
            let dates = FileDates::between(min, max);
            Candidate {
                is_rollup: false,
                min,
                max,
                dates,
                bytes,
                age,
                due,
                what: Target::File(entry),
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
        let cut =
            |action: &Action| if let Action::Trim(at) = action { Some(at / DAY) } else { None };
        actions.iter().map(|(old, action, _)| (old.min / DAY, cut(action))).collect()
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
        if let Target::File(entry) = &mut old[1].what {
            entry.seq = 2;
        }
        let gone = |old| -> Vec<i64> {
            plan_removals(old, 100 * DAY, 100 * DAY, 15)
                .iter()
                .map(|(old, ..)| old.min / DAY)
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
            if let Target::File(entry) = &mut file.what {
                entry.seq = seq;
            }
        }
        let actions = plan_removals(files, 100 * DAY, 100 * DAY, 15);
        assert!(actions.iter().map(|(file, ..)| file.min / DAY).eq([10, 9000]));
    }
}
